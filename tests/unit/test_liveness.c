/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/base/node.h"
#include "agent/cluster/liveness.h"

#define S NSEC_PER_SEC

static const struct health_options options = {.confirm = 2 * S, .hold = 5 * S, .hold_max = 300 * S};
static const struct ip_addr a = {AF_INET, {10, 0, 0, 1}}, b = {AF_INET, {10, 0, 0, 2}},
			    bridge = {AF_INET, {172, 17, 0, 1}};

static struct overlay_node node(
	uint64_t id, enum gossip_status status, const struct ip_addr *own, bool with_bridge)
{
	struct overlay_node n = {.id = id, .status = status, .n_addresses = 1};

	n.addresses[0] = *own;
	if (with_bridge)
		n.addresses[n.n_addresses++] = bridge;
	return n;
}

static bool report(struct liveness *l, uint64_t id, enum gossip_status status,
	const struct ip_addr *own, nsec_t now)
{
	struct overlay_node n = node(id, status, own, true);

	return liveness_node(l, &n, now);
}

static enum health health(const struct liveness *l, const struct ip_addr *address)
{
	size_t n;
	const struct node_health *list = liveness_healths(l, &n);

	for (size_t i = 0; i < n; i++)
		if (ip_addr_cmp(&list[i].agent, address) == 0)
			return list[i].health;
	return HEALTH_UP;
}

/* The others find the former host down whenever this one pauses. */
static void test_a_former_host_at_the_own_address_takes_nothing_out(void **state)
{
	struct ip_addr own = a;
	const struct node self = {.address = a, .n_own = 1, .own = &own};
	struct liveness *l = liveness_new(&options);

	liveness_set_own(l, &self);
	liveness_reset(l, &options);
	report(l, 1, GOSSIP_STATUS_STALLED, &a, S);
	report(l, 1, GOSSIP_STATUS_DOWN, &a, 2 * S);
	assert_int_equal(health(l, &a), HEALTH_UP);
	assert_int_equal(health(l, &bridge), HEALTH_SILENT);
	liveness_free(l);
}

static void test_down_and_back(void **state)
{
	struct liveness *l = liveness_new(&options);

	assert_false(report(l, 1, GOSSIP_STATUS_UP, &a, S));
	assert_false(report(l, 2, GOSSIP_STATUS_UP, &b, S));
	assert_true(report(l, 1, GOSSIP_STATUS_DOWN, &a, 2 * S));
	assert_int_equal(health(l, &a), HEALTH_SILENT);
	assert_int_equal(health(l, &bridge), HEALTH_UP); /* the other one has it too */
	assert_int_equal(liveness_count(l, GOSSIP_STATUS_DOWN), 1);
	assert_int_equal(liveness_get(l, 1)->status, GOSSIP_STATUS_DOWN);
	assert_null(liveness_get(l, 3));
	assert_int_equal(liveness_deadline(l), 4 * S);
	assert_true(liveness_tick(l, 4 * S));
	assert_int_equal(health(l, &a), HEALTH_CONFIRMED);
	assert_true(report(l, 1, GOSSIP_STATUS_UP, &a, 5 * S));
	assert_int_equal(health(l, &a), HEALTH_UP);
	assert_null(liveness_free(l));
}

static void test_reset(void **state)
{
	struct liveness *l = liveness_new(&options);

	report(l, 1, GOSSIP_STATUS_UP, &a, S);
	assert_true(report(l, 1, GOSSIP_STATUS_DOWN, &a, 2 * S));
	liveness_reset(l, &options);
	assert_int_equal(health(l, &a), HEALTH_UP);
	assert_null(liveness_get(l, 1));
	assert_null(liveness_find(l, &a));
	assert_null(liveness_free(l));
}

/* Whose kernel answers keeps its backends; whoever was never seen linked is not judged. */
static void test_only_down_counts(void **state)
{
	static const enum gossip_status kept[] = {GOSSIP_STATUS_UNKNOWN, GOSSIP_STATUS_UP,
		GOSSIP_STATUS_STALLED, GOSSIP_STATUS_AGENTLESS};
	struct liveness *l = liveness_new(&options);

	for (size_t i = 0; i < ARRAY_SIZE(kept); i++) {
		assert_false(report(l, 1, kept[i], &a, S));
		assert_int_equal(health(l, &a), HEALTH_UP);
	}
	liveness_free(l);
}

/* A node that lost its disk has another id and the same address: its former self, which is down,
 * says nothing about it. */
static void test_former_self(void **state)
{
	struct liveness *l = liveness_new(&options);

	report(l, 1, GOSSIP_STATUS_UP, &a, S);
	report(l, 9, GOSSIP_STATUS_UP, &a, 2 * S);
	assert_false(report(l, 1, GOSSIP_STATUS_DOWN, &a, 3 * S));
	assert_true(liveness_find(l, &a)->id == 9);
	assert_true(report(l, 9, GOSSIP_STATUS_DOWN, &a, 4 * S));
	assert_true(report(l, 9, GOSSIP_STATUS_UP, &a, 5 * S));
	assert_false(liveness_forgotten(l, 1, 6 * S));
	assert_int_equal(health(l, &a), HEALTH_UP);
	liveness_free(l);
}

/* The new host's kernel answers for the old id, too. That must not hide that the new one falls silent. */
static void test_a_former_self_does_not_keep_its_successor_up(void **state)
{
	struct liveness *l = liveness_new(&options);
	struct overlay_node former = node(1, GOSSIP_STATUS_STALLED, &a, false),
			    next = node(9, GOSSIP_STATUS_DOWN, &a, false);

	former.incarnation = 200;
	next.incarnation = 100;
	liveness_node(l, &former, S);
	assert_false(liveness_node(l, &next, 2 * S));
	next.incarnation = 300;
	assert_true(liveness_node(l, &next, 3 * S));
	assert_int_not_equal(health(l, &a), HEALTH_UP);
	liveness_free(l);
}

static void test_a_word_holds_until_its_host_may_have_rebooted(void **state)
{
	const struct {
		enum gossip_status status;
		uint64_t incarnation;
		bool holds;
	} steps[] = {{GOSSIP_STATUS_AGENTLESS, 100, false}, {GOSSIP_STATUS_UP, 100, true},
		{GOSSIP_STATUS_STALLED, 100, true}, {GOSSIP_STATUS_DOWN, 100, false},
		{GOSSIP_STATUS_UP, 100, true}, {GOSSIP_STATUS_DOWN, 100, false},
		{GOSSIP_STATUS_AGENTLESS, 100, false}, {GOSSIP_STATUS_UP, 200, false}};
	struct liveness *l = liveness_new(&options);

	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		struct overlay_node n = node(1, steps[i].status, &a, false);

		n.incarnation = steps[i].incarnation;
		liveness_node(l, &n, (i + 1) * S);
		assert_int_equal(liveness_word_holds(l, 1, 100), steps[i].holds);
	}
	assert_true(liveness_word_holds(l, 1, 200));
	for (uint64_t id = 1; id <= 2; id++) {
		struct overlay_node n = node(id, GOSSIP_STATUS_AGENTLESS, &a, false);

		n.incarnation = 200 * id;
		liveness_node(l, &n, 20 * S);
		assert_int_equal(liveness_word_holds(l, 1, 200), id == 1);
	}
	liveness_free(l);
}

/* Addresses that a node does not name any more are not judged by it, and one that it does is. */
static void test_addresses_change(void **state)
{
	struct liveness *l = liveness_new(&options);

	report(l, 1, GOSSIP_STATUS_DOWN, &a, S);
	assert_int_equal(health(l, &a), HEALTH_SILENT);
	assert_true(report(l, 1, GOSSIP_STATUS_DOWN, &b, 2 * S));
	assert_int_equal(health(l, &a), HEALTH_UP);
	assert_int_equal(health(l, &b), HEALTH_SILENT);
	assert_null(liveness_find(l, &a));
	assert_true(liveness_forgotten(l, 1, 3 * S));
	assert_int_equal(health(l, &b), HEALTH_UP);
	assert_false(liveness_forgotten(l, 1, 3 * S));
	liveness_free(l);
}

/* The host at `a` has replaced one that is long dead, and pauses. The one at `b` is dead. */
static void test_after_a_start_a_pause_counts_from_its_beginning(void **state)
{
	const struct health_options patient = {.confirm = 15 * S, .hold = S, .hold_max = S};
	struct overlay_node nodes[] = {node(1, GOSSIP_STATUS_DOWN, &a, false),
		node(2, GOSSIP_STATUS_DOWN, &a, false), node(3, GOSSIP_STATUS_DOWN, &b, false)};

	nodes[1].silent = 99 * S;
	nodes[2].silent = 97 * S;
	for (size_t first = 0; first < 3; first++) {
		struct liveness *l = liveness_new(&patient);

		for (size_t i = 0; i < 3; i++)
			liveness_node(l, &nodes[(first + i) % 3], 100 * S);
		assert_int_equal(health(l, &a), HEALTH_SILENT);
		assert_int_equal(health(l, &b), HEALTH_DOWN);
		assert_int_equal(liveness_deadline(l), 102 * S);
		assert_true(liveness_tick(l, 102 * S));
		assert_int_equal(health(l, &a), HEALTH_DOWN);
		assert_int_equal(liveness_deadline(l), 115 * S);
		liveness_free(l);
	}
}

static void test_a_former_self_does_not_end_a_pause_that_has_no_verdict_yet(void **state)
{
	struct overlay_node nodes[] = {
		node(1, GOSSIP_STATUS_DOWN, &a, false), node(2, GOSSIP_STATUS_UNKNOWN, &a, false)};

	nodes[1].silent = 99 * S;
	for (size_t first = 0; first < 2; first++) {
		struct liveness *l = liveness_new(&options);

		liveness_node(l, &nodes[first], 100 * S);
		liveness_node(l, &nodes[!first], 100 * S);
		assert_int_equal(health(l, &a), HEALTH_SILENT);
		liveness_free(l);
	}
}

/* Cut off, it judges nobody, and when it is back it judges by what is true then. */
static void test_self_doubt(void **state)
{
	struct liveness *l = liveness_new(&options);

	report(l, 1, GOSSIP_STATUS_UP, &a, S);
	report(l, 2, GOSSIP_STATUS_DOWN, &b, S);
	assert_true(liveness_self(l, GOSSIP_SELF_CUT_OFF));
	assert_int_equal(health(l, &b), HEALTH_UP);
	assert_false(report(l, 1, GOSSIP_STATUS_DOWN, &a, 2 * S));
	assert_false(liveness_tick(l, 10 * S));
	assert_false(liveness_self(l, GOSSIP_SELF_MINORITY));
	assert_false(report(l, 1, GOSSIP_STATUS_UP, &a, 11 * S));
	assert_true(liveness_self(l, GOSSIP_SELF_WELL));
	assert_int_equal(health(l, &a), HEALTH_UP);
	assert_int_equal(health(l, &b), HEALTH_CONFIRMED);
	liveness_free(l);
}

static bool is_same(const void *used, const struct ip_addr *address)
{
	return ip_addr_equal(used, address);
}

static void test_a_retired_node_stays_down_while_its_address_is_used(void **state)
{
	struct liveness *l = liveness_new(&options);

	report(l, 1, GOSSIP_STATUS_DOWN, &a, S);
	report(l, 2, GOSSIP_STATUS_DOWN, &b, S);
	liveness_retire(l, 1);
	assert_false(liveness_forgotten(l, 1, S));
	liveness_release(l, is_same, &a);
	assert_false(liveness_tick(l, S));
	assert_int_equal(health(l, &a), HEALTH_SILENT);
	liveness_release(l, is_same, &bridge);
	assert_true(liveness_deadline(l) <= S);
	assert_true(liveness_tick(l, S));
	assert_int_equal(health(l, &a), HEALTH_UP);
	assert_int_equal(health(l, &b), HEALTH_SILENT);
	/* A new node with the address is up at once. */
	liveness_retire(l, 2);
	liveness_forgotten(l, 2, S);
	assert_true(report(l, 3, GOSSIP_STATUS_UP, &b, S));
	assert_int_equal(health(l, &b), HEALTH_UP);
	liveness_free(l);
}

static void test_the_wait_for_the_network_ends(void **state)
{
	const nsec_t lost = 1000 * S;

	assert_true(node_awaits_network(&(struct node){0}, S, 2 * S));
	assert_false(node_awaits_network(&(struct node){0}, S, lost));
	assert_true(node_awaits_network(&(struct node){.lost_at = lost}, S, lost + S));
	assert_false(node_awaits_network(&(struct node){.lost_at = lost}, S, 2 * lost));
}

static void test_a_clock_counts_as_off_until_it_is_set_or_forgotten(void **state)
{
	struct liveness *l = liveness_new(&options);

	report(l, 1, GOSSIP_STATUS_UP, &a, S);
	report(l, 2, GOSSIP_STATUS_UP, &b, S);
	liveness_take_clock(l, 1, 600);
	assert_false(liveness_has_clock_off(l));
	for (int i = 0; i < 3; i++) {
		liveness_take_clock(l, 1, 600);
		liveness_take_clock(l, 2, -60);
		assert_true(liveness_has_clock_off(l));
	}
	liveness_take_clock(l, 1, 0);
	assert_true(liveness_has_clock_off(l));
	liveness_forgotten(l, 2, 2 * S);
	assert_false(liveness_has_clock_off(l));
	liveness_free(l);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_down_and_back),
		cmocka_unit_test(test_a_former_host_at_the_own_address_takes_nothing_out),
		cmocka_unit_test(test_a_retired_node_stays_down_while_its_address_is_used),
		cmocka_unit_test(test_reset),
		cmocka_unit_test(test_only_down_counts),
		cmocka_unit_test(test_former_self),
		cmocka_unit_test(test_a_former_self_does_not_keep_its_successor_up),
		cmocka_unit_test(test_a_word_holds_until_its_host_may_have_rebooted),
		cmocka_unit_test(test_addresses_change),
		cmocka_unit_test(test_after_a_start_a_pause_counts_from_its_beginning),
		cmocka_unit_test(test_a_former_self_does_not_end_a_pause_that_has_no_verdict_yet),
		cmocka_unit_test(test_self_doubt),
		cmocka_unit_test(test_a_clock_counts_as_off_until_it_is_set_or_forgotten),
		cmocka_unit_test(test_the_wait_for_the_network_ends),
	};

	return cmocka_run_group_tests_name("liveness", tests, NULL, NULL);
}
