/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/unreached.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "agent/base/items.h"

/* These are HAProxy's values of srv_check_status. */
enum check {
	NO_RESULT = 1,
	PASSES = 6,
	TIMES_OUT = 7,
	REFUSED = 8,
	BAD_TLS = 11,
	SLOW_ANSWER = 12,
	BAD_STATUS = 17
};

#define LINE "1 %s 1 service1-1 10.0.0.2 %d 0 1 1 0 %u 2 0 6 0 0 0 - 8080\n"

static const struct slot working = {.state = SLOT_READY};

/* Feeds in one check result for a server that is in the HAProxy backends of two sites.
 * Returns whether the server is reported as unreached. */
static bool look(struct unreached *u, nsec_t seconds, enum check check, struct slot task)
{
	int operation = check <= PASSES ? 2 : 0;
	AUTO_FREE char *text = xasprintf(
		"1\n# be_id\n" LINE LINE, "lb.web", operation, check, "lb.www", operation, check);
	struct slots *have = slots_parse(text, "# bkname/svname \n"), *tasks = slots_new();
	CLEANUP(pool_faults_done) struct pool_faults faults = {0};

	assert_non_null(have);
	assert_int_equal(endpoint_parse("10.0.0.2:8080", &task.address, &task.port), 0);
	task.host = task.address;
	slot_group_add(slots_add_group(tasks, "lb.web/service1"), &task);
	unreached_update(u, "lb", have, tasks, seconds * NSEC_PER_SEC);
	unreached_report(u, &faults);
	assert_in_range(u->n, 0, 1);
	slots_free(have);
	slots_free(tasks);
	return faults.unreached;
}

static void test_connections_must_fail_for_20_s_without_a_break(void **state)
{
	struct unreached u = {0};

	assert_false(look(&u, 100, TIMES_OUT, working));
	assert_false(look(&u, 119, TIMES_OUT, working));
	assert_true(look(&u, 120, REFUSED, working));
	assert_false(look(&u, 121, PASSES, working));
	assert_false(look(&u, 122, REFUSED, working));
}

static void test_a_reload_is_no_news(void **state)
{
	struct unreached u = {0};

	assert_false(look(&u, 50, NO_RESULT, working));
	assert_false(look(&u, 100, TIMES_OUT, working));
	assert_false(look(&u, 120, NO_RESULT, working));
	assert_true(look(&u, 121, TIMES_OUT, working));
	assert_true(look(&u, 122, NO_RESULT, working));
}

static bool is_ever_reported(enum check check, struct slot task)
{
	struct unreached u = {0};

	return look(&u, 100, check, task) || look(&u, 1000, check, task);
}

static void test_a_bad_answer_is_a_connection(void **state)
{
	assert_false(is_ever_reported(BAD_STATUS, working));
	assert_false(is_ever_reported(BAD_TLS, working));
	assert_false(is_ever_reported(SLOW_ANSWER, working));
}

static void test_vipd_must_take_the_server_for_working(void **state)
{
	assert_false(is_ever_reported(REFUSED, (struct slot){.state = SLOT_DRAINS}));
	assert_false(is_ever_reported(REFUSED, (struct slot){.state = SLOT_READY, .away = true}));
	assert_false(
		is_ever_reported(REFUSED, (struct slot){.state = SLOT_READY, .stopgap = true}));
	assert_false(
		is_ever_reported(REFUSED, (struct slot){.state = SLOT_READY, .remembered = true}));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_connections_must_fail_for_20_s_without_a_break),
		cmocka_unit_test(test_a_reload_is_no_news),
		cmocka_unit_test(test_a_bad_answer_is_a_connection),
		cmocka_unit_test(test_vipd_must_take_the_server_for_working),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
