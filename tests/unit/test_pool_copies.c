/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/copies.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "agent/base/items.h"
#include "agent/ingress/pool/candidates.h"

static json_object *with_file(enum copy_state state)
{
	json_object *copies = json_object_new_object();

	copies_set(copies, "a", state);
	return copies;
}

/* Returns the next state of a file that this node lacks, given its previous state here (`own`) and its state on
 * another node. */
static enum copy_state follow(enum copy_state own, enum copy_state other, bool holds_address)
{
	AUTO_JSON json_object *found = with_file(COPY_MISSING), *before = with_file(own);
	AUTO_JSON json_object *others = json_object_new_array(), *next = NULL;

	json_object_array_add(others, with_file(other));
	next = copies_follow(found, before, others, holds_address);
	return copies_get(next, "a");
}

static void test_only_the_holder_is_excused_for_a_new_file(void **state)
{
	assert_int_equal(follow(COPY_UNKNOWN, COPY_USABLE, true), COPY_EXCUSED);
	assert_int_equal(follow(COPY_MISSING, COPY_MISSING, true), COPY_EXCUSED);
	assert_int_equal(follow(COPY_EXCUSED, COPY_USABLE, true), COPY_EXCUSED);
	assert_int_equal(follow(COPY_EXCUSED, COPY_USABLE, false), COPY_ELSEWHERE);
}

static void test_the_absence_of_the_good_node_is_no_excuse(void **state)
{
	assert_int_equal(follow(COPY_ELSEWHERE, COPY_MISSING, true), COPY_ELSEWHERE);
	assert_int_equal(follow(COPY_MISSING, COPY_UNKNOWN, true), COPY_MISSING);
}

static struct node_report report_with(struct liveness *l, uint64_t node, const char *copies)
{
	AUTO_FREE char *text =
		xasprintf("{'role': '*', 'ready': true, 'networks': ['10.0.0.0/24'], "
			  "'pools': {'lb': {'state': 'runs', 'copies': %s}}}",
			copies);

	liveness_node(l, &(struct overlay_node){node, .status = GOSSIP_STATUS_UP}, 1);
	return report_read(node, json_tokener_parse(text));
}

/* Returns whether the node that has an HAProxy pool's public IP address gives it to one of two other nodes. Each
 * argument has the states of one node's copies of the pool's files, as JSON; `own` is for the node with the address. */
static bool yields(const char *own, const char *second, const char *third)
{
	struct liveness *l = liveness_new(&(struct health_options){0});
	struct node_report reports[] = {report_with(l, 2, second), report_with(l, 3, third)};
	AUTO_JSON json_object *copies = json_tokener_parse(own);
	const struct candidates_input in = {l, &(struct reports){2, reports},
		{.node = 1, .serving = SERVING_WHOLE, .holds_address = true}, copies};
	struct pool pool = {.name = "lb", .role = "*"};
	struct pool_view view = {"lb", 3, .has_address = true, .in_force = true};
	AUTO_FREE struct candidate *list = NULL;

	assert_int_equal(ip_addr_parse("10.0.0.100", &pool.address), 0);
	list = candidates_list(&in, &pool, &view.n);
	view.list = list;
	report_done(&reports[0]);
	report_done(&reports[1]);
	liveness_free(l);
	return pool_rules_decide(&view, &(struct holder_memory){0}, 100 * NSEC_PER_SEC).yields;
}

#define HAS "{'a': 'usable', 'b': 'usable'}"
#define LACKS_A "{'a': 'missing', 'b': 'usable'}"
#define LACKS_B "{'a': 'usable', 'b': 'elsewhere'}"

static void test_the_address_moves_only_to_a_node_with_all_files(void **state)
{
	assert_true(yields(LACKS_A, LACKS_A, HAS));
	assert_false(yields(LACKS_A, LACKS_A, LACKS_A));
	assert_false(yields(LACKS_A, LACKS_B, LACKS_B));
	assert_false(yields("{'a': 'excused'}", HAS, HAS));
}

static void test_an_older_node_turns_the_rank_off(void **state)
{
	assert_false(yields(LACKS_A, HAS, "null"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_only_the_holder_is_excused_for_a_new_file),
		cmocka_unit_test(test_the_absence_of_the_good_node_is_no_excuse),
		cmocka_unit_test(test_the_address_moves_only_to_a_node_with_all_files),
		cmocka_unit_test(test_an_older_node_turns_the_rank_off),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
