/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tests slow start and the backends' shares against a model of IPVS: weighted least connection, with totals that are
 * summed every 2 s.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/kernel/ramp.h"

#define S NSEC_PER_SEC
#define MS NSEC_PER_MSEC
#define SLOW_START (10 * S)
#define MEMORY (120 * S)
#define N 4
#define SECONDS 400

static const struct service_key key = {
	.address = {AF_INET, {1, 2, 3, 4}}, .port = 80, .protocol = IPPROTO_TCP};

struct backend {
	nsec_t *made;
	size_t n, n_ended, n_forgotten, n_summed;
	size_t n_idle; /* These connections never end, and are not in `made`. */
};

struct world {
	unsigned int rate; /* The number of new connections per second. */
	nsec_t duration;   /* How long each connection lasts. */
	nsec_t now;
	bool young;
	struct backend backends[N];
	struct ramps *ramps;
	struct kernel_state *have;
	struct traffic_table *counted;
	nsec_t read_at;
};

static struct ip_addr address_of(size_t i)
{
	return (struct ip_addr){AF_INET, {10, 0, 0, (uint8_t)(i + 1)}};
}

static void apply(struct world *w, const char *weights)
{
	struct kernel_state *want = kernel_state_new();

	for (size_t i = 0; i < N; i++)
		assert_int_equal(
			service_set_destination(kernel_state_service(want, &key),
				&(struct destination){address_of(i), 80, weights[i] == '1'}),
			0);
	assert_int_equal(kernel_state_complete(want, NULL, NULL), 0);
	ramps_apply(w->ramps, want,
		&(struct ramps_input){
			w->have, w->now, SLOW_START, {w->counted, w->read_at}, &key, w->young});
	kernel_state_free(w->have);
	w->have = want;
}

static void read_counters(struct world *w)
{
	struct service_traffic *t;

	traffic_table_free(w->counted);
	w->counted = traffic_table_new();
	w->read_at = w->now;
	t = traffic_table_append(w->counted, &(struct service_traffic){.key = key});
	for (size_t i = 0; i < N; i++) {
		struct backend *b = &w->backends[i];
		const struct destination_traffic d = {address_of(i), 80,
			(uint32_t)(b->n_idle + b->n - b->n_ended),
			(uint32_t)(b->n_ended - b->n_forgotten), {.connections = b->n_summed}};

		assert_int_equal(service_traffic_append(t, &d), 0);
	}
}

static void connect_once(struct world *w)
{
	const struct destination *d = w->have->services[0]->destinations;
	uint64_t least = 0;
	size_t best = N;

	for (size_t i = 0; i < N; i++) {
		const struct backend *b = &w->backends[i];
		uint64_t cost = 256 * (b->n_idle + b->n - b->n_ended) + b->n_ended - b->n_forgotten;

		if (d[i].weight && (best == N || cost * d[best].weight < least * d[i].weight)) {
			best = i;
			least = cost;
		}
	}
	w->backends[best].made[w->backends[best].n++] = w->now;
}

static void run(struct world *w, const char *weights, unsigned int seconds)
{
	apply(w, weights);
	for (nsec_t end = w->now + seconds * S; w->now < end; w->now += 2 * MS) {
		for (struct backend *b = w->backends; b < w->backends + N; b++) {
			while (b->n_ended < b->n && b->made[b->n_ended] + w->duration <= w->now)
				b->n_ended++;
			while (b->n_forgotten < b->n_ended &&
				b->made[b->n_forgotten] + w->duration + MEMORY <= w->now)
				b->n_forgotten++;
			if (w->now % (2 * S) == 700 * MS)
				b->n_summed = b->n;
		}
		if (w->now % S == 300 * MS) {
			read_counters(w);
			apply(w, weights);
		}
		if (w->now % (S / w->rate) == 0)
			connect_once(w);
	}
}

/* Runs for `seconds` with all backends. Each backend from `first` on must get between `min` and `max` percent of an
 * equal share of the connections. */
static void expect(struct world *w, unsigned int seconds, size_t first, size_t min, size_t max)
{
	size_t before[N];

	for (size_t i = 0; i < N; i++)
		before[i] = w->backends[i].n;
	run(w, "1111", seconds);
	for (size_t i = first; i < N; i++) {
		size_t percent = (w->backends[i].n - before[i]) * 100 * N / w->rate / seconds;

		if (percent < min || percent > max)
			fail_msg("%u a second for %u ms each: backend %zu got %zu %% of its share "
				 "until second %u",
				w->rate, (unsigned int)(w->duration / MS), i, percent,
				(unsigned int)(w->now / S));
	}
}

static void expect_equal_shares(struct world *w)
{
	for (int i = 0; i < 5; i++)
		expect(w, 40, 0, 75, 125);
	assert_int_equal(ramps_count_services(w->ramps), 0);
	for (size_t i = 0; i < N; i++)
		assert_int_equal(w->have->services[0]->destinations[i].weight, 1);
}

static void with_each_load(void (*story)(struct world *w))
{
	static const struct world loads[] = {{2, MS}, {20, MS}, {500, MS}, {2, 400 * MS},
		{20, 50 * MS}, {20, 400 * MS}, {500, 50 * MS}, {500, 3 * S}};

	for (size_t i = 0; i < ARRAY_SIZE(loads); i++) {
		struct world w = loads[i];

		w.ramps = ramps_new();
		w.have = kernel_state_new();
		for (size_t k = 0; k < N; k++)
			w.backends[k].made = xcalloc((size_t)w.rate * SECONDS, sizeof(nsec_t));
		story(&w);
		for (size_t k = 0; k < N; k++)
			free(w.backends[k].made);
		ramps_free(w.ramps);
		kernel_state_free(w.have);
		traffic_table_free(w.counted);
	}
}

static void arrive_together(struct world *w)
{
	w->young = true;
	run(w, "1000", 1);
	run(w, "1111", 2);
	w->young = false;
	expect(w, 8, 0, 50, 150);
	expect_equal_shares(w);
}

static void join(struct world *w, unsigned int after)
{
	run(w, "1110", after);
	expect(w, 10, N - 1, 20, 110);
	expect_equal_shares(w);
}

static void join_early(struct world *w)
{
	join(w, 8);
}

static void join_late(struct world *w)
{
	join(w, 150);
}

/* It takes a few connections to see that the open ones are idle, and the newcomer then gets as many less. After the slow
 * start and its two minutes, IPVS prefers it, because it has fewer open connections. */
static void join_beside_idle_connections(struct world *w)
{
	for (size_t i = 0; i < N - 1; i++)
		w->backends[i].n_idle = 3;
	run(w, "1110", 150);
	expect(w, 10, N - 1, 20, 200);
	for (int i = 0; i < 3; i++)
		expect(w, 39, 0, 60, 125);
}

static void come_back(struct world *w)
{
	run(w, "1111", 100);
	join(w, 30);
}

static void restart_in_between(struct world *w)
{
	run(w, "1110", 130);
	run(w, "1111", 20);
	ramps_free(w->ramps);
	w->ramps = ramps_new();
	expect_equal_shares(w);
}

static void test_story(void **state)
{
	with_each_load(*(void (**)(struct world *))*state);
}

int main(void)
{
	static void (*stories[])(struct world *) = {arrive_together, join_early, join_late,
		come_back, restart_in_between, join_beside_idle_connections};
	const struct CMUnitTest tests[] = {
		{"backends that arrive together", test_story, .initial_state = &stories[0]},
		{"a newcomer to a young VIP", test_story, .initial_state = &stories[1]},
		{"a newcomer to an old VIP", test_story, .initial_state = &stories[2]},
		{"a backend that returns", test_story, .initial_state = &stories[3]},
		{"a restart of vipd", test_story, .initial_state = &stories[4]},
		{"a newcomer beside idle connections", test_story, .initial_state = &stories[5]},
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
