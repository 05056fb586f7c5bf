/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/guard.h"

#include <math.h>
#include <sys/param.h>

#include "agent/base/util.h"

/* A slow server has RATIO times its peers' busy requests, plus a margin for chance. */
#define RATIO 3
/* A server is marked after this many slow readings in a row, so that a short pause has no effect. */
#define STRIKES 3
/* A mark ends after this many readings at full weight. */
#define CALM 10
/* A mark also ends after this many readings in a row in which the peers suffer. */
#define HARMS 2
/* While nobody is busy, a marked server's weight grows by this part with each reading. */
#define RECOVERY 0.25
/* One reading at most halves a weight. A deeper cut after a mere hiccup would overload the peers for many seconds. */
#define STEP_MIN 0.5

/* ---- one server's readings ---- */

static const struct guard_sample *sample_at(const struct guard_memory *m, size_t age)
{
	return &m->samples[(m->n_samples - 1 - age) % GUARD_WINDOW];
}

/* A request whose client leaves gets no answer, and others get two. The bounds of `n_waiting` limit that error. */
static struct guard_sample next_sample(const struct guard_memory *m, const struct guard_reading *r)
{
	struct guard_sample sample = {.n_open = (uint32_t)r->n_open};
	int64_t n_new = (int64_t)(r->n_requests - m->last.n_requests);
	int64_t n_good = (int64_t)(r->n_good - m->last.n_good);
	int64_t n_bad = (int64_t)(r->n_bad - m->last.n_bad);
	int64_t n_waiting;

	if (!m->n_samples || n_new < 0 || n_good < 0 || n_bad < 0)
		return sample;
	n_waiting = sample_at(m, 0)->n_waiting + n_new - n_good - n_bad;
	sample.n_waiting = (uint32_t)MIN(MAX(n_waiting, 0), (int64_t)sample.n_open);
	sample.bad_minus_good = (int32_t)(n_bad - n_good);
	return sample;
}

static void take_reading(struct guard_memory *m, const struct guard_reading *r)
{
	const struct guard_sample now = next_sample(m, r);
	struct guard_sample least = now;
	int64_t bad_minus_good = 0;

	m->samples[m->n_samples++ % GUARD_WINDOW] = now;
	m->last = *r;
	for (size_t age = 0; age < m->n_samples && age < GUARD_WINDOW; age++) {
		const struct guard_sample *past = sample_at(m, age);

		least.n_open = MIN(least.n_open, past->n_open);
		least.n_waiting = MIN(least.n_waiting, past->n_waiting);
		if (age < STRIKES)
			bad_minus_good += past->bad_minus_good;
	}
	m->n_busy = now.n_open - least.n_open;
	m->n_queued = MIN(m->n_busy, now.n_waiting - least.n_waiting);
	m->fails = bad_minus_good > 0;
}

/* ---- peers ---- */

/* One figure of a server that can be a peer. */
struct figure {
	uint64_t value;
	const struct guard_server *server;
};

static int compare_figures(const void *a, const void *b)
{
	const struct figure *x = a, *y = b;

	return (x->value > y->value) - (x->value < y->value);
}

static bool is_peer(const struct figure *f, const struct guard_server *of)
{
	return f->server != of && f->server->share >= of->share;
}

/* Returns -1 if the server has no peers. The search drops one peer at each end until the ends meet. */
static double median_of_peers(const struct figure *sorted, size_t n, const struct guard_server *of)
{
	double median = -1;

	for (size_t low = 0, end = n; low < end;)
		if (!is_peer(&sorted[low], of))
			low++;
		else if (!is_peer(&sorted[end - 1], of))
			end--;
		else
			median = (double)(sorted[low++].value + sorted[--end].value) / 2;
	return median;
}

/* ---- the rule ---- */

static void watch_unmarked(struct guard_memory *m, double peers_busy, double peers_open)
{
	double margin = GUARD_MARGIN + GUARD_DEVIATIONS * sqrt(peers_open);
	double limit = RATIO * peers_busy + margin;
	bool is_slow = m->n_queued > limit && (double)m->last.n_open > peers_open + margin;

	/* A server whose queue shrinks at its full weight needs no help. */
	if (is_slow && sample_at(m, 0)->n_open < sample_at(m, 1)->n_open)
		is_slow = false;
	m->n_strikes = is_slow ? m->n_strikes + 1 : 0;
	if (m->n_strikes < STRIKES)
		return;
	m->n_strikes = m->n_harms = 0;
	m->marked_for = CALM;
	m->factor = 1;
	m->harm_limit = limit;
}

static void steer_marked(struct guard_memory *m, double peers_busy)
{
	/* Requests that drain under a lower weight were a real queue, and no long polls. */
	if (m->n_queued <= m->harm_limit / 2)
		m->harm_limit = INFINITY;
	m->n_harms = peers_busy > m->harm_limit ? m->n_harms + 1 : 0;
	if (m->n_harms >= HARMS) {
		const struct guard_reading last = m->last;

		*m = (struct guard_memory){0};
		take_reading(m, &last);
		return;
	}
	m->factor *= MAX(STEP_MIN, (peers_busy + 1 + RECOVERY) / (m->n_queued + 1));
	m->factor = MAX(GUARD_FACTOR_MIN, MIN(m->factor, 1));
	m->marked_for = m->factor < 1 ? CALM : m->marked_for - 1;
}

static void compare_servers(struct guard_server *servers, size_t n)
{
	AUTO_FREE struct figure *busy = xcalloc(n, sizeof(*busy));
	AUTO_FREE struct figure *open = xcalloc(n, sizeof(*open));
	size_t n_figures = 0;

	for (const struct guard_server *s = servers; s < servers + n; s++)
		if (s->is_up && !s->memory.fails && guard_factor(s) >= 1) {
			busy[n_figures] = (struct figure){s->memory.n_busy, s};
			open[n_figures++] = (struct figure){s->reading.n_open, s};
		}
	qsort(busy, n_figures, sizeof(*busy), compare_figures);
	qsort(open, n_figures, sizeof(*open), compare_figures);
	for (struct guard_server *s = servers; s < servers + n; s++) {
		struct guard_memory *m = &s->memory;
		double peers_busy = median_of_peers(busy, n_figures, s);

		if (peers_busy < 0)
			m->n_strikes = m->marked_for = 0;
		else if (!m->marked_for)
			watch_unmarked(m, peers_busy, median_of_peers(open, n_figures, s));
		if (m->marked_for)
			steer_marked(m, peers_busy);
	}
}

enum guard_need guard_judge(struct guard_server *servers, size_t n, bool judges_speed)
{
	bool has_newcomer = false, is_active = false, has_errors;

	for (size_t i = 0; i < n; i++)
		has_newcomer |= servers[i].is_up && !servers[i].memory.n_samples;
	for (size_t i = 0; i < n; i++) {
		struct guard_server *s = &servers[i];
		struct guard_memory *m = &s->memory;

		if (s->is_up && (m->marked_for || s->reading.n_requests != m->last.n_requests))
			is_active = true;
		/* What the others have gathered without the newcomer does not show that they are slower. */
		if (!s->is_up || (has_newcomer && !m->marked_for))
			*m = (struct guard_memory){0};
		if (s->is_up)
			take_reading(m, &s->reading);
	}
	has_errors = guard_errors_judge(servers, n);
	if (judges_speed)
		compare_servers(servers, n);
	return has_errors ? GUARD_URGENT : is_active ? GUARD_BUSY : GUARD_IDLE;
}

double guard_factor(const struct guard_server *s)
{
	return MIN(s->memory.marked_for ? s->memory.factor : 1, guard_errors_factor(&s->errors));
}
