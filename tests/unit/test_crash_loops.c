/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests when backends that keep ending count as a crash loop, and when as a deployment. */
#include "agent/readiness/crash_loops.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define S NSEC_PER_SEC

static const struct service_key vip = {.port = 80}, other_vip = {.port = 81};

/* Records that a backend has ended. `origin` names its container, and is NULL for a backend from a service file. */
static void end(struct crash_loops *c, const char *origin, unsigned int port, nsec_t now)
{
	const struct backend_notes notes = {.origin.instance = origin};

	crash_loops_note(c, &vip,
		&(struct vip_backend){
			.task = "web@10.0.0.5", .port = (uint16_t)port, .notes = &notes},
		now);
}

static void test_a_loop_begins_with_the_fifth_end_and_outlasts_the_last(void **state)
{
	CLEANUP(crash_loops_done) struct crash_loops c = {0};

	for (nsec_t now = 5 * S; now <= 25 * S; now += 5 * S) {
		assert_null(crash_loops_find(&c, &vip, now));
		end(&c, NULL, 8080, now);
	}
	assert_non_null(crash_loops_find(&c, &vip, 50 * S));
	assert_null(crash_loops_find(&c, &other_vip, 50 * S));
	end(&c, NULL, 8080, 50 * S);
	assert_non_null(crash_loops_find(&c, &vip, 79 * S));
	assert_null(crash_loops_find(&c, &vip, 80 * S));
}

static void test_deployments_are_no_loop(void **state)
{
	CLEANUP(crash_loops_done) struct crash_loops c = {0};

	for (unsigned int i = 1; i <= 300; i++) {
		AUTO_FREE char *replica = xasprintf("container %u (started today)", i);

		end(&c, replica, 8080, i * S);
		end(&c, NULL, 9000 + i % 10, i * S);
		assert_null(crash_loops_find(&c, &vip, i * S));
	}
}

static void test_a_container_is_the_same_at_another_port(void **state)
{
	CLEANUP(crash_loops_done) struct crash_loops c = {0};

	for (unsigned int i = 1; i <= 5; i++) {
		AUTO_FREE char *origin = xasprintf("container 7 (started at %u)", i);

		assert_null(crash_loops_find(&c, &vip, i * S));
		end(&c, origin, 32768 + i, i * S);
		/* The container's second port must not count as another crash. */
		end(&c, origin, 42768 + i, i * S);
	}
	assert_non_null(crash_loops_find(&c, &vip, 5 * S));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_loop_begins_with_the_fifth_end_and_outlasts_the_last),
		cmocka_unit_test(test_deployments_are_no_loop),
		cmocka_unit_test(test_a_container_is_the_same_at_another_port),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
