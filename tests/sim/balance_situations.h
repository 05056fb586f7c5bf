/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The situations that sim-balance plays, each with what vipd promises there. Some are chosen, and most are drawn. */
#include <stddef.h>

#include "tests/sim/balance_world.h"

/* The promises compare with plain weights, unless they name the central balancer. */
enum promise {
	PROMISE_NO_HARM,  /* p99 grows by a tenth at most. */
	PROMISE_SHARES,   /* As PROMISE_NO_HARM, and each backend keeps two thirds of its share. */
	PROMISE_RECOVERY, /* As PROMISE_SHARES, and the weights are plain in the end. */
	PROMISE_FASTER,   /* p99 falls by a third. */
	PROMISE_MUCH_FASTER, /* p99 falls by two thirds. */
	PROMISE_AS_CENTRAL,  /* p99 is at most one and a half times that of the central balancer. */
	PROMISE_NO_FLOOD, /* The last backend never gets twice its share, and the weights end plain. */
	PROMISE_NO_SURPLUS, /* The last backend never gets more than its share in a window. */
	PROMISE_EVEN_POOL,  /* The last backend gets two thirds of its share of the pool. */
	PROMISE_ROLLBACK,   /* The last backend's share grows by one percentage point at most. */
	PROMISE_NONE,
};

struct trial {
	const char *name;
	enum promise promise;
	struct situation situation;
};

extern const struct trial chosen_trials[];
extern const size_t n_chosen_trials;

/* The kind of a drawn situation says how its last backend differs from the others. A small one has fewer workers,
 * and a weight to match. */
enum kind { KIND_EQUAL, KIND_SLOW, KIND_HICCUP, KIND_FAR, KIND_SMALL, KIND_NEW, _KIND_N };
extern const char *const kind_names[_KIND_N];

struct trial trial_draw(enum kind kind, uint64_t seed);
