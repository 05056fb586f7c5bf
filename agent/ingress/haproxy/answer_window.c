/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/answer_window.h"

#include <sys/param.h>

/* So many answers say whether a server fails. */
#define JUDGED_BY 10
/* So many good ones in a row say that it is repaired. After a relapse, that takes JUDGED_BY. */
#define REPAIRED_BY 3

struct answer_count answer_window_total(const struct answer_window *r)
{
	struct answer_count sum = {0};

	for (int i = 0; i < WINDOW_BUCKETS; i++) {
		sum.n_all += r->buckets[i].n_all;
		sum.n_5xx += r->buckets[i].n_5xx;
	}
	return sum;
}

static void follow_time(struct answer_window *r, uint32_t ms, bool is_due)
{
	uint64_t low = MIN(ms, r->told_ms), high = MAX(ms, r->told_ms);

	r->ms = ms;
	if (is_due ? 4 * high > 5 * low + 4 : high > 2 * low + 20)
		r->told_ms = ms;
}

/* A server fails if over half of its answers are errors. Once it has failed, a quarter is enough. Otherwise one that
 * fails every second request would make its site degraded and ok in turns. */
static void judge(struct answer_window *r)
{
	bool is_repaired = r->n_good >= (r->n_failures > 1 ? JUDGED_BY : REPAIRED_BY);
	bool fails = !is_repaired && (r->n_failures ? 4 : 2) * r->latest.n_5xx > r->latest.n_all;

	if (r->latest.n_all < JUDGED_BY && !is_repaired)
		return;
	r->n_failures += fails && !r->fails;
	r->fails = fails;
	r->latest = (struct answer_count){0};
}

void answer_window_add(struct answer_window *r, struct answer_count counters, uint32_t ms)
{
	bool is_reset = counters.n_all < r->counters.n_all || counters.n_5xx < r->counters.n_5xx;
	const struct answer_count last = is_reset ? (struct answer_count){0} : r->counters;
	struct answer_count *bucket = &r->buckets[r->n_readings / WINDOW_READINGS % WINDOW_BUCKETS];
	bool begins_bucket = r->n_readings++ % WINDOW_READINGS == 0;

	if (begins_bucket)
		*bucket = (struct answer_count){0};
	bucket->n_all += counters.n_all - last.n_all;
	bucket->n_5xx += counters.n_5xx - last.n_5xx;
	r->latest.n_all += counters.n_all - last.n_all;
	r->latest.n_5xx += counters.n_5xx - last.n_5xx;
	r->n_good = counters.n_5xx > last.n_5xx ? 0 : r->n_good + counters.n_all - last.n_all;
	judge(r);
	if (counters.n_all > last.n_all)
		follow_time(r, ms, begins_bucket || !r->sum.n_all);
	r->counters = counters;
	if (begins_bucket || counters.n_5xx != last.n_5xx || !r->sum.n_all)
		r->sum = answer_window_total(r);
	r->fails &= r->sum.n_5xx > 0;
	if (!r->fails && 5 * r->sum.n_5xx <= r->sum.n_all)
		r->n_failures = 0;
}
