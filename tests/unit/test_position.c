/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests how positions are read from replies. tests/netns/test_older_data.py has the real servers. */
#include "agent/sources/services/position.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define UUID "3e11fa47-71ca-11e1-9e33-c80aa9429562"
#define DIGITS "12345678-1234-1234-1234-123456789012"

static void test_replies(void **state)
{
	static const struct {
		const char *reply;
		bool is_standby;
		struct position wanted;
	} cases[] = {
		{"", false},
		{"role:master\r\n# Keyspace", false},
		{"used:1,limit:97,wal_position:5000000000,17.5|primary", false,
			{5000000000, 5000000000, .is_log_copied = true}},
		{"innodb_position: 4 gtids_written: 10-1-9,0-12-5 gtids_replicated: 0-1-8", false,
			{4, 5}},
		{"innodb_position: 4\ngtids_written: 0-12-5\ngtids_replicated: 0-1-8\n", true,
			{4, 8}},
		{"gtids_written: 0-12-5 gtids_replicated: *** Using_Gtid: Current_Pos", true,
			{0, 5}},
		{"gtids_written: 0-12-5 Seconds_Behind_Master: 3 Using_Gtid: No", true, {0, 0, 3}},
		{"Seconds_Behind_Master: NULL Seconds_Behind_Master: 130 Seconds_Behind_Master: 2",
			true, {0, 0, 130}},
		{"gtids_written: 0-12-5 Using_Gtid: No", false, {0, 5}},
		{"gtids_written: 10-1-9 gtids_replicated: 0-", true},
		{"innodb_position: NULL gtids_executed: " UUID ":1-5:7,\n" DIGITS
		 ":tag:2-3\n*** 1. row",
			false, {0, 8}},
		{"gtids_executed: " UUID ":1-5, " DIGITS ":1 *** Auto_Position: 1", true, {0, 6}},
		{"gtids_executed: " UUID ":1-5 Seconds_Behind_Source: 130 Auto_Position: 0", true,
			{0, 0, 130}},
		{"innodb_position: 99 innodb_flushed: 100 gtids_executed: ", false,
			{99, .flushed = 100}},
		{"innodb_position: 99\ninnodb_flushed: NULL\n", false, {99}},
		{"innodb_position: 4\ngtids_executed: \n*** 1. row Seconds_Behind_Source: NULL",
			true, {4}},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		const struct position p = position_read(cases[i].reply, cases[i].is_standby);

		if (p.stored != cases[i].wanted.stored || p.applied != cases[i].wanted.applied ||
			p.delay != cases[i].wanted.delay || p.flushed != cases[i].wanted.flushed ||
			p.is_log_copied != cases[i].wanted.is_log_copied)
			fail_msg("%s", cases[i].reply);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_replies)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
