/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds the connections of destinations that are about to be deleted.
 *
 * A client that is still connecting is not reset: it repeats its SYN, which goes to another backend. For a client in a
 * container, only connection tracking tells that. The listing misses a half-closed connection if its destination is removed at
 * once and has no other connection from this node.
 */
#include "agent/kernel/cut/doomed.h"

struct listing {
	size_t n;
	struct vip_connection *list; /* sorted by VIP, backend and client */
	bool tracked;                /* the namespace tracks connections */
};

/* In the calling thread's network namespace. Blocks, for half a second at most after it has read the table of
 * connection tracking. Caller frees the list. */
struct listing listing_make(const struct doomed_list *d);
/* The connections of one destination: their number, and in *ret_first the index of the first. */
size_t listing_find(const struct listing *l, const struct drain_key *key, size_t *ret_first);
