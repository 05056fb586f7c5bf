/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests which look-ups of a name that has gone count, and for how long the name is remembered. */
#include "agent/dns/gone_names.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "agent/dns/dns_zone.h"

#define OLD "old.vip.internal"
#define WALL 1800000000

static struct gone_names *g;
static nsec_t now;

static nsec_t get_now(void)
{
	return now;
}

static void pass(unsigned int seconds)
{
	now += seconds * NSEC_PER_SEC;
}

/* Looks the name up `n` times, each after a pause. */
static void look_up(const char *name, unsigned int n, unsigned int pause)
{
	uint8_t key[DNS_ZONE_NAME_MAX];
	size_t n_key = dns_zone_name(name, key) - 1;

	for (unsigned int i = 0; i < n; i++) {
		pass(pause);
		gone_names_look_up(g, key, n_key, get_now);
	}
}

static bool is_asked(void)
{
	const struct gone_name *first = gone_names_next_asked(g, NULL, now);

	if (!first)
		return false;
	assert_string_equal(first->name, OLD);
	assert_null(gone_names_next_asked(g, first, now));
	return true;
}

static int set_up(void **state)
{
	g = gone_names_new();
	now = NSEC_PER_SEC;
	gone_names_add(g, OLD, WALL, now);
	return 0;
}

static int tear_down(void **state)
{
	gone_names_free(g);
	return 0;
}

static void test_look_ups_count_after_two_minutes_and_while_they_last(void **state)
{
	look_up("other.vip.internal", 200, 1);
	look_up(OLD, 120, 1);
	assert_false(is_asked());
	look_up(OLD, 1, 1);
	assert_true(is_asked());
	pass(30);
	assert_true(is_asked());
	pass(1);
	assert_false(is_asked());
}

static void test_a_slow_client_counts_between_its_look_ups(void **state)
{
	look_up(OLD, 3, 140);
	pass(140);
	assert_true(is_asked());
	pass(11);
	assert_false(is_asked());
	look_up(OLD, 2, 60);
	assert_false(is_asked());
}

static void test_two_tries_and_rare_ones_do_not_count(void **state)
{
	look_up(OLD, 4, 0);
	pass(130);
	look_up(OLD, 4, 0);
	assert_false(is_asked());
	look_up(OLD, 10, 600);
	assert_false(is_asked());
}

static void test_a_name_that_goes_again_begins_anew(void **state)
{
	look_up(OLD, 30, 5);
	gone_names_add(g, OLD, WALL + 150, now);
	look_up(OLD, 3, 5);
	assert_false(is_asked());
	assert_int_equal(gone_names_since(g, OLD), WALL + 150);
}

static void test_a_name_is_kept_for_a_week(void **state)
{
	gone_names_expire(g, WALL + 7 * 86400 - 1);
	assert_int_equal(gone_names_since(g, OLD), WALL);
	gone_names_expire(g, WALL + 7 * 86400);
	assert_int_equal(gone_names_since(g, OLD), 0);
}

static void test_many_names_displace_only_those_that_nobody_asks_for(void **state)
{
	look_up(OLD, 30, 5);
	for (unsigned int i = 0; i < GONE_NAMES_MAX; i++) {
		AUTO_FREE char *name = xasprintf("job%u.vip.internal", i);

		gone_names_add(g, name, WALL, now);
	}
	assert_true(is_asked());
	assert_int_equal(gone_names_since(g, "job0.vip.internal"), 0);
	assert_int_equal(gone_names_since(g, "job1.vip.internal"), WALL);
}

static void test_later_lines_override_and_bad_ones_are_skipped(void **state)
{
	char lines[] =
		"5 a\n6 b.marathon more\n\nx c\n7\n7 \n-1 d\n8 \33[m\n9 e..f\n0 " OLD "\n10 a";
	AUTO_FREE char *text = NULL;
	size_t n;
	FILE *f = open_memstream(&text, &n);

	gone_names_load(g, lines);
	gone_names_save(g, f);
	fclose(f);
	assert_string_equal(text, "6 b.marathon\n10 a\n");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_look_ups_count_after_two_minutes_and_while_they_last),
		TEST(test_a_slow_client_counts_between_its_look_ups),
		TEST(test_two_tries_and_rare_ones_do_not_count),
		TEST(test_a_name_that_goes_again_begins_anew),
		TEST(test_a_name_is_kept_for_a_week),
		TEST(test_many_names_displace_only_those_that_nobody_asks_for),
		TEST(test_later_lines_override_and_bad_ones_are_skipped),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
