/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/answer_window.h"

#include <stdbool.h>

void answer_window_add(struct answer_window *r, struct answer_count counters)
{
	bool is_reset = counters.n_all < r->counters.n_all || counters.n_5xx < r->counters.n_5xx;
	const struct answer_count last = is_reset ? (struct answer_count){0} : r->counters;
	struct answer_count *bucket = &r->buckets[r->n_readings / WINDOW_READINGS % WINDOW_BUCKETS];
	bool begins_bucket = r->n_readings++ % WINDOW_READINGS == 0;

	if (begins_bucket)
		*bucket = (struct answer_count){0};
	bucket->n_all += counters.n_all - last.n_all;
	bucket->n_5xx += counters.n_5xx - last.n_5xx;
	r->counters = counters;
	if (!begins_bucket && counters.n_5xx == last.n_5xx)
		return;
	r->sum = (struct answer_count){0};
	for (int i = 0; i < WINDOW_BUCKETS; i++) {
		r->sum.n_all += r->buckets[i].n_all;
		r->sum.n_5xx += r->buckets[i].n_5xx;
	}
}
