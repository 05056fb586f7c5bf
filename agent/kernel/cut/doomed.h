/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A TCP destination is doomed if a plan deletes it while it has connections. This pure module
 * finds such destinations, and the steps that must wait for them.
 *
 * IPVS forgets the connections of a deleted destination, but vipd needs them to reset both ends.
 * So the destination first gets weight 0, then its connections are listed, and then it is
 * deleted. If its VIP ends too, the route stays until the clients have been reset.
 *
 * A destination is a backend in IPVS. A plan is a list of steps, the commands that bring the kernel to its wanted
 * state.
 */
#include "agent/kernel/drain.h"
#include "ipvs/connections.h"
#include "ipvs/plan.h"

struct doomed {
	struct drain_key key;
	uint32_t weight;
	uint32_t n_active; /* This counts established connections and handshakes. */
	bool vip_ends;     /* The plan deletes the destination's whole service. */
	bool listed;       /* The destination's connections are known, so it may be deleted. */
};

/* The list is sorted by key. */
struct doomed_list {
	size_t n;
	struct doomed *list;
};

/* Returns the sorted TCP services that the plan deletes or takes a destination from. The caller
 * frees the list. */
struct service_key *doomed_services(const struct plan *p, size_t *ret_n);
/* Returns the destinations in `state` that the plan deletes. Set `counted` if `state` has fresh
 * connection counts; destinations without connections are then left out. The caller frees the
 * list. */
struct doomed_list doomed_find(
	const struct plan *p, const struct kernel_state *state, bool counted);
/* Returns NULL if the destination is not in the list. */
struct doomed *doomed_get(const struct doomed_list *d, const struct drain_key *key);
struct drain_key doomed_key_of(const struct vip_connection *c);

/* Moves the steps that must wait from `p` to the empty plan `later`, in order. A destination
 * without `listed` gets weight 0 for now. One with `listed` is deleted, even if its service has
 * to wait. The routes and services of the sorted addresses in `kept` wait, too. */
void doomed_split(struct plan *p, struct plan *later, const struct doomed_list *d,
	const struct ip_addr *kept, size_t n_kept);
