/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Spares a restarted backend of a sticky VIP its rest (sticky.h).
 *
 * A rest lasts for two minutes. When backends restart one after the other, all but one would rest, and that one would
 * get all clients for good. So a backend that returns from a closed port, would rest, and has no open connection leaves
 * IPVS for a moment. IPVS then forgets its ended connections, and nothing can draw a client back.
 *
 * It does not leave while its port is still closed: IPVS also counts a half-closed connection as ended, which may still
 * wait for its answer.
 */
#include "agent/kernel/sticky.h"
#include "agent/readiness/readiness.h"

struct restarted_backend;

/* The destinations of sticky services whose port was closed, and that have had no weight since. All zeros is an empty
 * list, and the owner frees `list`. */
struct restarted {
	size_t n;
	struct restarted_backend *list; /* The list is sorted. */
	bool is_urgent; /* Some destination is leaving or returning, so call again after RESTARTED_TICK. */
};

#define RESTARTED_TICK (100 * NSEC_PER_MSEC)

struct restarted_input {
	const struct restarted *before; /* The last result; NULL if there is none. */
	const struct readiness *readiness;
	const struct service
		*have; /* The service as the kernel should have it; NULL if it has none. */
	struct kernel *kernel;
	nsec_t now;
};

/* Adds the destinations of `want` to the list, after sticky_find_resting() and in the order of the services. It adds
 * those to `resting` that must have no weight yet. Returns whether the service has any in the list. */
bool restarted_follow(struct restarted *r, const struct restarted_input *in,
	const struct service *want, struct resting *resting);
/* Returns whether the kernel is to lack this destination now. */
bool restarted_is_absent(const struct restarted *r, const struct drain_key *key);
