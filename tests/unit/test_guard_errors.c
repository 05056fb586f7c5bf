/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Runs the real guard on models of sites whose servers answer errors, beside plain round robin with the same requests.
 * A server has one queue. A visitor is served by a good answer in time; the server works for those who left, too.
 */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/base/util.h"
#include "agent/ingress/haproxy/guard.h"
#include "tests/lib/seed.h"

#define SERVERS_MAX 12
#define SECONDS 900
#define FAULT_AT 30

struct server {
	unsigned int share;
	double capacity; /* Requests a second; 0 means any number. */
	double queue_s; /* It answers 503 at once while its queue is longer. With 0 it never does. */
	double errors; /* From FAULT_AT until the repair, it answers this part of its requests with 500. */
};

struct story {
	int n;
	struct server servers[SERVERS_MAX];
	double rate, peak; /* Requests a second, and from FAULT_AT on if `peak` is set. */
	double delay_s;    /* Each good answer takes so much longer. */
	double repeats; /* A sticky visitor asks the first server for a broken page so many times a second. */
	int repaired_at, ends_at;
	int patience_s;    /* A visitor waits so long; 0 means 10 s. */
	bool sheds_by_429; /* In place of 503. */
};

struct outcome {
	double n_served, n_failed, n_requests[SERVERS_MAX]; /* From FAULT_AT on. */
	int last_lowered; /* The last second in which a server was lowered. */
};

struct world {
	const struct story *s;
	struct guard_server guarded[SERVERS_MAX];
	double credits[SERVERS_MAX], free_at[SERVERS_MAX];
	unsigned int n_ending[SECONDS][SERVERS_MAX];
	struct outcome outcome;
};

static int take_turn(struct world *w)
{
	double total = 0;
	int best = 0;

	for (int i = 0; i < w->s->n; i++) {
		double weight = w->guarded[i].share * guard_factor(&w->guarded[i]);

		total += weight;
		w->credits[i] += weight;
		best = w->credits[i] > w->credits[best] ? i : best;
	}
	w->credits[best] -= total;
	return best;
}

static void answer_error(struct guard_reading *r)
{
	r->n_requests++;
	r->n_answers++;
	r->n_bad++;
	r->n_5xx++;
}

static void visit(struct world *w, double now)
{
	int i = take_turn(w);
	const struct server *s = &w->s->servers[i];
	bool counts = now >= FAULT_AT, is_broken = counts && now < (w->s->repaired_at ?: SECONDS);
	bool fails = drand48() < s->errors * is_broken;
	double done = fmax(w->free_at[i], now) + (s->capacity > 0 ? 1 / s->capacity : 0);

	w->outcome.n_requests[i] += counts;
	if (fails || (s->queue_s > 0 && w->free_at[i] > now + s->queue_s)) {
		answer_error(&w->guarded[i].reading);
		w->guarded[i].reading.n_5xx -= !fails && w->s->sheds_by_429;
		w->outcome.n_failed += counts;
		return;
	}
	w->free_at[i] = done;
	done += w->s->delay_s;
	w->guarded[i].reading.n_requests++;
	w->guarded[i].reading.n_open++;
	if (done < SECONDS)
		w->n_ending[(int)done][i]++;
	*(done < now + (w->s->patience_s ?: 10) ? &w->outcome.n_served : &w->outcome.n_failed) +=
		counts;
}

static void end_second(struct world *w, int second, bool is_guarded)
{
	for (int i = 0; second >= FAULT_AT && i < w->s->repeats; i++)
		answer_error(&w->guarded[0].reading);
	for (int i = 0; i < w->s->n; i++) {
		w->guarded[i].reading.n_open -= w->n_ending[second][i];
		w->guarded[i].reading.n_good += w->n_ending[second][i];
		w->guarded[i].reading.n_answers += w->n_ending[second][i];
	}
	if (is_guarded)
		(void)guard_judge(w->guarded, (size_t)w->s->n, false);
	for (int i = 0; i < w->s->n; i++)
		if (guard_factor(&w->guarded[i]) < 1)
			w->outcome.last_lowered = second;
}

static struct outcome play(const struct story *s, long seed, bool is_guarded)
{
	AUTO_FREE struct world *w = xcalloc(1, sizeof(*w));
	double now = 0;

	w->s = s;
	srand48(seed);
	for (int i = 0; i < s->n; i++)
		w->guarded[i] =
			(struct guard_server){.is_up = true, .share = s->servers[i].share ?: 1};
	for (int second = 0; second < (s->ends_at ?: SECONDS); second++) {
		while (now < second + 1) {
			visit(w, now);
			now -= log(1 - drand48()) /
			       (now >= FAULT_AT && s->peak > 0 ? s->peak : s->rate);
		}
		end_second(w, second, is_guarded);
	}
	return w->outcome;
}

static double failed_part(const struct story *s)
{
	const struct outcome o = play(s, test_seed(1), true);

	printf("# %.1f %% fail\n", 100 * o.n_failed / (o.n_failed + o.n_served));
	return o.n_failed / (o.n_failed + o.n_served);
}

static void test_few_visitors_get_to_failing_servers(void **state)
{
	assert_true(failed_part(&(struct story){3, {{.errors = 1}}, 20}) < 0.02);
	assert_true(failed_part(&(struct story){3, {{.errors = 1}, {.errors = 1}}, 20}) < 0.07);
	assert_true(
		failed_part(&(struct story){3, {{2, .errors = 1}}, 200, .delay_s = 0.5}) < 0.04);
	assert_true(failed_part(&(struct story){3, {{.errors = 0.7}}, 200}) < 0.06);
}

static void test_one_broken_page_leaves_equal_shares(void **state)
{
	const struct story s = {3, {{.errors = 0.2}, {.errors = 0.2}, {.errors = 0.2}}, 20};
	const struct outcome o = play(&s, test_seed(1), true);

	for (int i = 0; i < s.n; i++)
		assert_true(o.n_requests[i] > 0.32 * (o.n_served + o.n_failed));
}

static void test_a_canary_does_not_get_the_load_of_a_large_server(void **state)
{
	const struct outcome o =
		play(&(struct story){2, {{99, .errors = 1}, {1}}, 100}, test_seed(1), true);

	assert_true(o.n_requests[1] < 0.011 * o.n_requests[0]);
}

static void test_a_repaired_server_has_its_share_back(void **state)
{
	for (int n = 2; n <= 8; n++) {
		struct story s = {n, {{.errors = 1}}, 20, .repaired_at = 200};

		assert_in_range(play(&s, test_seed(1), true).last_lowered, 190, 235);
	}
	for (int times = 1; times <= 64; times *= 2) {
		const struct story quiet = {
			3, {{.errors = 1}}, 20, 0.3 * times, .repaired_at = 400};

		assert_in_range(play(&quiet, test_seed(1), true).last_lowered, 200, 700);
	}
}

static void test_one_worker_gets_no_long_queue(void **state)
{
	struct story s = {2, {{1, 4, .errors = 0.65}, {1, 4}}, 6, .ends_at = 330, .patience_s = 2};
	double ours = 0, plain = 0;

	for (long seed = test_seed(1), n = 0; n < 50; n++) {
		s.servers[0].errors = n % 2 ? 1 : 0.65;
		ours += play(&s, seed + n, true).n_served;
		plain += play(&s, seed + n, false).n_served;
	}
	printf("# it serves %.3f times as much as with round robin\n", ours / plain);
	assert_true(ours >= 0.98 * plain);
}

static double draw(double low, double high)
{
	return low + drand48() * (high - low);
}

/* The servers have from 70 to 200 % of the capacity that the peak needs. Some shed load. Others queue it without a limit;
 * these are at most 90 % busy, because a full one never recovers from any disturbance (guard_errors.h). */
static struct story draw_story(void)
{
	struct story s = {
		(int)draw(2, 7), .peak = draw(5, 300), .delay_s = draw(0, 0.5), .ends_at = 330};
	double capacity = s.peak / s.n * draw(0.7, 2), kind = drand48();
	bool sheds = drand48() < 0.6;

	if (!sheds)
		capacity = fmax(capacity, 1.25 * s.peak / s.n);
	s.rate = fmin(s.peak, capacity * s.n) * draw(0.2, 0.9);
	for (int i = 0; i < s.n; i++)
		s.servers[i] =
			(struct server){1, capacity * draw(0.9, 1.1), sheds ? draw(0.1, 1) : 0};
	s.sheds_by_429 = drand48() < 0.3;
	if (kind < 0.35)
		s.servers[0] = (struct server){1, capacity * draw(0.1, 0.5), draw(0.1, 1)};
	else if (kind < 0.6)
		s.repeats = s.peak / s.n * draw(1, 5);
	else
		s.servers[0].errors = draw(0.5, 1.2);
	if (kind > 0.85 && s.n > 2)
		s.servers[1].errors = draw(0.5, 1.2);
	return s;
}

static void test_a_site_serves_as_much_as_with_round_robin(void **state)
{
	double worst = INFINITY;

	srand48(test_seed(1));
	for (int i = 0; i < 100; i++) {
		const struct story s = draw_story();
		long seed = lrand48();
		double plain = play(&s, seed, false).n_served,
		       ratio = play(&s, seed, true).n_served / plain;

		if (ratio < 0.98)
			printf("# %.3f: %d servers for %.0f of %.0f a second, queue %.1f s; the "
			       "first for %.0f, errors %.2f "
			       "and %.2f, %.0f repeats; round robin serves %.2f\n",
				ratio, s.n, s.servers[1].capacity, s.peak / s.n,
				s.servers[1].queue_s, s.servers[0].capacity, s.servers[0].errors,
				s.servers[1].errors, s.repeats, plain / s.peak / 300);
		worst = fmin(worst, ratio);
	}
	printf("# the worst site serves %.3f times as much as with round robin\n", worst);
	assert_true(worst >= 0.98);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_few_visitors_get_to_failing_servers),
		cmocka_unit_test(test_one_broken_page_leaves_equal_shares),
		cmocka_unit_test(test_a_canary_does_not_get_the_load_of_a_large_server),
		cmocka_unit_test(test_a_repaired_server_has_its_share_back),
		cmocka_unit_test(test_one_worker_gets_no_long_queue),
		cmocka_unit_test(test_a_site_serves_as_much_as_with_round_robin),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
