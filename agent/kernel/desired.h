/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Makes the state that this node's kernel should hold from the cluster's table and what is particular to the node.
 * Pure, except that it reads the counts of a sticky service to which a backend returns.
 */
#include "agent/base/node.h"
#include "agent/cluster/health.h"
#include "agent/kernel/drain.h"
#include "agent/kernel/families.h"
#include "agent/kernel/ramp.h"
#include "agent/kernel/restarted.h"
#include "agent/kernel/sticky.h"
#include "agent/readiness/readiness.h"
#include "agent/table/vip_table.h"

struct refused {
	const struct vip *vip; /* in the table it was made from */
	enum refusal reason;
	const char *framework_id; /* whose backends; NULL: the VIP */
};

struct desired {
	struct kernel_state *want; /* complete */
	size_t n_refused;
	struct refused *refused;
	size_t n_all_down;   /* VIPs whose backends are all on down nodes, and stay */
	struct service_key *all_down; /* sorted */
	bool drains_changed; /* a drain was begun or forgotten */
	/* VIPs of which no backend can take connections; sorted. */
	size_t n_silent;
	struct service_key *silent;
	/* The other named VIPs whose prospect is not good, by that prospect; sorted. */
	struct service_key *poor[PROSPECT_GOOD];
	size_t n_poor[PROSPECT_GOOD];
	struct resting resting; /* these have weight 0; call again until there are none */
	struct restarted restarted;
	/* For the next call: VIPs whose services it cannot share, sorted; and everything except the VIP itself that
	 * decides about a VIP, as bytes. */
	size_t n_special;
	struct service_key *special;
	size_t n_circumstances;
	uint8_t *circumstances;
	/* The hosts in this node's zone are kept apart: each matters to few VIPs. Sorted. */
	size_t n_near;
	struct ip_addr *near;
	/* An agent matters only if a VIP wants its address. So one that comes or goes leaves the services as they are. */
	size_t n_agents;
	struct ip_addr *agents;
};

struct desired_input {
	const struct vip_table *table;
	const struct node *node;
	const struct families *families; /* of `table`; NULL: no VIP has a twin */
	const struct ip_addr *masters; /* sorted */
	size_t n_masters;
	const struct prefix *allowed; /* VIPs in these may lie in a connected network */
	size_t n_allowed;
	const struct node_health *healths; /* for `inherited`; sorted by agent; others are up */
	size_t n_healths;
	const struct readiness *readiness; /* of `table`; NULL: all backends take connections */
	const struct kernel_state
		*have;         /* what the kernel holds: what leaves it may have to drain */
	const struct kernel_state
		*inherited;    /* stays beside the table (leftovers.h); NULL: nothing */
	const struct vip *lingering; /* services without destinations (lingering.h) */
	size_t n_lingering;
	struct kernel *kernel; /* for sticky.h; NULL: nothing rests */
	struct drains *drains; /* brought up to date */
	struct ramps *ramps;   /* brought up to date */
	struct counted reading; /* for the ramps */
	uint64_t wall_us;       /* `now`, since 1970; 0: not known */
	nsec_t now, drain_timeout, slow_start;
	/* The last result and the state that it wanted, or NULL. `changed` are the keys of the VIPs
	 * that are new or have changed since then, or that have a backend whose readiness has. The result shares the
	 * services of all others with `wanted`. */
	const struct desired *previous;
	const struct kernel_state *wanted;
	const struct service_key *changed;
	size_t n_changed;
	/* What else is known to be as it was then, and needs no look: */
	bool same_names;  /* which VIPs there are and linger, their names, the agents and the zones */
	bool same_routes; /* what the caller has made of the routes: they may be shared, too */
	bool ramps_rest;  /* no weight of a ramp is due */
};

/*
 * A VIP is refused if its address is not usable, belongs to this node, a master or an agent, or is in a network that
 * this node is connected to and that is not in `allowed`. The table says which framework may have an IP VIP
 * (owners.h): the backends of others are refused, and the VIP as a whole if no backend is left.
 *
 * judge.h gives the backends their weights. Those that are cut are left out. So are those of a
 * UDP VIP that are out, because weight 0 does not move existing flows.
 */
struct desired *desired_new(const struct desired_input *in);
struct desired *desired_free(struct desired *d); /* takes NULL; returns NULL */

/* The refusal of this VIP, or of its backends in this framework (may be NULL); NULL: none. */
const struct refused *desired_refusal(
	const struct desired *d, const struct vip *vip, const char *framework_id);
