/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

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

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_wall_age),
		cmocka_unit_test(test_one_long_time_is_not_the_usual_cost),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
