/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/lib/seed.h"

#include <stdlib.h>

#include "agent/kernel/desired.h"
#include "agent/readiness/ports/listeners.h"
#include "tests/lib/pass_time.h"
#include "ipvs/plan.h"

static struct ip_addr addr(const char *text)
{
	struct ip_addr a = {0};

	assert_int_equal(ip_addr_parse(text, &a), 0);
	return a;
}

static struct vip_backend backend(const char *address, uint16_t port, const char *agent)
{
	return (struct vip_backend){
		.address = addr(address),
		.port = port,
		.local_address = addr(address),
		.local_port = port,
		.weight = 1,
		.agent = addr(agent),
		.task = "t",
		.framework = "marathon",
		.framework_id = "f1",
	};
}

static struct vip vip(const char *address, uint16_t port, struct vip_backend *backends, size_t n)
{
	return (struct vip){
		.key = {.address = addr(address), .port = port, .protocol = IPPROTO_TCP},
		.backends = backends,
		.n_backends = n,
	};
}

/* What one VIP becomes; `more` adds to the input (NULL: nothing). */
static struct desired *one_with(struct vip v, const char *own, const struct desired_input *more)
{
	struct ip_addr a = addr(own), agent = addr("10.0.0.5");
	struct prefix subnet = {addr("172.16.0.0"), 12};
	struct node node = {
		.address = a, .n_own = 1, .own = &a, .n_subnets = 1, .subnets = &subnet};
	struct vip_table table = {.n_vips = 1, .vips = &v, .n_agents = 1, .agents = &agent};
	struct desired_input in = more ? *more : (struct desired_input){0};
	struct kernel_state *have = kernel_state_new();
	struct desired *d;

	in.table = in.table ?: &table;
	in.node = &node;
	in.have = in.have ? in.have : have;
	in.drains = drains_new();
	in.ramps = ramps_new();
	in.drain_timeout = 30 * NSEC_PER_SEC;
	d = desired_new(&in);
	drains_free(in.drains);
	ramps_free(in.ramps);
	kernel_state_free(have);
	return d;
}

static struct desired *one(struct vip v, const char *own)
{
	return one_with(v, own, NULL);
}

static void test_programs_vip(void **state)
{
	struct vip_backend b[] = {
		backend("10.0.0.5", 31000, "10.0.0.5"), backend("10.0.0.6", 31001, "10.0.0.6")};
	struct desired *d;
	struct service *svc;

	b[1].weight_reason = WEIGHT_KILLING;
	d = one(vip("1.2.3.4", 5000, b, 2), "10.0.0.1");
	assert_int_equal(d->n_refused, 0);
	assert_int_equal(d->want->n_services, 1);
	svc = d->want->services[0];
	assert_string_equal(svc->scheduler, "wlc");
	assert_int_equal(svc->n_destinations, 2);
	assert_int_equal(svc->destinations[0].weight, 1);
	assert_int_equal(svc->destinations[1].weight, 0);
	assert_int_equal(d->want->n_routes, 1);
	assert_int_equal(
		ip_addr_cmp(&d->want->routes[0].source, &(struct ip_addr){AF_INET, {10, 0, 0, 1}}),
		0);
	assert_int_equal(d->want->n_ports, 1);
	assert_int_equal(d->want->n_addresses, 1);
	desired_free(d);
}

/* On its own node a task with a port mapping is reached past it. */
static void test_local_form_only_on_own_node(void **state)
{
	struct vip_backend b = backend("10.0.0.5", 31000, "10.0.0.5");
	struct desired *d;

	b.local_address = addr("172.17.0.2");
	b.local_port = 80;
	d = one(vip("1.2.3.4", 5000, &b, 1), "10.0.0.5");
	assert_int_equal(d->want->services[0]->destinations[0].port, 80);
	assert_int_equal(d->want->services[0]->destinations[0].address.bytes[0], 172);
	desired_free(d);
	d = one(vip("1.2.3.4", 5000, &b, 1), "10.0.0.6");
	assert_int_equal(d->want->services[0]->destinations[0].port, 31000);
	desired_free(d);
}

/* Two tasks at one place after the local form is taken: the healthier speaks for it. */
static void test_twins_take_greater_weight(void **state)
{
	for (int swapped = 0; swapped < 2; swapped++) {
		struct vip_backend b[] = {backend("10.0.0.5", 31000, "10.0.0.5"),
			backend("10.0.0.5", 31001, "10.0.0.5")};
		struct desired *d;

		for (int i = 0; i < 2; i++) {
			b[i].local_address = addr("172.17.0.2");
			b[i].local_port = 80;
		}
		b[swapped].weight_reason = WEIGHT_KILLING;
		d = one(vip("1.2.3.4", 5000, b, 2), "10.0.0.5");
		assert_int_equal(d->want->services[0]->n_destinations, 1);
		assert_int_equal(d->want->services[0]->destinations[0].weight, 1);
		desired_free(d);
	}
}

static void assert_refused(const char *address, const char *own, int reason)
{
	struct vip_backend b = backend("10.0.0.5", 31000, "10.0.0.5");
	struct desired *d = one(vip(address, 80, &b, 1), own);

	if (reason < 0) {
		assert_int_equal(d->n_refused, 0);
	} else {
		assert_int_equal(d->n_refused, 1);
		assert_int_equal(d->refused[0].reason, reason);
		assert_int_equal(d->want->n_services + d->want->n_routes + d->want->n_ports, 0);
	}
	desired_free(d);
}

static void test_refusals(void **state)
{
	assert_refused("0.0.0.0", "10.0.0.1", REFUSAL_UNUSABLE);
	assert_refused("127.0.0.1", "10.0.0.1", REFUSAL_UNUSABLE);
	assert_refused("169.254.1.1", "10.0.0.1", REFUSAL_UNUSABLE);
	assert_refused("224.0.0.1", "10.0.0.1", REFUSAL_UNUSABLE);
	assert_refused("255.255.255.255", "10.0.0.1", REFUSAL_UNUSABLE);
	assert_refused("::", "10.0.0.1", REFUSAL_UNUSABLE);
	assert_refused("::1", "10.0.0.1", REFUSAL_UNUSABLE);
	assert_refused("fe80::1", "10.0.0.1", REFUSAL_UNUSABLE);
	assert_refused("ff02::1", "10.0.0.1", REFUSAL_UNUSABLE);
	assert_refused("::ffff:1.2.3.4", "10.0.0.1", REFUSAL_UNUSABLE);
	assert_refused("10.0.0.1", "10.0.0.1", REFUSAL_OWN_ADDRESS); /* this node */
	assert_refused("10.0.0.5", "10.0.0.1", REFUSAL_OWN_ADDRESS); /* an agent */
	assert_refused("172.17.0.9", "10.0.0.1", REFUSAL_SUBNET);
	assert_refused("172.32.0.9", "10.0.0.1", -1); /* just outside */
	assert_refused("1.2.3.4", "10.0.0.1", -1);
	assert_refused("223.255.255.254", "10.0.0.1", -1);
	assert_refused("fd01:c::1", "10.0.0.1", -1);
}

static void test_masters_and_allowed(void **state)
{
	struct vip_backend b = backend("10.0.0.5", 31000, "10.0.0.5");
	struct ip_addr master = addr("10.0.0.9");
	struct prefix allowed = {addr("172.17.0.0"), 16};
	struct desired_input more = {
		.masters = &master, .n_masters = 1, .allowed = &allowed, .n_allowed = 1};
	struct desired *d = one_with(vip("10.0.0.9", 80, &b, 1), "10.0.0.1", &more);

	assert_int_equal(d->n_refused, 1);
	assert_int_equal(d->refused[0].reason, REFUSAL_OWN_ADDRESS);
	desired_free(d);
	d = one_with(vip("172.17.0.9", 80, &b, 1), "10.0.0.1", &more);
	assert_int_equal(d->n_refused, 0);
	desired_free(d);
	d = one_with(vip("172.18.0.9", 80, &b, 1), "10.0.0.1", &more);
	assert_int_equal(d->n_refused, 1);
	desired_free(d);
}

/* Whom the table refuses an address gets no connections behind it, and is no reason to keep a dead backend. */
static void test_backends_that_are_refused(void **state)
{
	struct vip_backend b[] = {
		backend("10.0.0.6", 31000, "10.0.0.6"), backend("10.0.0.7", 31001, "10.0.0.7")};
	struct desired *d;

	b[0].framework_id = "f2";
	b[0].refused = REFUSAL_OTHER_FRAMEWORK;
	d = one(vip("1.2.3.4", 80, b, 2), "10.0.0.1");
	assert_int_equal(d->want->services[0]->n_destinations, 1);
	assert_int_equal(d->want->services[0]->destinations[0].port, 31001);
	assert_int_equal(d->n_refused, 1);
	assert_int_equal(d->refused[0].reason, REFUSAL_OTHER_FRAMEWORK);
	assert_string_equal(d->refused[0].framework_id, "f2");
	desired_free(d);
	b[1].refused = REFUSAL_RESERVED;
	d = one(vip("1.2.3.4", 80, b, 2), "10.0.0.1");
	assert_int_equal(d->want->n_services, 0);
	assert_int_equal(d->n_refused, 1);
	assert_null(d->refused[0].framework_id);
	desired_free(d);
}

/* The hosts fall silent so that they reach these healths at the same time. */
static struct desired *with_health(
	uint8_t protocol, enum health first, enum health second, const struct kernel_state *have)
{
	static const nsec_t confirm = 15 * NSEC_PER_SEC, end = 2 * confirm;
	static const nsec_t lasts[HEALTH_SILENT + 1] = {
		[HEALTH_DOWN] = HEALTH_PAUSE, [HEALTH_CONFIRMED] = confirm};
	struct vip_backend b[] = {
		backend("10.0.0.6", 31000, "10.0.0.6"), backend("10.0.0.7", 31001, "10.0.0.7")};
	const struct node_health healths[] = {
		{.agent = b[0].agent, .health = first}, {.agent = b[1].agent, .health = second}};
	struct liveness *liveness = liveness_new(&(struct health_options){.confirm = confirm});
	const struct node node = {0};
	struct readiness *r = readiness_new(liveness, &node);
	struct vip v = vip("1.2.3.4", 80, b, 2);
	const struct vip_table table = {.n_vips = 1, .vips = &v};
	struct desired *d;

	v.key.protocol = protocol;
	readiness_set_table(r, &(struct readiness_table){.table = &table}, NSEC_PER_SEC);
	readiness_set_healths(r, healths, 1, end - lasts[first]);
	pass_time_until(r, end - lasts[second]);
	readiness_set_healths(r, healths, 2, end - lasts[second]);
	pass_time_until(r, end);
	d = one_with(v, "10.0.0.1",
		&(struct desired_input){.table = &table, .readiness = r, .have = have});
	readiness_free(r);
	liveness_free(liveness);
	return d;
}

static void test_dead_nodes(void **state)
{
	struct desired *before = with_health(IPPROTO_TCP, HEALTH_UP, HEALTH_UP, NULL);
	struct desired *d = with_health(IPPROTO_TCP, HEALTH_DOWN, HEALTH_UP, before->want);

	/* down: no new connections, what it has goes on */
	assert_int_equal(d->want->services[0]->n_destinations, 2);
	assert_int_equal(d->want->services[0]->destinations[0].weight, 0);
	assert_int_equal(d->want->services[0]->destinations[1].weight, 1);
	desired_free(d);

	/* confirmed: gone, and not draining */
	d = with_health(IPPROTO_TCP, HEALTH_CONFIRMED, HEALTH_UP, before->want);
	assert_int_equal(d->want->services[0]->n_destinations, 1);
	desired_free(d);

	/* the one that may only pause is the better hope */
	d = with_health(IPPROTO_TCP, HEALTH_CONFIRMED, HEALTH_SILENT, before->want);
	assert_int_equal(d->want->services[0]->n_destinations, 1);
	assert_int_equal(d->want->services[0]->destinations[0].weight, 1);
	desired_free(d);

	/* all of them down: they stay */
	d = with_health(IPPROTO_TCP, HEALTH_CONFIRMED, HEALTH_CONFIRMED, before->want);
	assert_int_equal(d->want->services[0]->n_destinations, 2);
	assert_int_equal(d->want->services[0]->destinations[0].weight, 1);
	assert_int_equal(d->want->services[0]->destinations[1].weight, 1);
	assert_int_equal(d->n_all_down, 1);
	desired_free(d);

	/* UDP: a flow outlasts a pause, and the hold after it */
	for (int held = 0; held <= 1; held++) {
		d = with_health(IPPROTO_UDP, held ? HEALTH_HELD : HEALTH_SILENT, HEALTH_UP, NULL);
		assert_int_equal(d->want->services[0]->n_destinations, 2);
		assert_int_equal(d->want->services[0]->destinations[0].weight, 0);
		desired_free(d);
	}

	/* then it is removed, since weight 0 moves no flow */
	d = with_health(IPPROTO_UDP, HEALTH_DOWN, HEALTH_UP, NULL);
	assert_int_equal(d->want->services[0]->n_destinations, 1);
	desired_free(d);
	desired_free(before);
}

static void crown_who_passes(void *userdata, const struct vip *vip, struct evidence *evidence)
{
	evidence[0].role = vip->backends[0].failing ? ROLE_WAITING : ROLE_PRIMARY;
}

static void test_a_withdrawn_primary_drains_until_another_takes_over(void **state)
{
	const struct backend_options primary = {.primary = true};
	struct vip_backend b[] = {
		backend("10.0.0.6", 5432, "10.0.0.6"), backend("10.0.0.7", 5432, "10.0.0.7")};
	struct readiness *roles = readiness_new(NULL, NULL);
	struct desired_input more = {.readiness = roles};
	struct desired *before;

	readiness_set_roles(roles, &(struct role_finder){crown_who_passes});
	b[0].options = b[1].options = &primary;
	before = one_with(vip("1.2.3.4", 80, b, 1), "10.0.0.1", &more);
	before->want->services[0]->destinations[0].n_active = 1;
	more.have = before->want;
	for (size_t passes = 0; passes < 2; passes++) {
		struct desired *d;

		b[1].failing = !passes;
		d = one_with(vip("1.2.3.4", 80, b + 1, 1), "10.0.0.1", &more);
		assert_int_equal(!service_find_destination(d->want->services[0], &b[0].address, 5432),
			passes);
		desired_free(d);
	}
	desired_free(before);
	readiness_free(roles);
}

/* --- who listens ------------------------------------------------------------ */

/* In place of a state: it listens, and its check is unclear. */
#define UNCLEAR _PORT_STATE_N

/* Says that the one port of the task "t" at this address and port is so. */
static void say(struct readiness *r, uint64_t node, uint64_t life, const struct vip_backend *b,
	uint8_t protocol, enum port_state port)
{
	struct port_word w = {b->address, b->port, protocol, (uint8_t)port, listener_task("t"), 0};
	struct ports p = {.life = life, .n = 1, .words = &w};
	uint8_t bytes[100];

	w.unclear = port == UNCLEAR;
	w.state = w.unclear ? PORT_LISTENING : w.state;
	assert_int_equal(readiness_set_document(r, node, bytes,
				 ports_encode(&p, bytes, sizeof(bytes)), NSEC_PER_SEC),
		0);
}

/* The weights of two backends on nodes 6 and 7, of which these states are told; -1: not there.
 * PORT_AWAITED stands for a host that has returned from a pause without its vipd. */
static void with_ports(
	uint8_t protocol, enum port_state first, enum port_state second, int ret_weights[2])
{
	static const struct health_options options = {.confirm = 1};
	struct vip_backend b[] = {
		backend("10.0.0.6", 31000, "10.0.0.6"), backend("10.0.0.7", 31001, "10.0.0.7")};
	struct liveness *liveness = liveness_new(&options);
	struct node node = {0};
	struct readiness *r = readiness_new(liveness, &node);
	struct vip v = vip("1.2.3.4", 80, b, 2);
	struct vip_table table = {.n_vips = 1, .vips = &v};
	struct desired_input in = {.table = &table,
		.node = &node,
		.readiness = r,
		.have = kernel_state_new(),
		.drains = drains_new(),
		.ramps = ramps_new()};
	struct desired *d;

	v.key.protocol = protocol;
	readiness_set_table(r, &(struct readiness_table){.table = &table}, NSEC_PER_SEC);
	for (uint8_t i = 0; i < 2; i++) {
		struct overlay_node n = {.id = 6 + i, .status = GOSSIP_STATUS_UP, .n_addresses = 1};
		enum port_state port = i ? second : first;

		n.addresses[0] = b[i].agent;
		liveness_node(liveness, &n, 0);
		say(r, n.id, 1, &b[i], protocol, port == PORT_AWAITED ? PORT_LISTENING : port);
		if (port != PORT_AWAITED)
			continue;
		n.status = GOSSIP_STATUS_AGENTLESS;
		liveness_node(liveness, &n, 0);
		readiness_set_healths(r, &(struct node_health){b[i].agent, HEALTH_SILENT}, 1, NSEC_PER_SEC);
		readiness_set_healths(r, NULL, 0, NSEC_PER_SEC);
	}
	d = desired_new(&in);
	for (int i = 0; i < 2; i++) {
		const struct destination *dest =
			service_find_destination(d->want->services[0], &b[i].address, b[i].port);

		ret_weights[i] = dest ? (int)dest->weight : -1;
	}
	desired_free(d);
	kernel_state_free((struct kernel_state *)in.have);
	drains_free(in.drains);
	ramps_free(in.ramps);
	readiness_free(r);
	liveness_free(liveness);
}

static void test_ports(void **state)
{
	static const struct {
		uint8_t protocol;
		enum port_state ports[2];
		int weights[2];
	} cases[] = {
		{IPPROTO_TCP, {PORT_LISTENING, PORT_LISTENING}, {1, 1}},
		{IPPROTO_TCP, {PORT_LISTENING, PORT_UNKNOWN}, {1, 1}},
		{IPPROTO_TCP, {PORT_LISTENING, PORT_NOT_YET}, {1, 0}},
		{IPPROTO_TCP, {PORT_STOPPED, PORT_LISTENING}, {0, 1}},
		{IPPROTO_TCP, {PORT_FULL, PORT_LISTENING}, {0, 1}},
		/* a full queue is better than none */
		{IPPROTO_TCP, {PORT_FULL, PORT_STOPPED}, {1, 0}},
		{IPPROTO_TCP, {PORT_FULL, PORT_FULL}, {1, 1}},
		/* if none listens, all are tried */
		{IPPROTO_TCP, {PORT_STOPPED, PORT_NOT_YET}, {1, 1}},
		/* weight 0 moves no flow of UDP */
		{IPPROTO_UDP, {PORT_LISTENING, PORT_STOPPED}, {1, -1}},
		{IPPROTO_UDP, {PORT_STOPPED, PORT_STOPPED}, {1, 1}},
		/* and a pause must not */
		{IPPROTO_UDP, {PORT_AWAITED, PORT_LISTENING}, {0, 1}},
		{IPPROTO_UDP, {UNCLEAR, PORT_LISTENING}, {0, 1}},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		int weights[2];

		with_ports(cases[i].protocol, cases[i].ports[0], cases[i].ports[1], weights);
		assert_int_equal(weights[0], cases[i].weights[0]);
		assert_int_equal(weights[1], cases[i].weights[1]);
	}
}

/* --- sharing with the state before ------------------------------------------ */

#define N_VIPS 30
#define N_BACKENDS 6

/* A table that changes: VIPs come and go, backends too, two frameworks claim the same, some
 * addresses are refused. */
struct moving {
	struct vip_backend backends[N_VIPS][N_BACKENDS];
	size_t n_backends[N_VIPS];
	bool absent[N_VIPS];
	struct vip vips[N_VIPS];
	struct ip_addr agents[2];
	bool agent_moved; /* so that the first VIPs may have their address */
	bool in_b[4];     /* the zones of the hosts 5 to 8 */
	struct node_zone zones[4];
	struct vip_table table;
};

static unsigned int pick(unsigned int n)
{
	return (unsigned int)random() % n;
}

static void change_vip(struct moving *m, unsigned int i)
{
	static const struct backend_options by_zone = {.prefer = PREFER_ZONE};

	m->absent[i] = pick(8) == 0;
	m->n_backends[i] = 1 + pick(N_BACKENDS);
	for (unsigned int k = 0; k < m->n_backends[i]; k++) {
		m->backends[i][k] = backend("10.0.0.5", (uint16_t)(31000 + k), "10.0.0.5");
		m->backends[i][k].agent.bytes[3] = (uint8_t)(5 + pick(4));
		m->backends[i][k].weight = pick(4) > 0;
		m->backends[i][k].framework_id = pick(20) ? "f1" : "f2";
		m->backends[i][k].options = i % 3 ? NULL : &by_zone;
	}
}

static void make_table(struct moving *m)
{
	struct vip_table *t = &m->table;

	m->agents[0] = addr("10.0.0.5");
	m->agents[1] = addr(m->agent_moved ? "10.0.0.9" : "10.0.0.6");
	*t = (struct vip_table){.vips = m->vips, .n_agents = 2, .agents = m->agents};
	t->zones = (struct zones){ARRAY_SIZE(m->zones), m->zones};
	for (uint8_t i = 0; i < ARRAY_SIZE(m->zones); i++)
		m->zones[i] = (struct node_zone){{AF_INET, {10, 0, 0, 5 + i}}, m->in_b[i] ? "b" : "a"};
	for (unsigned int i = 0; i < N_VIPS; i++)
		if (!m->absent[i])
			t->vips[t->n_vips++] = vip(i < 3 ? "10.0.0.6" : "99.2.0.0",
				(uint16_t)(80 + i), m->backends[i], m->n_backends[i]);
}

static void assert_same_state(const struct kernel_state *a, const struct kernel_state *b)
{
	struct plan p = {0};

	assert_int_equal(plan_make(&p, a, b, NULL), 0);
	if (p.n_steps > 0) {
		char text[STEP_STRLEN];

		fail_msg("%zu differences: %s", p.n_steps, step_format(&p.steps[0], text));
	}
	plan_done(&p);
}

/* Two ways to the same desired state, side by side: built on the one before, and from nothing. */
struct two_ways {
	struct moving tables[2];
	struct node_health healths[2];
	bool health_changed, zone_changed;
	struct node node;
	struct liveness *liveness;
	struct readiness *readiness;
	struct drains *drains[2];
	struct ramps *ramps[2];
	struct desired *before;
	struct kernel_state *have;
	bool lags;          /* the kernel takes only a part of each plan */
	size_t n_shared[2]; /* by health_changed */
	size_t n_beside_zone;
};

/* Some nodes say something else about some port than before. */
static void change_ports(struct two_ways *w, int round)
{
	for (unsigned int n = pick(4); n > 0; n--) {
		struct vip_backend b =
			backend("10.0.0.5", (uint16_t)(31000 + pick(N_BACKENDS)), "10.0.0.5");

		say(w->readiness, 5 + pick(4), (uint64_t)round, &b, IPPROTO_TCP,
			(enum port_state)pick(PORT_AWAITED));
	}
}

static bool takes_connections(const struct service *svc)
{
	for (size_t i = 0; svc && i < svc->n_destinations; i++)
		if (svc->destinations[i].weight > 0)
			return true;
	return false;
}

/* Whatever is said about ports: a VIP that has backends without it has some with it. */
static void assert_none_lost(const struct desired_input *with, const struct desired *d)
{
	struct desired_input in = *with;
	struct kernel_state *nothing = kernel_state_new();
	struct desired *without;

	in.readiness = NULL;
	in.previous = NULL;
	in.have = nothing;
	in.drains = drains_new();
	in.ramps = ramps_new();
	without = desired_new(&in);
	for (size_t i = 0; i < without->want->n_services; i++) {
		const struct service *svc = without->want->services[i];

		assert_int_equal(takes_connections(svc),
			takes_connections(kernel_state_find(d->want, &svc->key)));
	}
	desired_free(without);
	kernel_state_free(nothing);
	drains_free(in.drains);
	ramps_free(in.ramps);
}

/* The keys of both; caller frees. */
static struct service_key *all_changed(
	struct two_ways *w, const struct vip_table_diff *diff, size_t *ret_n)
{
	size_t n = diff->n_added + diff->n_changed, n_ports;
	struct service_key *ports = readiness_take_changed(w->readiness, &n_ports);
	struct service_key *keys = xcalloc(n + n_ports, sizeof(*keys));

	if (n)
		memcpy(keys, diff->keys, n * sizeof(*keys));
	if (n_ports)
		memcpy(keys + n, ports, n_ports * sizeof(*keys));
	free(ports);
	*ret_n = n + n_ports;
	return keys;
}

static void change(struct two_ways *w, struct moving *m)
{
	for (unsigned int n = pick(4); n > 0; n--)
		change_vip(m, pick(N_VIPS));
	if (pick(8) == 0)
		m->agent_moved = !m->agent_moved;
	w->zone_changed = pick(6) == 0;
	m->in_b[pick(ARRAY_SIZE(m->in_b))] ^= w->zone_changed;
	make_table(m);
	w->health_changed = false;
	for (size_t i = 0; i < ARRAY_SIZE(w->healths); i++) {
		enum health before = w->healths[i].health;

		if (pick(6) == 0)
			w->healths[i].health = (enum health)pick(3);
		w->health_changed |= w->healths[i].health != before;
	}
	if (pick(10) == 0)
		w->node.own[0].bytes[3] = (uint8_t)(5 + pick(3));
}

/* A service that goes before it had a route lacks its marks for a moment. Nothing drains in it then. */
static bool owns_all(const struct kernel_state *have)
{
	for (size_t i = 0; i < have->n_services; i++)
		if (!kernel_state_owns(have, have->services[i]))
			return false;
	return true;
}

static void program(struct two_ways *w, const struct kernel_state *want)
{
	struct plan p = {0};
	size_t n;

	assert_int_equal(plan_make(&p, w->have, want, NULL), 0);
	n = w->lags ? pick(p.n_steps + 1) : p.n_steps;
	for (size_t i = 0; i < p.n_steps && (i < n || !owns_all(w->have)); i++)
		assert_int_equal(kernel_state_apply(w->have, &p.steps[i]), 0);
	plan_done(&p);
}

static void one_round(struct two_ways *w, int round)
{
	struct moving *old = &w->tables[round % 2], *new = &w->tables[(round + 1) % 2];
	struct vip_table_diff diff;
	struct desired_input in = {.node = &w->node,
		.healths = w->healths,
		.n_healths = ARRAY_SIZE(w->healths),
		.readiness = w->readiness,
		.have = w->have,
		.now = (nsec_t)round * NSEC_PER_SEC,
		.drain_timeout = 4 * NSEC_PER_SEC,
		/* Made from nothing, a ramp that has ended would go on from a lagging kernel's weights. */
		.slow_start = w->lags ? 0 : 5 * NSEC_PER_SEC};
	struct desired *d[2];
	struct service_key *changed;

	*new = *old;
	change(w, new);
	make_table(old);
	vip_table_diff(round ? &old->table : NULL, &new->table, &diff);
	in.table = &new->table;
	change_ports(w, round);
	readiness_set_table(w->readiness, &(struct readiness_table){.table = in.table}, in.now);
	readiness_set_healths(w->readiness, w->healths, ARRAY_SIZE(w->healths), in.now);
	readiness_tick(w->readiness, in.now);
	changed = all_changed(w, &diff, &in.n_changed);
	for (int i = 0; i < 2; i++) {
		in.drains = w->drains[i];
		in.ramps = w->ramps[i];
		in.previous = i == 0 && round > 0 ? w->before : NULL;
		in.wanted = in.previous ? in.previous->want : NULL;
		in.have = in.wanted && !w->lags ? in.wanted : w->have;
		in.changed = changed;
		in.same_names = diff.same_agents && !diff.other_names;
		in.same_routes = true;
		d[i] = desired_new(&in);
	}
	for (size_t i = 0; i < d[0]->want->n_services; i++) {
		const struct service *svc = d[0]->want->services[i];
		bool shared = round > 0 && kernel_state_find(w->before->want, &svc->key) == svc;

		w->n_shared[w->health_changed] += shared;
		w->n_beside_zone += shared && w->zone_changed;
	}
	assert_same_state(d[0]->want, d[1]->want);
	assert_same_state(d[1]->want, d[0]->want);
	assert_int_equal(d[0]->n_refused, d[1]->n_refused);
	assert_int_equal(d[0]->n_all_down, d[1]->n_all_down);
	assert_int_equal(d[0]->n_silent, d[1]->n_silent);
	for (size_t i = 0; i < d[0]->n_silent; i++)
		assert_int_equal(service_key_cmp(&d[0]->silent[i], &d[1]->silent[i]), 0);
	assert_memory_equal(d[0]->n_poor, d[1]->n_poor, sizeof(d[0]->n_poor));
	assert_int_equal(d[0]->drains_changed, d[1]->drains_changed);
	assert_int_equal(drains_count(w->drains[0]), drains_count(w->drains[1]));
	assert_int_equal(ramps_count(w->ramps[0]), ramps_count(w->ramps[1]));
	assert_none_lost(&in, d[1]);
	free(changed);
	vip_table_diff_done(&diff);
	program(w, d[0]->want);
	desired_free(w->before);
	w->before = d[0];
	desired_free(d[1]);
}

/* Nodes 5 to 8, which the agents are on; the first is this one. */
static void add_nodes(struct two_ways *w)
{
	static const struct health_options options = {.confirm = 1};

	w->liveness = liveness_new(&options);
	w->readiness = readiness_new(w->liveness, &w->node);
	for (uint8_t i = 5; i <= 8; i++) {
		struct overlay_node n = {.id = i, .status = GOSSIP_STATUS_UP, .n_addresses = 1};

		n.addresses[0] = addr("10.0.0.5");
		n.addresses[0].bytes[3] = i;
		liveness_node(w->liveness, &n, 0);
	}
}

static void test_sharing(void **state)
{
	size_t n_shared = 0, n_beside_health = 0, n_beside_zone = 0;
	unsigned int first = test_seed(1);

	for (unsigned int seed = first; seed < first + 40; seed++) {
		struct ip_addr own = addr("10.0.0.5");
		struct two_ways w = {.node = {.address = own, .n_own = 1, .own = &own},
			.healths = {{.agent = addr("10.0.0.7"), .health = HEALTH_UP},
				{.agent = addr("10.0.0.8"), .health = HEALTH_UP}},
			.drains = {drains_new(), drains_new()},
			.ramps = {ramps_new(), ramps_new()},
			.have = kernel_state_new(),
			.lags = seed % 2};

		print_message("# seed %u\n", seed);
		srandom(seed);
		add_nodes(&w);
		for (unsigned int i = 0; i < N_VIPS; i++)
			change_vip(&w.tables[0], i);
		for (int round = 0; round < 40; round++)
			one_round(&w, round);
		n_shared += w.n_shared[false];
		n_beside_health += w.n_shared[true];
		n_beside_zone += w.n_beside_zone;
		kernel_state_free(w.have);
		desired_free(w.before);
		readiness_free(w.readiness);
		liveness_free(w.liveness);
		for (int i = 0; i < 2; i++) {
			drains_free(w.drains[i]);
			ramps_free(w.ramps[i]);
		}
	}
	assert_true(n_shared > 1000);
	assert_true(n_beside_health > 100);
	assert_true(n_beside_zone > 100);
}

/* Two tasks that have listened for long. `turn` says which of the two tables is in force. */
struct pair {
	struct vip_backend backends[2][2];
	struct vip vips[2];
	struct vip_table tables[2];
	unsigned int turn;
	struct readiness *readiness;
	struct kernel_state *have;
};

/* The first `n_healthy` tasks pass their check from this second on. Returns whether both then have the same weight. */
static bool weigh_alike(struct pair *p, size_t n_healthy, nsec_t second)
{
	const nsec_t now = second * NSEC_PER_SEC;
	const unsigned int t = p->turn ^= 1;
	struct desired *d;

	for (uint16_t i = 0; i < 2; i++) {
		p->backends[t][i] = backend("10.0.0.5", 31000 + i, "10.0.0.5");
		p->backends[t][i].weight = i < n_healthy;
		p->backends[t][i].weight_reason = i < n_healthy ? WEIGHT_HEALTHY : WEIGHT_UNHEALTHY;
	}
	p->vips[t] = vip("1.2.3.4", 80, p->backends[t], 2);
	p->tables[t] = (struct vip_table){.n_vips = 1, .vips = &p->vips[t]};
	pass_time_until(p->readiness, now);
	readiness_set_table(p->readiness, &(struct readiness_table){.table = &p->tables[t]}, now);
	d = one_with(p->vips[t], "10.0.0.1",
		&(struct desired_input){.table = &p->tables[t], .readiness = p->readiness, .have = p->have,
			.now = now, .wall_us = wall_us(), .slow_start = 10 * NSEC_PER_SEC});
	kernel_state_free(p->have);
	p->have = STEAL(d->want);
	desired_free(d);
	return p->have->services[0]->destinations[0].weight == p->have->services[0]->destinations[1].weight;
}

static void test_tasks_that_become_healthy_together_share_alike(void **state)
{
	struct liveness *liveness = liveness_new(&(struct health_options){.confirm = 15 * NSEC_PER_SEC});
	const struct node node = {.address = addr("10.0.0.1")};
	struct pair p = {.readiness = readiness_new(liveness, &node)};

	weigh_alike(&p, 1, 100);
	assert_false(weigh_alike(&p, 2, 101)); /* the first task was healthy before vipd started */
	weigh_alike(&p, 0, 200);
	weigh_alike(&p, 1, 300);
	assert_true(weigh_alike(&p, 2, 301));
	weigh_alike(&p, 1, 400);
	assert_false(weigh_alike(&p, 2, 401));
	kernel_state_free(p.have);
	readiness_free(p.readiness);
	liveness_free(liveness);
}

/* A node with an empty kernel learns of one backend at 100 s, and of a second one at `second`, whose node says that it
 * has listened for `age` seconds. Returns whether both then have the same weight. */
static bool join_alike(nsec_t second, uint64_t age, bool is_joined)
{
	struct liveness *liveness = liveness_new(&(struct health_options){.confirm = 15 * NSEC_PER_SEC});
	const struct node node = {.address = addr("10.0.0.1")};
	struct pair p = {.readiness = readiness_new(liveness, &node)};
	struct overlay_node host = {.id = 5, .incarnation = 1, .status = GOSSIP_STATUS_UP, .n_addresses = 1};
	struct port_word words[2];
	uint8_t bytes[200];
	bool alike;

	host.addresses[0] = addr("10.0.0.5");
	(void)liveness_node(liveness, &host, NSEC_PER_SEC);
	for (uint16_t t = 0; t < 2; t++) {
		const nsec_t now = (t ? second : 100) * NSEC_PER_SEC;
		const struct vip_backend b = backend("10.0.0.5", 31000 + t, "10.0.0.5");
		const struct ports report = {.life = 1, .n = t + 1U, .words = words};
		struct desired *d;

		p.backends[0][t] = p.backends[1][t] = b;
		words[t] = (struct port_word){b.address, b.port, IPPROTO_TCP, .state = PORT_LISTENING,
			.task = listener_task(b.task), .since = wall_us() - (t ? age : 3600) * 1000000};
		p.vips[t] = vip("1.2.3.4", 80, p.backends[t], t + 1U);
		p.tables[t] = (struct vip_table){.n_vips = 1, .vips = &p.vips[t],
			.incomplete = is_joined ? 0 : TABLE_SERVICES};
		pass_time_until(p.readiness, now);
		readiness_set_table(p.readiness,
			&(struct readiness_table){.table = &p.tables[t], .have = &(struct kernel_state){0}}, now);
		assert_int_equal(readiness_set_document(p.readiness, 5, bytes,
			ports_encode(&report, bytes, sizeof(bytes)), now), 0);
		d = one_with(p.vips[t], "10.0.0.1",
			&(struct desired_input){.table = &p.tables[t], .readiness = p.readiness, .have = p.have,
				.now = now, .wall_us = wall_us(), .slow_start = 10 * NSEC_PER_SEC});
		kernel_state_free(p.have);
		p.have = STEAL(d->want);
		desired_free(d);
	}
	assert_true(p.have->services[0]->destinations[1].weight > 0);
	alike = p.have->services[0]->destinations[0].weight == p.have->services[0]->destinations[1].weight;
	kernel_state_free(p.have);
	readiness_free(p.readiness);
	liveness_free(liveness);
	return alike;
}

static void test_a_slow_join_gives_old_backends_no_slow_start(void **state)
{
	assert_true(join_alike(102, 3600, false));
	assert_true(join_alike(120, 3600, false));
	assert_false(join_alike(120, 1, false));    /* it is really new */
	assert_false(join_alike(120, 3600, true));  /* it was offered only now */
	assert_false(join_alike(200, 3600, false)); /* the first one has had many connections meanwhile */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_programs_vip),
		cmocka_unit_test(test_local_form_only_on_own_node),
		cmocka_unit_test(test_twins_take_greater_weight),
		cmocka_unit_test(test_refusals),
		cmocka_unit_test(test_masters_and_allowed),
		cmocka_unit_test(test_backends_that_are_refused),
		cmocka_unit_test(test_dead_nodes),
		cmocka_unit_test(test_a_withdrawn_primary_drains_until_another_takes_over),
		cmocka_unit_test(test_ports),
		cmocka_unit_test(test_sharing),
		cmocka_unit_test(test_tasks_that_become_healthy_together_share_alike),
		cmocka_unit_test(test_a_slow_join_gives_old_backends_no_slow_start),
	};

	return cmocka_run_group_tests_name("desired", tests, NULL, NULL);
}
