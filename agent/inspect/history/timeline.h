/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The timeline records an event when a VIP's standing, a problem, a name's primary or the holder
 * of a pool's address changes. It compares the state at intervals. So a change that begins and
 * ends within one interval leaves only the events about the kernel (watch.h).
 *
 * Outages and problems outlast a restart of vipd in a state file. After a crash, that can lack the last 20 s. A problem
 * that a new vipd needs more than 30 s to find, such as name-gone, ends and begins again.
 *
 * If all VIPs of a large table change at once, their events follow the problem's by a second for each 2,000 backends.
 *
 * A VIP's standing says whether it works on this node, and if not, why.
 */
#include "agent/inspect/problems/problems.h"

struct timeline *timeline_new(const struct daemon *d);
/* Accepts NULL, and always returns NULL. */
struct timeline *timeline_free(struct timeline *t);

/* Records what has changed. Call it every second with the two results of problems_find_told();
 * it finds the remaining problems itself. */
void timeline_look(struct timeline *t, const struct problems *quick, const struct problems *slow);
/* Records which VIPs have come or gone, or have another number of backends. `t` may be NULL. */
void timeline_table(struct timeline *t, const struct table_change *change);
