/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Spreads the sticky clients of different nodes over the backends, in proportion to their weights.
 *
 * A node often has a single client: its host. IPVS has counted nothing when that chooses, so it takes the first destination
 * of its list, whatever the weights are. That is the one that was added last: the same on all nodes. So each node keeps
 * the list in an order of its own (weighted rendezvous hashing). When the first backend fails, the next one follows.
 *
 * The only way to the front of the list is to be deleted and added again. Only destinations without connections and
 * sticky clients take it.
 */
#include "ipvs/kernel.h"

/* Destinations that are in order. Later clients of a node find connections, by which IPVS spreads them. */
#define AFFINITY_ORDERED ((size_t)8)

/* Writes the steps that put a service in order, and returns their number. `have` is a fresh reading. Pure. */
size_t affinity_plan(const struct service *have, const struct service *want, uint64_t seed,
	struct step ret[static 2 * AFFINITY_ORDERED]);

/* To order a service takes a reading of all its destinations. So a large one waits until its whole plan is applied. */
enum affinity_sizes { AFFINITY_SMALL = 1, AFFINITY_LARGE = 2, AFFINITY_ALL = 3 };

/* Puts those sticky services in order that these steps have changed. False: a command failed, so the kernel may lack a
 * destination. */
bool affinity_order(struct kernel *kernel, const struct kernel_state *want, uint64_t seed,
	const struct step *steps, size_t n_steps, enum affinity_sizes sizes);
