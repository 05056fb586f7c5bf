/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Checks the example in agent/kernel/slow.h. tests/sim/sim_balance.c tests the rule under load. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/base/util.h"
#include "agent/kernel/slow.h"

enum { A, B, C, N };

/* From the reading after the row before, up to reading `last`, backend C has these connections and this result. */
static const struct row {
	unsigned int last;
	uint32_t n_open, n_ended;
	double factor;
	bool yields, is_slow;
} rows[] = {
	{0, 0, 10, 1, false, false},
	{5, 1, 10, 1, false, false},
	{8, 1, 10, 0.044, true, true},
	{127, 0, 10, 0.044, true, true},
	{128, 0, 10, -1}, /* The score is at its limit, so rounding decides. */
	{427, 0, 10, 0.117, false, true},
	{428, 0, 10, -1},
	{429, 0, 10, 0.117, false, false},
	{430, 0, 100, 1, false, false},
};

static void test_the_example(void **state)
{
	struct destination wanted[N];
	struct destination_traffic counts[N];
	const struct service svc = {.n_destinations = N, .destinations = wanted};
	const struct service_traffic counted = {.n_destinations = N, .destinations = counts};
	struct slow_backends s = {0};
	unsigned int reading = 0;

	for (size_t i = 0; i < N; i++) {
		const struct ip_addr address = {AF_INET, {10, 0, 0, (uint8_t)(i + 1)}};

		wanted[i] = (struct destination){.address = address, .port = 80, .weight = 1};
		counts[i] = (struct destination_traffic){address, 80, .n_inactive = 100};
	}
	for (const struct row *r = rows; r < rows + ARRAY_SIZE(rows); r++)
		for (; reading <= r->last; reading++) {
			struct slowness c;

			counts[C].n_active = r->n_open;
			counts[C].n_inactive = r->n_ended;
			counts[C].total.connections += r->n_open;
			(void)slow_backends_observe(&s, &svc, &counted, true);
			c = slow_backends_get(&s, &wanted[C]);
			if (r->factor < 0)
				continue;
			assert_float_equal(c.factor, r->factor, 0.0005);
			assert_int_equal(c.yields, r->yields);
			assert_int_equal(c.is_slow, r->is_slow);
			assert_float_equal(slow_backends_get(&s, &wanted[A]).factor, 1, 0);
		}
	assert_false(s.is_steered);
	slow_backends_done(&s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_the_example)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
