/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tests how news and silence change one backend's state: rules 1 and 2 of agent/readiness/rules.h. test_judge.c
 * covers rule 3, and tests/sim/sim_judge.c all rules together.
 */
#include "agent/readiness/rules.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define S NSEC_PER_SEC

static const struct silence_facts down = {.elsewhere = true, .dead_confirm = 15 * S},
				  dead = {.elsewhere = true,
					  .host_dead = true,
					  .dead_confirm = 15 * S},
				  alone = {.host_dead = true, .dead_confirm = 15 * S};

static void test_the_first_state_is_the_first_that_fits(void **state)
{
	assert_int_equal(
		rules_first_state((struct arrival){true, true, true, true}), BACKEND_UNHEALTHY);
	assert_int_equal(
		rules_first_state((struct arrival){false, true, true, true}), BACKEND_WORKING);
	assert_int_equal(
		rules_first_state((struct arrival){false, false, true, true}), BACKEND_ABSENT);
	assert_int_equal(rules_first_state((struct arrival){.vip_is_new = true}), BACKEND_DOUBTED);
	assert_int_equal(rules_first_state((struct arrival){.long_gone = true, .has_flows = true}),
		BACKEND_DOUBTED);
	assert_int_equal(rules_first_state((struct arrival){0}), BACKEND_ABSENT);
}

static void test_what_news_makes_of_each_state(void **state)
{
	/* Each value of enum backend_state has a letter: working, doubted, drained ('-', never stored), unchecked,
	 * unhealthy, absent and closed. */
	static const char letters[] = "wd-uhac";
	static const struct {
		enum backend_news news;
		bool has_check;
		const char *states;
	} cases[] = {
		{NEWS_NONE, true, "wd-uhac"},
		{NEWS_WORKS, true, "ww-wwww"},
		{NEWS_OPEN, false, "ww-wwww"},
		{NEWS_OPEN, true, "ww-uhuu"},
		{NEWS_CHECK_FAILS, true, "hh-hhhh"},
		{NEWS_CLOSED, true, "cc-cccc"},
		{NEWS_SILENT, true, "dd-uhac"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		char got[sizeof(letters)] = "";

		for (uint8_t before = 0; letters[before]; before++) {
			struct backend_record b = {.state = before};

			rules_take_news(&b, cases[i].news, cases[i].has_check);
			got[before] = letters[before == BACKEND_DRAINED ? before : b.state];
		}
		assert_string_equal(got, cases[i].states);
	}
}

static struct backend_record silent_from(enum backend_state state)
{
	struct backend_record b = {.state = state};

	rules_take_news(&b, NEWS_SILENT, false);
	return b;
}

static void test_a_silence_puts_out_and_then_cuts(void **state)
{
	struct backend_record b = silent_from(BACKEND_WORKING);

	assert_int_equal(rules_count_silence(&b, down, 10 * S), 13 * S);
	rules_count_silence(&b, down, 13 * S - 1);
	assert_int_equal(b.state, BACKEND_DOUBTED);
	assert_int_equal(rules_count_silence(&b, down, 13 * S), 25 * S);
	assert_int_equal(b.state, BACKEND_ABSENT);
	rules_count_silence(&b, dead, 25 * S - 1);
	assert_false(b.cut);
	assert_int_equal(rules_count_silence(&b, down, 25 * S), UINT64_MAX);
	/* The connections stay, because other nodes have not confirmed that the host is dead. */
	assert_false(b.cut);
	rules_count_silence(&b, dead, 25 * S);
	rules_count_silence(&b, alone, 26 * S);
	assert_true(b.cut);
	rules_take_news(&b, NEWS_NONE, false);
	rules_count_silence(&b, down, 27 * S);
	assert_false(b.cut);
	assert_int_equal(b.state, BACKEND_ABSENT);
}

static void test_a_silence_does_not_count_while_nothing_else_works(void **state)
{
	struct backend_record b = silent_from(BACKEND_WORKING);

	rules_count_silence(&b, down, 10 * S);
	assert_int_equal(rules_count_silence(&b, alone, 12 * S), UINT64_MAX);
	assert_int_equal(rules_count_silence(&b, dead, 100 * S), 103 * S);
	assert_int_equal(b.state, BACKEND_DOUBTED);
	assert_false(b.cut);
}

static void test_a_host_that_has_shut_down_is_not_waited_for(void **state)
{
	static const uint8_t states[][2] = {{BACKEND_WORKING, BACKEND_ABSENT},
		{BACKEND_UNHEALTHY, BACKEND_UNHEALTHY}, {BACKEND_CLOSED, BACKEND_CLOSED}};
	struct silence_facts off = alone;

	off.host_off = true;
	for (size_t i = 0; i < ARRAY_SIZE(states); i++) {
		struct backend_record b = silent_from(states[i][0]);

		assert_int_equal(rules_count_silence(&b, off, 10 * S), UINT64_MAX);
		assert_int_equal(b.state, states[i][1]);
		assert_true(b.cut);
	}
}

static void test_a_sick_backend_is_cut_after_an_unbroken_time(void **state)
{
	struct backend_record b = {.state = BACKEND_WORKING};

	assert_int_equal(rules_count_sickness(&b, true, 30 * S, 1 * S), UINT64_MAX);
	b.state = BACKEND_UNHEALTHY;
	assert_int_equal(rules_count_sickness(&b, true, 30 * S, 2 * S), 32 * S);
	assert_int_equal(rules_count_sickness(&b, false, 30 * S, 20 * S), UINT64_MAX);
	assert_int_equal(rules_count_sickness(&b, true, 30 * S, 40 * S), 70 * S);
	assert_int_equal(rules_count_sickness(&b, true, 30 * S, 69 * S), 70 * S);
	assert_false(b.cut_as_sick);
	assert_int_equal(rules_count_sickness(&b, true, 30 * S, 70 * S), UINT64_MAX);
	assert_true(b.cut_as_sick);
	rules_count_sickness(&b, false, 30 * S, 71 * S);
	assert_false(b.cut_as_sick);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_first_state_is_the_first_that_fits),
		cmocka_unit_test(test_what_news_makes_of_each_state),
		cmocka_unit_test(test_a_silence_puts_out_and_then_cuts),
		cmocka_unit_test(test_a_silence_does_not_count_while_nothing_else_works),
		cmocka_unit_test(test_a_host_that_has_shut_down_is_not_waited_for),
		cmocka_unit_test(test_a_sick_backend_is_cut_after_an_unbroken_time),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
