/* SPDX-License-Identifier: GPL-2.0-or-later */
/* What HAProxy 2.6 answers to "show stat". tests/netns/test_pools.py asks a real one. */
#include "agent/ingress/haproxy/statistics.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "agent/base/util.h"

#define REST ",UP,1,2,1,0,0,1,0,,1,3,0,,3,,1,3,,3,,,,0,2,0,1,0,0,,,,3,0,0,0,0,0,0"

static void test_a_backend(void **state)
{
	char line[] = "web.app.v2,BACKEND,0,0,5,9,999,300,257,1558,0,0,,7,4,0,0" REST;
	struct backend_statistics b;

	assert_true(statistics_parse(line, &b));
	assert_string_equal(b.pool, "web");
	assert_string_equal(b.backend, "app.v2");
	assert_int_equal(b.n_sessions, 5);
	assert_int_equal(b.n_requests, 300);
	assert_int_equal(b.n_errors, 11);
	assert_int_equal(b.n_servers, 3); /* two, and one that is a backup */
	assert_int_equal(b.n_below_5xx, 3);
	assert_int_equal(b.n_4xx, 1);
}

static void test_runs_of_errors(void **state)
{
	static const struct {
		uint64_t n_servers, n_below_5xx, n_5xx;
		bool has_only_errors;
	} samples[] = {
		{1, 5, 0}, {1, 5, 50}, {1, 5, 51, true},        /* one burst is no run */
		{1, 6, 99}, {1, 6, 100}, {1, 6, 108},           /* a good answer; too few errors */
		{1, 6, 109, true}, {1, 6, 109, true}, {1, 6, 109, true}, {1, 6, 109}, /* no visitors */
		{0, 6, 200}, {0, 6, 300}, {1, 6, 400}, {1, 6, 500}, /* no servers */
		{1, 6, 20}, {1, 6, 40},                         /* a reload */
	};
	struct backend_statistics last = {0};

	for (size_t i = 0; i < ARRAY_SIZE(samples); i++) {
		struct backend_statistics b = {.n_servers = samples[i].n_servers,
			.n_5xx = samples[i].n_5xx,
			.n_below_5xx = samples[i].n_below_5xx};

		statistics_follow(&b, &last);
		assert_int_equal(statistics_has_only_errors(&b, false), samples[i].has_only_errors);
		last = b;
	}
}

/* Each visitor of a site with a login first gets a 401 from HAProxy. */
static void test_a_login_hides_no_errors(void **state)
{
	struct backend_statistics last = {.n_servers = 1}, b = last;

	for (int i = 0; i < 2; i++) {
		b.n_below_5xx = b.n_4xx = b.n_5xx = last.n_5xx + 10;
		statistics_follow(&b, &last);
		last = b;
	}
	assert_true(statistics_has_only_errors(&b, true));
	assert_false(statistics_has_only_errors(&b, false));
	b.n_below_5xx++;
	statistics_follow(&b, &last);
	assert_false(statistics_has_only_errors(&b, true));
}

static void test_recent_answers_outlast_a_reload_and_expire(void **state)
{
	struct answer_window r = {.counters = {1000, 500}};

	answer_window_add(&r, (struct answer_count){1100, 510}, 0);
	answer_window_add(&r, (struct answer_count){50, 5}, 0);
	assert_true(r.sum.n_all == 150 && r.sum.n_5xx == 15);
	for (int i = 2; i < WINDOW_BUCKETS * WINDOW_READINGS; i++)
		answer_window_add(&r, (struct answer_count){80, 5}, 0);
	assert_true(r.sum.n_all == 180 && r.sum.n_5xx == 15);
	answer_window_add(&r, (struct answer_count){80, 5}, 0);
	assert_int_equal(r.sum.n_5xx, 0);
}

static void test_a_server_fails_until_three_answers_are_good(void **state)
{
	struct answer_window r = {};

	answer_window_add(&r, (struct answer_count){9, 9}, 0);
	assert_false(r.fails);
	answer_window_add(&r, (struct answer_count){10, 10}, 0);
	answer_window_add(&r, (struct answer_count){12, 10}, 0);
	assert_true(r.fails);
	answer_window_add(&r, (struct answer_count){13, 10}, 0);
	assert_false(r.fails);
}

static void test_a_server_with_half_errors_does_not_come_and_go(void **state)
{
	/* The answers of each reading, and the errors among them. The few are those of a lowered weight. */
	static const struct answer_count readings[] = {
		{30, 17}, {30, 13}, {3, 0}, {30, 12}, {3, 0}, {2, 0}, {30, 14}, {30, 11}, {30, 0}};
	struct answer_count sum = {};
	struct answer_window r = {};
	char seen[ARRAY_SIZE(readings) + 1] = "";

	for (size_t i = 0; i < ARRAY_SIZE(readings); i++) {
		sum.n_all += readings[i].n_all;
		sum.n_5xx += readings[i].n_5xx;
		answer_window_add(&r, sum, 0);
		seen[i] = r.fails ? 'F' : '.';
	}
	assert_string_equal(seen, "FF.FFFFF.");
}

static void test_other_lines(void **state)
{
	static const char *const lines[] = {"", "web.app,BACKEND,0,0",
		"Unknown command: 'show stat'",
		"# pxname,svname,qcur,qmax,scur,smax,slim,stot,bin,bout,dreq,dresp,ereq,econ,eresp,"
		"wretr,wredis,status,weight,act,bck,chkfail,chkdown",
		"web.health,BACKEND,0,0,5,9,999,300,257,1558,0,0,,7,4,0,0" REST,
		"web.app,service1-1,0,0,5,9,999,300,257,1558,0,0,,7,4,0,0" REST,
		"foreign,BACKEND,0,0,5,9,999,300,257,1558,0,0,,7,4,0,0" REST};

	for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
		AUTO_FREE char *line = xstrdup(lines[i]);
		struct backend_statistics b;

		assert_false(statistics_parse(line, &b));
	}
}

static char *parse_server(const char *status, struct slot *slot, struct guard_reading *reading)
{
	AUTO_FREE char *line = xasprintf(
		"lb.web,service1-2,0,0,30,31,,69,2434,3450,,0,,1,2,0,0,%s,1,0,0,0,12,0,,1,8,1,,69,,2,3,,12,"
		"L7OK,,0,10,20,3,4,5,0,,,,69,0,0,,,,,0,\"fine, thanks\",,0,2,4,33,,,,Layer7 check passed,,"
		"1,2,2,,,,[fd00::12]:8001,,http,",
		status);

	return statistics_parse_server(line, slot, reading);
}

static void test_a_server(void **state)
{
	const struct guard_reading wanted = {30, 69, 33, 12, 42, 5};
	struct guard_reading reading;
	struct slot slot;
	AUTO_FREE char *group = parse_server("UP 1/2,1", &slot, &reading);
	char cut_short[] = "lb.web,service1-2,0,0";

	assert_string_equal(group, "lb.web/service1");
	assert_int_equal(slot.port, 8001);
	assert_memory_equal(&reading, &wanted, sizeof(wanted));
	assert_null(parse_server("DRAIN,1", &slot, &reading));
	assert_null(parse_server("UP,0", &slot, &reading));
	assert_null(statistics_parse_server(cut_short, &slot, &reading));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_backend),
		cmocka_unit_test(test_a_server),
		cmocka_unit_test(test_runs_of_errors),
		cmocka_unit_test(test_a_login_hides_no_errors),
		cmocka_unit_test(test_recent_answers_outlast_a_reload_and_expire),
		cmocka_unit_test(test_a_server_fails_until_three_answers_are_good),
		cmocka_unit_test(test_a_server_with_half_errors_does_not_come_and_go),
		cmocka_unit_test(test_other_lines),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
