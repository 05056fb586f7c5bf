/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests the texts that say which container, Nomad allocation or Consul registration a service comes from: the form that
 * nodes of all releases exchange, and the form that people see. */
#include "agent/table/origin.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "agent/base/util.h"

static void assert_parts(const char *instance, const char *id, const char *job)
{
	struct origin_parts parts = origin_split(instance);

	assert_int_equal(parts.n_id, strlen(id));
	assert_memory_equal(parts.id, id, parts.n_id);
	assert_true(str_equal(parts.job, job));
}

static void test_descriptions_keep_their_forms_and_are_read_back(void **state)
{
	struct arena *arena = arena_new();
	const char *text = origin_describe_allocation(arena, "a1", "web, owner b: c");

	assert_string_equal(text, "allocation a1 of job web, owner b: c");
	assert_parts(text, "a1", "web, owner b: c");
	text = origin_describe_registration(arena, "web%201");
	assert_string_equal(text, "registration web%201 in Consul");
	assert_parts(text, "web%201", NULL);
	text = origin_describe_container(arena, "1f2e", "2024-05-06T07:08:09.123456789Z");
	assert_string_equal(text, "container 1f2e (started 2024-05-06T07:08:09.123)");
	assert_parts(text, "1f2e", NULL);
	arena_free(arena);
}

static void test_a_description_may_be_missing_or_cut(void **state)
{
	assert_parts(NULL, "", NULL);
	assert_parts("?", "", NULL);
	assert_parts("registration ", "", NULL);
	assert_parts("registration we", "we", NULL);
	assert_parts("allocation a1 of jo", "a1", NULL);
}

static void test_people_see_all_fields(void **state)
{
	AUTO_FREE char *well = origin_format(&(struct service_origin){"container 7", "docker"});
	AUTO_FREE char *held =
		origin_format(&(struct service_origin){"container 7", "docker", "it is paused"});

	assert_string_equal(well, "container 7, owner docker");
	assert_string_equal(held, "container 7, owner docker: it is paused");
	assert_null(origin_format(&(struct service_origin){0}));
}

static void test_each_field_is_copied_and_compared(void **state)
{
	struct arena *arena = arena_new();
	char text[] = "a";
	const struct service_origin copy =
		origin_copy(arena, &(struct service_origin){text, text, text});

	strcpy(text, "b");
	assert_true(origin_equal(&copy, &(struct service_origin){"a", "a", "a"}));
	assert_false(origin_equal(&copy, &(struct service_origin){"b", "a", "a"}));
	assert_false(origin_equal(&copy, &(struct service_origin){"a", "b", "a"}));
	assert_false(origin_equal(&copy, &(struct service_origin){"a", "a", NULL}));
	arena_free(arena);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_descriptions_keep_their_forms_and_are_read_back),
		cmocka_unit_test(test_a_description_may_be_missing_or_cut),
		cmocka_unit_test(test_people_see_all_fields),
		cmocka_unit_test(test_each_field_is_copied_and_compared),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
