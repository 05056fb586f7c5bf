/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Which table is in force, after every pair of events and some longer stories. */
#include "agent/table/choose.h"

#include "agent/base/arena.h"
#include "agent/table/owners.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/*
 * Events, a letter each:
 *   p  a document with VIPs is polled         q  the publisher has a table with VIPs
 *   e  an empty document is polled            z  the publisher has an empty table
 *   s  a document that says the same          c  the publisher confirms its last table
 *   f  a poll fails                           r  the configuration is reloaded
 * A table is told by a letter: 'p', 'q', '0' for an empty one, and 'a' for the first one, which is large.
 */
#define EVENTS "pesfqzcr"

static struct vip_table *make_table(char letter)
{
	struct vip_table *t = calloc(1, sizeof(*t));

	assert_non_null(t);
	t->arena = arena_new();
	t->n_bytes = (uint64_t)letter;
	if (letter == '0')
		return t;
	t->n_vips = 1;
	t->vips = arena_alloc(t->arena, sizeof(*t->vips));
	t->vips->n_backends = CHOICE_LARGE;
	t->vips->backends = arena_alloc(t->arena, CHOICE_LARGE * sizeof(*t->vips->backends));
	return t;
}

static bool use(void *userdata, const struct vip_table *table)
{
	const bool *following = userdata;

	return !*following;
}

static void happen(struct choice *c, char event, bool following)
{
	const struct polled polled = {
		.own = false, .master = 7, .use = use, .userdata = &following};
	struct vip_table *fresh = NULL;

	switch (event) {
	case 'p':
	case 'e':
		fresh = choice_polled(c, make_table(event == 'e' ? '0' : 'p'), &polled);
		break;
	case 's':
		fresh = choice_polled(c, NULL, &polled);
		break;
	case 'f':
		choice_failed(c);
		break;
	case 'q':
	case 'z':
		fresh = choice_published(c, make_table(event == 'z' ? '0' : 'q'));
		break;
	case 'c':
		fresh = choice_confirmed(c);
		break;
	case 'r':
		c->anew = true;
		break;
	default:
		fail();
	}
	if (fresh)
		vip_table_free(choice_take(c, fresh));
}

/* The letter of the table in force after these events. */
static char after(const char *events, bool following)
{
	struct choice c = {.table = make_table('a')};
	char letter;

	for (; *events; events++)
		happen(&c, *events, following);
	letter = (char)c.table->n_bytes;
	choice_done(&c);
	return letter;
}

/* A row for the first event, a column for the second, both in the order of EVENTS. */
static void check_pairs(const char *const rows[], bool following)
{
	for (size_t i = 0; EVENTS[i]; i++)
		for (size_t k = 0; EVENTS[k]; k++) {
			const char events[] = {EVENTS[i], EVENTS[k], '\0'};
			char got = after(events, following);

			if (got != rows[i][k])
				fail_msg(
					"after %s %c is in force, not %c", events, got, rows[i][k]);
		}
}

static void test_pairs_on_a_node_that_polls(void **state)
{
	static const char *const rows[] = {
		/* pesfqzcr */
		"ppppqppp", /* p */
		"p00aqaaa", /* e */
		"paaaqaaa", /* s */
		"paaaqaaa", /* f */
		"pqqqqqqq", /* q */
		"paaaqa0a", /* z */
		"paaaqaaa", /* c */
		"paaaqaaa", /* r */
	};

	check_pairs(rows, false);
}

static void test_pairs_on_a_node_that_follows(void **state)
{
	static const char *const rows[] = {
		/* pesfqzcr */
		"aaaaqaaa", /* p */
		"aaaaqaaa", /* e */
		"aaaaqaaa", /* s */
		"aaaaqaaa", /* f */
		"qqqqqqqq", /* q */
		"aaaaqa0a", /* z */
		"aaaaqaaa", /* c */
		"aaaaqaaa", /* r */
	};

	check_pairs(rows, true);
}

/* What is held back from one side is not forgotten for what happens on the other. */
static void test_both_sides_at_once(void **state)
{
	assert_int_equal(after("zfc", true), '0');
	assert_int_equal(after("zpc", true), '0');
	assert_int_equal(after("zec", true), '0');
	assert_int_equal(after("zsc", true), '0');
	assert_int_equal(after("zpc", false), 'p'); /* the node polls: the publisher's is old */
	assert_int_equal(after("eqe", false), 'q'); /* and has to be repeated anew */
	assert_int_equal(after("eqee", false), '0');
}

static void test_an_empty_document_counts_only_if_the_next_one_says_so(void **state)
{
	assert_int_equal(after("efe", false), 'a');
	assert_int_equal(after("efee", false), '0');
	assert_int_equal(after("epe", false), 'p');
	assert_int_equal(after("zqz", true), 'q');
}

static void test_a_small_table_may_be_emptied_at_once(void **state)
{
	struct choice c = {.table = make_table('a')};

	c.table->vips->n_backends = CHOICE_LARGE - 1;
	happen(&c, 'e', false);
	assert_int_equal(c.table->n_bytes, '0');
	choice_done(&c);
}

/* Services that nodes offer are in every table; they do not speak for the tasks. */
static void test_a_table_with_services_only_is_empty(void **state)
{
	struct vip_table *fresh = make_table('p');
	bool following = false;
	const struct polled polled = {.use = use, .userdata = &following};
	struct choice c = {.zone = "vip.internal", .table = make_table('a')};

	for (size_t i = 0; i < CHOICE_LARGE; i++) {
		c.table->vips->backends[i].framework_id = "f";
		fresh->vips->backends[i].framework_id = "vip.internal";
	}
	assert_null(choice_polled(&c, fresh, &polled));
	assert_ptr_equal(c.held_polled, fresh);
	assert_ptr_equal(choice_polled(&c, NULL, &polled), fresh);
	vip_table_free(choice_take(&c, fresh));
	choice_done(&c);
}

static void test_what_the_next_document_is_compared_with(void **state)
{
	struct choice c = {0};

	assert_null(choice_known(&c));
	happen(&c, 'p', false);
	assert_ptr_equal(choice_known(&c), c.table);
	assert_int_equal(c.master, 7);
	happen(&c, 'e', false);
	assert_ptr_equal(choice_known(&c), c.held_polled);
	happen(&c, 'r', false);
	assert_null(choice_known(&c));
	happen(&c, 'p', false);
	assert_ptr_equal(choice_known(&c), c.table);
	happen(&c, 'q', false);
	assert_int_equal(c.master, 0);
	/* The master has said something newer, which was not used. */
	happen(&c, 'p', false);
	happen(&c, 'p', true);
	assert_int_equal(c.master, 0);
	choice_done(&c);
}

/* An address is kept for its last owner for a while; then the next document is read as news, for somebody may wait. */
static void test_an_owner_whose_time_is_up(void **state)
{
	bool following = false;
	struct vip_owner left = {.left = 1000};
	struct choice c = {.table = make_table('a')};
	struct polled polled = {.now = 1000 + OWNERS_KEPT, .use = use, .userdata = &following};

	c.table->n_left = 1;
	c.table->left = &left;
	assert_null(choice_polled(&c, NULL, &polled));
	assert_non_null(choice_known(&c));
	polled.now++;
	assert_null(choice_polled(&c, NULL, &polled));
	assert_null(choice_known(&c));
	choice_done(&c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_pairs_on_a_node_that_polls),
		cmocka_unit_test(test_pairs_on_a_node_that_follows),
		cmocka_unit_test(test_both_sides_at_once),
		cmocka_unit_test(test_an_empty_document_counts_only_if_the_next_one_says_so),
		cmocka_unit_test(test_a_small_table_may_be_emptied_at_once),
		cmocka_unit_test(test_a_table_with_services_only_is_empty),
		cmocka_unit_test(test_what_the_next_document_is_compared_with),
		cmocka_unit_test(test_an_owner_whose_time_is_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
