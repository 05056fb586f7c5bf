/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The TCP destinations that a plan deletes while they have connections, and the steps that must wait for them. Pure.
 *
 * IPVS forgets the connections of a destination when it is deleted. So it first gets weight 0, then its connections are
 * listed, and then it is deleted. If its VIP ends, the route stays until the clients have been told.
 */
#include "agent/kernel/drain.h"
#include "ipvs/connections.h"
#include "ipvs/plan.h"

struct doomed {
	struct drain_key key;
	uint32_t weight;
	uint32_t n_active; /* established connections, and handshakes */
	bool vip_ends;     /* the plan deletes its whole service */
	bool listed;       /* its connections are known: it may be deleted */
};

/* Sorted by key. */
struct doomed_list {
	size_t n;
	struct doomed *list;
};

/* The TCP services that lose a destination or are deleted; sorted. Caller frees. */
struct service_key *doomed_services(const struct plan *p, size_t *ret_n);
/* The destinations in `state` that the plan deletes. With `counted`, the state was just read, and those without
 * connections are left out. Caller frees the list. */
struct doomed_list doomed_find(
	const struct plan *p, const struct kernel_state *state, bool counted);
/* NULL: it is not in the list. */
struct doomed *doomed_get(const struct doomed_list *d, const struct drain_key *key);
struct drain_key doomed_key_of(const struct vip_connection *c);

/* Moves the steps that must wait from `p` to `later`, which is empty, and keeps their order. A destination that is not
 * listed gets weight 0 instead. One that is listed is deleted, also if its service has to wait. `kept` are more
 * addresses whose routes and services must wait; sorted. */
void doomed_split(struct plan *p, struct plan *later, const struct doomed_list *d,
	const struct ip_addr *kept, size_t n_kept);
