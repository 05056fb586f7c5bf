/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests each clause of the guard's rule with a site of two servers. test_guard_model.c tests what visitors get. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/base/util.h"
#include "agent/ingress/haproxy/guard.h"

static struct guard_server site[2], *const suspect = &site[0], *const peer = &site[1];

static int begin(void **state)
{
	*suspect = *peer = (struct guard_server){.is_up = true, .share = 1};
	(void)guard_judge(site, 2, true);
	return 0;
}

/* Returns the suspect's factor in percent after so many readings. */
static int after(int n_readings)
{
	while (n_readings-- > 0)
		(void)guard_judge(site, 2, true);
	return (int)(100 * guard_factor(suspect));
}

static void add_waiting(struct guard_server *s, uint64_t n)
{
	s->reading.n_open += n;
	s->reading.n_requests += n;
}

static void mark_suspect(void)
{
	add_waiting(suspect, 50);
	assert_int_equal(after(2), 100);
	assert_int_equal(after(1), 50);
	assert_int_equal(after(5), 3);
}

static void test_a_queue_lowers_the_weight_until_it_is_gone(void **state)
{
	mark_suspect();
	suspect->reading.n_good = 50;
	suspect->reading.n_open = 0;
	assert_in_range(after(8), 10, 30);
	assert_int_equal(after(8), 100);
	assert_true(guard_judge(site, 2, true));
	assert_int_equal(after(10), 100);
	assert_false(guard_judge(site, 2, true));
}

static void test_answered_streams_are_no_queue(void **state)
{
	add_waiting(suspect, 100);
	suspect->reading.n_good = 100;
	assert_int_equal(after(5), 100);
}

static void test_a_failing_server_is_no_peer(void **state)
{
	mark_suspect();
	peer->reading.n_requests = peer->reading.n_bad = 10;
	assert_int_equal(after(1), 100);
}

static void test_a_shrinking_queue_is_left_alone(void **state)
{
	add_waiting(suspect, 100);
	for (int i = 0; i < 10; i++) {
		assert_int_equal(after(1), 100);
		suspect->reading.n_open -= 5;
		suspect->reading.n_good += 5;
	}
}

static void test_a_lowered_server_is_no_peer(void **state)
{
	mark_suspect();
	suspect->reading.n_good = 50;
	suspect->reading.n_open = 0;
	add_waiting(peer, 5);
	assert_int_equal(after(3), 100);
	assert_true(guard_factor(peer) >= 1);
}

static void test_a_canary_is_no_peer(void **state)
{
	suspect->share = 9;
	add_waiting(suspect, 50);
	assert_int_equal(after(5), 100);
}

static void test_a_newcomer_makes_nobody_slow(void **state)
{
	peer->is_up = false;
	add_waiting(suspect, 50);
	assert_int_equal(after(5), 100);
	peer->is_up = true;
	assert_int_equal(after(5), 100);
}

static void test_the_mark_ends_if_the_peers_suffer(void **state)
{
	mark_suspect();
	add_waiting(peer, 10);
	assert_int_equal(after(2), 100);
	assert_int_equal(after(5), 100);
}

static void test_the_mark_outlasts_a_reload(void **state)
{
	peer->reading.n_requests = peer->reading.n_good = 1000;
	mark_suspect();
	suspect->reading = peer->reading = (struct guard_reading){0};
	assert_in_range(after(2), 3, 5);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_a_shrinking_queue_is_left_alone, begin),
		cmocka_unit_test_setup(test_a_lowered_server_is_no_peer, begin),
		cmocka_unit_test_setup(test_a_queue_lowers_the_weight_until_it_is_gone, begin),
		cmocka_unit_test_setup(test_answered_streams_are_no_queue, begin),
		cmocka_unit_test_setup(test_a_failing_server_is_no_peer, begin),
		cmocka_unit_test_setup(test_a_canary_is_no_peer, begin),
		cmocka_unit_test_setup(test_a_newcomer_makes_nobody_slow, begin),
		cmocka_unit_test_setup(test_the_mark_ends_if_the_peers_suffer, begin),
		cmocka_unit_test_setup(test_the_mark_outlasts_a_reload, begin),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
