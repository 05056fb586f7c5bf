/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests which VIPs stay for a while ("linger") after they have left the table, and for how long. */
#include "agent/kernel/lingering.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "agent/table/names.h"

/* Each VIP that a test table can have is one bit in a mask. */
enum { WEB = 1, DB = 2, TASK = 4, SQUATTER = 8, WEB6 = 16 };

static const struct vip all[] = {
	{{{AF_INET, {11, 0, 0, 1}}, 80, IPPROTO_TCP}, "web.vip.internal"},
	{{{AF_INET, {11, 0, 0, 2}}, 80, IPPROTO_TCP}, "db.vip.internal"},
	{{{AF_INET, {11, 0, 0, 3}}, 80, IPPROTO_TCP}, "task.marathon." NAMES_SUFFIX},
	{{{AF_INET, {11, 0, 0, 2}}, 81, IPPROTO_TCP}, "squatter.vip.internal"},
	{{{AF_INET6, {0xfd, 1}}, 80, IPPROTO_TCP}, "web.vip.internal"},
};

static unsigned int lingering(const struct lingering *l)
{
	unsigned int found = 0;
	size_t n;
	const struct vip *vips = lingering_vips(l, &n);

	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < ARRAY_SIZE(all); k++)
			if (service_key_equal(&vips[i].key, &all[k].key) &&
				strcmp(vips[i].name, all[k].name) == 0)
				found |= 1U << k;
	assert_int_equal(__builtin_popcount(found), n);
	return found;
}

/* The table that the running test has last given to lingering_set_table(). */
static const struct vip_table *last;

static struct lingering *start(void)
{
	last = NULL;
	return lingering_new();
}

/* Gives `l` a table with the VIPs in the mask `has`, at the time `seconds`. Returns the mask of the VIPs that linger
 * afterwards. */
static unsigned int take(struct lingering *l, unsigned int has, bool complete, nsec_t seconds)
{
	static struct vip_backend backend = {.framework = "", .framework_id = ""};
	CLEANUP(vip_table_diff_done) struct vip_table_diff diff = {0};
	struct vip_table *t = xcalloc(1, sizeof(*t));

	t->arena = arena_new();
	t->vips = arena_alloc(t->arena, sizeof(all));
	t->incomplete = complete ? 0 : TABLE_SERVICES;
	for (size_t i = 0; i < ARRAY_SIZE(all); i++)
		if (has >> i & 1)
			t->vips[t->n_vips++] = (struct vip){.key = all[i].key,
				.name = all[i].name,
				.n_backends = 1,
				.backends = &backend};
	vip_table_diff(last, t, &diff);
	lingering_set_table(l, t, &diff, seconds * NSEC_PER_SEC);
	if (lingering_deadline(l) <= seconds * NSEC_PER_SEC)
		lingering_expire(l, seconds * NSEC_PER_SEC);
	last = t;
	vip_table_free(t);
	return lingering(l);
}

static char *take_text(struct lingering *l)
{
	struct lingering *copy = lingering_take_copy(l);
	char *text;
	size_t n;
	FILE *f = open_memstream(&text, &n);

	lingering_save(copy, f);
	fclose(f);
	lingering_free(copy);
	return text;
}

static struct lingering *load(char *text)
{
	struct lingering *l = start();
	FILE *f = fmemopen(text, strlen(text), "r");

	lingering_load(l, f);
	fclose(f);
	return l;
}

static void test_a_withdrawn_name_lingers_for_a_minute(void **state)
{
	struct lingering *l = start();

	assert_int_equal(take(l, WEB | DB | TASK, true, 1), 0);
	assert_int_equal(take(l, DB, true, 10), WEB | TASK);
	assert_int_equal(take(l, 0, true, 69), WEB | DB | TASK);
	assert_int_equal(lingering_deadline(l), 70 * NSEC_PER_SEC);
	assert_int_equal(take(l, 0, true, 70), DB);
	assert_int_equal(take(l, DB, true, 71), 0);
	assert_int_equal(lingering_deadline(l), UINT64_MAX);
	assert_int_equal(take(l, 0, true, 128), DB);
	assert_int_equal(lingering_deadline(l), 188 * NSEC_PER_SEC);
	/* While the table may lack some services, a missing service's VIP (WEB) stays beyond the usual minute. A Mesos
	 * task's VIP (TASK) still expires. */
	assert_int_equal(take(l, WEB | TASK, false, 200), 0);
	assert_int_equal(take(l, 0, false, 201), WEB | TASK);
	assert_int_equal(take(l, 0, false, 261), WEB);
	lingering_free(l);
}

static void test_it_gives_way_to_a_new_owner_of_its_address(void **state)
{
	struct lingering *l = start();

	take(l, DB, true, 1);
	assert_int_equal(take(l, 0, true, 2), DB);
	assert_int_equal(take(l, SQUATTER, true, 3), 0);
	lingering_free(l);
}

static void test_an_address_that_nobody_was_told_does_not_linger(void **state)
{
	struct lingering *l = start();

	take(l, WEB | WEB6, true, 1);
	lingering_set_hidden(l, &all[4].key.address, 1);
	assert_int_equal(take(l, 0, true, 2), WEB);
	lingering_free(l);
}

static void test_after_a_start_the_minute_waits_for_the_source(void **state)
{
	struct lingering *l = start();
	AUTO_FREE char *text = NULL;

	take(l, WEB | DB | WEB6, true, 1);
	take(l, WEB | WEB6, true, 2);
	text = take_text(l);
	take(l, WEB, true, 3);
	assert_int_equal(lingering_count_unsaved(l), 0);
	lingering_free(l);

	l = load(text);
	assert_int_equal(lingering(l), WEB | DB | WEB6);
	assert_int_equal(take(l, WEB | WEB6, false, 1), DB);
	assert_int_equal(take(l, WEB | WEB6, true, 500), DB);
	assert_int_equal(take(l, WEB | WEB6, true, 560), 0);
	lingering_free(l);
}

static void test_what_is_no_line_is_skipped(void **state)
{
	char text[] = "\ntcp\ntcp 11.0.0.1 0 a\ntcp 11.0.0.1 65536 a\ntcp 11.0.0 80 a\n"
		      "tcp 11.0.0.2 80 db.vip.internal later\ntcp 11.0.0.1 80 out.of.order\n";
	struct lingering *l = load(text);

	assert_int_equal(lingering(l), DB);
	lingering_free(l);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_withdrawn_name_lingers_for_a_minute),
		cmocka_unit_test(test_it_gives_way_to_a_new_owner_of_its_address),
		cmocka_unit_test(test_an_address_that_nobody_was_told_does_not_linger),
		cmocka_unit_test(test_after_a_start_the_minute_waits_for_the_source),
		cmocka_unit_test(test_what_is_no_line_is_skipped),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
