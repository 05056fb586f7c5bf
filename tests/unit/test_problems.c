/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tests the problems that vipd reports about the cluster, and how nodes share their problems. This file fakes the
 * cluster.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/inspect/problems/others.h"

#define SELF 1
#define NODES_MAX 400

static struct world {
	struct liveness *liveness;
	struct overlay_snapshot snapshot;
	struct config config;
	struct daemon daemon;
	const char *off, *documents[NODES_MAX];
	uint64_t replaced;
	bool conflict, just_joined;
	nsec_t now, fresh_at;
} w;

const struct problem_kind kinds_of_vips[1], kinds_of_sources[1], kinds_of_kernel[1],
	kinds_of_pools[1], kinds_of_node[1], kinds_of_primaries[1], kinds_of_link[1],
	kinds_of_shortages[1], kinds_of_sites[1], kinds_of_missed[1], kinds_of_labels[1];

const struct vip_tally *problems_tally(const struct daemon *d, struct problems *to)
{
	static const struct vip_tally none;

	return &none;
}

uint64_t cluster_id(const struct cluster *c)
{
	return SELF;
}
struct liveness *cluster_liveness(struct cluster *c)
{
	return w.liveness;
}
const char *cluster_off(const struct cluster *c)
{
	return w.off;
}
enum overlay_off cluster_why_off(const struct cluster *c)
{
	return OVERLAY_OFF_PORT_TAKEN;
}
enum join_state cluster_join_state(const struct cluster *c)
{
	return JOIN_JOINED;
}
struct join_cause cluster_join_cause(struct cluster *c)
{
	return (struct join_cause){0};
}
struct ip_addr *services_list_remembered(const struct services *s, size_t *ret_n)
{
	*ret_n = 0;
	return NULL;
}

bool cluster_has_conflict(const struct cluster *c)
{
	return w.conflict;
}
bool cluster_is_replaced(const struct cluster *c, const struct overlay_node *n)
{
	return n->id == w.replaced;
}

bool cluster_awaits_missed(const struct cluster *c)
{
	return true;
}

bool cluster_next_missed(const struct cluster *c, size_t *at, struct ip_addr *ret)
{
	return false;
}

const struct tombstones *forgetter_tombstones(const struct forgetter *f)
{
	return NULL;
}

struct overlay_snapshot *cluster_snapshot(struct cluster *c)
{
	struct overlay_snapshot *s = xcalloc(1, sizeof(*s));

	*s = w.snapshot;
	return s;
}

const uint8_t *facts_get(const struct facts *f, uint64_t id, const char *key, size_t *ret_n)
{
	*ret_n = w.documents[id] ? strlen(w.documents[id]) : 0;
	return (const uint8_t *)w.documents[id];
}

bool facts_status(const struct facts *f, struct exchange_status *ret)
{
	*ret = (struct exchange_status){.compared = !w.just_joined, .fresh_at = w.fresh_at};
	return true;
}

/* Reports a node's gossip status, one second later. Node N has the address 10.0.0.N. */
static void report(uint64_t id, enum gossip_status status)
{
	struct overlay_node n = {.id = id,
		.status = status,
		.n_addresses = 1,
		.by_majority = true,
		.addresses = {{AF_INET, {10, 0, (uint8_t)(id >> 8), (uint8_t)id}}}};

	w.now += NSEC_PER_SEC;
	(void)liveness_node(w.liveness, &n, w.now);
}

static int set_up(void **state)
{
	static char key_file[] = "/key";
	static const struct health_options options = {
		.hold = 50 * NSEC_PER_SEC, .hold_max = 300 * NSEC_PER_SEC};

	w = (struct world){.liveness = liveness_new(&options),
		.config = {.overlay_port = 61420, .key_file = key_file}};
	w.daemon.config = &w.config;
	for (uint64_t id = 2; id <= 4; id++) {
		report(id, GOSSIP_STATUS_UP);
		w.snapshot.neighbours[w.snapshot.n_neighbours++].id = id;
	}
	return 0;
}

static int tear_down(void **state)
{
	liveness_free(w.liveness);
	return 0;
}

static void assert_has(const char *text, const char *words)
{
	if (!strstr(text, words))
		fail_msg("\"%s\" is not in \"%s\"", words, text);
}

/* Checks that there is exactly one problem, of the kind `id`. Its text must contain `words`, and its advice `fix`. */
static void expect(const char *id, const char *words, const char *fix)
{
	AUTO_PROBLEMS struct problems p = problems_find(&w.daemon);

	assert_int_equal(p.n, 1);
	assert_string_equal(p.list->kind->id, id);
	assert_has(p.list->text, words);
	assert_has(p.list->fix, fix);
}

/* ---- kinds of problem ---- */

static void test_all_is_well(void **state)
{
	AUTO_PROBLEMS struct problems p = problems_find(&w.daemon);

	assert_int_equal(p.n, 0);
}

static void test_this_node(void **state)
{
	w.off = "the port is taken";
	expect("overlay-off", "the overlay is off", "reload vipd");
	w.off = NULL;
	w.conflict = true;
	expect("same-id", "another node has the same id", "remove `node`");
	w.conflict = false;
	/* A node in a minority partition cannot tell whether others are down, so node 2 must not add the problem
	 * "node-down". */
	report(2, GOSSIP_STATUS_DOWN);
	(void)liveness_self(w.liveness, GOSSIP_SELF_MINORITY);
	expect("cut-off", "only a minority", "blocks UDP");
	w.daemon.node.is_link_down = true;
	expect("cut-off", "only a minority", "bring the link");
}

static void test_nodes_are_down(void **state)
{
	report(2, GOSSIP_STATUS_DOWN);
	expect("node-down", "1 node is down: 10.0.0.2", "ping");
	report(3, GOSSIP_STATUS_DOWN);
	expect("node-down", "2 nodes are down", "network failure");
}

/* A reinstalled host is known by its old and its new node id, but must count as one node in a problem. */
static void test_a_host_counts_once(void **state)
{
	struct overlay_node earlier = *liveness_get(w.liveness, 2);

	earlier.id = 9;
	earlier.status = GOSSIP_STATUS_DOWN;
	(void)liveness_node(w.liveness, &earlier, w.now);
	report(2, GOSSIP_STATUS_DOWN);
	expect("node-down", "1 node is down: 10.0.0.2", "ping");
	report(2, GOSSIP_STATUS_AGENTLESS);
	expect("node-without-vipd", "1 node runs no vipd: 10.0.0.2", "restart vipd");
}

/* The earlier id looks agentless, because the host has answered at its address. */
static void test_a_rebuilt_host_shuts_down_for_good(void **state)
{
	struct overlay_node host = *liveness_get(w.liveness, 2), earlier = host;

	earlier.id = 9;
	earlier.status = GOSSIP_STATUS_AGENTLESS;
	(void)liveness_node(w.liveness, &earlier, w.now);
	host.incarnation++;
	host.status = GOSSIP_STATUS_DOWN;
	host.for_good = true;
	(void)liveness_node(w.liveness, &host, w.now);
	test_all_is_well(state);
	earlier.incarnation += 2; /* now it is a later machine at that address */
	(void)liveness_node(w.liveness, &earlier, w.now);
	expect("node-without-vipd", "1 node runs no vipd: 10.0.0.2", "restart vipd");
}

/* A node also looks stalled if it has changed to an encryption key that this node lacks, so the advice must then name
 * the key. */
static void test_a_node_is_stalled(void **state)
{
	report(2, GOSSIP_STATUS_STALLED);
	expect("node-stalled", "1 node has a vipd that does not answer", "top");
	w.snapshot.transport.unknown_key = 9;
	expect("node-stalled", "another key", "sha256sum /key");
	expect("node-stalled", "another key", "vipctl forget NODE");
	w.replaced = 2;
	expect("earlier-id", "1 earlier id", "vipctl forget ID");
}

static void test_a_node_flaps(void **state)
{
	for (int i = 0; i < 4; i++) {
		report(2, GOSSIP_STATUS_DOWN);
		report(2, GOSSIP_STATUS_UP);
	}
	expect("node-held", "1 node goes down again and again", "network");
}

static void test_no_news(void **state)
{
	w.snapshot.stats.round_trip = 400 * NSEC_PER_USEC;
	w.snapshot.stats.answered_since = now_ns();
	test_all_is_well(state);
	w.snapshot.stats.answered_since = 1;
	expect("no-news", "table may be old (round trip 0.4 ms, loss 0 %)", "1280 bytes");
	w.snapshot.stats.loss_permille = 450;
	expect("no-news", "loss 45 %", "get lost");
	w.snapshot.stats.round_trip = 3 * NSEC_PER_SEC;
	expect("no-news", "round trip 3000.0 ms", "at most 2 s");
	w.fresh_at = now_ns();
	test_all_is_well(state);
}

static void test_links(void **state)
{
	struct gossip_neighbour *n = w.snapshot.neighbours;

	w.snapshot.stuck[w.snapshot.n_stuck++] = liveness_get(w.liveness, 3)->addresses[0];
	expect("tcp-blocked", "one side misses changes: 10.0.0.3", "for TCP");
	w.snapshot.n_stuck = 0;
	n[0].degraded = true;
	expect("udp-blocked", "no UDP from 10.0.0.2 reaches port 61420", "out there and in here");
	n[0] = (struct gossip_neighbour){.id = 2, .unheard = true};
	expect("udp-blocked", "no UDP from this node reaches port 61420 of 10.0.0.2",
		"out here and in there");
	n[0] = (struct gossip_neighbour){.id = 2, .loss_permille = 500};
	test_all_is_well(state); /* as just after a restart */
	w.snapshot.stats.lossy[w.snapshot.stats.n_lossy++] = 2;
	expect("packet-loss", "packets get lost on 1 of this node's 3 links",
		"the network of those nodes");
	w.snapshot.stats.lossy[w.snapshot.stats.n_lossy++] = 3;
	expect("packet-loss", "probably here", "this node's network");
}

/* ---- problems that other nodes report ---- */

static void test_told_problems_keep_their_time_and_their_line(void **state)
{
	static const struct problem_kind kind = {
		.id = "file", .severity = SEVERITY_ERROR, .flags = PROBLEM_FAILS};
	struct problem list[] = {{&kind, .n_objects = 1, .objects = {"a b\nflushed"}},
		{&kind, .n_objects = 4, .objects = {"a b\nflushed", "c", "d", "e"}}};
	struct told_list none = {0}, first = {0}, second = {0};
	AUTO_FREE char *text = NULL;

	told_add(&first, &(struct problems){.n = 1, .list = list}, &none, 10);
	told_add(&second, &(struct problems){.n = 2, .list = list}, &first, 20);
	text = told_to_text(&second);
	assert_string_equal(
		text, "file error 1 10 a b?flushed\nfile error 1 20 c\nfile error 1 20 d\n");
	told_from_text(&first, (const uint8_t *)text, strlen(text));
	assert_int_equal(first.n, 3);
	assert_string_equal(first.list[0].object, "a b?flushed");
	assert_true(first.list[0].fails);
}

static void expect_others(const char *summary, size_t n_problems, const char *words)
{
	CLEANUP(others_done) struct others o = others_find(&w.daemon);
	json_object *json = others_to_json(&o);

	assert_string_equal(
		json_object_get_string(json_object_object_get(json, "summary")), summary);
	assert_int_equal(o.n, n_problems);
	assert_has(json_object_to_json_string(json), words);
	json_object_put(json);
}

static void test_what_is_not_understood_is_not_ok(void **state)
{
	expect_others("3 other nodes: OK", 0, "");
	w.documents[2] = "later-kind fatal 0 5 x\n";
	w.documents[3] = "\x01\xff\n";
	expect_others("3 other nodes: 2 with a WARNING (10.0.0.2, 10.0.0.3); 1 OK", 2,
		"10.0.0.2: later-kind: x");
}

static void test_silent_nodes_are_not_known(void **state)
{
	struct overlay_node started = *liveness_get(w.liveness, 2);

	started.told = now_ns() + 1000 * NSEC_PER_SEC;
	w.off = "no key";
	expect_others("the other nodes are not known, because the overlay is off", 0, "");
	w.off = NULL;
	w.documents[2] = "flushed error 1 5 \n";
	expect_others("3 other nodes: 1 with a PROBLEM (10.0.0.2); 2 OK", 1, "on that node");
	report(2, GOSSIP_STATUS_STALLED);
	expect_others("3 other nodes: 1 not known (10.0.0.2); 2 OK", 0, "does not answer there");
	report(2, GOSSIP_STATUS_UP);
	(void)liveness_node(w.liveness, &started, w.now);
	expect_others("3 other nodes: 1 not known (10.0.0.2); 2 OK", 0, "has just started");
	w.just_joined = true;
	expect_others(
		"3 other nodes: 3 not known (10.0.0.2, 10.0.0.3, 10.0.0.4)", 0, "just joined");
	(void)liveness_self(w.liveness, GOSSIP_SELF_MINORITY);
	expect_others(
		"3 other nodes: 3 not known (10.0.0.2, 10.0.0.3, 10.0.0.4)", 0, "too few nodes");
}

/* Each node reports a problem about a different object, so the entries cannot be merged as equal. */
static void test_the_list_of_many_nodes_stays_short(void **state)
{
	static char documents[NODES_MAX][40];
	CLEANUP(others_done) struct others o = {0};
	size_t n_nodes = 0;

	for (unsigned int id = 2; id < NODES_MAX; id++) {
		snprintf(documents[id], sizeof(*documents), "sysctl warning 0 5 %u\n", id);
		w.documents[id] = documents[id];
		report(id, GOSSIP_STATUS_UP);
	}
	o = others_find(&w.daemon);
	assert_int_equal(o.n, 101);
	for (size_t i = 0; i < o.n; i++)
		n_nodes += o.list[i].nodes.n_all;
	assert_int_equal(n_nodes, NODES_MAX - 2);
}

#define T(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(test_all_is_well),
		T(test_this_node),
		T(test_nodes_are_down),
		T(test_a_host_counts_once),
		T(test_a_rebuilt_host_shuts_down_for_good),
		T(test_a_node_is_stalled),
		T(test_a_node_flaps),
		T(test_links),
		T(test_no_news),
		T(test_told_problems_keep_their_time_and_their_line),
		T(test_what_is_not_understood_is_not_ok),
		T(test_silent_nodes_are_not_known),
		T(test_the_list_of_many_nodes_stays_short),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
