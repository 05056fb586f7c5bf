/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The nodes that can run a pool, as their reports and their liveness say; placement.h chooses among them. */
#include "agent/cluster/liveness.h"
#include "agent/ingress/pool/placement.h"
#include "agent/ingress/pool/pools.h"

struct candidates_input {
	const struct liveness *liveness;
	const struct reports *reports;
	struct candidate self; /* this node */
};

/* What this node has to do with a pool. */
struct place {
	bool here;      /* it runs the pool */
	bool address;   /* it has the pool's own address, while it serves the pool there */
	bool relieved;  /* it is drained, and another node is to run the pool instead */
	bool contested; /* another node says that it has that, too */
	bool proven;    /* HAProxy has accepted the pool on another node */
	bool awaits;    /* another one of its nodes has neither started it yet nor failed */
	nsec_t back_at; /* when the last other node that can have the address came up */
	nsec_t again;   /* when to decide again, although nothing changes; 0: never */
};

struct place candidates_place(
	const struct candidates_input *in, const struct pool *p, uint64_t version);
/* The nodes that run a pool and whose vipd is up, in an order that all agree on. Caller frees. */
uint64_t *candidates_running(
	const struct candidates_input *in, const char *pool, const char *role, size_t *ret_n);
/* The main address of a member, up or not, that has this one as an address of its own; AF_UNSPEC: none is known to. */
struct ip_addr candidates_find_owner(
	const struct liveness *l, const struct reports *reports, const struct ip_addr *address);
