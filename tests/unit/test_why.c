/* SPDX-License-Identifier: GPL-2.0-or-later */
/* One node with everything well; each test breaks one thing and sees it named. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/base/items.h"
#include "agent/inspect/why/query.h"
#include "agent/inspect/standing/reasons.h"
#include "agent/inspect/standing/collisions.h"
#include "agent/inspect/why/why.h"
#include "agent/kernel/sysctl.h"
#include "agent/readiness/ports/listeners.h"
#include "tests/lib/pass_time.h"

#define NAME "redis.marathon"
#define VIP_ADDRESS "11.202.66.36"
#define NOW (1000 * NSEC_PER_SEC)

static struct ip_addr addr(const char *text)
{
	struct ip_addr a = {0};

	assert_int_equal(ip_addr_parse(text, &a), 0);
	return a;
}

struct world {
	struct why_input in;
	struct feed_stats source;
	struct vip_backend backends[2];
	struct vip vip;
	struct vip_table table;
	struct ip_addr own;
	struct node node;
	struct desired desired;
	struct refused refused;
	struct rejection rejection;
	struct reconcile_stats kernel;
	struct firewall_stats firewall;
	struct kernel_state *have;
	struct gone *gone;
	struct drains *drains;
	struct liveness *liveness;
	struct readiness *readiness;
	int sysctl_values[8];
	struct dns_listener_view listener;
};

static void set_up_table(struct world *w)
{
	for (int i = 0; i < 2; i++) {
		w->backends[i] = (struct vip_backend){
			.address = addr(i ? "10.0.0.6" : "10.0.0.5"),
			.port = 31000,
			.weight = 1,
			.agent = addr(i ? "10.0.0.6" : "10.0.0.5"),
			.task = i ? "redis.two" : "redis.one",
			.framework = "marathon",
			.framework_id = "f1",
		};
		w->backends[i].local_address = w->backends[i].address;
		w->backends[i].local_port = 31000;
	}
	w->vip = (struct vip){
		.key = {addr(VIP_ADDRESS), 6379, IPPROTO_TCP},
		.name = NAME ".l4lb.thisdcos.directory",
		.n_backends = 2,
		.backends = w->backends,
	};
	w->table = (struct vip_table){.n_vips = 1, .vips = &w->vip};
}

static int set_up(void **state)
{
	struct world *w = xcalloc(1, sizeof(*w));
	struct service *svc;

	set_up_table(w);
	w->own = addr("10.0.0.1");
	w->node = (struct node){.address = w->own, .n_own = 1, .own = &w->own, .link = "eth0"};
	w->source = (struct feed_stats){.url = "http://m:5050/state"};
	w->have = kernel_state_new();
	svc = kernel_state_service(w->have, &w->vip.key);
	for (int i = 0; i < 2; i++)
		service_set_destination(
			svc, &(struct destination){.address = w->backends[i].address,
				     .port = 31000,
				     .weight = 1,
				     .n_active = 3});
	kernel_state_complete(w->have, &w->own, &(struct ip_addr){0});
	w->gone = gone_new();
	w->drains = drains_new();
	w->liveness = liveness_new(&(struct health_options){.confirm = 1});
	w->readiness = readiness_new(w->liveness, &w->node);
	readiness_set_table(w->readiness, &(struct readiness_table){.table = &w->table}, NOW);
	for (size_t i = 0; i < n_sysctls; i++)
		w->sysctl_values[i] = sysctls[i].value;
	w->in = (struct why_input){
		.query = NAME,
		.source = &w->source,
		.confirmed = NOW - NSEC_PER_SEC,
		.table = &w->table,
		.left_out = {.known = true, .n_tasks = 9},
		.gone = w->gone,
		.node = &w->node,
		.desired = &w->desired,
		.readiness = w->readiness,
		.drains = w->drains,
		.surrounded = true,
		.kernel = &w->kernel,
		.have = w->have,
		.firewall = &w->firewall,
		.sysctl_values = w->sysctl_values,
		.masquerade = true,
		.listeners = &w->listener,
		.n_listeners = 1,
		.now = NOW,
	};
	w->listener.endpoint.address = addr("127.0.0.61");
	*state = w;
	return 0;
}

static int tear_down(void **state)
{
	struct world *w = *state;

	kernel_state_free(w->have);
	gone_free(w->gone);
	drains_free(w->drains);
	readiness_free(w->readiness);
	liveness_free(w->liveness);
	free(w);
	return 0;
}

/* Traces, and expects n objects; the first is to be put. */
static json_object *trace(struct world *w, const char *query, size_t n)
{
	json_object *list, *first;

	w->in.query = query;
	list = why_trace(&w->in);
	assert_int_equal(json_object_array_length(list), n);
	first = json_object_get(json_object_array_get_idx(list, 0));
	json_object_put(list);
	return first;
}

static void expect_well(struct world *w, const char *query)
{
	json_object *o = trace(w, query, 1);

	if (!json_object_get_boolean(json_object_object_get(o, "ok")))
		fail_msg("%s", json_object_to_json_string(o));
	json_object_put(o);
}

/* One object, and its problem has these words. */
static void expect_blame(struct world *w, const char *query, const char *words)
{
	json_object *o = trace(w, query, 1);

	assert_false(json_object_get_boolean(json_object_object_get(o, "ok")));
	if (!strstr(get_text(o, "problem", NULL), words))
		fail_msg("'%s' lacks '%s'", get_text(o, "problem", NULL), words);
	json_object_put(o);
}

/* Some step of the trace has this severity and these words. */
static void expect_step(struct world *w, const char *query, const char *severity, const char *words)
{
	json_object *o = trace(w, query, 1), *steps = json_object_object_get(o, "steps");
	bool found = false;

	for (size_t i = 0; i < json_object_array_length(steps); i++) {
		json_object *s = json_object_array_get_idx(steps, i);

		found |= strcmp(get_text(s, "severity", NULL), severity) == 0 &&
			 strstr(get_text(s, "text", NULL), words);
	}
	if (!found)
		fail_msg("no step '%s' %s: %s", severity, words, json_object_to_json_string(o));
	json_object_put(o);
}

static void test_all_is_well_by_every_name(void **state)
{
	static const char *const queries[] = {NAME, "REDIS.marathon", NAME ":6379", "/" NAME,
		NAME ".l4lb.thisdcos.directory", NAME ".l4lb.thisdcos.directory:6379", VIP_ADDRESS,
		VIP_ADDRESS ":6379", "10.0.0.5", "10.0.0.5:31000", "redis.one", "redis.o"};

	for (size_t i = 0; i < ARRAY_SIZE(queries); i++)
		expect_well(*state, queries[i]);
	expect_step(*state, NAME, "ok", "as in dcos-l4lb");
	expect_step(*state, "redis.one", "ok", "3 active");
}

/* The backend 10.0.0.5:31000 is probed, and found to be so. */
static void set_port_state(struct world *w, enum port_state port)
{
	const struct vip_backend *b = &w->backends[0];
	struct port_word word = {b->address, b->port, IPPROTO_TCP, (uint8_t)port,
		listener_task(b->task), wall_us() - 12345678};

	readiness_set_probed(w->readiness, &word, 1, NOW);
	w->have->services[0]->destinations[0].weight = port_state_rank(port) == PORT_RANK_READY;
}

/* The rules take these hosts in, and count their silences to the end. */
static void set_healths(struct world *w, const struct node_health *list, size_t n)
{
	w->in.healths = list;
	w->in.n_healths = n;
	readiness_set_healths(w->readiness, list, n, NOW);
	pass_time_until(w->readiness, NOW + NEWS_WAIT);
}

static void test_backend_does_not_listen(void **state)
{
	struct world *w = *state;

	set_port_state(w, PORT_LISTENING);
	expect_well(w, "redis.one");
	expect_step(w, "redis.one", "ok", "it listens, for 12 s");
	set_port_state(w, PORT_NOT_YET);
	w->in.now += 14 * NSEC_PER_SEC; /* it has seen this change, so its own clock counts */
	expect_blame(w, "redis.one", "does not listen on its port yet (TCP 31000), for 14 s");
	expect_step(w, "redis.one", "note", "has weight 0");
	set_port_state(w, PORT_STOPPED);
	expect_blame(w, "redis.one", "has stopped listening");
	set_port_state(w, PORT_LISTENING);
	set_port_state(w, PORT_FULL);
	expect_blame(w, "redis.one", "accept queue is full");
	/* The VIP has another one. */
	expect_well(w, NAME);
	expect_step(w, NAME, "note", "is doubted: its accept queue is full");
	expect_step(w, NAME, "note", "1 of 2 backends works");
}

static void expect_verdict(
	struct world *w, enum verdict verdict, size_t n_usable, const char *reason)
{
	AUTO_STANDING struct standing *s = standing_new(&w->in, &w->vip);
	const char *said = str_or(standing_words(s).reason, "");

	if (s->coarse != verdict || s->n_usable != n_usable || !strstr(said, reason))
		fail_msg("%s, %zu usable: %s", verdict_text(s->coarse), s->n_usable, said);
	assert_true(verdict == VERDICT_OK ? !*said : *said != '\0');
}

static void expect_standing(struct world *w, const char *verdict, const char *text)
{
	AUTO_STANDING struct standing *s = standing_new(&w->in, &w->vip);
	const char *said = str_or(standing_words(s).text, "");

	if (strcmp(verdict_text(s->verdict), verdict) != 0 || !strstr(said, text))
		fail_msg("%s: %s", verdict_text(s->verdict), said);
}

static void test_each_reason_has_words(void **state)
{
	struct world *w = *state;
	AUTO_STANDING struct standing *s = standing_new(&w->in, &w->vip);

	for (uint32_t r = 1; r <= REASON_CUT_OFF; r = r == REASON_CHECK_UNCLEAR ? REASON_UNMARKED : 2 * r) {
		assert_non_null(reasons_find(s, 0, r)->text);
		assert_non_null(reasons_target(s, 0, r));
		assert_true(reasons_find(s, 0, r)->phrase || r & REASONS_RESTING);
	}
}

/* Lets the first `n` backends listen only at the loopback address of `family`. */
static void set_loopback(struct world *w, size_t n, uint8_t family)
{
	struct port_word words[ARRAY_SIZE(w->backends)];

	for (size_t i = 0; i < n; i++) {
		const struct vip_backend *b = &w->backends[i];

		words[i] = (struct port_word){b->address, b->port, IPPROTO_TCP, PORT_NOT_YET,
			listener_task(b->task), wall_us(), .loopback = family};
	}
	readiness_set_probed(w->readiness, words, n, NOW);
}

/* Checks how the advice for the first backend, and that for the VIP, begin. */
static void expect_advice(struct world *w, const char *for_backend, const char *for_vip)
{
	AUTO_STANDING struct standing *s = standing_new(&w->in, &w->vip);
	const char *said[] = {standing_backend_words(s, 0).fix, standing_words(s).fix};
	const char *wanted[] = {for_backend, for_vip ?: for_backend};

	for (size_t i = 0; i < ARRAY_SIZE(said); i++)
		if (!said[i] || strncmp(said[i], wanted[i], strlen(wanted[i])) != 0)
			fail_msg("'%s' lacks '%s'", str_or(said[i], ""), wanted[i]);
}

static void test_a_program_on_loopback_is_sent_to_its_hosts_address(void **state)
{
	static const char first[] = "have it listen on its host's address 10.0.0.5;";
	struct world *w = *state;

	set_loopback(w, 1, AF_INET);
	expect_advice(w, first, NULL);
	set_loopback(w, 2, AF_INET6);
	expect_advice(w, first, "have each listen on its host's address, such as 10.0.0.5;");
}

static void test_the_advice_warns_of_a_public_address(void **state)
{
	struct world *w = *state;
	struct vip_backend *b = &w->backends[1];

	b->address = b->local_address = b->agent = addr("203.0.113.6");
	readiness_set_table(w->readiness, &(struct readiness_table){.table = &w->table}, NOW);
	set_loopback(w, 2, AF_INET);
	expect_advice(w, "have it listen on its host's address 10.0.0.5;",
		"have each listen on its host's address, such as 203.0.113.6 (that address is "
		"public, so first close the port to the Internet with a firewall);");
}

/* `other` is the only other host that is to be blamed, or NULL for none. */
static void expect_culprits(struct world *w, bool this_node, const char *other)
{
	AUTO_STANDING struct standing *s = standing_new(&w->in, &w->vip);
	struct culprits c = {0};
	char text[IP_ADDR_STRLEN];

	standing_blame(s, &c);
	standing_blame(s, &c); /* A second VIP with the same faults adds no host. */
	assert_int_equal(c.has_this_node, this_node);
	assert_int_equal(c.n_others, other != NULL);
	if (other)
		assert_string_equal(ip_addr_format(&c.others[0], text), other);
}

static void test_the_culprit_is_the_host_with_the_cause(void **state)
{
	struct world *w = *state;

	expect_culprits(w, false, NULL);
	set_port_state(w, PORT_STOPPED);
	expect_culprits(w, false, "10.0.0.5");
	w->in.paused = true;
	expect_culprits(w, true, NULL);
	w->in.paused = false;
	liveness_self(w->liveness, GOSSIP_SELF_CUT_OFF);
	expect_culprits(w, true, NULL);
}

static void test_a_backend_of_the_twin_is_not_looked_up(void **state)
{
	struct world *w = *state;
	const struct vip_backend other = {.address = addr("fd00::5"), .port = 31000};

	assert_null(why_loopback(&w->in, &w->vip, &other));
}

static void test_the_node_is_part_of_the_standing(void **state)
{
	struct world *w = *state;

	liveness_self(w->liveness, GOSSIP_SELF_CUT_OFF);
	expect_standing(w, "unsure", "this node is cut off");
	expect_verdict(w, VERDICT_OK, 2, "");
	expect_well(w, NAME);
	w->have->n_routes = 0;
	strcpy(w->kernel.failing, "link add: modprobe dummy");
	expect_standing(w, "down", "modprobe dummy");
}

static void test_hosts_have_names_unless_they_share_them(void **state)
{
	struct world *w = *state;
	struct overlay_node n = {.id = 1, .status = GOSSIP_STATUS_UP, .name = "five", .n_addresses = 1,
		.addresses = {w->backends[0].agent}};

	w->in.liveness = w->liveness;
	set_port_state(w, PORT_STOPPED);
	for (; n.id <= 2; n.id++) /* an earlier id of the same host */
		liveness_node(w->liveness, &n, NOW);
	expect_standing(w, "degraded", "on five");
	n.addresses[0] = w->backends[1].agent;
	liveness_node(w->liveness, &n, NOW);
	expect_standing(w, "degraded", "on 10.0.0.5");
	liveness_forgotten(w->liveness, n.id, NOW);
	expect_standing(w, "degraded", "on five");
	liveness_set_own_name(w->liveness, "five");
	expect_standing(w, "degraded", "on 10.0.0.5");
}

/* The table follows the overlay by a moment, so it still has the backend of a host that has just been forgotten. */
static void test_a_service_is_not_missed_after_a_shutdown_for_good(void **state)
{
	struct world *w = *state;
	struct overlay_node n = {.id = 1, .status = GOSSIP_STATUS_DOWN, .n_addresses = 1,
		.addresses = {w->backends[0].agent}, .leaving = true};
	const struct node_health *healths;
	size_t n_healths;

	w->in.liveness = w->liveness;
	liveness_node(w->liveness, &n, NOW);
	healths = liveness_healths(w->liveness, &n_healths);
	set_healths(w, healths, n_healths);
	expect_standing(w, "degraded", "10.0.0.5 is down"); /* It may be rebooting. */
	n.for_good = true;
	liveness_node(w->liveness, &n, NOW);
	expect_standing(w, "ok", "");
	liveness_retire(w->liveness, n.id);
	liveness_forgotten(w->liveness, n.id, NOW);
	expect_standing(w, "degraded", "10.0.0.5 is down"); /* The master still counts on this task. */
	w->backends[0].task = "redis@10.0.0.5";
	expect_standing(w, "ok", "");
}

static void test_a_reported_time_is_corrected_by_the_clock_of_its_node(void **state)
{
	struct world *w = *state;
	const struct overlay_node n = {.id = 1, .status = GOSSIP_STATUS_UP, .n_addresses = 1,
		.addresses = {w->backends[0].agent}};

	w->in.liveness = w->liveness;
	set_port_state(w, PORT_STOPPED);
	liveness_node(w->liveness, &n, NOW);
	liveness_take_clock(w->liveness, 1, 590);
	assert_int_equal(liveness_clock_ahead(w->liveness, 1), 0); /* one message may be late */
	liveness_take_clock(w->liveness, 1, 589);
	expect_blame(w, "redis.one", "for 10 min");
	liveness_take_clock(w->liveness, 1, 1);
	assert_int_equal(liveness_clock_ahead(w->liveness, 1), 0);
}

static void test_verdict(void **state)
{
	struct world *w = *state;
	struct node_health dead[2] = {{.agent = w->backends[0].agent, .health = HEALTH_DOWN},
		{.agent = w->backends[1].agent, .health = HEALTH_CONFIRMED}};

	expect_verdict(w, VERDICT_OK, 2, "");
	set_port_state(w, PORT_STOPPED);
	expect_verdict(
		w, VERDICT_DEGRADED, 1, "it has stopped listening on its port (10.0.0.5:31000)");
	w->backends[1].weight = 0;
	w->backends[1].weight_reason = WEIGHT_UNHEALTHY;
	expect_verdict(w, VERDICT_DOWN, 0, "(10.0.0.5:31000, and 1 more backend)");
	set_port_state(w, PORT_LISTENING);
	expect_verdict(w, VERDICT_DEGRADED, 1, "its health check fails (10.0.0.6:31000)");
	w->backends[1].weight = 1;
	w->backends[1].weight_reason = WEIGHT_HEALTHY;
	/* The first may be a standby, so the fault of the second says more. */
	w->backends[0].weight = 0;
	w->backends[0].weight_reason = WEIGHT_UNHEALTHY;
	set_healths(w, dead + 1, 1);
	expect_verdict(w, VERDICT_DOWN, 0, "(10.0.0.6:31000, and 1 more backend)");
	w->backends[0].weight = 1;
	w->backends[0].weight_reason = WEIGHT_HEALTHY;
	/* The kernel keeps them, since there is nothing better. That does not make them work. */
	set_healths(w, dead, 1);
	expect_verdict(w, VERDICT_DEGRADED, 1, "its node is down");
	set_healths(w, dead, 2);
	expect_verdict(w, VERDICT_DOWN, 0, "its node is down");
	set_healths(w, NULL, 0);
	w->in.paused = true;
	expect_verdict(w, VERDICT_DOWN, 2, "vipctl resume");
	w->refused = (struct refused){.vip = &w->vip, .reason = REFUSAL_SUBNET};
	w->desired.n_refused = 1;
	w->desired.refused = &w->refused;
	expect_verdict(w, VERDICT_DOWN, 2, refusal_text(REFUSAL_SUBNET));
	w->in.paused = false;
	w->desired.n_refused = 0;
	w->in.have = NULL;
	expect_verdict(w, VERDICT_DOWN, 2, "not in the kernel yet");
}

static void test_failing_backends_count_as_in_the_kernel(void **state)
{
	struct world *w = *state;
	struct ip_addr own[] = {w->backends[0].agent, w->backends[1].agent};
	const struct failed_peer peers[] = {{listener_task("redis.one"), 31000, addr("10.0.0.9")},
		{listener_task("redis.one"), 31000, addr("10.0.0.8")}};
	struct port_word words[2];

	w->node.own = own;
	w->node.n_own = 2;
	for (size_t i = 0; i < 2; i++)
		words[i] = (struct port_word){own[i], 31000, IPPROTO_TCP, PORT_LISTENING,
			listener_task(w->backends[i].task), .conduct = CONDUCT_UNANSWERED};
	words[1].conduct = CONDUCT_STUCK;
	readiness_set_own_peers(w->readiness, peers, 2);
	readiness_set_own(w->readiness, words, 2, NOW);
	expect_verdict(w, VERDICT_DEGRADED, 2, "it answered none of its last 5 requests");
	expect_well(w, NAME);
	expect_standing(w, "unsure", "requests go unanswered on 10.0.0.5; the program accepts no");
	expect_step(w, NAME, "warning", "has not moved for a second; used all the same");
	expect_well(w, "redis.one");
	expect_step(w, "redis.one", "warning", "the requests came from 10.0.0.8, 10.0.0.9");
	words[0].conduct = CONDUCT_ANSWERS;
	readiness_set_own(w->readiness, words, 2, NOW);
	expect_verdict(w, VERDICT_DEGRADED, 1, "has not moved for a second");
	expect_step(w, "redis.one", "note", "leaves requests from 10.0.0.8, 10.0.0.9 unanswered");
	words[0].queue = words[1].queue = QUEUE_HALTED;
	readiness_set_own(w->readiness, words, 2, NOW);
	expect_verdict(w, VERDICT_DOWN, 2, "has not moved for 30 s");
	expect_blame(w, NAME, "has accepted nothing for 30 s on 10.0.0.5 and 10.0.0.6");
}

static void test_no_vip_works_without_the_address_of_the_node(void **state)
{
	struct world *w = *state;

	w->node.n_own = 0;
	*w->node.link = '\0';
	expect_verdict(w, VERDICT_DOWN, 2, "no link has this node's address");
	expect_blame(w, NAME, "no link has this node's address");
}

static void test_nothing_of_that_name(void **state)
{
	static const char *const queries[] = {
		"nope", "10.0.0.5:1", "", "[::1]:80", "[", ":", "/"};

	for (size_t i = 0; i < ARRAY_SIZE(queries); i++)
		expect_blame(*state, queries[i], "no VIP");
	expect_blame(*state, NAME ":80", "has no port 80. It has 6379");
}

static void test_names_that_people_know(void **state)
{
	static const struct {
		const char *text;
		enum query_fit fit;
	} queries[] = {
		{"/team3/service-3:8003", QUERY_VIP}, /* the label */
		{"team3/service-3", QUERY_VIP},
		{"team3service-3.marathon", QUERY_VIP},
		{"/team3/service-3:80", QUERY_NO},
		{"/shop/cart", QUERY_TASKS}, /* the Marathon app */
		{"/shop/car", QUERY_NO},
		{"shop_cart.inst", QUERY_TASKS},
		{"shop_cart.instance-1", QUERY_BACKEND},
		{"10.0.0.5:31000", QUERY_BACKEND},
		{"10.0.0.7", QUERY_TASKS}, /* the node */
		{"10.0.0.7:31000", QUERY_NO},
		{"SERVICE", QUERY_PART},
		{"service:8003", QUERY_PART},
		{"service:80", QUERY_NO},
		{"11.202", QUERY_PART},
	};
	struct world *w = *state;
	char name[] = "team3service-3.marathon.l4lb.thisdcos.directory";

	w->vip.name = name;
	w->vip.key.port = 8003;
	w->backends[0].task = "shop_cart.instance-1";
	w->backends[0].agent = addr("10.0.0.7");
	for (size_t i = 0; i < ARRAY_SIZE(queries); i++) {
		struct query q;

		query_parse(queries[i].text, &q);
		if (query_best_fit(&q, &w->table) != queries[i].fit)
			fail_msg("%s: %d", queries[i].text, (int)query_best_fit(&q, &w->table));
	}
}

static void test_source(void **state)
{
	struct world *w = *state;

	w->source.error = "m:5050: refused";
	expect_blame(w, NAME, "m:5050: refused");
	w->in.confirmed = 0;
	expect_blame(w, NAME, "has got no document");
	w->source.error = NULL;
	w->in.table = NULL;
	expect_blame(w, NAME, "vipd has received no document yet");
}

/* Whoever follows a published table has no document, and asks elsewhere about what was left out. */
static void test_followed(void **state)
{
	struct world *w = *state;

	w->source = (struct feed_stats){0};
	w->in.left_out = (struct left_out){0};
	w->in.followed = true;
	w->in.publisher = addr("10.0.0.9");
	w->in.confirmed = NOW - NSEC_PER_SEC;
	expect_well(w, NAME);
	expect_step(w, NAME, "ok", "published by 10.0.0.9, confirmed 1.0 s ago");
	expect_step(w, NAME, "ok", "backends behind this VIP: 2");
	expect_blame(w, "nope", "only 10.0.0.9, which publishes the table, knows");
	/* It says what was left out. */
	w->in.left_out.known = true;
	expect_blame(w, "nope", "no VIP, backend or task");
}

static void test_kept_for_an_agent_that_is_awaited(void **state)
{
	struct world *w = *state;

	w->backends[0].kept = true;
	expect_step(w, "redis.one", "note", "the agent has not registered with the new master yet");
	expect_well(w, "redis.one");
}

static void test_rejections(void **state)
{
	struct world *w = *state;

	w->rejection = (struct rejection){REJECT_LABEL, "web.1", "marathon", "VIP_0", "/web:99999",
		"port 99999 is out of range"};
	w->in.left_out.n = 1;
	w->in.left_out.list = &w->rejection;
	expect_blame(w, "web.1", "port 99999 is out of range");
	expect_blame(w, "web.marathon", "VIP_0 = /web:99999");
	expect_blame(w, "/web:99999", "task web.1");
	w->rejection.value = "/redis:99999"; /* beside tasks whose label is right */
	expect_step(w, VIP_ADDRESS, "note", "port 99999 is out of range");
	expect_well(w, VIP_ADDRESS);
}

/* A task that is left out whole: its labels are not known, only what it was. */
static void test_left_out_whole(void **state)
{
	struct vip_table empty = {0};
	struct vip_table_diff diff;
	struct world *w = *state;

	w->rejection = (struct rejection){REJECT_NO_ADDRESS, "redis.one", "marathon", "", "",
		"host name \"x\" is not resolved"};
	w->in.left_out.n = 1;
	w->in.left_out.list = &w->rejection;
	vip_table_diff(&w->table, &empty, &diff);
	gone_note(w->gone, &w->table, &empty, &diff, NOW - NSEC_PER_SEC);
	vip_table_diff_done(&diff);
	w->in.table = &empty;
	expect_blame(w, NAME, "host name \"x\" is not resolved");
	expect_blame(w, "redis.one", "host name \"x\" is not resolved");
	expect_blame(w, "redis.two", "was removed");
	expect_blame(w, "web.marathon", "no VIP");
	expect_step(w, "web.marathon", "note", "task redis.one");
}

/* What the publisher tells the others: as many texts as fit, and nothing that harms whoever reads it. */
static void test_left_out_document(void **state)
{
	struct rejection list[] = {{REJECT_LABEL, "web.1", "marathon", "VIP_0", "/web:99999",
					   "port 99999 is out of range"},
		{REJECT_NO_ADDRESS, "db.1", "marathon", "", "", "no address"}};
	const struct left_out l = {.n_tasks = 9,
		.n_with_vips = 4,
		.n_by_reason = {[REJECT_LABEL] = 1, [REJECT_NO_ADDRESS] = 7},
		.n = 2,
		.list = list};
	uint8_t bytes[200];
	size_t n = left_out_encode(&l, bytes, sizeof(bytes));
	struct left_out got = left_out_decode(bytes, n);

	assert_true(got.known && got.n_tasks == 9 && got.n_with_vips == 4 && got.n_all == 8);
	assert_int_equal(got.n, 2);
	assert_int_equal(got.list[1].reason, REJECT_NO_ADDRESS);
	assert_string_equal(got.list[0].value, "/web:99999");
	assert_string_equal(got.list[1].detail, "no address");
	left_out_done(&got);
	got = left_out_decode(bytes, left_out_encode(&l, bytes, n - 1));
	assert_int_equal(got.n, 1);
	left_out_done(&got);
	for (size_t i = 0; i < n; i++) { /* cut anywhere */
		uint8_t *copy = xcalloc(i + 1, 1);

		memcpy(copy, bytes, i);
		got = left_out_decode(copy, i);
		assert_true(got.n <= 1);
		left_out_done(&got);
		free(copy);
	}
	list[0].closes = true;
	got = left_out_decode(bytes, left_out_encode(&l, bytes, sizeof(bytes)));
	assert_true(got.n == 2 && got.list[0].closes && !got.list[1].closes);
	left_out_done(&got);
}

static void test_moved_from_home(void **state)
{
	struct world *w = *state;

	w->in.range4 = (struct address_range){addr("11.0.0.0"), addr("11.0.0.255")};
	expect_step(w, NAME, "ok", "belongs to another VIP");
}

static void test_refusals(void **state)
{
	struct world *w = *state;
	json_object *o;

	w->refused = (struct refused){&w->vip, REFUSAL_SUBNET, NULL};
	w->desired.n_refused = 1;
	w->desired.refused = &w->refused;
	expect_blame(w, NAME, "lies in a network");
	o = trace(w, NAME, 1);
	assert_non_null(strstr(json_object_to_json_string(o), "vipctl expose"));
	assert_null(strstr(json_object_to_json_string(o), "allow_vips"));
	json_object_put(o);
	w->refused = (struct refused){&w->vip, REFUSAL_OTHER_FRAMEWORK, "f1"};
	expect_blame(w, "redis.one", "another framework");
}

static void test_weights(void **state)
{
	static const struct {
		enum weight_reason reason;
		const char *words;
	} cases[] = {{WEIGHT_UNHEALTHY, "its health check fails"},
		{WEIGHT_NO_RESULT, "no result yet"}, {WEIGHT_KILLING, "being killed"}};
	struct world *w = *state;

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		w->backends[0].weight = 0;
		w->backends[0].weight_reason = cases[i].reason;
		w->have->services[0]->destinations[0].weight = 0;
		expect_blame(w, "redis.one", cases[i].words);
		expect_step(w, NAME, "note", cases[i].words);
		expect_well(w, NAME); /* there is another */
	}
	w->backends[1].weight = 0;
	w->backends[1].weight_reason = WEIGHT_UNHEALTHY;
	w->have->services[0]->destinations[1].weight = 0;
	expect_blame(w, NAME, "a task is being killed on 10.0.0.5; the health check fails on 10.0.0.6");
}

static void test_own_address(void **state)
{
	static const struct {
		enum source_state state;
		const char *words;
	} cases[] = {{SOURCE_ABSENT, "is not an address of this node"},
		{SOURCE_TENTATIVE, "is tentative"}, {SOURCE_DUPLICATE, "another machine"}};
	struct world *w = *state;

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		w->in.source_state = cases[i].state;
		expect_blame(w, NAME, cases[i].words);
		expect_blame(w, NAME, "10.0.0.1");
	}
	w->in.source_state = SOURCE_DEPRECATED;
	expect_well(w, NAME);
	expect_step(w, NAME, "note", "deprecated");
	w->in.source_state6 = SOURCE_ABSENT; /* the VIP is of IPv4 */
	w->in.source_state = SOURCE_USABLE;
	expect_well(w, NAME);
}

static void test_name(void **state)
{
	struct world *w = *state;

	expect_step(w, NAME, "ok", "answered on 127.0.0.61");
	w->listener.error = "in use";
	expect_step(w, NAME, "note", "does not resolve its name on 127.0.0.61: in use");
	expect_well(w, NAME); /* by its address it is */
	w->in.n_listeners = 0;
	expect_step(w, NAME, "note", "dns_listen");
}

static void test_node_health(void **state)
{
	struct world *w = *state;
	struct node_health down[] = {{.agent = w->backends[0].agent, .health = HEALTH_DOWN},
		{.agent = w->backends[1].agent, .health = HEALTH_DOWN}};

	set_healths(w, down, 1);
	w->have->services[0]->destinations[0].weight = 0;
	expect_blame(w, "redis.one", "its node is down");
	expect_step(
		w, "redis.one", "note", "has weight 0"); /* and no one's doing */
	expect_step(w, NAME, "note", "its node is down");
	expect_well(w, NAME);
	down[0].until = 1; /* it is back, and held */
	expect_blame(w, "redis.one", "has to wait before it gets connections");
	w->backends[0].weight_reason = WEIGHT_UNHEALTHY;
	expect_blame(w, "redis.one", "its health check fails");
	w->backends[0].weight_reason = WEIGHT_HEALTHY;
	down[0].until = 0;
	down[0].health = HEALTH_CONFIRMED;
	set_healths(w, down, 1);
	service_remove_destination(w->have->services[0], &w->backends[0].address, 31000);
	expect_blame(w, "redis.one", "has been down for longer than dead_confirm");
	expect_well(w, NAME);
	down[1].health = HEALTH_CONFIRMED;
	set_healths(w, NULL, 0);
	set_healths(w, down, 2); /* all have fallen silent together: all stay */
	expect_step(w, "redis.one", "error", "10.0.0.5:31000 is missing");
	expect_blame(w, "redis.two", "used all the same");
}

/* What the overlay says of nodes whose backends stay. */
static void test_member(void **state)
{
	static const struct health_options options = {.confirm = NSEC_PER_SEC};
	struct world *w = *state;
	struct liveness *l = liveness_new(&options);
	struct overlay_node n = {.id = 1,
		.status = GOSSIP_STATUS_UP,
		.n_addresses = 1,
		.addresses = {w->backends[0].agent},
		.silent = NOW - 7 * NSEC_PER_SEC};

	w->in.liveness = l;
	expect_step(w, "redis.one", "note", "not in the overlay");
	liveness_node(l, &n, NOW);
	expect_well(w, "redis.one");
	n.status = GOSSIP_STATUS_AGENTLESS;
	liveness_node(l, &n, NOW);
	expect_step(w, "redis.one", "note",
		"vipd on its node has not run for 7 s, but the host answers");
	n.status = GOSSIP_STATUS_STALLED;
	liveness_node(l, &n, NOW);
	expect_step(w, "redis.one", "note",
		"vipd on its node has not answered for 7 s, but the host answers");
	expect_well(w, "redis.one");
	n.status = GOSSIP_STATUS_DOWN;
	liveness_node(l, &n, NOW);
	w->in.healths = liveness_healths(l, &w->in.n_healths);
	set_healths(w, w->in.healths, w->in.n_healths);
	w->in.now += 7 * NSEC_PER_SEC;
	expect_blame(w, "redis.one", "its node is down (TCP 31000), for 7 s");
	liveness_self(l, GOSSIP_SELF_CUT_OFF);
	w->in.healths = liveness_healths(l, &w->in.n_healths);
	set_healths(w, w->in.healths, w->in.n_healths);
	expect_step(w, "redis.one", "note", "does not know whether that node is down");
	liveness_free(l);
}

static void test_programming(void **state)
{
	struct world *w = *state;

	w->in.surrounded = false;
	expect_blame(w, NAME, "its rules before the VIPs");
	w->in.paused = true;
	expect_blame(w, NAME, "vipctl flush");
	w->in.paused = false;
	w->in.surrounded = true;
	w->in.have = NULL;
	w->in.error = -ENOENT;
	expect_blame(w, NAME, "cannot be read");
}

static void test_missing_parts(void **state)
{
	struct world *w = *state;
	struct ip_addr vip = w->vip.key.address;

	kernel_state_remove_port(w->have, &w->vip.key);
	expect_blame(w, NAME, "not in vipd's sets");
	w->have->has_sets = false;
	expect_blame(w, NAME, "sets are missing");
	kernel_state_remove_route(w->have, &vip);
	expect_blame(w, NAME, "no route");
	w->have->has_link = false;
	expect_blame(w, NAME, "link is missing");
}

static void test_missing_services(void **state)
{
	struct world *w = *state;

	w->have->services[0]->destinations[0].weight = 0;
	expect_blame(w, "redis.one", "weight 0 in the kernel");
	expect_blame(w, NAME, "weight 0 in the kernel");
	service_remove_destination(w->have->services[0], &w->backends[0].address, 31000);
	expect_blame(w, NAME, "10.0.0.5:31000 is missing");
	expect_blame(w, "redis.one", "10.0.0.5:31000 is missing");
	kernel_state_remove_service(w->have, &w->vip.key);
	expect_blame(w, NAME, "IPVS has no service tcp " VIP_ADDRESS ":6379");
}

static void test_conflict(void **state)
{
	struct world *w = *state;

	w->in.conflicts = &w->vip.key;
	w->in.n_conflicts = 1;
	expect_blame(w, NAME, "conflict");
}

static void test_local_form(void **state)
{
	struct world *w = *state;

	w->own = addr("10.0.0.5");
	w->backends[0].local_address = addr("172.17.0.2");
	w->backends[0].local_port = 80;
	expect_blame(w, "redis.one", "172.17.0.2:80 is missing");
	service_set_destination(w->have->services[0],
		&(struct destination){.address = addr("172.17.0.2"), .port = 80, .weight = 1});
	expect_well(w, "redis.one");
	expect_step(w, "172.17.0.2:80", "ok", "instead of the port mapping");
}

/* The second backend leaves the table and drains. */
static void test_drain(void **state)
{
	struct world *w = *state;
	struct vip_table fresh = w->table;
	struct vip vip = w->vip;
	struct vip_table_diff diff;
	struct kernel_state *want = kernel_state_new();
	struct drains_input in = {
		.have = w->have, .now = NOW - NSEC_PER_SEC, .timeout = 30 * NSEC_PER_SEC};

	vip.n_backends = 1;
	fresh.vips = &vip;
	vip_table_diff(&w->table, &fresh, &diff);
	gone_note(w->gone, &w->table, &fresh, &diff, NOW - 2 * NSEC_PER_SEC);
	vip_table_diff_done(&diff);
	service_set_destination(kernel_state_service(want, &vip.key),
		&(struct destination){.address = w->backends[0].address, .port = 31000});
	assert_true(drains_extend(w->drains, want, &in));
	w->in.table = &fresh;
	readiness_set_table(w->readiness, &(struct readiness_table){.table = &fresh}, NOW);
	w->in.query = "redis.two";
	expect_blame(w, "redis.two", "redis.two was removed 2.0 s ago");
	expect_blame(w, "10.0.0.6:31000", "was removed");
	expect_step(w, "redis.two", "note", "3 active connections continue");
	expect_step(w, "redis.two", "note", "in 29.0 s");
	expect_step(w, NAME, "note", "10.0.0.6:31000 drains");
	expect_well(w, NAME);
	/* It is over: the drain is forgotten with the next change, the kernel knows now. */
	service_remove_destination(w->have->services[0], &w->backends[1].address, 31000);
	expect_blame(w, "redis.two", "redis.two was removed");
	kernel_state_free(want);
}

static void test_surroundings_are_noted(void **state)
{
	struct world *w = *state;

	w->firewall.masqueraded = NETCONF_IPV4;
	expect_step(w, NAME, "ok", "with masquerading");
	w->firewall.masqueraded = NETCONF_IPV6;
	expect_step(w, NAME, "ok", "without masquerading for containers (IP forwarding is off)");
	w->firewall.error = "iptables-save: not found";
	expect_step(w, NAME, "note", "iptables-save: not found");
	w->sysctl_values[0] = 0;
	expect_step(w, NAME, "note", "is 0, should be 1");
	expect_well(w, NAME);
	w->in.firewall = NULL;
	w->in.sysctl_values = NULL;
	expect_step(w, NAME, "ok", "rules = no");
}

static void test_second_ways(void **state)
{
	struct world *w = *state;
	struct way way = {.vip = w->vip.key,
		.backend = {addr("10.0.0.5"), 31000, IPPROTO_TCP},
		.other = {addr("1.2.3.4"), 80, IPPROTO_TCP}};
	struct protection_state protection = {.ways = {1, &way}};

	w->in.protection = &protection;
	protection.hindrance = HINDRANCE_MASQUERADE;
	expect_step(w, NAME, "note", "1.2.3.4:80 has the backend 10.0.0.5:31000 too");
	expect_step(w, NAME, "note", "not protected: masquerade = no");
	protection.hindrance = HINDRANCE_NONE;
	w->firewall.corrected = NETCONF_IPV4;
	expect_step(w, NAME, "ok", "corrects its answers, because 1.2.3.4:80 has");
	way.kind = WAY_DIRECT;
	expect_step(w, NAME, "note", "not protected: vipd's rules are not in place yet");
	protection.used = protection.ways;
	assert_true(why_ways_collide(&w->in, &w->vip.key));
	w->firewall.hidden_own = NETCONF_IPV4;
	expect_step(w, NAME, "ok", "corrects its answers, because this host has connected");
	assert_false(why_ways_collide(&w->in, &w->vip.key));
	w->firewall.hidden_own = 0;
	w->have->routes[0].source = (struct ip_addr){0};
	expect_step(w, NAME, "ok", "protected, because this host has connected");
	way.kind = WAY_VIP;
	expect_step(w, NAME, "ok", "protected, because 1.2.3.4:80 has");
	way.kind = WAY_PORT;
	protection.protects_all = true;
	expect_step(w, NAME, "ok", "protected, because masquerade = yes");
	expect_step(w, NAME, "ok", "corrects its answers, because 1.2.3.4:80 has");
	expect_well(w, NAME);
}

#define T(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		T(test_all_is_well_by_every_name),
		T(test_backend_does_not_listen),
		T(test_verdict),
		T(test_each_reason_has_words),
		T(test_the_culprit_is_the_host_with_the_cause),
		T(test_a_backend_of_the_twin_is_not_looked_up),
		T(test_a_program_on_loopback_is_sent_to_its_hosts_address),
		T(test_the_advice_warns_of_a_public_address),
		T(test_the_node_is_part_of_the_standing),
		T(test_hosts_have_names_unless_they_share_them),
		T(test_a_service_is_not_missed_after_a_shutdown_for_good),
		T(test_a_reported_time_is_corrected_by_the_clock_of_its_node),
		T(test_failing_backends_count_as_in_the_kernel),
		T(test_no_vip_works_without_the_address_of_the_node),
		T(test_nothing_of_that_name),
		T(test_names_that_people_know),
		T(test_source),
		T(test_followed),
		T(test_kept_for_an_agent_that_is_awaited),
		T(test_rejections),
		T(test_left_out_whole),
		T(test_left_out_document),
		T(test_moved_from_home),
		T(test_refusals),
		T(test_weights),
		T(test_own_address),
		T(test_name),
		T(test_node_health),
		T(test_member),
		T(test_programming),
		T(test_missing_parts),
		T(test_missing_services),
		T(test_conflict),
		T(test_local_form),
		T(test_drain),
		T(test_surroundings_are_noted),
		T(test_second_ways),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
