/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "agent/base/util.h"

/* Times come from other nodes, whose clocks may be ahead: that is not an age of half a million years. */
static void test_wall_age(void **state)
{
	const uint64_t hour = UINT64_C(3600) * 1000000;

	assert_int_equal(wall_age_us(wall_us() + hour), 0);
	assert_in_range(wall_age_us(wall_us() - hour), hour, 2 * hour);
}

static void test_one_long_time_is_not_the_usual_cost(void **state)
{
	nsec_t last = 2;

	assert_int_equal(usual_cost(&last, 1500), 2);
	assert_int_equal(usual_cost(&last, 3), 3);
	assert_int_equal(usual_cost(&last, 900), 3);
	assert_int_equal(usual_cost(&last, 800), 800);
}

/* Without the check, the product would wrap around to 16 bytes. */
static void test_an_array_whose_size_overflows_ends_the_process(void **state)
{
	int status = 0;
	pid_t child = fork();

	if (child == 0) {
		prctl(PR_SET_DUMPABLE, 0); /* It leaves no core file. */
		arena_array(arena_new(), SIZE_MAX / 16 + 2, 16);
		_exit(0);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_true(WIFSIGNALED(status));
	assert_int_equal(WTERMSIG(status), SIGABRT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_wall_age),
		cmocka_unit_test(test_one_long_time_is_not_the_usual_cost),
		cmocka_unit_test(test_an_array_whose_size_overflows_ends_the_process),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
