/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The nodes that can run a pool, as their reports and their liveness say; rules.h chooses among them.
 *
 * A pool is a load balancer for outside clients: a part of HAProxy's configuration that some nodes run.
 */
#include "agent/cluster/liveness.h"
#include "agent/ingress/pool/pools.h"

struct candidates_input {
	const struct liveness *liveness;
	const struct reports *reports;
	struct candidate self;   /* The caller describes this node here. */
	json_object *own_copies; /* This node has reported these states of copies.h; may be NULL. */
};

/* Returns the nodes that can run the pool, with this node first, as the `list` of struct pool_view. Caller frees. */
struct candidate *candidates_list(
	const struct candidates_input *in, const struct pool *p, size_t *ret_n);
/* Returns whether HAProxy has accepted this version on some node. */
bool candidates_have_proven(const struct reports *reports, const char *pool, uint64_t version);
/* Returns the ids of the nodes that run a pool and whose vipd is up. All nodes get the same order. Caller frees. */
uint64_t *candidates_running(
	const struct candidates_input *in, const char *pool, const char *role, size_t *ret_n);
/* Finds the node, up or not, that has `address` as an address of its host rather than of a pool. Returns that node's
 * main address, or one of family AF_UNSPEC if no such node is known. */
struct ip_addr candidates_find_owner(
	const struct liveness *l, const struct reports *reports, const struct ip_addr *address);
