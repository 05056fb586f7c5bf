/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/cluster/health.h"

#define S NSEC_PER_SEC
#define HOLD_MAX (300 * S)
#define UP HEALTH_REPORT_UP
#define DOWN HEALTH_REPORT_DOWN
#define UNREACHABLE HEALTH_REPORT_UNREACHABLE

static const struct health_options options = {
	.confirm = 2 * S, .hold = 5 * S, .hold_max = HOLD_MAX};
static const struct ip_addr a = {AF_INET, {10, 0, 0, 1}}, b = {AF_INET, {10, 0, 0, 2}};

static void test_down_then_confirmed(void **state)
{
	struct healths *h = healths_new(&options);
	size_t n;

	assert_int_equal(healths_get(h, &a), HEALTH_UP);
	assert_false(healths_report(h, &a, UP, S)); /* nothing new */
	assert_int_equal(healths_deadline(h), UINT64_MAX);
	assert_true(healths_report(h, &a, DOWN, 10 * S));
	assert_false(healths_report(h, &a, DOWN, 11 * S)); /* known */
	assert_int_equal(healths_get(h, &a), HEALTH_SILENT);
	assert_int_equal(healths_get(h, &b), HEALTH_UP);
	assert_int_equal(healths_deadline(h), 12 * S);
	assert_false(healths_tick(h, 12 * S - 1));
	assert_true(healths_tick(h, 12 * S));
	assert_false(healths_tick(h, 12 * S));
	assert_int_equal(healths_get(h, &a), HEALTH_CONFIRMED);
	assert_true(healths_report(h, &b, DOWN, 13 * S));
	assert_int_equal(ip_addr_cmp(&healths_list(h, &n)[1].agent, &b), 0);
	assert_int_equal(n, 2);
	healths_free(h);
}

static const struct health_options patient = {15 * S, 5 * S, HOLD_MAX};

static void expect_at(struct healths *h, nsec_t when, enum health health)
{
	assert_int_equal(healths_deadline(h), when);
	assert_false(healths_tick(h, when - 1));
	assert_true(healths_tick(h, when));
	assert_int_equal(healths_get(h, &a), health);
}

static void test_silent_then_down_then_confirmed(void **state)
{
	struct healths *h = healths_new(&patient);

	healths_report(h, &a, DOWN, 10 * S);
	expect_at(h, 13 * S, HEALTH_DOWN);
	expect_at(h, 25 * S, HEALTH_CONFIRMED);
	healths_free(h);
}

/* The other node may have been back for long. */
static void test_a_node_that_stood_still_listens_before_it_cuts(void **state)
{
	struct healths *h = healths_new(&patient);

	healths_report(h, &a, DOWN, 10 * S);
	healths_postpone(h, 30 * S);
	assert_false(healths_tick(h, 30 * S));
	expect_at(h, 32 * S, HEALTH_CONFIRMED);
	healths_free(h);
}

static void test_a_host_that_has_shut_down_is_neither_awaited_nor_held(void **state)
{
	struct healths *h = healths_new(&patient);

	for (nsec_t now = S; now < 10 * S; now += 2 * S) {
		healths_report(h, &a, HEALTH_REPORT_OFF, now);
		assert_int_equal(healths_get(h, &a), HEALTH_CONFIRMED);
		healths_report(h, &a, UP, now + S);
		assert_int_equal(healths_get(h, &a), HEALTH_UP);
	}
	healths_free(h);
}

static void test_first_return_is_free(void **state)
{
	struct healths *h = healths_new(&options);
	size_t n;

	healths_report(h, &a, DOWN, 10 * S);
	assert_true(healths_report(h, &a, UP, 11 * S));
	assert_int_equal(healths_get(h, &a), HEALTH_UP);
	/* Forgiven, it is forgotten. */
	assert_int_equal(healths_deadline(h), 11 * S + HOLD_MAX);
	healths_tick(h, 11 * S + HOLD_MAX);
	healths_list(h, &n);
	assert_int_equal(n, 0);
	healths_free(h);
}

static void test_a_late_return_leaves_no_deadline_in_the_past(void **state)
{
	struct healths *h = healths_new(&options);

	healths_report(h, &a, UNREACHABLE, S);
	healths_report(h, &a, UP, 2 * HOLD_MAX);
	healths_tick(h, 2 * HOLD_MAX);
	assert_int_equal(healths_deadline(h), UINT64_MAX);
	healths_free(h);
}

/* Down and up every second: each time it is held longer, up to the bound. */
static void test_flapping_is_held_longer(void **state)
{
	static const unsigned int expected[] = {0, 5, 10, 20, 40, 80, 160, 300, 300};
	struct healths *h = healths_new(&options);
	nsec_t now = S;

	for (size_t i = 0; i < sizeof(expected) / sizeof(*expected); i++) {
		healths_report(h, &a, DOWN, now);
		now += S;
		healths_tick(h, now);
		healths_report(h, &a, UP, now);
		if (expected[i]) {
			healths_tick(h, now + 2 * S);
			assert_int_not_equal(healths_get(h, &a), HEALTH_UP);
			assert_int_equal(healths_deadline(h), now + expected[i] * S);
			now += expected[i] * S;
			assert_true(healths_tick(h, now));
		}
		assert_int_equal(healths_get(h, &a), HEALTH_UP);
		now += S;
	}
	healths_free(h);
}

/* A node that goes down while it is held does not get new connections in between. */
static void test_down_while_held(void **state)
{
	struct healths *h = healths_new(&options);

	healths_report(h, &a, DOWN, 1 * S);
	healths_report(h, &a, UP, 2 * S);
	healths_report(h, &a, DOWN, 3 * S);
	assert_true(healths_report(h, &a, UP, 4 * S)); /* held until 9 */
	assert_int_equal(healths_get(h, &a), HEALTH_HELD);
	assert_true(healths_report(h, &a, DOWN, 5 * S));
	assert_int_equal(healths_get(h, &a), HEALTH_SILENT);
	assert_true(healths_tick(h, 9 * S)); /* confirmed, not released */
	assert_int_equal(healths_get(h, &a), HEALTH_CONFIRMED);
	healths_free(h);
}

static void go_and_return(struct healths *h, enum health_report report, nsec_t from, nsec_t to)
{
	healths_report(h, &a, report, from);
	healths_tick(h, to);
	healths_report(h, &a, UP, to);
}

/* HEALTH_CONFIRMED would end the connections of a host that is up. */
static void test_a_held_node_is_not_dead(void **state)
{
	struct healths *h = healths_new(&options);

	go_and_return(h, DOWN, 1 * S, 4 * S);
	go_and_return(h, DOWN, 5 * S, 8 * S);
	healths_tick(h, 8 * S + HEALTH_RELINK);
	assert_false(healths_tick(h, 12 * S));
	assert_int_equal(healths_get(h, &a), HEALTH_HELD);
	healths_free(h);
}

static void test_only_what_the_majority_saw_counts(void **state)
{
	struct healths *h = healths_new(&options);

	for (nsec_t t = S; t < 30 * S; t += 4 * S) {
		go_and_return(h, UNREACHABLE, t, t + 3 * S);
		assert_int_equal(healths_get(h, &a), HEALTH_UP);
	}
	go_and_return(h, DOWN, 40 * S, 41 * S); /* still free */
	assert_int_equal(healths_get(h, &a), HEALTH_UP);
	/* One report of the majority is enough. */
	healths_report(h, &a, UNREACHABLE, 42 * S);
	healths_report(h, &a, DOWN, 42 * S);
	go_and_return(h, UNREACHABLE, 42 * S, 43 * S);
	assert_int_equal(healths_deadline(h), 48 * S);
	/* The hold ends when it ends for the others. */
	go_and_return(h, UNREACHABLE, 45 * S, 47 * S);
	assert_int_equal(healths_get(h, &a), HEALTH_HELD);
	assert_int_equal(healths_deadline(h), 48 * S);
	healths_free(h);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_down_then_confirmed),
		cmocka_unit_test(test_silent_then_down_then_confirmed),
		cmocka_unit_test(test_a_node_that_stood_still_listens_before_it_cuts),
		cmocka_unit_test(test_a_host_that_has_shut_down_is_neither_awaited_nor_held),
		cmocka_unit_test(test_first_return_is_free),
		cmocka_unit_test(test_a_late_return_leaves_no_deadline_in_the_past),
		cmocka_unit_test(test_flapping_is_held_longer),
		cmocka_unit_test(test_down_while_held),
		cmocka_unit_test(test_a_held_node_is_not_dead),
		cmocka_unit_test(test_only_what_the_majority_saw_counts),
	};

	return cmocka_run_group_tests_name("health", tests, NULL, NULL);
}
