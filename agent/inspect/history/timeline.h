/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Makes events of what has changed: a VIP's standing, a problem, or who has a name or an address. It compares each look with
 * the one before, so what begins and ends between two looks leaves only its changes of the kernel (watch.h).
 */
#include "agent/inspect/problems/problems.h"

struct timeline *timeline_new(const struct daemon *d);
struct timeline *timeline_free(struct timeline *t); /* takes NULL; returns NULL */

/* Call it every second, with the problems that are told; it finds the others itself. */
void timeline_look(struct timeline *t, const struct problems *quick, const struct problems *slow);
/* Tells which VIPs have come or gone, or have another number of backends. Takes NULL. */
void timeline_table(struct timeline *t, const struct table_change *change);
