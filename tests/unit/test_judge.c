/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tests which backends of a VIP get new connections, given what is known about each. agent/readiness/rules.h has the
 * rules.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/readiness/judge.h"
#include "agent/readiness/news.h"
#include "agent/readiness/roles.h"

#define N 4

/* What is known of a backend. With all fields zero, its node reports that it works. */
struct known {
	enum port_state port;
	enum conduct conduct;
	bool strangers, unclear, halted, mapped;
	enum health health;
	enum reachability reach;
	uint64_t drained;
	bool forced, leaving;
	enum prefer nearness;
	enum role role;
	enum backend_state state; /* The backend's state before the other fields take effect. */
	/* The backend has been silent for so long that its open connections are to end. */
	bool cut;
	/* `port` comes from a test handshake; the backend's node has sent no report. */
	bool only_handshake;
	enum agent_word agent;
};

struct court {
	struct vip_backend backends[N];
	struct backend_options options[N];
	struct known known[N];
	struct judge_options settings;
	uint8_t family; /* The family of the VIP's address. */
	struct judgement *j;
};

static const struct known absent = {.health = HEALTH_DOWN, .state = BACKEND_ABSENT},
			  dead = {.health = HEALTH_CONFIRMED, .state = BACKEND_ABSENT, .cut = true},
			  unheard = {
				  PORT_UNKNOWN, .state = BACKEND_DOUBTED, .only_handshake = true};

static int setup(void **state)
{
	struct court *c = xcalloc(1, sizeof(*c));

	for (size_t i = 0; i < N; i++)
		c->backends[i] = (struct vip_backend){
			.weight = 1, .checked = true, .options = &c->options[i]};
	*state = c;
	return 0;
}

static int teardown(void **state)
{
	struct court *c = *state;

	free(c->j);
	free(c);
	return 0;
}

static struct evidence evidence_of(const struct court *c, size_t i)
{
	const struct known *k = &c->known[i];
	const struct port_word word = {.state = k->port,
		.conduct = k->conduct,
		.queue = k->halted ? QUEUE_HALTED : QUEUE_TIMED,
		.strangers = k->strangers,
		.unclear = k->unclear,
		.agent = k->agent,
		.mapped = k->mapped};
	const struct detections d = {&c->backends[i], k->only_handshake ? NULL : &word,
		k->only_handshake ? &word : NULL, k->reach, k->health};
	struct evidence e = {.record = {.state = k->state, .cut = k->cut},
		.drained = k->drained,
		.forced = k->forced,
		.leaving = k->leaving,
		.nearness = k->nearness,
		.role = k->role};

	news_update(&(struct port_memory){0}, &d, &c->settings, &e, NSEC_PER_SEC);
	return e;
}

/* Runs judge_vip() on one backend for each character of `wanted`. The character is the expected weight, or "x" if
 * the backend also loses its open connections. */
static void expect(struct court *c, const char *wanted)
{
	const struct vip vip = {.key = {.address.family = c->family, .protocol = IPPROTO_UDP},
		.n_backends = strlen(wanted),
		.backends = c->backends};
	struct evidence evidence[N];
	char got[N + 1] = "";

	for (size_t i = 0; i < N; i++)
		evidence[i] = evidence_of(c, i);
	free(c->j);
	c->j = judge_vip(&vip, evidence, &c->settings);
	for (size_t i = 0; i < vip.n_backends; i++) {
		const struct ruling *r = &c->j->backends[i];

		got[i] = (char)(r->cut ? 'x' : '0' + r->weight);
		assert_int_equal(r->weight == 0, r->reasons != 0);
		assert_int_equal(r->reasons & r->waived, 0);
		assert_false(r->weight && r->out);
	}
	assert_string_equal(got, wanted);
}

/* ---- how backends are ranked ---- */

static void test_a_backend_has_all_its_reasons(void **state)
{
	struct court *c = *state;

	c->backends[0].weight_reason = WEIGHT_KILLING;
	c->known[0] = (struct known){PORT_STOPPED, .health = HEALTH_DOWN, .drained = 5};
	c->known[1] = dead;
	c->backends[2].refused = REFUSAL_OTHER_FRAMEWORK;
	expect(c, "0x01");
	assert_int_equal(c->j->backends[0].reasons,
		REASON_TASK | REASON_HOST_DOWN | REASON_STOPPED | REASON_DRAINED);
	assert_int_equal(c->j->backends[1].reasons, REASON_HOST_DEAD);
	assert_int_equal(c->j->backends[2].reasons, REASON_REFUSED);
	assert_false(c->j->all_down || c->j->silent);
	/* The backend has not been silent for long enough to lose its connections. */
	c->known[1].cut = false;
	expect(c, "0001");
	assert_int_equal(c->j->backends[1].reasons, REASON_HOST_DOWN);
}

static void test_weights(void **state)
{
	struct court *c = *state;

	c->options[0].weight = 2;
	c->options[1].weight = 7;
	expect(c, "271");
	c->backends[1].weight_reason = WEIGHT_KILLING;
	expect(c, "201");
	/* A task that is being killed also loses its sticky clients and UDP flows (`out`). */
	assert_true(c->j->backends[1].out);
	c->backends[1].weight_reason = WEIGHT_NO_RESULT;
	expect(c, "201");
	/* A backend without a check result keeps its UDP flows, which may date from before a restart of vipd. */
	assert_false(c->j->backends[1].out);
}

static void test_the_agent_overrules_only_the_masters_health(void **state)
{
	struct court *c = *state;

	for (size_t i = 0; i < 4; i++) {
		c->backends[i].weight_reason = WEIGHT_UNHEALTHY;
		c->known[i] = (struct known){PORT_LISTENING, .agent = AGENT_PASSES};
	}
	c->backends[1].weight_reason = WEIGHT_KILLING;
	c->backends[2].by_marathon = true;
	c->known[3].agent = AGENT_RUNS;
	expect(c, "1000");
	assert_true(c->j->backends[2].out && c->j->backends[3].out);
	c->backends[0].weight_reason = WEIGHT_HEALTHY;
	c->known[0].agent = AGENT_FAILS;
	expect(c, "0000");
	/* The backend keeps its UDP flows, because no better backend could take them. */
	assert_false(c->j->backends[0].out);
}

static void test_each_backend_gives_way_to_all_before_it(void **state)
{
	const struct known order[] = {{0}, {PORT_FULL}, unheard, {.health = HEALTH_SILENT},
		{.drained = 9}, {.drained = 5}, {.drained = 20, .leaving = true},
		{PORT_LISTENING, .state = BACKEND_CLOSED, .only_handshake = true},
		{PORT_LISTENING, .state = BACKEND_CLOSED, .only_handshake = true, .drained = 5},
		{PORT_UNHEALTHY}, {PORT_UNKNOWN, .state = BACKEND_ABSENT, .only_handshake = true},
		absent, {PORT_STOPPED}, {PORT_STOPPED, .drained = 5}};
	struct court *c = *state;

	for (size_t better = 0; better < ARRAY_SIZE(order); better++)
		for (size_t worse = better; worse < ARRAY_SIZE(order); worse++) {
			c->known[0] = order[worse];
			c->known[1] = order[better];
			expect(c, worse == better ? "11" : "01");
			assert_int_equal(c->j->backends[0].out, worse != better && worse >= 4);
		}
}

static void test_some_backends_get_nothing_even_as_the_last(void **state)
{
	struct court *c = *state;

	c->known[0] = (struct known){.drained = 6, .forced = true};
	c->known[1].mapped = true;
	c->backends[2].weight_reason = WEIGHT_KILLING;
	c->backends[3].refused = REFUSAL_OTHER_FRAMEWORK;
	expect(c, "0000");
	c->known[1] = (struct known){.drained = 5};
	expect(c, "0100");
	assert_int_equal(c->j->backends[1].waived, REASON_DRAINED);
}

static void test_clients_wait_for_a_dead_host_while_the_others_refuse(void **state)
{
	struct court *c = *state;

	c->known[0] = dead;
	c->known[1].port = PORT_STOPPED;
	expect(c, "x01");
	expect(c, "10");
	/* `silent` makes DNS prefer the VIP of the other address family. */
	assert_true(c->j->silent);
	assert_false(c->j->all_down);
	c->known[1] = (struct known){PORT_STOPPED, .health = HEALTH_DOWN, .state = BACKEND_CLOSED};
	expect(c, "10");
	assert_int_equal(c->j->backends[0].waived, REASON_HOST_DEAD);
	assert_true(c->j->all_down && !c->j->silent);
	expect(c, "");
	assert_false(c->j->all_down);
}

static void test_a_vip_is_silent_if_all_refuse(void **state)
{
	struct court *c = *state;

	c->known[0].port = PORT_NOT_YET;
	c->known[1].port = PORT_UNHEALTHY;
	expect(c, "01");
	assert_false(c->j->silent);
	expect(c, "1");
	assert_true(c->j->silent);
}

static void test_the_prospect_is_that_of_the_best_backend(void **state)
{
	const struct known makeshift[] = {
		{.drained = 5}, {PORT_UNHEALTHY}, absent, {.health = HEALTH_SILENT}};
	struct court *c = *state;

	for (size_t i = 0; i < ARRAY_SIZE(makeshift); i++) {
		c->known[0] = makeshift[i];
		expect(c, "01");
		assert_int_equal(c->j->prospect, PROSPECT_GOOD);
		expect(c, "1");
		assert_int_equal(c->j->prospect, PROSPECT_MAKESHIFT);
	}
	/* With affinity, clients wait for a silent host instead of moving. */
	c->options[0].affinity = true;
	expect(c, "1");
	assert_int_equal(c->j->prospect, PROSPECT_GOOD);
	c->known[0] = unheard;
	expect(c, "1");
	assert_int_equal(c->j->prospect, PROSPECT_AWAITED);
}

/* ---- settings ---- */

static void test_ports_can_be_ignored(void **state)
{
	struct court *c = *state;

	c->settings.ports_ignored = true;
	c->known[0].port = PORT_STOPPED;
	c->known[1].drained = 5;
	c->known[2] = unheard;
	expect(c, "1011");
	assert_int_equal(c->j->backends[0].waived, REASON_STOPPED);
}

static void test_failures_can_be_reported_only_or_ignored(void **state)
{
	static const struct known failures[] = {{.reach = UNREACHABLE_FOR_CLIENTS},
		{.conduct = CONDUCT_STUCK}, {.conduct = CONDUCT_STUCK, .halted = true},
		{.unclear = true}};
	struct court *c = *state;

	for (size_t i = 0; i < ARRAY_SIZE(failures); i++) {
		c->known[0] = failures[i];
		c->settings.eject = EJECT_YES;
		expect(c, "01");
		c->settings.eject = EJECT_REPORT;
		expect(c, "11");
		assert_int_not_equal(c->j->backends[0].waived, 0);
		c->settings.eject = EJECT_NO;
		expect(c, "11");
		assert_int_equal(c->j->backends[0].waived, 0);
	}
}

/* ---- outliers ---- */

static void test_a_failing_backend_leaves_only_for_a_better_one(void **state)
{
	static const struct {
		enum conduct own, other;
		const char *weights;
		uint32_t waived;
	} cases[] = {
		{CONDUCT_UNANSWERED, CONDUCT_ANSWERS, "01"},
		{CONDUCT_UNANSWERED, CONDUCT_DOUBTFUL, "11", REASON_UNANSWERED},
		{CONDUCT_UNANSWERED, CONDUCT_UNANSWERED, "11", REASON_UNANSWERED},
		{CONDUCT_MUTE, CONDUCT_ANSWERS, "01"},
		{CONDUCT_MUTE, CONDUCT_UNKNOWN, "11"},
		{CONDUCT_RESETS, CONDUCT_ANSWERS, "01"},
		{CONDUCT_RESETS, CONDUCT_RESETS, "11"},
		{CONDUCT_STUCK, CONDUCT_UNKNOWN, "01"},
		{CONDUCT_STUCK, CONDUCT_DOUBTFUL, "11", REASON_QUEUE_STUCK},
	};
	struct court *c = *state;

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		c->known[0].conduct = cases[i].own;
		c->known[1].conduct = cases[i].other;
		expect(c, cases[i].weights);
		assert_int_equal(c->j->backends[0].waived, cases[i].waived);
	}
	c->known[0].conduct = CONDUCT_UNANSWERED;
	c->known[1] = (struct known){.conduct = CONDUCT_ANSWERS, .drained = 5};
	expect(c, "10");
	c->known[1] = (struct known){.conduct = CONDUCT_ANSWERS, .reach = UNREACHABLE_FOR_CLIENTS};
	expect(c, "10");
}

static void test_at_most_half_are_outliers(void **state)
{
	struct court *c = *state;

	c->known[0].conduct = CONDUCT_ANSWERS;
	c->known[1].conduct = c->known[2].conduct = CONDUCT_STUCK;
	c->known[3].conduct = CONDUCT_UNANSWERED;
	expect(c, "1001");
	assert_int_equal(c->j->backends[3].waived, REASON_UNANSWERED);
	expect(c, "101");
	c->known[1].port = PORT_STOPPED;
	expect(c, "1001");
	/* At most half of the backends are left out for failing. That limit does not apply to unreachable ones, which
	 * would take no load off the others. */
	for (size_t i = 1; i < N; i++)
		c->known[i] = (struct known){.reach = UNREACHABLE_FOR_HANDSHAKES};
	expect(c, "1000");
}

static void test_an_unclear_check_gives_way_only_to_a_backend_beyond_doubt(void **state)
{
	const struct known doubts[] = {{.unclear = true}, {.conduct = CONDUCT_DOUBTFUL},
		{.conduct = CONDUCT_MUTE}, {.conduct = CONDUCT_STUCK}, {PORT_FULL},
		{.reach = UNREACHABLE_FOR_HANDSHAKES}, {.health = HEALTH_SILENT}, {.drained = 5}};
	struct court *c = *state;

	c->known[0] = (struct known){.unclear = true, .conduct = CONDUCT_ANSWERS};
	for (size_t i = 0; i < ARRAY_SIZE(doubts); i++) {
		c->known[1] = doubts[i];
		expect(c, i < 2 ? "11" : "10");
	}
	/* At most half of the backends are left out, and one that resets connections is left out before one whose
	 * health check has no clear result. */
	c->known[1] = (struct known){.conduct = CONDUCT_RESETS};
	expect(c, "101");
	expect(c, "0011");
	c->known[1] = c->known[2] = c->known[0];
	expect(c, "0011");
}

static void test_strangers_count_only_if_another_backend_serves_them(void **state)
{
	struct court *c = *state;

	c->known[0] = (struct known){.conduct = CONDUCT_UNANSWERED, .strangers = true};
	c->known[1].conduct = CONDUCT_ANSWERS;
	expect(c, "01");
	c->known[1].strangers = true;
	expect(c, "11");
	c->known[0].strangers = false;
	expect(c, "01");
}

/* ---- options ---- */

static const struct known weak[] = {
	{.conduct = CONDUCT_UNANSWERED},
	{.conduct = CONDUCT_MUTE},
	{.conduct = CONDUCT_RESETS},
	{.conduct = CONDUCT_STUCK},
	{.port = PORT_FULL},
	{.unclear = true},
	{.port = PORT_FULL, .conduct = CONDUCT_STUCK, .reach = UNREACHABLE_FOR_CLIENTS},
	{.reach = UNREACHABLE_FOR_HANDSHAKES},
	{.reach = UNREACHABLE_FOR_CLIENTS},
	{.health = HEALTH_SILENT},
	{.health = HEALTH_HELD},
	{PORT_UNKNOWN, .state = BACKEND_DOUBTED, .only_handshake = true},
	{PORT_FULL, .only_handshake = true},
};

static const struct known out[] = {
	{.conduct = CONDUCT_STUCK, .halted = true},
	{.port = PORT_FULL, .halted = true},
	{.reach = UNREACHABLE_FOR_CLIENTS, .state = BACKEND_ABSENT},
	{.port = PORT_UNHEALTHY},
	{.port = PORT_STOPPED},
	{.port = PORT_STOPPED, .reach = UNREACHABLE_FOR_CLIENTS},
	{.health = HEALTH_DOWN, .state = BACKEND_ABSENT},
	{.drained = 5},
};

/* Checks that a weak sign of trouble at backend 0 leaves the weights `at_rest`, and that backend 1 takes over once
 * backend 0 has clearly failed or is drained. The caller has set the option under test. */
static void expect_no_move_unless_out(struct court *c, const char *at_rest)
{
	c->known[1].conduct = CONDUCT_ANSWERS;
	for (size_t i = 0; i < ARRAY_SIZE(weak); i++) {
		c->known[0] = weak[i];
		expect(c, at_rest);
		assert_int_equal(!c->j->backends[0].waived, weak[i].health == HEALTH_HELD);
	}
	for (size_t i = 0; i < ARRAY_SIZE(out) * 3; i++) {
		c->known[0] = out[i / 3];
		c->known[1].conduct = (enum conduct[]){
			CONDUCT_ANSWERS, CONDUCT_DOUBTFUL, CONDUCT_UNANSWERED}[i % 3];
		expect(c, "01");
	}
}

static void test_a_backup_takes_over_only_from_a_backend_that_is_out(void **state)
{
	struct court *c = *state;

	c->options[1].backup = true;
	expect_no_move_unless_out(c, "10");
	c->known[0] = c->known[1] = absent;
	expect(c, "10");
	assert_int_equal(c->j->backends[1].reasons, REASON_BACKUP | REASON_HOST_DOWN);
}

static void test_sticky_clients_leave_only_a_backend_that_is_out(void **state)
{
	struct court *c = *state;

	c->options[1].affinity = true;
	expect_no_move_unless_out(c, "11");
}

static void test_a_backup_is_no_measure(void **state)
{
	struct court *c = *state;

	c->options[2].backup = c->options[3].backup = true;
	c->known[2].conduct = c->known[3].conduct = CONDUCT_ANSWERS;
	c->known[0].conduct = CONDUCT_UNANSWERED;
	c->known[1].conduct = CONDUCT_DOUBTFUL;
	expect(c, "1100");
	c->known[1].conduct = CONDUCT_ANSWERS;
	expect(c, "0100");
	/* Once the backups have taken over, they get all connections, and are compared with each other. */
	c->known[0] = c->known[1] = absent;
	expect(c, "0011");
	c->known[2].conduct = CONDUCT_UNANSWERED;
	expect(c, "0001");
}

static void test_near_backends_are_preferred(void **state)
{
	struct court *c = *state;

	c->known[0].nearness = PREFER_HOST;
	c->known[1].nearness = PREFER_ZONE;
	for (size_t i = 0; i < N; i++)
		c->options[i].prefer = PREFER_HOST;
	expect(c, "100");
	assert_true(c->j->backends[1].reasons == REASON_FAR && c->j->backends[1].out);
	c->options[0].backup = true;
	expect(c, "011");
	c->options[0].backup = false;
	c->options[2].prefer = PREFER_ZONE;
	expect(c, "110");
	assert_string_equal(
		vip_options_of(&(struct vip){.n_backends = 3, .backends = c->backends}).disputed,
		"prefer");
	c->known[0].port = c->known[1].port = PORT_STOPPED;
	expect(c, "001");
}

static void test_far_backends_are_equals(void **state)
{
	struct court *c = *state;

	c->options[0].prefer = c->options[1].prefer = PREFER_HOST;
	c->known[1].conduct = CONDUCT_ANSWERS;
	for (size_t i = 0; i < ARRAY_SIZE(weak) * 2; i++) {
		c->options[0].affinity = i % 2;
		c->known[0] = weak[i / 2];
		c->known[0].nearness = PREFER_HOST;
		expect(c, i % 2 ? "10" : "01");
	}
	c->options[0].affinity = false;
	c->known[0] = (struct known){.unclear = true, .nearness = PREFER_HOST};
	c->known[1] = (struct known){.unclear = true};
	expect(c, "10");
	/* The far backend 1 has had no clients, so it cannot show yet that it does better than the failing near backend
	 * 0. So both get connections. */
	c->known[0].conduct = CONDUCT_UNANSWERED;
	c->known[2].nearness = PREFER_HOST;
	c->options[2] = (struct backend_options){.prefer = PREFER_HOST, .backup = true};
	expect(c, "110");
}

static void test_a_refused_backend_has_no_say(void **state)
{
	struct court *c = *state;

	c->options[0] = (struct backend_options){.primary = true, .affinity = true};
	c->backends[0].refused = REFUSAL_OTHER_FRAMEWORK;
	expect(c, "011");
	assert_false(c->j->sticky);
	c->options[1].affinity = true;
	expect(c, "011");
	assert_true(c->j->sticky);
}

static void test_a_backend_elsewhere_goes_by_the_table(void **state)
{
	const struct backend_notes orphaned = {.orphaned = true};
	struct court *c = *state;

	c->options[0].elsewhere = true;
	c->known[0] = (struct known){PORT_STOPPED, .health = HEALTH_CONFIRMED};
	expect(c, "11");
	c->backends[0].failing = true;
	expect(c, "01");
	c->backends[0].failing = false;
	c->backends[0].notes = &orphaned;
	expect(c, "01");
	assert_int_equal(c->j->backends[0].reasons, REASON_HOST_DOWN);
}

/* ---- primaries ---- */

/* Gives backends the option `primary`, and a role for each letter. P (primary), R (a rival that also runs as a primary)
 * and T (tied with another for that role) pass their checks; w (waiting) and s (standby) do not. */
static void set_roles(struct court *c, const char *letters)
{
	static const char all[] = "wPsRT";

	for (size_t i = 0; letters[i]; i++) {
		bool passes = letters[i] < 'a';

		c->options[i].primary = true;
		c->backends[i].failing = !passes;
		c->known[i].port = passes ? PORT_LISTENING : PORT_UNHEALTHY;
		c->known[i].role = (enum role)(strchr(all, letters[i]) - all);
	}
}

static void test_clients_wait_for_a_primary_on_a_silent_host(void **state)
{
	static const enum health healths[] = {
		HEALTH_UP, HEALTH_SILENT, HEALTH_DOWN, HEALTH_CONFIRMED, HEALTH_HELD};
	struct court *c = *state;

	set_roles(c, "PsR");
	for (size_t i = 0; i < ARRAY_SIZE(healths); i++) {
		c->known[0].health = healths[i];
		expect(c, "1xx");
		assert_int_equal(c->j->backends[1].reasons, REASON_STANDBY);
		assert_int_equal(c->j->backends[2].reasons, REASON_RIVAL);
	}
	/* This node has started while the primary's host was down, so it has no report about the port. */
	c->known[0] = (struct known){PORT_AWAITED, .health = HEALTH_DOWN, .role = ROLE_PRIMARY};
	expect(c, "1xx");
	c->known[0].health = HEALTH_UP;
	expect(c, "0xx");
}

static void test_a_failed_check_alone_cuts_nothing(void **state)
{
	struct court *c = *state;

	set_roles(c, "wss");
	expect(c, "0xx");
	/* A backend briefly has no check result after its host was down. */
	c->backends[0].weight_reason = WEIGHT_NO_RESULT;
	expect(c, "0xx");
	c->settings.ports_ignored = true;
	expect(c, "0xx");
	c->known[0].drained = 5;
	expect(c, "0xx");
	c->known[0].forced = true;
	expect(c, "xxx");
}

static void test_a_server_that_passes_waits_for_its_role(void **state)
{
	struct court *c = *state;

	set_roles(c, "Pww");
	c->known[0].role = ROLE_WAITING;
	expect(c, "000");
	set_roles(c, "TTs");
	expect(c, "xxx");
}

static void test_the_primary_stays_in_small_troubles(void **state)
{
	struct court *c = *state;

	set_roles(c, "Pss");
	for (size_t i = 0; i < ARRAY_SIZE(weak); i++) {
		c->known[0] = weak[i];
		c->known[0].role = ROLE_PRIMARY;
		c->known[0].drained = 5;
		expect(c, "1xx");
	}
}

static void test_a_spare_address_is_left_to_nodes_without_ipv4(void **state)
{
	static const struct backend_notes spare = {.is_ipv6_spare = true};
	struct court *c = *state;

	c->family = AF_INET6;
	c->backends[0].notes = &spare;
	expect(c, "11");
	c->settings.has_ipv4 = true;
	expect(c, "01");
	assert_false(c->j->silent || c->j->backends[0].out);
	assert_int_equal(c->j->prospect, PROSPECT_MAKESHIFT);
	/* Neither a backup nor a standby takes the place of a backend that works by IPv4. */
	c->options[1].backup = true;
	expect(c, "00");
	assert_true(c->j->silent);
	set_roles(c, "Ps");
	expect(c, "0x");
	assert_true(c->j->silent);
	c->family = AF_INET;
	expect(c, "1x");
}

/* A VIP that cannot lead to the primary is marked `silent`, so that DNS sends clients to the other address family. */
static void test_a_family_without_the_primary_is_silent(void **state)
{
	struct court *c = *state;

	set_roles(c, "sss");
	expect(c, "xxx");
	assert_true(c->j->silent);
	set_roles(c, "wss");
	expect(c, "0xx");
	assert_false(c->j->silent);
	c->known[0].port = PORT_STOPPED;
	expect(c, "0xx");
	assert_true(c->j->silent);
}

static void test_a_backend_without_the_option_is_no_primary(void **state)
{
	struct court *c = *state;

	set_roles(c, "sPP");
	c->options[2].primary = false;
	expect(c, "x1x");
	/* The option `primary` is being rolled out, and so far only the standbys' service files have it. */
	set_roles(c, "wwP");
	c->options[2].primary = false;
	expect(c, "000");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_a_backend_has_all_its_reasons),
		TEST(test_weights),
		TEST(test_the_agent_overrules_only_the_masters_health),
		TEST(test_each_backend_gives_way_to_all_before_it),
		TEST(test_some_backends_get_nothing_even_as_the_last),
		TEST(test_clients_wait_for_a_dead_host_while_the_others_refuse),
		TEST(test_a_vip_is_silent_if_all_refuse),
		TEST(test_the_prospect_is_that_of_the_best_backend),
		TEST(test_ports_can_be_ignored),
		TEST(test_failures_can_be_reported_only_or_ignored),
		TEST(test_a_failing_backend_leaves_only_for_a_better_one),
		TEST(test_at_most_half_are_outliers),
		TEST(test_an_unclear_check_gives_way_only_to_a_backend_beyond_doubt),
		TEST(test_strangers_count_only_if_another_backend_serves_them),
		TEST(test_a_backup_takes_over_only_from_a_backend_that_is_out),
		TEST(test_sticky_clients_leave_only_a_backend_that_is_out),
		TEST(test_a_backup_is_no_measure),
		TEST(test_near_backends_are_preferred),
		TEST(test_far_backends_are_equals),
		TEST(test_a_refused_backend_has_no_say),
		TEST(test_a_backend_elsewhere_goes_by_the_table),
		TEST(test_clients_wait_for_a_primary_on_a_silent_host),
		TEST(test_a_failed_check_alone_cuts_nothing),
		TEST(test_a_server_that_passes_waits_for_its_role),
		TEST(test_the_primary_stays_in_small_troubles),
		TEST(test_a_spare_address_is_left_to_nodes_without_ipv4),
		TEST(test_a_family_without_the_primary_is_silent),
		TEST(test_a_backend_without_the_option_is_no_primary),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
