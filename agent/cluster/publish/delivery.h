/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Turns the versions that the publisher sends, each a store of records, into tables. It works in portions, so that a
 * large table does not block the main loop. Pure.
 *
 * A version that is begun is finished, however fast others follow. Of those that wait, only the last one counts.
 *
 * The publisher is the vipd beside the leading Mesos master. It sends the table of all VIPs to the other nodes, as
 * records that each describe a small part of it.
 */
#include "agent/cluster/publish/wire.h"

/* The number of records in one portion, which then takes less than a millisecond. */
#define DELIVERY_PORTION 4096

/* The version in work, and the one that waits. Initialize it with zeros. */
struct delivery {
	struct parcel {
		struct store *store; /* The version's records; NULL if there is no such version. */
		struct version version;
	} begun, waiting;
	struct table_maker *maker;
	bool no_ipv6;       /* `maker` was made to leave out IPv6. */
	struct store *last; /* The records from which `maker` made its last table. */
};

/* Queues a version in place of the one that waits, and takes ownership of `store`. */
void delivery_add(struct delivery *d, struct store *store, const struct version *version);
bool delivery_is_busy(const struct delivery *d);
/* Does one portion. If that finishes a table, returns it with its version; otherwise NULL. */
struct vip_table *delivery_step(struct delivery *d, bool no_ipv6, struct version *ret_version);
/* Forgets all versions, and frees the memory. */
void delivery_clear(struct delivery *d);
