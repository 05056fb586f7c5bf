/* SPDX-License-Identifier: GPL-2.0-or-later */
/* A large change in stages. */
#include "agent/kernel/wanted.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "ipvs/plan.h"

static struct service_key key(uint16_t port)
{
	return (struct service_key){{AF_INET, {11, 0, 0, 1}}, port, IPPROTO_TCP};
}

static struct wanted *with_ports(uint16_t first, uint16_t last)
{
	struct kernel_state *s = kernel_state_new();

	for (struct service_key k = key(first); k.port <= last; k.port++)
		assert_non_null(kernel_state_service(s, &k));
	assert_int_equal(kernel_state_complete(s, NULL, NULL), 0);
	return wanted_new(s);
}

static void test_small_stages_lead_to_the_end(void **state)
{
	const struct service_key stays = key(5000), goes = key(500), comes_last = key(10000);
	struct wanted *have = with_ports(1, 5000), *want = with_ports(5000, 10000);
	struct plan p = {0};

	for (int i = 0; i < 5; i++) {
		struct wanted *stage = wanted_stage(want, have->state, false);

		assert_int_equal(plan_make(&p, have->state, stage->state, NULL), 0);
		assert_in_range(p.n_steps, 1, 8000);
		if (!kernel_state_find(stage->state, &comes_last))
			assert_non_null(kernel_state_find(stage->state, &goes));
		assert_ptr_equal(kernel_state_find(stage->state, &stays),
			kernel_state_find(want->state, &stays));
		wanted_unref(have);
		have = stage;
	}
	assert_ptr_equal(have, want);
	plan_done(&p);
	wanted_unref(have);
	wanted_unref(want);
}

static void test_services_of_others_are_not_taken(void **state)
{
	struct wanted *have = with_ports(5001, 10000), *want = with_ports(1, 5000);
	struct wanted *stage = wanted_stage(want, have->state, true);

	assert_in_range(stage->state->n_services, 1, 2000);
	for (size_t i = 0; i < stage->state->n_services; i++)
		assert_ptr_equal(stage->state->services[i], want->state->services[i]);
	wanted_unref(stage);
	wanted_unref(have);
	wanted_unref(want);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_small_stages_lead_to_the_end),
		cmocka_unit_test(test_services_of_others_are_not_taken),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
