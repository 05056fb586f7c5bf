/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Slow start: a new backend gets a tenth of its fair share of new connections at first, and all of it after
 * `slow_start`.
 *
 * Weighted least connection alone does the opposite. IPVS counts a connection for two minutes after its end. So a
 * busy backend has thousands, a new one has none, and it gets all new connections until it has as many. Therefore its
 * weight follows the number of connections that IPVS would count if the backend had always had the share that it
 * should have. This grows from nothing to that of the others within `slow_start` and the two minutes, and does not
 * depend on the rate of connections.
 *
 * When all others are gone, the backends past `slow_start` have the full weight at once.
 *
 * The others have the weight RAMP_FULL meanwhile, and 1 before and after. For a backend that had no weight for a
 * while IPVS still counts some connections, and its first weight is in proportion to them.
 *
 * Pure. A backend is new if the kernel does not have it. After a restart, one that the kernel has with a weight below
 * RAMP_FULL goes on from there.
 */
#include "agent/kernel/drain.h"

#define RAMP_FULL 1000

struct ramps;

struct ramps *ramps_new(void);
struct ramps *ramps_free(struct ramps *r); /* takes NULL; returns NULL */

/* Sets the weights in `want` of services with a new destination: `have` has the service with other destinations of
 * weight > 0, but not this one. Nothing ramps in a service without a route, which has no clients yet, and in services
 * that are shared with an earlier state. `time` is the slow start; 0: off. */
void ramps_apply(struct ramps *r, struct kernel_state *want, const struct kernel_state *have,
	nsec_t now, nsec_t time);
/* When the next weight is due; UINT64_MAX: nothing ramps. */
nsec_t ramps_deadline(const struct ramps *r, nsec_t now, nsec_t time);
size_t ramps_count(const struct ramps *r);
/* The service of the i-th ramp; sorted. */
const struct service_key *ramps_get(const struct ramps *r, size_t i);
