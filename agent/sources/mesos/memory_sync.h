/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Neighbours lend each other their memory of the tasks (memory.h), so that a node that starts while no master answers
 * gets the newest table that the cluster has. This is a state machine without sockets, clocks or logs.
 *
 * The messages; numbers are in network order. They begin with the format of facts/exchange.h and a kind that it leaves
 * free.
 *
 *	STAMPS	0xfa 0x80 clock (32) has-table (1) stamp (32)			to a neighbour; no answer
 *	GET	0xfa 0x81 stamp (32) offset (4)					to a neighbour
 *	PART	0xfa 0x82 stamp (32) age (4) length (4) offset (4) bytes	the answer
 *
 * `clock` is the greatest stamp that the sender has heard of. STAMPS goes to each new neighbour, and to all when polls
 * have moved the clock, at most once per second. `age` says for how many seconds the table was not confirmed. If the
 * neighbour no longer has the table with that stamp, it answers with the first part of its present one. Receivers ignore
 * further bytes after STAMPS and GET.
 *
 * Neighbours are nodes with a direct gossip connection. A stamp says which of two tables is newer. The publisher is the
 * vipd beside the leading Mesos master, which sends its table to all nodes.
 */
#include "agent/cluster/peer.h"
#include "agent/sources/mesos/memory.h"

struct memory_sync;

struct memory_sync_handler {
	void (*send)(void *userdata, const struct peer_message *message);
	/* Returns whether this node needs a newer memory now. */
	bool (*wants)(void *userdata);
	/* Called with a neighbour's newer memory, whose table the handler then owns, or with NULL if the neighbours
	 * have nothing newer. */
	void (*synced)(void *userdata, struct memory *newer);
	void *userdata;
};

/* `own` points to this node's current memory, and must outlive the result. */
struct memory_sync *memory_sync_new(
	const struct memory *own, bool no_ipv6, const struct memory_sync_handler *handler);
struct memory_sync *memory_sync_free(struct memory_sync *r); /* takes NULL; returns NULL */

/* Returns the stamp of a table that this node has just polled. `heard` is the newest published version that it knows of. */
struct stamp memory_sync_next_stamp(struct memory_sync *r, nsec_t now, const struct version *heard);

/* Handles a message from a neighbour; any bytes are safe. Returns false if the message is for another module. `wall` is
 * in seconds since 1970. */
bool memory_sync_take(
	struct memory_sync *r, nsec_t now, uint64_t wall, const struct peer_message *message);
void memory_sync_set_neighbours(struct memory_sync *r, nsec_t now, const uint64_t *ids, size_t n);
void memory_sync_tick(struct memory_sync *r, nsec_t now);
/* Returns when memory_sync_tick() is due, or UINT64_MAX for never. */
nsec_t memory_sync_deadline(const struct memory_sync *r);
/* Stops fetching memories. Call it once this node has a current table from a master or the publisher. */
void memory_sync_stop(struct memory_sync *r);
