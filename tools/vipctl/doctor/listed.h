/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * These functions turn the running vipd's list of problems into findings of doctor. Such
 * findings also have the keys "id" and "objects".
 */
#include "tools/vipctl/doctor/facts.h"

/* Adds the problems that belong to the current check, out->check. */
void listed_add(const struct facts *f, struct findings *out);
/* Adds the problems that belong to checks which this vipctl does not know. */
void listed_add_rest(const struct facts *f, struct findings *out);
/* Adds the problems that other nodes have reported, and names the nodes whose state is unknown. */
void listed_add_cluster(const struct facts *f, struct findings *out);

/* Returns whether vipd lists its problems, and has no warning or error for out->check. */
bool listed_is_well(const struct facts *f, const struct findings *out);
bool listed_has(const struct facts *f, const char *id);
