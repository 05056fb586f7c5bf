/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Scenarios that must end well, each a few lines. What the random search has found stands here
 * under a name, with what was wrong.
 */
#include "sim.h"
#include "tests/lib/gossip_preload.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/* Many seeds find rare orders of events. The sanitizers are slow, and see the same code with few. */
#ifdef SANITIZED
#define SEEDS(n) ((n) / 5)
#else
#define SEEDS(n) (n)
#endif

static struct sim *cluster(unsigned n, uint64_t seed)
{
	struct sim_options o = sim_options(n, seed);
	struct sim *s;

	o.cold = n < 200;
	s = sim_new(&o);
	if (o.cold)
		sim_start_all(s, 50 * MSEC);
	sim_run(s, 15 * SEC);
	return s;
}

static void ends_quiet(struct sim *s, nsec_t within)
{
	const char *error = NULL;

	for (nsec_t t = 0; t <= within; t += SEC) {
		sim_run(s, SEC);
		error = sim_check_quiet(s);
		if (!error)
			break;
	}
	if (error)
		fail_msg("%s", error);
	sim_free(s);
}

static void never_false(struct sim *s)
{
	const char *error = sim_check(s);

	if (error)
		fail_msg("%s", error);
	assert_int_equal(sim_counts(s).false_down, 0);
}

/* All of `n` nodes but the subject know it gone within `most`. */
static void gone_within(struct sim *s, struct sim_watch *w, unsigned n, nsec_t most, bool down)
{
	sim_run(s, most);
	assert_int_equal(down ? w->n_down : w->n_gone, n - 1);
	if (!down)
		assert_int_equal(w->n_down, 0);
	sim_unwatch(s, w);
}

static void test_same_seed_same_run(void **state)
{
	uint64_t hash[2];

	for (unsigned i = 0; i < 2; i++) {
		struct sim_options o = sim_options(20, 7);
		struct sim *s;

		o.cold = true;
		o.loss = 0.05;
		o.duplicate = o.reorder = 0.1;
		s = sim_new(&o);
		sim_start_all(s, 100 * MSEC);
		sim_run(s, 10 * SEC);
		sim_crash(s, 5);
		sim_kill(s, 6);
		sim_stop_for(s, 7, 3 * SEC);
		sim_run(s, 10 * SEC);
		hash[i] = sim_hash(s);
		sim_free(s);
	}
	assert_true(hash[0] == hash[1]);
	assert_true(hash[0] != 0);
}

static void test_joins_at_any_size(void **state)
{
	static const unsigned sizes[] = {1, 2, 3, 4, 5, 8, 9, 10, 12, 16, 30, 60, 100};

	for (unsigned i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		struct sim *s = cluster(sizes[i], i + 1);

		never_false(s);
		ends_quiet(s, 10 * SEC);
	}
}

static void test_host_crash(void **state)
{
	static const unsigned sizes[] = {2, 3, 5, 10, 16, 60};

	for (unsigned i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		unsigned n = sizes[i];
		struct sim *s = cluster(n, i + 1);
		struct sim_watch w;

		sim_watch(s, &w, n - 1);
		sim_crash(s, n - 1);
		gone_within(s, &w, n, 800 * MSEC, true);
		never_false(s);
		sim_start(s, n - 1);
		ends_quiet(s, 15 * SEC);
	}
}

static void test_process_killed_is_agentless(void **state)
{
	struct sim *s = cluster(16, 3);
	struct sim_watch w;

	sim_watch(s, &w, 9);
	sim_kill(s, 9);
	gone_within(s, &w, 16, 100 * MSEC, false);
	assert_int_equal(sim_status(s, 2, 9), GOSSIP_STATUS_AGENTLESS);
	sim_run(s, 30 * SEC);
	assert_int_equal(sim_status(s, 2, 9), GOSSIP_STATUS_AGENTLESS);
	sim_watch(s, &w, 9);
	sim_crash(s, 9); /* now its host too */
	gone_within(s, &w, 16, 3 * SEC, true);
	never_false(s);
	sim_start(s, 9);
	ends_quiet(s, 15 * SEC);
}

/* No process tells of the host's return, so the others must find it before they take the pause for more. */
static void test_a_host_without_a_process_is_soon_found_back(void **state)
{
	static const unsigned sizes[] = {3, 5, 16};

	for (unsigned i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		struct sim *s = cluster(sizes[i], i + 1);

		sim_kill(s, 1);
		for (unsigned round = 0; round < 6; round++) {
			sim_run(s, 5 * SEC);
			sim_isolate(s, 1);
			sim_run(s, round % 2 ? 10 * SEC : 3 * SEC);
			assert_int_equal(sim_status(s, 0, 1), GOSSIP_STATUS_DOWN);
			sim_join(s, 1);
			sim_run(s, SEC);
			assert_int_equal(sim_status(s, 0, 1), GOSSIP_STATUS_AGENTLESS);
		}
		sim_free(s);
	}
}

/* Nobody knows that the process has ended in the pause. Its port is closed, or held by systemd. */
static void test_a_host_that_loses_its_process_in_a_pause_is_soon_found_back(void **state)
{
	static const unsigned sizes[] = {3, 5, 16};

	for (unsigned i = 0; i < 24; i++) {
		struct sim *s = cluster(sizes[i % 3], i + 1);

		sim_isolate(s, 1);
		if (i % 2)
			sim_kill(s, 1);
		else
			sim_stop(s, 1);
		sim_run(s, 2 * SEC);
		assert_int_equal(sim_status(s, 0, 1), GOSSIP_STATUS_DOWN);
		sim_join(s, 1);
		sim_run(s, SEC);
		assert_int_equal(sim_status(s, 0, 1),
			i % 2 ? GOSSIP_STATUS_AGENTLESS : GOSSIP_STATUS_STALLED);
		sim_free(s);
	}
}

static void test_process_stopped_is_stalled(void **state)
{
	struct sim *s = cluster(16, 4);
	struct sim_watch w;

	sim_watch(s, &w, 9);
	sim_stop_for(s, 9, 10 * SEC);
	sim_run(s, 9 * SEC);
	assert_int_equal(w.n_down, 0);
	assert_int_equal(sim_status(s, 2, 9), GOSSIP_STATUS_STALLED);
	sim_unwatch(s, &w);
	sim_run(s, 3 * SEC);
	assert_int_equal(sim_status(s, 2, 9), GOSSIP_STATUS_UP);
	never_false(s);
	ends_quiet(s, 15 * SEC);
}

static void test_host_pause_is_nothing(void **state)
{
	struct sim *s = cluster(30, 5);

	for (unsigned i = 0; i < 200; i++) {
		sim_pause_for(s, sim_random(s, 30), 80 * MSEC);
		sim_run(s, 100 * MSEC);
	}
	assert_int_equal(sim_counts(s).down, 0);
	ends_quiet(s, 15 * SEC);
}

static void test_isolated_judges_nobody(void **state)
{
	static const unsigned sizes[] = {3, 5, 10, 30};

	for (unsigned k = 0; k < 4; k++) {
		unsigned n = sizes[k];
		struct sim *s = cluster(n, k + 1);

		sim_isolate(s, 1);
		sim_run(s, 60 * SEC);
		assert_int_equal(sim_self(s, 1), GOSSIP_SELF_CUT_OFF);
		for (unsigned i = 0; i < n; i++) {
			assert_int_equal(sim_status(s, 1, i), GOSSIP_STATUS_UP);
			if (i != 1)
				assert_int_equal(sim_status(s, i, 1), GOSSIP_STATUS_DOWN);
		}
		sim_join(s, 1);
		assert_int_equal(sim_counts(s).down, n - 1);
		sim_run(s, 5 * SEC);
		assert_int_equal(sim_counts(s).down, n - 1);
		ends_quiet(s, 10 * SEC);
	}
}

/* Two packets of three lost each way: its links go, one after the other, and now and then a kernel answers, which shows
 * that its path works. That is not enough for one alone to judge fifteen others. */
static void test_lossy_one_judges_nobody(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(10); seed++) {
		struct sim *s = cluster(16, seed);

		sim_host_loss(s, 5, 0.65, 0.65);
		for (unsigned t = 0; t < 90; t++) {
			sim_run(s, SEC);
			for (unsigned i = 0; i < 16; i++)
				assert_true(i == 5 || sim_status(s, 5, i) != GOSSIP_STATUS_DOWN);
		}
		sim_host_loss(s, 5, 0, 0);
		ends_quiet(s, 30 * SEC);
	}
}

/* Returns how many ends of links call their link lossy. */
static unsigned count_lossy(struct sim *s)
{
	unsigned n = 0;

	for (unsigned i = 0; i < sim_size(s); i++) {
		struct gossip_stats stats = {0};

		if (sim_gossip(s, i))
			gossip_stats(sim_gossip(s, i), &stats);
		n += stats.n_lossy;
	}
	return n;
}

static void stays_lossy(struct sim *s, unsigned n_ends, nsec_t duration)
{
	for (nsec_t t = 0; t < duration; t += 20 * MSEC) {
		assert_int_equal(count_lossy(s), n_ends);
		sim_run(s, 20 * MSEC);
	}
}

static void test_both_ends_call_a_link_lossy_for_as_long_as_it_is(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(10); seed++) {
		struct sim *s = cluster(2, seed);

		sim_loss(s, 1.0 / 3);
		sim_run(s, 30 * SEC);
		stays_lossy(s, 2, 60 * SEC);
		sim_loss(s, 0);
		sim_run(s, 20 * SEC);
		stays_lossy(s, 0, SEC);
		sim_free(s);
	}
}

static void test_half_and_half(void **state)
{
	struct sim *s = cluster(30, 6);
	unsigned cut = sim_cut(s, 0, 15, 15, 15, false);

	sim_run(s, SEC);
	assert_int_equal(sim_counts(s).down, 2 * 15 * 15);
	sim_run(s, 89 * SEC);
	sim_heal(s, cut);
	assert_int_equal(sim_counts(s).down, 2 * 15 * 15);
	ends_quiet(s, 10 * SEC);
}

static void test_one_way_cut_breaks_only_links(void **state)
{
	struct sim *s = cluster(30, 7);

	sim_cut(s, 3, 1, 4, 10, true);
	sim_run(s, 60 * SEC);
	assert_int_equal(sim_counts(s).down, 0);
	never_false(s);
	ends_quiet(s, 10 * SEC);
}

/* How many ends of links there are, and how many of them ping by TCP only. */
static size_t n_degraded(struct sim *s, unsigned n, size_t *ret_n_ends)
{
	struct gossip_neighbour neighbour;
	size_t n_ends = 0, found = 0;

	for (unsigned i = 0; i < n; i++)
		for (size_t cursor = 0;
			gossip_neighbour_next(sim_gossip(s, i), &cursor, &neighbour); n_ends++)
			found += neighbour.degraded;
	*ret_n_ends = n_ends;
	return found;
}

/* How many ends of links were told that their datagrams do not arrive. */
static size_t n_unheard(struct sim *s, unsigned n)
{
	struct gossip_neighbour neighbour;
	size_t found = 0;

	for (unsigned i = 0; i < n; i++)
		for (size_t cursor = 0;
			gossip_neighbour_next(sim_gossip(s, i), &cursor, &neighbour);)
			found += neighbour.unheard;
	return found;
}

/* One end of each link says so, also where the link answers before the third try: once such a test
 * did not count as one without datagrams, and nobody ever said it. */
static void test_udp_blocked(void **state)
{
	struct sim *s = cluster(16, 8);
	size_t n_ends, found;

	sim_block_udp(s, true);
	sim_run(s, 60 * SEC);
	assert_int_equal(sim_counts(s).down, 0);
	found = n_degraded(s, 16, &n_ends);
	assert_true(n_ends > 0);
	assert_true(2 * found >= n_ends);
	assert_true(n_unheard(s, 16) > 0);
	sim_block_udp(s, false);
	ends_quiet(s, 10 * SEC);
}

static void test_two_with_a_witness(void **state)
{
	struct sim *s = cluster(3, 9);

	sim_kill(s, 2); /* only its kernel is of use here */
	sim_run(s, 5 * SEC);
	sim_witness(s, 0, 2);
	sim_witness(s, 1, 2);
	sim_isolate(s, 0);
	sim_run(s, 10 * SEC);
	assert_int_equal(sim_status(s, 1, 0), GOSSIP_STATUS_DOWN);
	assert_int_equal(sim_status(s, 0, 1), GOSSIP_STATUS_UP);
	sim_free(s);
}

static void test_multicast_once_each(void **state)
{
	struct sim *s = cluster(60, 10);

	for (unsigned i = 0; i < 50; i++) {
		assert_int_equal(sim_multicast(s, i, 1000), 0);
		sim_run(s, 20 * MSEC);
	}
	sim_run(s, 2 * SEC);
	assert_int_equal(sim_counts(s).multicasts, 50 * 59);
	ends_quiet(s, 10 * SEC);
}

/* As when a check fails on 500 hosts at once. What they keep of it is soon given back. */
static void test_a_storm_of_multicasts_reaches_all(void **state)
{
	struct sim *s = cluster(20, 10);
	struct gossip_stats before, after;

	assert_int_equal(sim_multicast(s, 0, 100), 0);
	sim_run(s, SEC);
	gossip_stats(sim_gossip(s, 0), &before);
	for (unsigned i = 1; i < 1500; i++) {
		assert_int_equal(sim_multicast(s, i % 20, 100), 0);
		sim_run(s, MSEC / 10);
	}
	sim_run(s, 100 * MSEC);
	assert_int_equal(sim_counts(s).multicasts, 1500 * 19);
	sim_run(s, 3 * SEC);
	gossip_stats(sim_gossip(s, 0), &after);
	assert_true(after.n_memory < before.n_memory + 100000);
	ends_quiet(s, 10 * SEC);
}

static void test_multicasts_follow_when_a_backlog_ends(void **state)
{
	struct sim *s = cluster(2, 10);

	for (uint32_t link = 1; link < 100; link++)
		gossip_link_backlog(sim_gossip(s, 0), link, GOSSIP_BACKLOG_MAX + 1);
	for (unsigned i = 0; i < 1000; i++)
		assert_int_equal(sim_multicast(s, 0, 100), 0);
	sim_run(s, 200 * MSEC);
	assert_int_equal(sim_counts(s).multicasts, 0);
	for (uint32_t link = 1; link < 100; link++)
		gossip_link_backlog(sim_gossip(s, 0), link, 0);
	assert_int_equal(sim_multicast(s, 0, 100), 0);
	sim_run(s, 200 * MSEC);
	assert_int_equal(sim_counts(s).multicasts, 1001);
	sim_free(s);
}

/* Several at once over new links, each first by another way: whoever takes one link for needless because of one
 * message, and the other because of the next, is left without any. */
static void test_multicasts_at_once_leave_a_whole_tree(void **state)
{
	for (uint64_t seed = 1; seed <= SEEDS(10); seed++) {
		struct sim *s = cluster(60, seed);
		uint64_t before;

		for (unsigned i = 0; i < 16; i++)
			assert_int_equal(sim_multicast(s, i % 3, 1000), 0);
		sim_run(s, 2 * SEC);
		before = sim_counts(s).multicasts;
		assert_int_equal(sim_multicast(s, 5, 1000), 0);
		sim_run(s, 40 * MSEC); /* less than any announcement waits */
		assert_int_equal(sim_counts(s).multicasts - before, 59);
		sim_free(s);
	}
}

/* ---- Found by the search, or in the field, and made small ---- */

/* Some could not hear it and have said so. The last who hears the kernel goes: that is no death. */
static void test_last_witness_leaves(void **state)
{
	struct sim *s = cluster(5, 84);

	sim_isolate(s, 4);
	sim_run(s, 5 * SEC);
	sim_kill(s, 4);
	sim_join(s, 4);
	sim_run(s, 15 * SEC);
	for (unsigned i = 0; i < 4; i++) {
		sim_isolate(s, i);
		sim_run(s, 10 * SEC);
		for (unsigned k = 0; k < 4; k++)
			assert_int_equal(sim_status(s, k, 4), GOSSIP_STATUS_AGENTLESS);
		sim_join(s, i);
		sim_run(s, 10 * SEC);
	}
	never_false(s);
	sim_free(s);
}

/* Silence of a process's former life says nothing of the next one. */
static void test_former_life(void **state)
{
	struct sim *s = cluster(16, 11);
	struct sim_watch w;
	unsigned cut;

	sim_watch(s, &w, 9);
	cut = sim_cut(s, 9, 1, 0, 7, true);
	sim_stop_for(s, 9, 5 * SEC);
	sim_run(s, 4 * SEC);
	sim_heal(s, cut);
	sim_kill(s, 9);
	sim_start(s, 9);
	sim_run(s, 5 * SEC);
	assert_int_equal(w.n_down, 0);
	sim_unwatch(s, &w);
	ends_quiet(s, 15 * SEC);
}

/* Stopped while others die, then cut off: what waited in its socket is no news when it wakes. */
static void test_old_news_after_a_pause(void **state)
{
	struct sim *s = cluster(17, 12);

	for (unsigned i = 9; i < 16; i++)
		sim_crash(s, i);
	sim_stop_for(s, 0, 8 * SEC);
	sim_run(s, 7 * SEC);
	sim_isolate(s, 0);
	sim_run(s, 10 * SEC);
	assert_int_equal(sim_self(s, 0), GOSSIP_SELF_CUT_OFF);
	for (unsigned i = 0; i < 17; i++)
		assert_int_equal(sim_status(s, 0, i), GOSSIP_STATUS_UP);
	sim_free(s);
}

/* Everyone starts anew, by streams alone, while one rack does not hear another: those who do not
 * hear a newcomer are not the ones to call it dead. */
static void test_one_way_rack_and_newcomers(void **state)
{
	struct sim *s = cluster(40, 13);

	sim_cut(s, 21, 11, 32, 8, true);
	sim_block_udp(s, true);
	sim_run(s, 5 * SEC);
	for (unsigned i = 0; i < 40; i++) {
		sim_kill(s, i);
		sim_start(s, i);
	}
	sim_run(s, 15 * SEC);
	assert_int_equal(sim_counts(s).down, 0);
	never_false(s);
	sim_free(s);
}

/* Contacts whose hosts are not there hold nobody up. */
static void test_join_past_dead_contacts(void **state)
{
	struct sim_options o = sim_options(12, 14);
	struct sim *s;

	o.cold = true;
	s = sim_new(&o);
	for (unsigned i = 2; i < 12; i++) /* 0, 1 and 2 are the contacts */
		sim_start(s, i);
	sim_run(s, 800 * MSEC);
	for (unsigned i = 2; i < 12; i++) {
		for (unsigned k = 2; k < 12; k++)
			assert_int_equal(sim_status(s, i, k), GOSSIP_STATUS_UP);
	}
	sim_free(s);
}

/* Cut off, it has heard nothing of its neighbours and has said so; then it hears kernels again, one after
 * the other, but has no link yet. What it said while it was the one cut off is no vote. */
static void test_silence_of_ones_own(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(5); seed++) {
		struct sim *s = cluster(30, seed);

		sim_isolate(s, 7);
		sim_run(s, 20 * SEC);
		for (unsigned i = 0; i < 30; i++) {
			if (i != 7)
				sim_stop_for(s, i, 20 * SEC);
		}
		sim_join(s, 7);
		sim_run(s, 15 * SEC);
		/* Its path works. While some are missing it goes on doubting whether it may judge, alone. */
		assert_int_not_equal(sim_self(s, 7), GOSSIP_SELF_CUT_OFF);
		for (unsigned i = 0; i < 30; i++)
			assert_int_not_equal(sim_status(s, 7, i), GOSSIP_STATUS_DOWN);
		ends_quiet(s, 20 * SEC);
	}
}

/* All processes but one are gone, and it hears their kernels; then it is cut off. That it heard them a
 * moment ago does not prove that the silence since is theirs. */
static void test_proof_from_before(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(5); seed++) {
		struct sim *s = cluster(3, seed);

		sim_kill(s, 1);
		sim_kill(s, 2);
		sim_run(s, 10 * SEC);
		assert_int_equal(sim_self(s, 0), GOSSIP_SELF_WELL);
		sim_isolate(s, 0);
		sim_run(s, 10 * SEC);
		assert_int_equal(sim_self(s, 0), GOSSIP_SELF_CUT_OFF);
		for (unsigned i = 1; i < 3; i++)
			assert_int_equal(sim_status(s, 0, i), GOSSIP_STATUS_AGENTLESS);
		sim_join(s, 0);
		sim_run(s, 5 * SEC);
		assert_int_equal(sim_self(s, 0), GOSSIP_SELF_WELL);
		sim_crash(s, 1); /* but the other one's kernel answers on */
		sim_run(s, 3 * SEC);
		assert_int_equal(sim_status(s, 0, 1), GOSSIP_STATUS_DOWN);
		assert_int_equal(sim_status(s, 0, 2), GOSSIP_STATUS_AGENTLESS);
		sim_free(s);
	}
}

/* It has a link again, and those who have not heard of that yet remember its silence: a link is a sign
 * of life before its own record says so. */
static void test_linked_before_its_record_is_known(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(40); seed++) {
		struct sim *s = cluster(9, seed);

		sim_isolate(s, 7);
		sim_run(s, 20 * SEC);
		sim_block_udp(s, true); /* news that goes by datagram is lost */
		sim_join(s, 7);
		sim_run(s, 10 * SEC);
		never_false(s);
		sim_free(s);
	}
}

/* Stopped while another goes and comes back. What it finds in its socket says that the other is gone, and
 * that it has come back did not fit, or was sent by a way that is cut since. */
static void test_returned_while_stopped(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(10); seed++) {
		struct sim *s = cluster(21, seed);

		sim_stop_for(s, 17, 8 * SEC);
		sim_pause_for(s, 13, 6 * SEC);
		sim_run(s, 7900 * MSEC);
		sim_block_udp(s, true);
		sim_run(s, 5 * SEC);
		assert_int_not_equal(sim_status(s, 17, 13), GOSSIP_STATUS_DOWN);
		never_false(s);
		sim_block_udp(s, false);
		ends_quiet(s, 20 * SEC);
	}
}

/* Cut off from all but one for a moment, it hangs by that one's link; then that one's process stops. Who
 * lost it before is no witness of its death now. */
static void test_behind_a_stopped_process(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(20); seed++) {
		struct sim *s = cluster(12, seed);
		struct sim_watch w;
		unsigned cut;

		sim_loss(s, 0.1);
		sim_run(s, 10 * SEC);
		cut = sim_cut(s, 0, 10, 11, 1, false);
		sim_run(s, 300 * MSEC);
		sim_watch(s, &w, 11);
		sim_heal(s, cut);
		sim_stop_for(s, 10, 5 * SEC);
		sim_run(s, 8 * SEC);
		assert_int_equal(w.n_down, 0);
		sim_unwatch(s, &w);
		sim_free(s);
	}
}

/* Two that have just started and know nobody else, in a cluster of which they know three contacts: the
 * one that is cut off does not take it for a cluster of two. */
static void test_newcomer_judges_nobody(void **state)
{
	struct sim_options o = sim_options(4, 15);
	struct sim *s;

	o.cold = true;
	s = sim_new(&o);
	sim_start(s, 0);
	sim_start(s, 3);
	sim_run(s, 5 * SEC);
	assert_int_equal(sim_status(s, 3, 0), GOSSIP_STATUS_UP);
	sim_isolate(s, 3);
	sim_run(s, 10 * SEC);
	assert_int_equal(sim_self(s, 3), GOSSIP_SELF_CUT_OFF);
	assert_int_equal(sim_status(s, 3, 0), GOSSIP_STATUS_UP);
	never_false(s);
	sim_free(s);
}

/* Where links are tested by streams alone, and by one whose loop is late, tests are long. In the smaller
 * part of a split it is cut off from that, too, before it has judged: it has heard nobody since. */
static void test_cut_off_while_it_judges(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(30); seed++) {
		struct sim *s = cluster(11, seed);

		sim_block_udp(s, true);
		sim_run(s, 10 * SEC);
		sim_stop_for(s, 2, 5 * SEC);
		sim_run(s, 12 * SEC);
		sim_cut(s, 0, 4, 4, 7, false);
		sim_run(s, 3 * SEC + seed * 20 * MSEC);
		sim_isolate(s, 2);
		sim_run(s, 10 * SEC);
		never_false(s);
		sim_free(s);
	}
}

/* It links anew, and is cut off before the other side's word of that link has come: it has a neighbour,
 * but a path to nobody. */
static void test_one_sided_link_is_no_company(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(60); seed++) {
		struct sim_options o = sim_options(3, (seed + 1) / 2);
		struct sim *s;

		o.cold = true;
		o.loss = 0.1;
		s = sim_new(&o);
		sim_start_all(s, 50 * MSEC);
		sim_run(s, 15 * SEC);
		sim_isolate(s, 0);
		sim_run(s, 5 * SEC);
		sim_block_udp(s, true);
		sim_join(s, 0);
		sim_run(s, seed % 2 ? 1250 * MSEC : 1500 * MSEC);
		sim_isolate(s, 0);
		sim_run(s, 10 * SEC);
		never_false(s);
		sim_free(s);
	}
}

/* A witness that is this node itself answers always. */
static void test_own_kernel_is_no_witness(void **state)
{
	struct sim *s = cluster(3, 16);

	sim_witness(s, 0, 0);
	sim_isolate(s, 0);
	sim_run(s, 10 * SEC);
	assert_int_equal(sim_self(s, 0), GOSSIP_SELF_CUT_OFF);
	never_false(s);
	sim_free(s);
}

/* Of two, one's test is the verdict: a few lost packets are no death of a process that has stopped, and
 * its kernel may answer later than the process did when it was heard last. */
static void test_of_two_one_stops(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(40); seed++) {
		struct sim *s = cluster(2, seed);

		sim_loss(s, seed % 2 ? 0.08 : 0.03);
		sim_run(s, 30 * SEC);
		sim_stop_for(s, 1, 20 * SEC);
		sim_run(s, 2 * SEC);
		if (seed % 2 == 0) {
			sim_slow(s, 0, 39 * MSEC);
			sim_slow(s, 1, 39 * MSEC);
		}
		sim_run(s, 15 * SEC);
		assert_int_equal(sim_counts(s).down, 0);
		sim_free(s);
	}
}

/* All start anew and some stop at once: views fill beyond the target, and those who wake are taken back
 * into them. Whoever holds a link has it in its record. */
static void test_full_views(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(10); seed++) {
		struct sim *s = cluster(54, seed);

		for (unsigned i = 0; i < 54; i++) {
			sim_kill(s, i);
			sim_start(s, i);
		}
		sim_run(s, 362 * MSEC);
		for (unsigned i = 48; i < 52; i++)
			sim_stop_for(s, i, 5 * SEC);
		sim_run(s, 10 * SEC);
		ends_quiet(s, 30 * SEC);
	}
}

/* One that is up, of whom some record still says that its kernel answers; 0: none. */
static unsigned spoken_of(struct sim *s)
{
	struct gossip_member m, subject;
	size_t cursor = 0;

	while (gossip_member_next(sim_gossip(s, 0), &cursor, &m)) {
		for (size_t k = 0; k < m.n_lost; k++) {
			if (m.lost[k].status != GOSSIP_STATUS_DOWN &&
				gossip_member_get(sim_gossip(s, 0), m.lost[k].id, &subject) &&
				subject.reachable)
				return sim_index(subject.id);
		}
	}
	return 0;
}

/* Someone said once that its kernel answers; it came back by a way that was there all along, so that the
 * word stood, and nobody asked the kernel any more. Once its host died, it was stalled for ever. */
static void test_kernel_word_from_before(void **state)
{
	unsigned n_found = 0;

	/* About one seed in twenty leaves such a word, so the search goes on until one has. */
	for (unsigned i = 0; i < (n_found ? SEEDS(30) : 300); i++) {
		struct sim *s = cluster(20, 40 + i);
		unsigned victim;

		sim_loss(s, 0.2);
		sim_block_udp(s, true);
		for (unsigned k = 0; k < 4; k++) {
			sim_isolate(s, 1 + k);
			sim_run(s, 2 * SEC);
			sim_join(s, 1 + k);
			sim_stop_for(s, 6 + k, 1500 * MSEC);
			sim_run(s, 3 * SEC);
		}
		sim_block_udp(s, false);
		sim_run(s, 5 * SEC);
		victim = spoken_of(s);
		if (victim > 0) {
			n_found++;
			sim_crash(s, victim);
			sim_run(s, 5 * SEC);
			assert_int_equal(sim_status(s, 0, victim), GOSSIP_STATUS_DOWN);
		}
		never_false(s);
		sim_free(s);
	}
	assert_true(n_found > 0);
}

/* All have said that they hear nothing of it, one hears its kernel later; then both die at once. What the
 * others said is void since, and has to be said again. */
static void test_voters_after_the_hearer(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(20); seed++) {
		struct sim *s = cluster(9, seed);
		unsigned cut = sim_cut(s, 7, 1, 8, 1, false);

		sim_cut(s, 0, 7, 8, 1, false);
		sim_kill(s, 8);
		sim_run(s, 10 * SEC);
		assert_int_equal(sim_status(s, 0, 8), GOSSIP_STATUS_DOWN);
		sim_heal(s, cut);
		sim_run(s, 90 * SEC); /* it is one of eight that hail, by chance, once a second */
		assert_int_equal(sim_status(s, 0, 8), GOSSIP_STATUS_AGENTLESS);
		sim_crash(s, 7);
		sim_crash(s, 8);
		sim_run(s, 10 * SEC);
		for (unsigned i = 0; i < 7; i++) {
			assert_int_equal(sim_status(s, i, 7), GOSSIP_STATUS_DOWN);
			assert_int_equal(sim_status(s, i, 8), GOSSIP_STATUS_DOWN);
		}
		never_false(s);
		sim_free(s);
	}
}

/* Streams that lag behind by more than a second sever their links at both ends, each of which keeps its
 * own for the other's return, and waits. */
static void test_both_ends_stalled(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(80); seed++) {
		unsigned n = 3 + seed % 2;
		struct sim_options o = sim_options(n, (seed + 1) / 2);
		struct gossip_member m;
		struct sim *s;

		o.cold = true;
		o.loss = 0.15;
		o.latency_spread = 2900 * USEC;
		s = sim_new(&o);
		sim_start_all(s, 50 * MSEC);
		sim_run(s, 15 * SEC);
		sim_block_udp(s, true);
		sim_run(s, 10 * SEC);
		sim_block_udp(s, false);
		sim_loss(s, 0.01);
		sim_run(s, 30 * SEC);
		for (unsigned i = 0; i < n; i++) {
			assert_true(gossip_member_get(sim_gossip(s, i), sim_id(i), &m));
			assert_int_equal(m.n_neighbours, n - 1);
		}
		sim_free(s);
	}
}

/* One was cut off while another died, and then all that had said so. The rest have judged long ago, and
 * test nobody whom they know to be dead; unless they are asked. */
static void test_all_voters_are_gone(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(10); seed++) {
		struct sim *s = cluster(20, seed);
		struct gossip_member m;

		assert_true(gossip_member_get(sim_gossip(s, 0), sim_id(7), &m));
		sim_isolate(s, 12);
		sim_run(s, 2 * SEC);
		sim_crash(s, 7);
		sim_run(s, 2 * SEC);
		for (size_t i = 0; i < m.n_neighbours; i++) {
			if (m.neighbours[i] != sim_id(12))
				sim_crash(s, sim_index(m.neighbours[i]));
		}
		sim_run(s, 5 * SEC);
		sim_join(s, 12);
		sim_run(s, 20 * SEC);
		assert_int_equal(sim_status(s, 12, 7), GOSSIP_STATUS_DOWN);
		never_false(s);
		sim_free(s);
	}
}

/* All contacts start anew and so know nobody; those that remain have links and ask contacts only now and
 * then. But they greet the lost: an answer of a later start is an answer. */
static void test_contacts_start_anew(void **state)
{
	struct sim *s = cluster(12, 17);

	for (unsigned i = 0; i < 3; i++)
		sim_crash(s, i);
	sim_run(s, 20 * SEC);
	for (unsigned i = 0; i < 3; i++)
		sim_start(s, i);
	sim_run(s, 6 * SEC);
	for (unsigned i = 0; i < 12; i++) {
		for (unsigned k = 0; k < 12; k++)
			assert_int_equal(sim_status(s, i, k), GOSSIP_STATUS_UP);
	}
	ends_quiet(s, 15 * SEC);
}

/* One crash after the other: the slowest to be known everywhere. */
static nsec_t slowest_crash(struct sim *s, unsigned n, unsigned n_crashes)
{
	nsec_t most = 0;

	for (unsigned k = 0; k < n_crashes; k++) {
		unsigned victim = sim_random(s, n);
		struct sim_watch w;

		sim_watch(s, &w, victim);
		sim_crash(s, victim);
		sim_run(s, 10 * SEC);
		assert_true(w.n_down >= n - 1); /* one may see a path that is severed later */
		most = w.last_down - w.since > most ? w.last_down - w.since : most;
		sim_start(s, victim);
		sim_run(s, 15 * SEC);
		sim_unwatch(s, &w);
	}
	return most;
}

/* What took one crash in thirty longer than 1.2 s, up to 4 s: a neighbour whose last heartbeat had been
 * lost waited twice as long for the next; links were taken for ones without datagrams, which are
 * tested by TCP for a second; and a node that missed the news of one severed link waited for the
 * digests. */
static void test_crashes_at_a_fifth_lost(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(10); seed++) {
		struct sim *s = cluster(30, seed);
		size_t n_ends;

		sim_loss(s, 0.2);
		sim_run(s, 60 * SEC);
		assert_int_equal(sim_counts(s).down, 0);
		assert_int_equal(n_degraded(s, 30, &n_ends), 0);
		assert_true(slowest_crash(s, 30, 20) <= 1200 * MSEC);
		never_false(s);
		sim_free(s);
	}
}

/* A cluster that begins linked is as it comes to rest: its links are the rings', and nobody changes
 * any. One that is not would first exchange three links of each node, and tell everyone. */
static void test_begins_at_rest(void **state)
{
	struct sim_options o = sim_options(300, 26);
	struct sim *s = sim_new(&o);
	struct gossip_member before, after;

	for (unsigned i = 0; i < o.n; i += 20) {
		gossip_member_get(sim_gossip(s, i), sim_id(i), &before);
		sim_run(s, SEC);
		gossip_member_get(sim_gossip(s, i), sim_id(i), &after);
		assert_int_equal(after.version, before.version);
	}
	assert_null(sim_check_quiet(s));
	sim_crash(s, 7); /* the rings close again around it, and open for it */
	sim_run(s, 20 * SEC);
	sim_start(s, 7);
	ends_quiet(s, 20 * SEC);
}

/* A newcomer compares one digest of everything; the answer, a line for each of 5,000 members, did not
 * fit a frame, and it took the link for broken. */
static void test_joins_where_many_are_known(void **state)
{
	struct sim_options o = sim_options(5000, 27);
	struct gossip_addr address;
	struct gossip_stats stats;
	struct sim *s;

	o.cold = true;
	s = sim_new(&o);
	sim_start(s, 0);
	for (unsigned i = 2; i < o.n; i++) {
		uint64_t other = sim_id(i - 1);

		sim_address(i, &address);
		gossip_preload(sim_gossip(s, 0), sim_id(i), 1, 1, &address, &other, 1);
	}
	sim_start(s, 1);
	sim_run(s, 5 * SEC);
	gossip_stats(sim_gossip(s, 1), &stats);
	assert_int_equal(stats.malformed, 0);
	assert_int_equal(stats.n_members, o.n);
	sim_free(s);
}

/* A stop of one's own is no lateness: that would lengthen all time-outs for a minute. */
static void test_own_stop_is_no_lateness(void **state)
{
	struct sim *s = cluster(8, 16);
	struct gossip_stats stats;

	sim_stop_for(s, 3, 10 * SEC);
	sim_run(s, 11 * SEC);
	gossip_stats(sim_gossip(s, 3), &stats);
	assert_int_equal(stats.pauses, 1);
	assert_in_range(stats.longest_pause, 9 * SEC, 10 * SEC);
	assert_in_range(stats.lateness, 0, 50 * MSEC);
	never_false(s);
	ends_quiet(s, 10 * SEC);
}

/* Everyone is everyone's contact, and all start at once: two that asked each other first had a link and were
 * content with it, for half a minute. */
static void test_no_islands_at_the_start(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(40); seed++) {
		struct sim_options o = sim_options(40, seed);
		struct gossip_stats stats;
		struct sim *s;

		o.cold = true;
		o.n_contacts = o.n;
		s = sim_new(&o);
		sim_start_all(s, SEC);
		sim_run(s, 3 * SEC);
		for (unsigned i = 0; i < o.n; i++) {
			gossip_stats(sim_gossip(s, i), &stats);
			assert_int_equal(stats.n_reachable, o.n);
		}
		sim_free(s);
	}
}

/* All at once, and soon nothing is left to be done. */
static void test_start_settles(void **state)
{
	struct sim_options o = sim_options(60, 15);
	struct gossip_stats stats;
	uint64_t digest;
	struct sim *s;

	o.cold = true;
	s = sim_new(&o);
	sim_start_all(s, 50 * MSEC);
	sim_run(s, 10 * SEC);
	assert_true(sim_traffic(s, SIM_ALL).bytes / 60 < 100000);
	gossip_stats(sim_gossip(s, 0), &stats);
	digest = stats.digest;
	sim_run(s, 10 * SEC);
	for (unsigned i = 0; i < 60; i++) {
		gossip_stats(sim_gossip(s, i), &stats);
		assert_int_equal(stats.digest, digest);
		assert_in_range(stats.n_neighbours, 5, 8);
	}
	ends_quiet(s, SEC);
}

static uint64_t opens(struct sim *s, unsigned except)
{
	struct gossip_stats stats;
	uint64_t n = 0;

	for (unsigned i = 0; i < sim_size(s); i++) {
		if (i == except)
			continue;
		gossip_stats(sim_gossip(s, i), &stats);
		n += stats.opens;
	}
	return n;
}

/* Six lose a neighbour. Two of them may be each other's already; both then went on asking all others, who were full
 * and refused: ten connections for nothing in the first five seconds, and one in five seconds for ever. */
static void test_nobody_asks_who_is_full(void **state)
{
	uint64_t n = 0;

	for (unsigned seed = 1; seed <= 10; seed++) {
		struct sim *s = cluster(16, seed);
		uint64_t before = opens(s, 9);

		sim_crash(s, 9);
		sim_run(s, 20 * SEC);
		assert_in_range(opens(s, 9) - before, 1, 10);
		n += opens(s, 9) - before;
		never_false(s);
		sim_free(s);
	}
	assert_in_range(n, 10, 50);
}

/* One of 16 dies: each severance crosses each link once, and what rides on heartbeats afterwards is told by
 * few. A survivor sends 270 bytes more if former neighbours pass on all severances but their own, and
 * records of new links cross every link. Hardly anybody compares tables for it, and all are equal after ten
 * seconds. */
static void test_one_lost_costs_little(void **state)
{
	uint64_t syncs = 0;
	double bytes = 0;

	for (unsigned seed = 1; seed <= SEEDS(20); seed++) {
		struct sim *s = cluster(16, seed);
		struct gossip_stats stats;
		uint64_t idle;

		sim_run(s, 15 * SEC);
		sim_traffic_reset(s);
		sim_run(s, 10 * SEC);
		idle = sim_traffic(s, SIM_ALL).bytes / 16;
		for (unsigned i = 0; i < 16; i++) {
			gossip_stats(sim_gossip(s, i), &stats);
			syncs -= i == 9 ? 0 : stats.syncs;
		}
		sim_crash(s, 9);
		sim_traffic_reset(s);
		sim_run(s, 10 * SEC);
		bytes += ((double)sim_traffic(s, SIM_ALL).bytes / 15 - idle) / 20;
		for (unsigned i = 0; i < 16; i++) {
			if (i == 9)
				continue;
			gossip_stats(sim_gossip(s, i), &stats);
			syncs += stats.syncs;
		}
		ends_quiet(s, SEC);
	}
	assert_in_range(bytes, 1, 2500); /* 750 are calls, in case it has only paused */
	assert_in_range(syncs, 0, 8);
}

/* Six say that they hear the kernel of a host without a process; the seventh took its own word back as one too
 * many, and said it again whenever another's test of a slow host asked it to help: twice a second, to all, for
 * ever. (Found by the search, seed 23759.) */
static void test_seventh_who_hears_is_quiet(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(5); seed++) {
		struct sim *s = cluster(8, seed);
		uint64_t digest, idle;
		struct gossip_stats stats;

		sim_slow(s, 6, 28 * MSEC);
		sim_traffic_reset(s);
		sim_run(s, 5 * SEC);
		idle = sim_traffic(s, SIM_ALL).bytes / 8 / 5;
		sim_kill(s, 6);
		sim_run(s, 20 * SEC);
		gossip_stats(sim_gossip(s, 0), &stats);
		digest = stats.digest;
		sim_traffic_reset(s);
		sim_run(s, 20 * SEC);
		gossip_stats(sim_gossip(s, 0), &stats);
		assert_int_equal(stats.digest, digest);
		assert_true(sim_traffic(s, SIM_ALL).bytes < (7 * idle + 5000) * 20);
		sim_free(s);
	}
}

/* What many losses at once cost: one word of several, none to the dead, no record of the living. */
static void test_many_lost_cost_little(void **state)
{
	uint64_t bytes = 0;

	for (unsigned seed = 1; seed <= SEEDS(10); seed++) {
		struct sim *s = cluster(30, seed);

		for (unsigned i = 1; i < 28; i += 3)
			sim_crash(s, i);
		sim_traffic_reset(s);
		sim_run(s, SEC);
		assert_int_equal(sim_counts(s).down, 9 * 21);
		bytes += sim_traffic(s, SIM_ALL).bytes / 21;
		never_false(s);
		sim_free(s);
	}
	assert_true(bytes / 10 < 8500);
}

/* Those long down are forgotten, several at once; one of them comes back and is known again. */
static void test_forgotten(void **state)
{
	struct sim_options o = sim_options(20, 28);
	struct gossip_member m;
	struct gossip_stats stats;
	struct sim *s;

	gossip_config_init(&o.config);
	o.config.forget_after = 60 * SEC;
	o.cold = true;
	s = sim_new(&o);
	sim_start_all(s, 50 * MSEC);
	sim_run(s, 15 * SEC);
	for (unsigned i = 3; i < 18; i += 5)
		sim_crash(s, i);
	sim_run(s, 30 * SEC);
	assert_true(gossip_member_get(sim_gossip(s, 0), sim_id(8), &m));
	sim_run(s, 35 * SEC);
	for (unsigned i = 0; i < o.n; i++) {
		if (!sim_running(s, i))
			continue;
		gossip_stats(sim_gossip(s, i), &stats);
		assert_int_equal(stats.n_members, 17);
		assert_int_equal(stats.n_lost, 0);
		assert_false(gossip_member_get(sim_gossip(s, i), sim_id(8), &m));
	}
	assert_null(sim_check_quiet(s));
	sim_start(s, 8);
	ends_quiet(s, 20 * SEC);
}

/* Heartbeats of six neighbours may come close together, and then none for a second: who takes that for
 * having been cut off keeps its verdict back. (One node in 40,000: 858 ms.) */
static void test_heartbeats_in_a_bunch(void **state)
{
	static const uint64_t seeds[] = {75, 132, 150, 162, 165};

	for (unsigned i = 0; i < SEEDS(sizeof(seeds) / sizeof(seeds[0])); i++) {
		struct sim *s = cluster(200, seeds[i]);

		assert_true(slowest_crash(s, 200, 8) <= 600 * MSEC);
		never_false(s);
		sim_free(s);
	}
}

/* Whoever has stood still waits for a sign of life from a neighbour before it judges. On a long way a
 * heartbeat ends the test sooner than the answer to its ping, which then counted for nothing: no verdict
 * for the rest of its life. (Found by the search, seed 12060.) */
static void test_judges_again_after_a_pause(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(40); seed++) {
		struct sim_options o = sim_options(3, seed);
		struct sim *s;
		struct sim_watch w;

		o.cold = true;
		s = sim_new(&o);
		for (unsigned i = 0; i < 3; i++)
			sim_slow(s, i, 40 * MSEC);
		sim_start_all(s, 50 * MSEC);
		sim_run(s, 20 * SEC);
		sim_stop_for(s, 1, 700 * MSEC);
		sim_run(s, 10 * SEC);
		sim_watch(s, &w, 2);
		sim_crash(s, 2);
		gone_within(s, &w, 3, 10 * SEC, true);
		never_false(s);
		sim_free(s);
	}
}

/* How long after its pause, or a split, a node goes on using a host that has died meanwhile. */
static nsec_t time_to_catch_up(unsigned n, bool paused, uint64_t seed)
{
	struct sim *s = cluster(n, seed);
	nsec_t away = 1500 * MSEC + sim_random(s, 8 * SEC), took = 0;
	unsigned cut = 0;

	if (paused)
		sim_pause_for(s, 0, away);
	else
		cut = sim_cut(s, 0, 1, 1, n - 1, false);
	sim_run(s, 300 * MSEC);
	sim_crash(s, 1);
	sim_run(s, away - 300 * MSEC);
	if (!paused)
		sim_heal(s, cut);
	for (; took < 10 * SEC && sim_status(s, 0, 1) != GOSSIP_STATUS_DOWN; took += 10 * MSEC)
		sim_run(s, 10 * MSEC);
	never_false(s);
	sim_free(s);
	return took;
}

static void test_death_while_away(void **state)
{
	static const unsigned sizes[] = {3, 5, 16, 30};

	for (unsigned i = 0; i < sizeof(sizes) / sizeof(*sizes); i++) {
		for (unsigned seed = 1; seed <= SEEDS(20); seed++) {
			assert_in_range(time_to_catch_up(sizes[i], true, seed), 0, 600 * MSEC);
			assert_in_range(time_to_catch_up(sizes[i], false, seed), 0, 3 * SEC);
		}
	}
}

/* The node that returns still lists its link to the dead one. */
static void test_a_return_revives_no_dead_host(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(60); seed++) {
		unsigned n = 4 + seed % 8;
		struct sim *s = cluster(n, seed);
		nsec_t away = 1500 * MSEC + sim_random(s, 3 * SEC);
		struct sim_watch dead;

		sim_watch(s, &dead, 1);
		sim_pause_for(s, 0, away);
		sim_crash(s, 1);
		sim_run(s, away + 600 * MSEC);
		for (unsigned i = 2; i < n; i++)
			assert_int_equal(sim_status(s, i, 0), GOSSIP_STATUS_UP);
		sim_run(s, 3 * SEC);
		assert_int_equal(dead.n_up, 0);
		assert_int_equal(dead.n_down, n - 1);
		sim_unwatch(s, &dead);
		sim_free(s);
	}
}

static bool first_back(struct sim *s, void *arg)
{
	return sim_status(s, 1, 0) == GOSSIP_STATUS_UP;
}

/* A node comes back and is lost again at once. Who had got its record whole could not tell that it had gained
 * a neighbour between, took the votes of its first death for those of the second, and had no reason to vote
 * anew: those who could tell waited for that. (Seed 18: nor may the node itself judge, one of
 * whose two new links is severed a moment before the other.) */
static void test_lost_again_when_just_back(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(40); seed++) {
		struct sim *s = cluster(4, seed);

		sim_isolate(s, 0);
		sim_run(s, 600 * MSEC);
		sim_join(s, 0);
		assert_true(sim_run_until(s, 30 * SEC, first_back, NULL));
		sim_isolate(s, 0);
		sim_run(s, 2 * SEC);
		for (unsigned i = 1; i < 4; i++)
			assert_int_equal(sim_status(s, i, 0), GOSSIP_STATUS_DOWN);
		sim_join(s, 0);
		ends_quiet(s, 15 * SEC);
	}
}

/* A vipd that was stopped, or killed and started, is gone once and back once at each of the others, in whatever
 * order they hear of its links. (The first path to it could end before the next one began, and one that
 * had just started passed for stalled.) */
static void test_back_once(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(40); seed++) {
		struct sim_options o = sim_options(12, seed);
		struct sim_watch w;
		struct sim *s;

		o.cold = true;
		o.reorder = 0.1;
		o.latency_spread += seed % 4 * 5 * MSEC;
		s = sim_new(&o);
		sim_start_all(s, 50 * MSEC);
		sim_run(s, 15 * SEC);
		sim_watch(s, &w, 6);
		if (seed % 2)
			sim_stop_for(s, 6, 5 * SEC);
		else
			sim_kill(s, 6);
		sim_run(s, 5 * SEC);
		if (seed % 2 == 0)
			sim_start(s, 6);
		sim_run(s, 10 * SEC);
		assert_int_equal(w.n_gone, 11);
		assert_int_equal(w.n_up, 11);
		sim_free(s);
	}
}

/* A node that was cut off has tested its neighbours in vain. That is no step of a later verdict. */
static void test_steps_are_of_this_silence(void **state)
{
	struct sim *s = cluster(6, 1);
	struct sim_watch w;

	sim_isolate(s, 0);
	sim_run(s, SEC);
	sim_join(s, 0);
	sim_run(s, 10 * SEC);
	sim_watch(s, &w, 3);
	sim_crash(s, 3);
	gone_within(s, &w, 6, 2 * SEC, true);
	assert_in_range(w.longest_steps, 1, w.last_down - w.since);
	sim_free(s);
}

/* With few neighbours, the next heartbeat leaves before the echo of the last one is back. */
static void test_round_trip_longer_than_a_period(void **state)
{
	for (unsigned n = 2; n <= 4; n++) {
		struct sim *s = cluster(n, n);
		struct gossip_neighbour neighbour;
		size_t cursor = 0;

		for (nsec_t extra = 0; extra <= 300 * MSEC; extra += 10 * MSEC) {
			sim_slow(s, 0, extra);
			sim_run(s, 2 * SEC);
		}
		sim_run(s, 60 * SEC);
		assert_true(gossip_neighbour_next(sim_gossip(s, 0), &cursor, &neighbour));
		assert_in_range(neighbour.rtt_min, 600 * MSEC, 610 * MSEC);
		never_false(s);
		sim_free(s);
	}
}

/* In virtual time, which is the same on every machine. */
static void test_most_crashes_are_known_in_a_quarter_second(void **state)
{
	unsigned n_in_time = 0;

	for (unsigned seed = 1; seed <= 100; seed++) {
		struct sim_options o = sim_options(seed % 2 ? 16 : 60, seed);
		struct sim *s = sim_new(&o);
		struct sim_watch w;

		sim_run(s, 2 * SEC);
		sim_traffic_reset(s);
		sim_run(s, 4 * SEC);
		assert_in_range(sim_traffic(s, SIM_ALL).bytes / o.n / 4, 1, 999);
		sim_watch(s, &w, 9);
		sim_crash(s, 9);
		gone_within(s, &w, o.n, 320 * MSEC, true);
		n_in_time += w.last_down - w.since <= 250 * MSEC;
		sim_free(s);
	}
	assert_in_range(n_in_time, 51, 100);
}

/* The first pause ends in a verdict, and the new links know nothing of it. The host itself does. */
static void test_host_that_paused_gets_more_time(void **state)
{
	for (unsigned seed = 1; seed <= SEEDS(40); seed++) {
		struct sim_options o = sim_options(16, seed);
		struct sim *s = sim_new(&o);
		struct sim_watch w;

		sim_run(s, 2 * SEC);
		sim_pause_for(s, 9, 450 * MSEC);
		sim_run(s, 3 * SEC);
		sim_watch(s, &w, 9);
		sim_pause_for(s, 9, 330 * MSEC);
		sim_run(s, 2 * SEC);
		assert_int_equal(w.n_down, 0);
		sim_free(s);
	}
}

/* The first `few` hosts are cut off, or paused, again and again. Returns how often they called the last one down. */
static unsigned come_and_go(unsigned n, unsigned few, bool paused, uint64_t seed)
{
	struct sim *s = cluster(n, seed);
	struct sim_watch absent, healthy;

	sim_watch(s, &absent, 0);
	sim_watch(s, &healthy, n - 1);
	for (unsigned round = 0; round < 4; round++) {
		nsec_t away = 2 * SEC + sim_random(s, 4 * SEC);

		if (paused) {
			sim_pause_for(s, 0, away);
			sim_run(s, away);
		} else {
			unsigned cut = sim_cut(s, 0, few, few, n - few, false);

			sim_run(s, away);
			sim_heal(s, cut);
		}
		sim_run(s, 12 * SEC);
	}
	assert_int_equal(healthy.n_by_majority, 0);
	assert_int_equal(absent.n_by_majority, 2 * few < n ? absent.n_down : 0);
	assert_true(absent.n_down >= n - few);
	sim_free(s);
	return healthy.n_down;
}

static void test_only_the_majority_says_that_it_is_one(void **state)
{
	for (uint64_t seed = 1; seed <= SEEDS(10); seed++) {
		come_and_go(3, 1, false, seed);
		come_and_go(3, 1, true, seed);
		assert_true(come_and_go(4, 2, false, seed) > 0);
		assert_true(come_and_go(5, 2, false, seed) > 0);
	}
}

static void test_a_witness_makes_a_majority_of_two_nodes(void **state)
{
	for (unsigned witnessed = 0; witnessed < 2; witnessed++) {
		struct sim_options o = sim_options(3, 1);
		struct sim_watch w;
		struct sim *s;

		o.cold = true;
		s = sim_new(&o);
		sim_start(s, 0);
		sim_start(s, 1);
		sim_start(s, 2);
		sim_kill(s, 2); /* its kernel answers */
		if (witnessed)
			sim_witness(s, 0, 2);
		sim_run(s, 15 * SEC);
		sim_watch(s, &w, 1);
		sim_crash(s, 1);
		sim_run(s, 5 * SEC);
		assert_int_equal(w.n_by_majority, witnessed);
		sim_free(s);
	}
}

/* ---- A queue on the link of host 0 ---- */

#define QUEUE_NODES_MAX 30
/* A backup takes over from a host that has been down for 3 s. */
#define QUEUE_DOWN_MAX (2500 * MSEC)

struct queue_case {
	struct sim *sim;
	unsigned n, seed;
	nsec_t wait;
	nsec_t down_for[QUEUE_NODES_MAX][2]; /* host 0 at that node; that host at node 0 */
};

/* Runs on. Fails if host 0 is down anywhere for longer than `most`, or another host at node 0. */
static void run_with_downs_up_to(struct queue_case *c, nsec_t duration, nsec_t most)
{
	const nsec_t step = 20 * MSEC;

	for (nsec_t t = 0; t < duration; t += step) {
		sim_run(c->sim, step);
		for (unsigned i = 2; i < 2 * c->n; i++) {
			unsigned at = i % 2 ? 0 : i / 2, of = i % 2 ? i / 2 : 0;
			nsec_t *down = &c->down_for[i / 2][i % 2];

			*down = sim_status(c->sim, at, of) == GOSSIP_STATUS_DOWN ? *down + step : 0;
			if (*down > most)
				fail_msg("%u nodes, seed %u, queue of %u ms: %u is down at %u at %.2f s",
					c->n, c->seed, (unsigned)(c->wait / MSEC), of, at,
					(double)sim_now(c->sim) / SEC);
		}
	}
}

static void with_each_queue(void (*scenario)(struct queue_case *c))
{
	static const unsigned sizes[] = {2, 3, 4, 16, QUEUE_NODES_MAX};
	static const unsigned waits_ms[] = {250, 500, 740, 800, 1500, 2000};
	const unsigned n_sizes = sizeof(sizes) / sizeof(sizes[0]);
	const unsigned n_waits = sizeof(waits_ms) / sizeof(waits_ms[0]);

	for (unsigned seed = 1; seed <= SEEDS(2 * n_sizes * n_waits); seed++) {
		struct queue_case c = {.n = sizes[seed % n_sizes],
			.seed = seed,
			.wait = waits_ms[seed % n_waits] * MSEC};

		c.sim = cluster(c.n, seed);
		scenario(&c);
		sim_queue(c.sim, 0, 0);
		sim_start(c.sim, 0);
		ends_quiet(c.sim, 15 * SEC);
	}
}

/* Its beginning looks like a death. After that, nobody is down. */
static void queue_lasts(struct queue_case *c)
{
	sim_queue(c->sim, 0, c->wait);
	run_with_downs_up_to(c, 6 * SEC, QUEUE_DOWN_MAX);
	run_with_downs_up_to(c, 120 * SEC, 0);
}

static void test_a_host_behind_a_queue_is_not_dead(void **state)
{
	with_each_queue(queue_lasts);
}

static void queue_without_a_process(struct queue_case *c)
{
	sim_kill(c->sim, 0);
	sim_run(c->sim, 5 * SEC);
	queue_lasts(c);
	assert_int_equal(sim_status(c->sim, 1, 0), GOSSIP_STATUS_AGENTLESS);
}

static void test_a_late_refusal_is_an_answer(void **state)
{
	with_each_queue(queue_without_a_process);
}

static void queue_in_bursts(struct queue_case *c)
{
	for (unsigned i = 0; i < 30; i++) {
		sim_queue(c->sim, 0, c->wait * sim_random(c->sim, 3) / 2);
		run_with_downs_up_to(c, sim_random(c->sim, 4 * SEC), QUEUE_DOWN_MAX);
	}
}

static void test_a_queue_comes_and_goes(void **state)
{
	with_each_queue(queue_in_bursts);
}

static void crash_is_known_within(struct queue_case *c, nsec_t most)
{
	struct sim_watch w;

	sim_watch(c->sim, &w, 0);
	sim_crash(c->sim, 0);
	gone_within(c->sim, &w, c->n, most, true);
}

static void death_in_a_queue(struct queue_case *c)
{
	sim_queue(c->sim, 0, c->wait);
	sim_run(c->sim, 20 * SEC);
	crash_is_known_within(c, c->wait + 5 * SEC);
}

static void test_a_host_dies_behind_a_queue(void **state)
{
	with_each_queue(death_in_a_queue);
}

static void death_after_a_queue(struct queue_case *c)
{
	sim_queue(c->sim, 0, c->wait);
	sim_run(c->sim, 10 * SEC);
	sim_queue(c->sim, 0, 0);
	sim_run(c->sim, 50 * SEC); /* links remember their last 32 round trips */
	crash_is_known_within(c, 800 * MSEC);
}

static void test_patience_ends_with_the_queue(void **state)
{
	with_each_queue(death_after_a_queue);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_same_seed_same_run),
		cmocka_unit_test(test_joins_at_any_size),
		cmocka_unit_test(test_host_crash),
		cmocka_unit_test(test_process_killed_is_agentless),
		cmocka_unit_test(test_a_host_without_a_process_is_soon_found_back),
		cmocka_unit_test(test_a_host_that_loses_its_process_in_a_pause_is_soon_found_back),
		cmocka_unit_test(test_process_stopped_is_stalled),
		cmocka_unit_test(test_host_pause_is_nothing),
		cmocka_unit_test(test_isolated_judges_nobody),
		cmocka_unit_test(test_lossy_one_judges_nobody),
		cmocka_unit_test(test_both_ends_call_a_link_lossy_for_as_long_as_it_is),
		cmocka_unit_test(test_half_and_half),
		cmocka_unit_test(test_one_way_cut_breaks_only_links),
		cmocka_unit_test(test_udp_blocked),
		cmocka_unit_test(test_two_with_a_witness),
		cmocka_unit_test(test_multicast_once_each),
		cmocka_unit_test(test_a_storm_of_multicasts_reaches_all),
		cmocka_unit_test(test_multicasts_follow_when_a_backlog_ends),
		cmocka_unit_test(test_multicasts_at_once_leave_a_whole_tree),
		cmocka_unit_test(test_last_witness_leaves),
		cmocka_unit_test(test_former_life),
		cmocka_unit_test(test_old_news_after_a_pause),
		cmocka_unit_test(test_one_way_rack_and_newcomers),
		cmocka_unit_test(test_join_past_dead_contacts),
		cmocka_unit_test(test_silence_of_ones_own),
		cmocka_unit_test(test_proof_from_before),
		cmocka_unit_test(test_linked_before_its_record_is_known),
		cmocka_unit_test(test_returned_while_stopped),
		cmocka_unit_test(test_behind_a_stopped_process),
		cmocka_unit_test(test_newcomer_judges_nobody),
		cmocka_unit_test(test_cut_off_while_it_judges),
		cmocka_unit_test(test_one_sided_link_is_no_company),
		cmocka_unit_test(test_own_kernel_is_no_witness),
		cmocka_unit_test(test_of_two_one_stops),
		cmocka_unit_test(test_full_views),
		cmocka_unit_test(test_kernel_word_from_before),
		cmocka_unit_test(test_voters_after_the_hearer),
		cmocka_unit_test(test_both_ends_stalled),
		cmocka_unit_test(test_all_voters_are_gone),
		cmocka_unit_test(test_contacts_start_anew),
		cmocka_unit_test(test_crashes_at_a_fifth_lost),
		cmocka_unit_test(test_begins_at_rest),
		cmocka_unit_test(test_joins_where_many_are_known),
		cmocka_unit_test(test_own_stop_is_no_lateness),
		cmocka_unit_test(test_no_islands_at_the_start),
		cmocka_unit_test(test_start_settles),
		cmocka_unit_test(test_nobody_asks_who_is_full),
		cmocka_unit_test(test_one_lost_costs_little),
		cmocka_unit_test(test_seventh_who_hears_is_quiet),
		cmocka_unit_test(test_many_lost_cost_little),
		cmocka_unit_test(test_forgotten),
		cmocka_unit_test(test_heartbeats_in_a_bunch),
		cmocka_unit_test(test_judges_again_after_a_pause),
		cmocka_unit_test(test_death_while_away),
		cmocka_unit_test(test_a_return_revives_no_dead_host),
		cmocka_unit_test(test_lost_again_when_just_back),
		cmocka_unit_test(test_back_once),
		cmocka_unit_test(test_steps_are_of_this_silence),
		cmocka_unit_test(test_round_trip_longer_than_a_period),
		cmocka_unit_test(test_most_crashes_are_known_in_a_quarter_second),
		cmocka_unit_test(test_host_that_paused_gets_more_time),
		cmocka_unit_test(test_only_the_majority_says_that_it_is_one),
		cmocka_unit_test(test_a_witness_makes_a_majority_of_two_nodes),
		cmocka_unit_test(test_a_host_behind_a_queue_is_not_dead),
		cmocka_unit_test(test_a_late_refusal_is_an_answer),
		cmocka_unit_test(test_a_queue_comes_and_goes),
		cmocka_unit_test(test_a_host_dies_behind_a_queue),
		cmocka_unit_test(test_patience_ends_with_the_queue),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
