/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/rules.h"

#include "agent/base/util.h"
#include "agent/ingress/pool/candidates.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define N 10

static bool has(const char *pool, const struct candidate *nodes, size_t count, uint64_t node)
{
	struct candidate list[N];

	memcpy(list, nodes, sizeof(list));
	pool_rules_sort(pool, list, N);
	for (size_t i = 0; i < N && i < count; i++)
		if (list[i].node == node)
			return true;
	return false;
}

static size_t place(
	const char *pool, const struct candidate *nodes, size_t count, bool ret[static N])
{
	size_t n = 0;

	for (size_t i = 0; i < N; i++)
		n += ret[i] = has(pool, nodes, count, nodes[i].node);
	return n;
}

static void test_placement(void **state)
{
	struct candidate nodes[N] = {0};
	bool first[N], then[N];
	size_t best = 0;

	for (size_t i = 0; i < N; i++)
		nodes[i].node = 1000 + i;
	assert_int_equal(place("web", nodes, 3, first), 3);
	assert_int_equal(place("web", nodes, 100, then), N);
	/* Nodes that run the pool keep it, wherever the hash would put it. */
	while (first[best])
		best++;
	nodes[best].serving = SERVING_WHOLE;
	assert_int_equal(place("web", nodes, 1, then), 1);
	assert_true(then[best]);
	/* One that failed is the last choice. */
	nodes[best].serving = SERVING_FAILED;
	assert_int_equal(place("web", nodes, N - 1, then), N - 1);
	assert_false(then[best]);
	assert_int_equal(place("web", nodes, N, then), N);
}

/* Which node has the pool's own address. */
static uint64_t first_of(const struct candidate *nodes, size_t n)
{
	struct candidate list[N];

	memcpy(list, nodes, n * sizeof(*list));
	pool_rules_sort("web", list, n);
	return list[0].node;
}

/* It moves only if its node is gone, and then to one that runs the pool. */
static void test_address(void **state)
{
	struct candidate nodes[N] = {0};
	uint64_t first, other;

	for (size_t i = 0; i < N; i++)
		nodes[i] = (struct candidate){.node = 1000 + i,
			.serving = i == 3 || i == N - 1 ? SERVING_WHOLE : SERVING_NOT};
	first = first_of(nodes, N);
	assert_true(first == 1003 || first == 1000 + N - 1);
	other = first == 1003 ? 1000 + N - 1 : 1003;
	nodes[other - 1000].holds_address = true;
	assert_int_equal(first_of(nodes, N), other);
	/* Two that have it agree on one. */
	nodes[first - 1000].holds_address = true;
	assert_int_equal(first_of(nodes, N), first);
	/* The one that has taken over keeps it, whatever its rank. */
	nodes[first - 1000].clients_since_ms = 1;
	nodes[other - 1000].clients_since_ms = 2;
	assert_int_equal(first_of(nodes, N), other);
	/* Whoever is not in its network cannot have it, nor run the pool while others can. */
	nodes[first - 1000].remote = nodes[other - 1000].remote = true;
	nodes[0].serving = SERVING_FAILED;
	assert_true(first_of(nodes, N) != first && first_of(nodes, N) != other);
	assert_false(has("web", nodes, N - 2, first));
}

/* Many pools use all nodes. */
static void test_pools_spread(void **state)
{
	struct candidate nodes[N] = {0};
	size_t counts[N] = {0};

	for (size_t i = 0; i < N; i++)
		nodes[i].node = 1000 + i;
	for (unsigned int pool = 0; pool < 1000; pool++) {
		AUTO_FREE char *name = xasprintf("pool-%u", pool);

		for (size_t i = 0; i < N; i++)
			counts[i] += has(name, nodes, 1, nodes[i].node);
	}
	for (size_t i = 0; i < N; i++)
		assert_in_range(counts[i], 60, 150);
}

/* How many of ten other nodes, each in this state, take the only place of a pool from a node that lingers. */
static unsigned int count_successors(const char *state)
{
	const struct pool pool = {.name = "lb", .role = "*", .count = 1};
	AUTO_FREE char *text =
		xasprintf("{\"role\": \"*\", \"pools\": {\"lb\": {\"state\": \"%s\"}}}", state);
	unsigned int n = 0;

	for (uint64_t other = 2; other < 2 + N; other++) {
		struct liveness *l = liveness_new(&(struct health_options){0});
		struct node_report report = report_read(other, json_tokener_parse(text));
		const struct candidates_input in = {l, &(struct reports){1, &report},
			{.node = 1, .serving = SERVING_FAILED}};
		struct pool_view view = {"lb", 1, .has_address = true, .in_force = true};
		AUTO_FREE struct candidate *list = NULL;

		liveness_node(l, &(struct overlay_node){other, .status = GOSSIP_STATUS_UP}, 1);
		view.list = list = candidates_list(&in, &pool, &view.n);
		n += !pool_rules_decide(&view, &(struct holder_memory){0}, 1).runs_here;
		report_done(&report);
		liveness_free(l);
	}
	return n;
}

static void test_an_earlier_version_stays_until_another_node_runs(void **state)
{
	assert_int_equal(count_successors("failed"), 0);
	assert_int_equal(count_successors("starts"), 0);
	assert_int_equal(count_successors("runs"), N);
}

/* ---- what tests/sim/sim_address.c does not have ---- */

#define NOW (100 * NSEC_PER_SEC)
#define PAUSE (3 * NSEC_PER_SEC)

static struct placement decide(struct candidate self, struct candidate other, bool floats)
{
	struct candidate list[] = {self, other};
	const struct pool_view view = {"web", 2, .has_address = true, .floats = floats, .pause = PAUSE,
		.in_force = true, .n = 2, .list = list};

	list[1].node = 1;
	return pool_rules_decide(&view, &(struct holder_memory){0}, NOW);
}

static void test_a_node_that_lacks_a_port_does_not_yield_to_a_drained_one(void **state)
{
	const struct candidate self = {.serving = SERVING_PARTLY, .ready = true, .holds_address = true};
	struct candidate other = {.serving = SERVING_WHOLE, .drained = true, .ready = true};

	assert_true(decide(self, other, false).address);
	other.serving = SERVING_FAILED;
	assert_true(decide(self, other, false).address);
}

static void test_ranks_are_reported_as_failures(void **state)
{
	for (enum serving s = SERVING_NOT; s <= SERVING_FAILED; s++) {
		json_object *o = pool_report_write(&(struct pool_report){.serving = s});

		assert_int_equal(pool_report_read(o).serving, s);
		json_object_object_del(o, "rank");
		assert_int_equal(pool_report_read(o).state == POOL_STATE_FAILED, s > SERVING_WHOLE);
		json_object_put(o);
	}
}

static void test_a_floating_address_waits_for_the_pause_time_but_not_after_a_goodbye(void **state)
{
	const struct candidate self = {.serving = SERVING_WHOLE, .ready = true};
	struct candidate other = {
		.presence = PRESENCE_DOWN, .presence_since = NOW, .serving = SERVING_WHOLE, .holds_address = true};

	assert_false(decide(self, other, true).address);
	assert_int_equal(decide(self, other, true).decide_again_at, NOW + PAUSE);
	other.presence_since = NOW - PAUSE;
	assert_true(decide(self, other, true).address);
	other.presence_since = NOW;
	other.leaving = true;
	assert_true(decide(self, other, true).address);
}

/* Its last report says that it has the address, for as long as its vipd is stopped. */
static void test_a_holder_that_was_replaced_is_not_waited_for(void **state)
{
	struct candidate list[] = {{1, .serving = SERVING_WHOLE, .ready = true},
		{2, PRESENCE_HOST_ONLY, .serving = SERVING_WHOLE, .holds_address = true},
		{3, .serving = SERVING_WHOLE, .drained = true, .ready = true}};
	const struct pool_view view = {"web", 3, .has_address = true, .pause = PAUSE, .n = 3, .list = list};
	struct holder_memory memory = {0};

	assert_int_equal(pool_rules_decide(&view, &memory, NOW).wait.pause, PAUSE);
	list[2].holds_address = true;
	assert_false(pool_rules_decide(&view, &memory, NOW).address);
	list[2].holds_address = false;
	assert_true(pool_rules_decide(&view, &memory, NOW).address);
	assert_int_equal(pool_rules_decide(&view, &memory, NOW).wait.pause, 0);
}

static void test_a_floating_address_stays_with_a_vipd_that_answers(void **state)
{
	const struct candidate self = {.serving = SERVING_WHOLE, .ready = true};
	struct candidate other = {.serving = SERVING_WHOLE, .holds_address = true};

	for (other.presence = PRESENCE_HOST_ONLY; other.presence <= PRESENCE_RETURNED; other.presence++) {
		other.ping_answered_at = NOW - PAUSE;
		assert_false(decide(self, other, true).address);
		other.ping_answered_at = NOW - 2 * PAUSE;
		assert_true(decide(self, other, true).address);
	}
}

/* ---- a node that reaches no server ---- */

struct wall {
	struct candidate list[3];
	struct pool_view view;
	struct holder_memory memory;
	nsec_t now;
};

/* Sets up a node that has long reached no server, beside one that has servers. */
static void wall_init(struct wall *w)
{
	*w = (struct wall){{{1, .serving = SERVING_WHOLE, .ready = true, .all_down = true},
				   {2, .serving = SERVING_WHOLE, .ready = true}, {3, .serving = SERVING_WHOLE, .ready = true}},
		{"web", 2, .has_address = true, .in_force = true, .n = 2, .list = w->list, .has_unreached = true},
		.now = NOW};
}

/* Lets time pass, and decides only at once and at the times that the rules name. */
static bool is_walled_off_after(struct wall *w, unsigned int seconds)
{
	nsec_t at = w->now;

	for (w->now += seconds * NSEC_PER_SEC; at <= w->now;)
		at = pool_rules_decide(&w->view, &w->memory, at).decide_again_at;
	return w->memory.is_walled_off;
}

/* After a reload, HAProxy takes all servers for working until it has checked them. */
static void test_servers_count_only_once_they_have_lasted(void **state)
{
	struct wall w;

	wall_init(&w);
	assert_false(is_walled_off_after(&w, 14));
	w.list[1].all_down = true;
	assert_false(is_walled_off_after(&w, 60));
	w.list[1].all_down = false;
	assert_false(is_walled_off_after(&w, 14));
	assert_true(is_walled_off_after(&w, 1));
	w.list[0].all_down = w.view.has_unreached = false;
	assert_true(is_walled_off_after(&w, 14));
	w.list[0].all_down = true;
	w.list[1].presence = PRESENCE_DOWN;
	assert_true(is_walled_off_after(&w, 60));
	w.list[0].all_down = false;
	assert_true(is_walled_off_after(&w, 14));
	assert_false(is_walled_off_after(&w, 1));
}

static void test_each_condition_of_a_wall_is_needed(void **state)
{
	for (int i = 0; i <= 8; i++) {
		struct wall w;

		wall_init(&w);
		w.view.has_address = i != 1;
		w.view.has_unreached = i != 2;
		w.view.sight = i == 3 ? SIGHT_NONE : SIGHT_CLEAR;
		w.list[0].all_down = i != 4;
		w.list[1].ready = i != 5;
		w.list[1].remote = i == 6;
		w.list[1].presence = i == 7 ? PRESENCE_HOST_ONLY : PRESENCE_UP;
		w.list[1].serving = i == 8 ? SERVING_NOT : SERVING_WHOLE;
		assert_int_equal(is_walled_off_after(&w, 60), i == 0);
	}
}

static void test_a_walled_off_node_keeps_the_pool_until_it_is_drained(void **state)
{
	struct wall w;

	wall_init(&w);
	w.view.n = 3;
	assert_true(is_walled_off_after(&w, 15));
	w.list[0].serving = SERVING_HANGS;
	assert_true(pool_rules_decide(&w.view, &w.memory, w.now).runs_here);
	w.list[0].drained = true;
	assert_false(pool_rules_decide(&w.view, &w.memory, w.now).runs_here);
	w.view.has_address = false;
	assert_false(is_walled_off_after(&w, 0));
}

/* A node whose HAProxy is late takes no address over. One slow answer must not cause that. */
static void test_a_silent_haproxy_is_late_after_two_seconds(void **state)
{
	struct proxy_record r = {0};

	pool_rules_take_news(&r, PROXY_NEWS_SILENCE, 2 * NSEC_PER_SEC - 1);
	assert_int_equal(r.state, PROXY_WORKS);
	pool_rules_take_news(&r, PROXY_NEWS_SILENCE, 1);
	assert_int_equal(r.state, PROXY_LATE);
	pool_rules_take_news(&r, PROXY_NEWS_ANSWER, 1);
	assert_int_equal(r.state, PROXY_WORKS);
	pool_rules_take_news(&r, PROXY_NEWS_REFUSAL, 1);
	assert_int_equal(r.state, PROXY_LATE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_placement),
		cmocka_unit_test(test_address),
		cmocka_unit_test(test_pools_spread),
		cmocka_unit_test(test_an_earlier_version_stays_until_another_node_runs),
		cmocka_unit_test(test_a_node_that_lacks_a_port_does_not_yield_to_a_drained_one),
		cmocka_unit_test(test_ranks_are_reported_as_failures),
		cmocka_unit_test(test_a_floating_address_waits_for_the_pause_time_but_not_after_a_goodbye),
		cmocka_unit_test(test_a_holder_that_was_replaced_is_not_waited_for),
		cmocka_unit_test(test_a_floating_address_stays_with_a_vipd_that_answers),
		cmocka_unit_test(test_servers_count_only_once_they_have_lasted),
		cmocka_unit_test(test_each_condition_of_a_wall_is_needed),
		cmocka_unit_test(test_a_walled_off_node_keeps_the_pool_until_it_is_drained),
		cmocka_unit_test(test_a_silent_haproxy_is_late_after_two_seconds),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
