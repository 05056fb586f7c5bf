/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Which instance a reading continues, and what that keeps. tests/sim/instance_lives.c has restarts and late answers. */
#include "agent/sources/services/instances.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static const struct offered web = {
	"web", "web:80", 8080, IPPROTO_TCP, .state = OFFERED_UNTRIED, .check = (char *)"tcp"};

static void read_files(struct instances *all, struct offered *list, size_t n)
{
	struct instances ended =
		instances_read(all, &(struct offered_list){.n = n, .list = list}, false);

	instances_done(&ended);
}

static struct offered told(const struct instance *in)
{
	return instance_tell(in);
}

static void answer(struct instance *in, enum answer a)
{
	(void)instances_deliver(in, (struct instance_event){ON_CHECK_SET});
	(void)instances_deliver(in, (struct instance_event){ON_ASKED});
	(void)instances_deliver(in,
		(struct instance_event){ON_ANSWER, .answer = &(struct attempt_result){a,
							   a == ANSWER_PASSES ? nullptr : "no"}});
}

/* Returns the state after an edit of a service that passes. */
static enum offered_state after_edit(struct offered before, struct offered after)
{
	CLEANUP(instances_done) struct instances all = {};

	read_files(&all, &before, 1);
	if (before.check)
		answer(all.list[0], ANSWER_PASSES);
	read_files(&all, &after, 1);
	return told(all.list[0]).state;
}

static void test_a_pass_outlasts_an_edit_but_no_new_key(void **state)
{
	struct offered o[6] = {web, web, web, web, web, web};

	o[0].check = (char *)"http:/";
	strcpy(o[1].vip, "shop:80");
	strcpy(o[2].name, "shop");
	o[3].port++;
	o[4].protocol = IPPROTO_UDP;
	o[5].address = (struct ip_addr){AF_INET, {10, 0, 0, 9}};
	for (size_t i = 0; i < ARRAY_SIZE(o); i++)
		assert_int_equal(after_edit(web, o[i]), i < 2 ? OFFERED_PASSES : OFFERED_UNTRIED);
}

static void test_a_first_check_takes_only_a_primary_out(void **state)
{
	struct offered unchecked = web, primary = web;

	unchecked.check = nullptr;
	unchecked.state = OFFERED_UNCHECKED;
	primary.options.primary = PRIMARY_YES;
	assert_int_equal(after_edit(unchecked, web), OFFERED_PASSES);
	assert_int_equal(after_edit(unchecked, primary), OFFERED_UNTRIED);
	assert_int_equal(after_edit(web, unchecked), OFFERED_UNCHECKED);
}

static void test_two_vips_of_one_key_keep_their_own_results(void **state)
{
	CLEANUP(instances_done) struct instances all = {};
	struct offered o[] = {web, web, web};

	strcpy(o[1].vip, "shop:80");
	read_files(&all, o, 2);
	answer(all.list[0], ANSWER_PASSES);
	answer(all.list[1], ANSWER_BROKEN);
	read_files(&all, o + 1, 2);
	assert_int_equal(told(all.list[0]).state, OFFERED_NEVER_PASSED);
	assert_int_equal(told(all.list[1]).state, OFFERED_PASSES);
}

/* As when app@blue and app@green offer one port. */
static void test_two_units_with_one_key_keep_their_own_records(void **state)
{
	CLEANUP(instances_done) struct instances all = {};
	struct offered o[] = {web, web};

	for (size_t i = 0; i < ARRAY_SIZE(o); i++) {
		o[i].unit = (char *)"app.service";
		o[i].file = o[i].stamp = i + 1;
	}
	read_files(&all, o + 1, 1);
	(void)instances_deliver(
		all.list[0], (struct instance_event){ON_RUN_KNOWN, .run = {RUN_CRASHED}});
	read_files(&all, o, 2);
	assert_int_equal(told(all.list[0]).state, OFFERED_UNTRIED);
	assert_int_equal(told(all.list[1]).state, OFFERED_CRASHED);
}

static void test_files_come_before_tags_and_never_continue_them(void **state)
{
	CLEANUP(instances_done) struct instances all = {};
	CLEANUP(offered_done) struct offered_list list = {};
	struct offered file = web,
		       tag = {"web", "web:80", 8080, IPPROTO_TCP, .state = OFFERED_PASSES,
			       .owner = (char *)"docker", .origin = (char *)"container"};

	assert_int_equal(
		instances_read(&all, &(struct offered_list){.n = 1, .list = &tag}, true).n, 0);
	read_files(&all, &file, 1);
	assert_int_equal(
		instances_read(&all, &(struct offered_list){.n = 1, .list = &tag}, true).n, 0);
	instances_tell(&all, &list);
	assert_int_equal(list.n, 2);
	assert_int_equal(list.list[0].state, OFFERED_UNTRIED);
	assert_string_equal(list.list[1].owner, "docker");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_pass_outlasts_an_edit_but_no_new_key),
		cmocka_unit_test(test_a_first_check_takes_only_a_primary_out),
		cmocka_unit_test(test_two_vips_of_one_key_keep_their_own_results),
		cmocka_unit_test(test_two_units_with_one_key_keep_their_own_records),
		cmocka_unit_test(test_files_come_before_tags_and_never_continue_them),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
