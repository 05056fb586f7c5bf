/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Turns published versions into tables, in portions, so that a large one does not hold the main loop. Pure.
 *
 * A version that is begun is finished, however fast others follow. Of those that wait, only the last one counts.
 */
#include "agent/cluster/publish/wire.h"

/* Records in one portion: less than a millisecond. */
#define DELIVERY_PORTION 4096

/* All zero: there is nothing to do. */
struct delivery {
	struct parcel {
		struct store *store; /* NULL: none */
		struct version version;
	} begun, waiting;
	struct table_maker *maker;
	bool no_ipv6;       /* the maker's */
	struct store *last; /* of its last table */
};

/* Takes the store over. */
void delivery_add(struct delivery *d, struct store *store, const struct version *version);
bool delivery_is_busy(const struct delivery *d);
/* Does one portion. If that finishes a table, returns it with its version; otherwise NULL. */
struct vip_table *delivery_step(struct delivery *d, bool no_ipv6, struct version *ret_version);
/* Forgets all versions, and frees the memory. */
void delivery_clear(struct delivery *d);
