/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module finds the connections of destinations that are about to be deleted.
 *
 * A client that is still connecting is not reset: it repeats its SYN, which goes to another backend. For a client in a
 * container, only connection tracking tells that. The listing misses a half-closed connection if its destination is removed at
 * once and has no other connection from this node.
 *
 * With `masquerade = no` and tens of thousands of connections, it also misses some that come from containers.
 */
#include "agent/kernel/cut/doomed.h"

struct listing {
	size_t n;
	/* The connections are sorted by VIP, backend and client. */
	struct vip_connection *list;
	bool tracked; /* Connection tracking is active in the network namespace. */
};

/* Lists the connections in the calling thread's network namespace. It blocks while it reads
 * connection tracking, and for up to half a second more. The caller frees the list. */
struct listing listing_make(const struct doomed_list *d);
/* Returns how many connections one destination has, and puts the index of the first into
 * *ret_first. */
size_t listing_find(const struct listing *l, const struct drain_key *key, size_t *ret_first);
