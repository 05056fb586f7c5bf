/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests which replies of a database server confirm the last result of its health check. */
#include "agent/sources/services/evidence.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define PARSE(text) evidence_parse(text, sizeof(text) - 1, 1)
#define QUESTION "\0redis\0info\0end\0role: loading:\0used: replicas:\0limit:\0"

static void test_only_the_values_count(void **state)
{
	struct session_evidence *e = PARSE("a standby\n" QUESTION "loading:0\nrole:slave");
	const struct evidence_question *q = e->questions;

	assert_int_equal(e->n, 1);
	assert_string_equal(q->text, "info\n");
	assert_true(evidence_is_confirmed(
		q, "uptime:9\r\nloading:0\r\nasync_loading:1\r\nrole:slave\r\n"));
	assert_true(evidence_is_confirmed(q, "loading:0, uptime:10, role:slave"));
	assert_false(evidence_is_confirmed(q, "loading:0\nrole:master"));
	assert_false(evidence_is_confirmed(q, "loading:0\nrole:slave2"));
	assert_false(evidence_is_confirmed(q, "loading:0\nrole:slave\nrole:master"));
	assert_false(evidence_is_confirmed(q, "role:slave"));
	assert_false(evidence_is_confirmed(q, ""));
	evidence_free(e);
}

static void test_incomplete_evidence_is_none(void **state)
{
	assert_null(PARSE(""));
	assert_null(PARSE("a standby\n"));
	assert_null(PARSE(QUESTION));
	assert_null(PARSE(QUESTION "an error"));
	assert_null(PARSE(QUESTION "role:slave\0sentinel"));
	assert_null(PARSE(QUESTION "role:a" QUESTION "role:b" QUESTION "role:c"));
}

static void test_slots_are_counted_beside_the_evidence(void **state)
{
	struct session_evidence *e = PARSE(QUESTION "role:a\0redis\0info\0end\0role:\0\0\0role:a");
	const struct evidence_question *q = &e->questions[0], *pooled = &e->questions[1];

	assert_true(evidence_is_confirmed(q, "used:9,limit:9,role:a"));
	assert_int_equal(evidence_read_slots(q, "used:9,limit:9,role:a"), SLOTS_FULL);
	assert_int_equal(evidence_read_slots(q, "max_used: 9\nused: 8\nlimit: 9"), SLOTS_FREE);
	assert_int_equal(evidence_read_slots(q, "used:10\r\nlimit:9"), SLOTS_OVERFULL);
	assert_int_equal(evidence_read_slots(q, "used:8,limit:9,replicas:1"), SLOTS_FULL);
	assert_int_equal(evidence_read_slots(q, "used:10"), SLOTS_UNKNOWN);
	assert_int_equal(evidence_read_slots(q, "used:NULL,limit:9"), SLOTS_UNKNOWN);
	assert_int_equal(evidence_read_slots(pooled, "9,used:9,limit:9"), SLOTS_UNKNOWN);
	evidence_free(e);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_only_the_values_count),
		cmocka_unit_test(test_incomplete_evidence_is_none),
		cmocka_unit_test(test_slots_are_counted_beside_the_evidence),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
