/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Checks that a host gets the others' multicasts as long as it can reach them: from far away, over a congested link,
 * and through a firewall that forgets connections. That host is the last one of each cluster.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sim.h"
#include "tests/lib/seed.h"

struct world {
	struct sim *sim;
	uint64_t seed;
	/* `n` counts the hosts, and `odd` is the index of the one with the bad network. */
	unsigned n, odd;
	nsec_t round_trip;
};

static uint64_t first_seed;

static void check(const struct world *w, bool holds, const char *what)
{
	if (!holds)
		fail_msg("%u nodes, round trip %u ms, seed %llu, at %.2f s: %s", w->n,
			(unsigned)(w->round_trip / MSEC), (unsigned long long)w->seed,
			(double)sim_now(w->sim) / SEC, what);
}

/* Runs a scenario for each cluster size and round-trip time. At its start all hosts run except `odd`, the one with
 * the bad network. */
static void in_each_world(void (*scenario)(struct world *w))
{
	static const unsigned sizes[] = {2, 3, 4, 9, 16, 40};
	static const unsigned round_trips_ms[] = {0, 150, 550, 900, 1400, 2000};
	const unsigned n_sizes = sizeof(sizes) / sizeof(*sizes);

	for (unsigned i = 0; i < n_sizes * sizeof(round_trips_ms) / sizeof(*round_trips_ms); i++) {
		struct sim_options o = sim_options(sizes[i % n_sizes], first_seed + i);
		struct world w = {NULL, o.seed, o.n, o.n - 1, round_trips_ms[i / n_sizes] * MSEC};
		const char *error;

		o.cold = true;
		o.n_contacts = o.n < 5 ? 1 : 3;
		w.sim = sim_new(&o);
		for (unsigned k = 0; k < w.odd; k++)
			sim_start(w.sim, k);
		sim_run(w.sim, 10 * SEC);
		scenario(&w);
		error = sim_check(w.sim);
		check(&w, !error, error);
		sim_free(w.sim);
	}
}

static bool all_are_up(struct sim *s, void *arg)
{
	for (unsigned i = 0, odd = sim_size(s) - 1; i < odd; i++)
		if (sim_status(s, i, odd) != GOSSIP_STATUS_UP ||
			sim_status(s, odd, i) != GOSSIP_STATUS_UP)
			return false;
	return true;
}

static void join(struct world *w, nsec_t round_trip)
{
	sim_slow(w->sim, w->odd, round_trip / 2);
	sim_start(w->sim, w->odd);
	check(w, sim_run_until(w->sim, 5 * SEC + 10 * round_trip, all_are_up, NULL), "not joined");
	sim_run(w->sim, 20 * SEC);
}

/* Checks that a multicast from the host with the bad network, and one from another host, reach all within `most`. */
static void news_pass_within(struct world *w, nsec_t most)
{
	unsigned first = sim_casts(w->sim);

	assert_int_equal(sim_multicast(w->sim, sim_random(w->sim, w->odd), 200), 0);
	assert_int_equal(sim_multicast(w->sim, w->odd, 200), 0);
	sim_run(w->sim, most);
	check(w, sim_cast_everywhere(w->sim, first), "the others' news is late");
	check(w, sim_cast_everywhere(w->sim, first + 1), "its own news is late");
}

static void news_pass(struct world *w)
{
	news_pass_within(w, 2 * SEC + 3 * w->round_trip);
}

static void comes_to_rest(struct world *w)
{
	struct gossip_stats before, after;
	const char *error;

	sim_run(w->sim, 30 * SEC);
	gossip_stats(sim_gossip(w->sim, w->odd), &before);
	sim_traffic_reset(w->sim);
	sim_run(w->sim, 20 * SEC);
	gossip_stats(sim_gossip(w->sim, w->odd), &after);
	error = sim_check_quiet(w->sim);
	check(w, !error, error);
	check(w, before.digest == after.digest, "links still change");
	check(w, sim_traffic(w->sim, w->odd).bytes < 20 * UINT64_C(1000), "more than idle traffic");
}

static void far_host(struct world *w)
{
	join(w, w->round_trip);
	for (unsigned i = 0; i < 3; i++)
		news_pass(w);
	comes_to_rest(w);
	check(w, sim_counts(w->sim).down == 0, "a host was down");
}

static void test_a_far_host_joins_and_gets_news(void **state)
{
	in_each_world(far_host);
}

static void sudden_queue(struct world *w)
{
	join(w, 0);
	news_pass(w);
	sim_queue(w->sim, w->odd, w->round_trip);
	sim_run(w->sim, sim_random(w->sim, 3 * SEC));
	for (unsigned i = 0; i < 3; i++)
		news_pass(w);
	comes_to_rest(w);
}

static void test_news_pass_a_queue_from_its_beginning(void **state)
{
	in_each_world(sudden_queue);
}

static void forgetful_firewall(struct world *w)
{
	struct sim_counts before;

	join(w, w->round_trip);
	news_pass(w);
	before = sim_counts(w->sim);
	sim_forget_connections(w->sim, w->odd);
	news_pass_within(w, 2 * SEC + 6 * w->round_trip);
	news_pass(w);
	comes_to_rest(w);
	check(w, sim_counts(w->sim).up == before.up, "a host has changed its status");
}

static void test_links_that_die_silently_are_replaced(void **state)
{
	in_each_world(forgetful_firewall);
}

static void closed_firewall(struct world *w)
{
	struct sim_counts before;

	join(w, w->round_trip);
	before = sim_counts(w->sim);
	sim_block_tcp(w->sim, w->odd, true);
	assert_int_equal(sim_multicast(w->sim, 0, 200), 0);
	sim_run(w->sim, 30 * SEC);
	check(w, !sim_cast_everywhere(w->sim, 0), "the firewall is open");
	sim_block_tcp(w->sim, w->odd, false);
	news_pass_within(w, 10 * SEC + 6 * w->round_trip);
	check(w, sim_cast_everywhere(w->sim, 0), "old news is lost");
	check(w, sim_counts(w->sim).up == before.up, "a host has changed its status");
}

static void test_a_link_that_cannot_be_replaced_is_no_verdict(void **state)
{
	in_each_world(closed_firewall);
}

static unsigned neighbour_of_odd(const struct world *w)
{
	struct gossip_member odd;

	assert_true(gossip_member_get(sim_gossip(w->sim, w->odd), sim_id(w->odd), &odd));
	return sim_index(odd.neighbours[0]);
}

static void death_beside_a_far_host(struct world *w)
{
	struct sim_watch dead;

	/* In a smaller cluster, no host can be declared down without the far host's vote. */
	if (w->n < 4)
		return;
	join(w, w->round_trip);
	news_pass(w);
	for (unsigned i = 0; i < 4; i++) {
		uint64_t before = sim_counts(w->sim).multicasts;

		assert_int_equal(sim_multicast(w->sim, sim_random(w->sim, w->odd), 200), 0);
		/* The first two multicasts get more time, because they shape the broadcast tree. */
		sim_run(w->sim, (i < 2 ? 500 : 10) * MSEC);
		check(w, sim_counts(w->sim).multicasts - before >= w->n - 2, "near news is late");
		sim_run(w->sim, 3 * SEC);
	}
	sim_watch(w->sim, &dead, neighbour_of_odd(w));
	sim_crash(w->sim, dead.subject);
	sim_run(w->sim, 500 * MSEC);
	check(w, dead.n_down >= w->n - 2, "near hosts wait for the far one");
	sim_run(w->sim, 15 * SEC);
	check(w, dead.n_down == w->n - 1 && dead.n_up == 0, "the verdict does not stand");
	check(w, dead.last_down - dead.since <= SEC + 2 * w->round_trip, "the far host is late");
	sim_unwatch(w->sim, &dead);
}

static void test_a_far_host_slows_nobody_else(void **state)
{
	in_each_world(death_beside_a_far_host);
}

static void reached_only_from_afar(struct world *w)
{
	/* The far host must be an overlay neighbour of host 0, which is certain only in a small cluster. */
	if (w->n < 4 || w->n > 9)
		return;
	join(w, w->round_trip);
	sim_cut(w->sim, 0, 1, 1, w->n - 2, false);
	sim_run(w->sim, 9 * SEC);
	check(w, sim_status(w->sim, 1, 0) == GOSSIP_STATUS_UP, "still outvoted");
}

static void test_a_far_neighbour_is_a_path(void **state)
{
	in_each_world(reached_only_from_afar);
}

static void far_process_stops(struct world *w)
{
	join(w, w->round_trip);
	sim_stop_for(w->sim, w->odd, 12 * SEC);
	sim_run(w->sim, 10 * SEC);
	check(w, sim_status(w->sim, 0, w->odd) == GOSSIP_STATUS_STALLED, "not stalled");
	sim_run(w->sim, 20 * SEC);
	news_pass(w);
	sim_kill(w->sim, w->odd);
	join(w, w->round_trip);
	news_pass(w);
	check(w, sim_counts(w->sim).down == 0, "a host was down");
}

static void test_a_far_process_stops_and_restarts(void **state)
{
	in_each_world(far_process_stops);
}

static int choose_seed(void **state)
{
	first_seed = test_seed(1);
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_far_host_joins_and_gets_news),
		cmocka_unit_test(test_news_pass_a_queue_from_its_beginning),
		cmocka_unit_test(test_links_that_die_silently_are_replaced),
		cmocka_unit_test(test_a_link_that_cannot_be_replaced_is_no_verdict),
		cmocka_unit_test(test_a_far_host_slows_nobody_else),
		cmocka_unit_test(test_a_far_neighbour_is_a_path),
		cmocka_unit_test(test_a_far_process_stops_and_restarts),
	};

	return cmocka_run_group_tests(tests, choose_seed, NULL);
}
