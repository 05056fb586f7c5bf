/* SPDX-License-Identifier: GPL-2.0-or-later */
/* When a node in a minority refuses a name. tests/netns/test_minority.py has real daemons. */
#include "agent/primary/minority.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

constexpr nsec_t S = NSEC_PER_SEC;

static void test_a_short_silence_is_no_cut(void **state)
{
	struct minority_name n = {};

	assert_false(minority_is_cut_off(&n, 10 * S, true, 11 * S));
	assert_false(minority_is_cut_off(&n, 10 * S, true, 13 * S - 1));
	assert_true(minority_is_cut_off(&n, 10 * S, true, 13 * S));
	assert_false(minority_is_cut_off(&n, 10 * S, false, 14 * S));
	assert_false(minority_is_cut_off(&n, 10 * S, true, 60 * S));
	assert_false(minority_is_cut_off(&n, 10 * S, true, 61 * S));
	assert_true(minority_is_cut_off(&n, 10 * S, true, 62 * S));
	assert_false(minority_is_cut_off(&n, 0, true, 63 * S));
}

static void test_a_refusal_outlasts_the_cut_unless_the_name_moves(void **state)
{
	struct primary_entry holder = {.held = 1};
	const struct minority_news cut = {true, false, true, &holder};
	const struct minority_news joined = {false, true, true, &holder};
	struct minority_name n = {};

	assert_false(minority_refuses(&n, &joined, 1 * S));
	assert_true(minority_refuses(&n, &cut, 10 * S));
	assert_true(minority_refuses(&n, &joined, 12 * S));
	assert_false(minority_refuses(&n, &joined, 13 * S));
	assert_true(minority_refuses(&n, &cut, 20 * S));
	holder.held++;
	assert_false(minority_refuses(&n, &joined, 21 * S));
}

static void test_an_order_overrules_only_the_cut_in_which_it_is_given(void **state)
{
	struct primary_entry holder = {.held = 1, .by = "root"};
	const struct minority_news cut = {true, false, true, &holder};
	const struct minority_news joined = {false, true, false, &holder};
	struct minority_name n = {}, restarted = {};

	assert_false(minority_refuses(&n, &joined, 1 * S));
	assert_true(minority_refuses(&n, &cut, 10 * S));
	holder.held++;
	assert_false(minority_refuses(&n, &cut, 11 * S));
	assert_false(minority_refuses(&restarted, &(struct minority_news){.holder = &holder}, S));
	assert_false(minority_refuses(&restarted, &cut, 11 * S));
	assert_false(minority_refuses(&n, &joined, 12 * S));
	assert_true(minority_refuses(&n, &cut, 20 * S));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_short_silence_is_no_cut),
		cmocka_unit_test(test_a_refusal_outlasts_the_cut_unless_the_name_moves),
		cmocka_unit_test(test_an_order_overrules_only_the_cut_in_which_it_is_given),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
