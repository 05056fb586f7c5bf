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
	PROMISE_A_BIT_FASTER, /* p99 falls by 15 %. */
	PROMISE_FASTER,       /* p99 falls by a third. */
	PROMISE_AS_CENTRAL, /* p99 is at most one and a half times that of the central balancer. */
	PROMISE_NEAR_CENTRAL, /* The same with one and three quarters. */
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
	bool is_noisy; /* One play can break the promise by chance. */
};

extern const struct trial chosen_trials[];
extern const size_t n_chosen_trials;

enum kind {
	/* These kinds say how the last backend differs from the others. */
	KIND_EQUAL,
	KIND_SLOW,
	KIND_HICCUP,
	KIND_FAR,
	KIND_SMALL, /* It has fewer workers, and a weight to match. */
	KIND_NEW,
	/* From here on some backends answer errors at once, and usually most of them do. */
	KIND_FAILING, /* They begin at CHANGE. */
	KIND_BROKEN,  /* They have always failed. */
	/* They are new, and replace healthy ones. The worst cases have a connection pool that opens during the slow start,
	 * and so mostly at the old backends (ramp.h). Requests on pooled connections are not counted. */
	KIND_DEPLOYED,
	KIND_RETRIES, /* They begin at CHANGE, and the clients then send two to four times as much. */
	KIND_RESTART, /* Each vipd restarts while they fail. */
	KIND_OUTAGE,  /* All begin to fail, and the others recover after 150 s. */
	KIND_CASCADE, /* All turn four to eight times slower, and these fail 30 s later. */
	/* All have always failed, and healthy ones replace the others. Plain weights serve more, because they flood each new
	 * backend. Slow start is there to prevent that, and gains as much in KIND_DEPLOYED. */
	KIND_REPLACED,
	KIND_REPAIRED, /* All have always failed, and the others recover. */
	/* They have always failed, some backends come up to 30 s late, and the first minutes count. Slow start loses here, too.
	 * The rule for slow backends makes no difference. */
	KIND_LATE,
	_KIND_N
};

/* What vipd promises for the geometric mean of many situations of a kind, as ratios to plain weights. 0 promises nothing. */
struct kind_promise {
	const char *name;
	double p99_max, served_min;
};

extern const struct kind_promise kinds[_KIND_N];

struct trial trial_draw(enum kind kind, uint64_t seed);
