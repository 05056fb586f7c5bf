/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Who has an address: each rule by itself, then documents with whatever labels, one after the other, through new
 * publishers and restarts of the whole cluster.
 */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "agent/base/util.h"
#include "agent/sources/mesos/offer.h"
#include "agent/table/names.h"
#include "agent/table/owners.h"
#include "agent/table/ownership.h"
#include "agent/table/store.h"
#include "mesos_help.h"
#include "tests/lib/seed.h"

#define NOW 1000000

static struct ip_addr ip(const char *text)
{
	struct ip_addr a;

	if (ip_addr_parse(text, &a) < 0)
		fail_msg("%s", text);
	return a;
}

static struct owner_claim to_ip(const char *address, const char *framework, const char *id)
{
	return (struct owner_claim){
		.framework = framework, .framework_id = id, .address = ip(address)};
}

static struct owner_claim to_name(const char *name, const char *framework)
{
	return (struct owner_claim){.name = name,
		.framework = framework,
		.framework_id = "id",
		.address.family = AF_INET};
}

struct world {
	struct owners_input in;
	struct ip_addr nodes[2], backends[1];
	size_t n_left;
	struct vip_owner *left;
};

static void setup(struct world *w)
{
	*w = (struct world){.nodes = {ip("10.0.0.1"), ip("11.0.0.7")}, .backends = {ip("9.0.0.1")}};
	w->in = (struct owners_input){.range4 = names_default_range(AF_INET),
		.range6 = names_default_range(AF_INET6),
		.nodes = w->nodes,
		.n_nodes = 2,
		.backends = w->backends,
		.n_backends = 1,
		.now = NOW,
		.arena = arena_new()};
}

static void decide(struct world *w, struct owner_claim *claims, size_t n,
	const struct vip_owner *before, size_t n_before)
{
	w->in.claims = claims;
	w->in.n_claims = n;
	w->in.previous = before;
	w->in.n_previous = n_before;
	w->left = owners(&w->in, &w->n_left);
}

static void assert_address(const struct owner_claim *c, const char *text)
{
	char buf[IP_ADDR_STRLEN];

	assert_int_equal(c->refused, REFUSAL_NONE);
	assert_string_equal(ip_addr_format(&c->address, buf), text);
}

/* ---- IP VIPs ---- */

static void test_what_nobody_may_have(void **state)
{
	struct owner_claim c[] = {to_ip("10.0.0.1", "a", "1"), to_ip("11.0.0.9", "a", "1"),
		to_ip("9.0.0.1", "a", "1"), to_ip("1.2.3.4", "a", "1"),
		to_ip("fd01:c::1", "a", "1")};
	/* Not even who had it, if a node has it now. */
	struct vip_owner before[] = {{ip("10.0.0.1"), NULL, "a", "1", 0}};
	struct world w;

	setup(&w);
	decide(&w, c, ARRAY_SIZE(c), before, 1);
	assert_int_equal(c[0].refused, REFUSAL_OWN_ADDRESS);
	assert_int_equal(c[1].refused, REFUSAL_NAMED_RANGE);
	assert_int_equal(c[2].refused, REFUSAL_BACKEND);
	assert_int_equal(c[3].refused, REFUSAL_NONE);
	assert_int_equal(c[4].refused, REFUSAL_NAMED_RANGE);
	assert_int_equal(w.n_left, 0);
	arena_free(w.in.arena);
}

/* Also where it would not get it now. */
static void test_who_had_it_keeps_it(void **state)
{
	static const char *const addresses[] = {"1.2.3.4", "9.0.0.1", "11.0.0.9"};

	for (size_t i = 0; i < ARRAY_SIZE(addresses); i++) {
		struct owner_claim c[] = {
			to_ip(addresses[i], "thief", "0"), to_ip(addresses[i], "honest", "5")};
		struct vip_owner before[] = {{ip(addresses[i]), NULL, "honest", "5", 0}};
		struct world w;

		setup(&w);
		decide(&w, c, 2, before, 1);
		assert_int_equal(c[0].refused, REFUSAL_OTHER_FRAMEWORK);
		assert_int_equal(c[1].refused, REFUSAL_NONE);
		assert_int_equal(w.n_left, 0);
		arena_free(w.in.arena);
	}
}

/* A redeployment, a fail-over, a cluster that starts: its tasks are gone, and come back. */
static void test_an_address_is_kept_for_a_while(void **state)
{
	struct owner_claim thief = to_ip("1.2.3.4", "thief", "0");
	struct owner_claim both[] = {thief, to_ip("1.2.3.4", "honest", "7")};
	struct vip_owner before[] = {{ip("1.2.3.4"), NULL, "honest", "5", 0}};
	struct world w;

	setup(&w);
	decide(&w, &thief, 1, before, 1);
	assert_int_equal(thief.refused, REFUSAL_RESERVED);
	assert_int_equal(w.n_left, 1);
	assert_int_equal(w.left[0].left, NOW);
	w.in.now = NOW + OWNERS_KEPT;
	decide(&w, &thief, 1, w.left, 1);
	assert_int_equal(thief.refused, REFUSAL_RESERVED);
	assert_int_equal(w.left[0].left, NOW); /* not from anew */
	/* It has registered anew, under another id. */
	decide(&w, both, 2, w.left, 1);
	assert_int_equal(both[0].refused, REFUSAL_OTHER_FRAMEWORK);
	assert_int_equal(both[1].refused, REFUSAL_NONE);
	w.in.now++;
	before[0].left = NOW;
	decide(&w, &thief, 1, before, 1);
	assert_int_equal(thief.refused, REFUSAL_NONE);
	assert_int_equal(w.n_left, 0);
	arena_free(w.in.arena);
}

/* Someone has made new VIPs all the time: that costs others nothing. */
static void test_not_too_many_addresses_are_kept(void **state)
{
	size_t n = OWNERS_KEPT_FRAMEWORK_MAX + 10, n_honest = 0;
	struct vip_owner *before = xcalloc(n, sizeof(*before));
	struct world w;

	for (size_t i = 0; i < n; i++)
		before[i] = (struct vip_owner){
			.address = {AF_INET,
				{1, (uint8_t)(i >> 16), (uint8_t)(i >> 8), (uint8_t)i}},
			.framework = "x",
			.framework_id = i < n - 5 ? "greedy" : "honest",
			.left = NOW};
	setup(&w);
	decide(&w, NULL, 0, before, n);
	assert_int_equal(w.n_left, OWNERS_KEPT_FRAMEWORK_MAX + 5);
	for (size_t i = 0; i < w.n_left; i++)
		n_honest += strcmp(w.left[i].framework_id, "honest") == 0;
	assert_int_equal(n_honest, 5);
	arena_free(w.in.arena);
	free(before);
}

/* Two that come at once: one of them, the same whoever is asked, and no name or id is always the luckier. */
static void test_who_does_not_know_the_key_cannot_aim(void **state)
{
	unsigned int n_first = 0;
	struct world w;

	setup(&w);
	for (uint8_t i = 0; i < 64; i++) {
		struct owner_claim c[] = {to_ip("1.2.3.4", "a", "0"), to_ip("1.2.3.4", "b", "1")};
		struct owner_claim again[] = {c[1], c[0]};

		w.in.key[0] = i;
		decide(&w, c, 2, NULL, 0);
		decide(&w, again, 2, NULL, 0);
		assert_int_equal(!c[0].refused + !c[1].refused, 1);
		assert_int_equal(c[0].refused, again[1].refused);
		n_first += !c[0].refused;
	}
	assert_in_range(n_first, 12, 52);
	arena_free(w.in.arena);
}

/* ---- names ---- */

static void test_names_are_at_home(void **state)
{
	struct owner_claim c[] = {
		to_name("redis.marathon", "marathon"), to_ip("11.202.66.36", "thief", "0")};
	struct world w;

	setup(&w);
	decide(&w, c, 2, NULL, 0);
	assert_address(&c[0], "11.202.66.36");
	assert_int_equal(c[1].refused, REFUSAL_NAMED_RANGE);
	arena_free(w.in.arena);
}

/* Who is there keeps the address, whatever else has the same home. Only in a small range are such names easily made. */
static void test_a_name_with_the_same_home_takes_the_next(void **state)
{
	struct owner_claim c[] = {
		to_name("aaa.thief", "thief"), to_name("redis.marathon", "marathon")};
	struct vip_owner before[] = {{ip("11.0.0.5"), "redis.marathon", "marathon", "id", 0}};
	struct world w;

	setup(&w);
	w.in.range4 = (struct address_range){ip("11.0.0.5"), ip("11.0.0.8")};
	decide(&w, c, 2, before, 1);
	assert_address(&c[1], "11.0.0.5");
	assert_address(&c[0], "11.0.0.6"); /* .7 is a node's, and the last is no one's home */
	before[0].left = NOW;              /* it has no tasks at the moment */
	decide(&w, c, 1, before, 1);
	assert_address(&c[0], "11.0.0.6");
	assert_int_equal(w.n_left, 1);
	arena_free(w.in.arena);
}

static void test_a_name_belongs_to_the_exact_framework(void **state)
{
	static const char name[] = "redis.marathon";
	struct vip_owner before[] = {{ip("11.202.66.36"), name, "Marathon!", "id", 0}};

	for (int was_first = 0; was_first < 2; was_first++) {
		struct owner_claim c[] = {to_name(name, "Marathon!"), to_name(name, "marathon"),
			to_name(name, "MARATHON"), to_name("web.marathon", "Marathon!")};
		int owner = was_first ? 0 : 1;
		struct world w;

		setup(&w);
		decide(&w, c, 4, before, (size_t)was_first);
		assert_string_equal(c[owner].name, name);
		assert_address(&c[owner], "11.202.66.36");
		assert_string_equal(c[3].name, "web.marathon"); /* nobody else wants it */
		for (int i = 0; i < 3; i++) {
			if (i == owner)
				continue;
			assert_memory_equal(c[i].name, "redis.marathon-", 15);
			assert_int_equal(strlen(c[i].name), 15 + 12);
			assert_int_equal(c[i].refused, REFUSAL_NONE);
			assert_true(c[i].address.family == AF_INET);
			assert_false(ip_addr_equal(&c[i].address, &c[owner].address));
		}
		assert_string_not_equal(c[2].name, c[1 - owner].name);
		arena_free(w.in.arena);
	}
}

/* Somebody is really called what another one's name becomes. No name leads to two frameworks, with either family. */
static void test_a_name_has_one_framework(void **state)
{
	struct owner_claim c[6] = {
		to_name("redis.marathon", "marathon"), to_name("redis.marathon", "Marathon")};
	char name[100];
	struct world w;

	setup(&w);
	decide(&w, c, 2, NULL, 0);
	assert_string_not_equal(c[1].name, "redis.marathon");
	snprintf(name, sizeof(name), "%s", c[1].name);
	for (size_t i = 0; i < 6; i++) {
		c[i] = i < 2   ? to_name("redis.marathon", "marathon")
		       : i < 4 ? to_name("redis.marathon", "Marathon")
			       : to_name(name, name + strlen("redis."));
		c[i].address.family = i % 2 ? AF_INET6 : AF_INET;
	}
	decide(&w, c, 6, NULL, 0);
	for (size_t i = 0; i < 6; i++)
		for (size_t k = 0; k < i; k++)
			if (!c[i].refused && !c[k].refused && strcmp(c[i].name, c[k].name) == 0)
				assert_string_equal(c[i].framework, c[k].framework);
	arena_free(w.in.arena);
}

/* ---- the operator's rules ---- */

static void test_rules(void **state)
{
	static const char text[] =
		"framework marathon: 1.2.3.0/24, db.* | principal ops:  fd00:8::/64 | "
		"folder /prod/db/: 1.2.3.9 pay.marathon";
	static const struct {
		struct allow_claimant who;
		const char *what;
		enum allow_verdict verdict;
	} cases[] = {
		{{"marathon", "", "a.1"}, "1.2.3.4", ALLOW_YES},
		{{"spark", "", "a.1"}, "1.2.3.4", ALLOW_NO},
		{{"spark", "", "a.1"}, "1.2.4.4", ALLOW_OPEN},
		{{"spark", "", "prod_db.1"}, "1.2.3.9",
			ALLOW_NO}, /* the folder's name is no app in it */
		/* Other frameworks than Marathon choose their tasks' ids. */
		{{"spark", "", "prod_db_web.1"}, "1.2.3.9", ALLOW_NO},
		{{"spark", "", "prod_db_web.1"}, "pay.marathon", ALLOW_NO},
		{{"marathon", "", "prod_dbx_web.1"}, "pay.marathon", ALLOW_NO},
		{{"spark", "ops", "a.1"}, "fd00:8::1", ALLOW_YES},
		{{"ops", "", "a.1"}, "fd00:8::1", ALLOW_NO},
		{{"spark", "", "a.1"}, "db.spark", ALLOW_NO},
		{{"marathon", "", "a.1"}, "db.marathon", ALLOW_YES},
		{{"marathon", "", "a.1"}, "pay.marathon", ALLOW_NO},
		{{"marathon", "", "prod_db_pay.1"}, "pay.marathon", ALLOW_YES},
		{{"marathon", "", "a.1"}, "web.marathon", ALLOW_OPEN},
	};
	static const char *const bad[] = {"marathon: 1.2.3.4", "framework : 1.2.3.4",
		"framework a 1.2.3.4", "framework a: ", "framework a: 1.2.3.4/33", "folder prod: a",
		"folder /: a", "a"};
	struct allow *a = allow_new();
	const char *error;

	assert_int_equal(allow_parse(a, text, &error), 0);
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct ip_addr ip_address;
		bool is_ip = ip_addr_parse(cases[i].what, &ip_address) == 0;
		enum allow_verdict v = is_ip ? allow_address(a, &cases[i].who, &ip_address)
					     : allow_name(a, &cases[i].who, cases[i].what);

		if (v != cases[i].verdict)
			fail_msg("%s for %s, %s: %d", cases[i].what, cases[i].who.framework,
				cases[i].who.task, (int)v);
	}
	allow_free(a);
	for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
		a = allow_new();
		if (allow_parse(a, bad[i], &error) != -EINVAL)
			fail_msg("%s", bad[i]);
		allow_free(a);
	}
}

static struct owners_basis *given_basis;

static struct owners_basis *give_basis(void *userdata, uint64_t *ret_now)
{
	*ret_now = NOW;
	return owners_basis_ref(given_basis);
}

static struct vip_table *table_with(const char *text)
{
	const struct vip_table_options options = {.basis = give_basis};
	char error[200];
	struct mesos_state *doc = read_doc(text, error);
	struct vip_table *t;

	assert_string_equal(error, "");
	t = mesos_table(doc, &options);
	mesos_state_free(doc);
	return t;
}

/* One task of a framework with this VIP label. */
#define TASK(id, framework, port, vip)                                                  \
	"{'id':'" id "','framework_id':'" framework                                     \
	"','slave_id':'s','state':'TASK_RUNNING','discovery':{'ports':{"                \
	"'ports':[{'number':" #port                                                     \
	",'protocol':'tcp','labels':{'labels':[{'key':'network-scope','value':'host'}," \
	"{'key':'VIP_0','value':'" vip "'}]}}]}}}"
#define FRAMEWORK(id, name, tasks) \
	"{'id':'" id "','name':'" name "','principal':'p-" name "','tasks':[" tasks "]}"
#define DOCUMENT(frameworks) \
	"{'slaves':[{'id':'s','hostname':'10.0.0.5'}],'frameworks':[" frameworks "]}"

/* They come before who had an address, and before the range of names. */
static void test_rules_decide_first(void **state)
{
	static const char text[] = DOCUMENT(FRAMEWORK("1", "old",
		TASK("a", "1", 1, "1.2.3.4:80") "," TASK("b", "1", 2, "/db:80")) "," FRAMEWORK("2",
		"new", TASK("c", "2", 3, "1.2.3.4:80") "," TASK("d", "2", 4, "11.0.0.9:80")));
	const char *error;
	struct vip_table *t;

	given_basis = owners_basis_new(NULL, NULL, 0);
	t = table_with(text);
	owners_basis_unref(given_basis);
	given_basis = owners_basis_new(t, NULL, 0);
	given_basis->allow = allow_new();
	assert_int_equal(allow_parse(given_basis->allow,
				 "principal p-new: 1.2.3.4, 11.0.0.0/24, db.old", &error),
		0);
	t = table_with(text);
	assert_int_equal(t->n_vips, 2);
	assert_string_equal(t->vips[0].backends[0].task, "a");
	assert_int_equal(t->vips[0].backends[0].refused, REFUSAL_NOT_ALLOWED);
	assert_int_equal(t->vips[0].backends[1].refused, REFUSAL_NONE);
	assert_int_equal(t->vips[1].key.address.bytes[0], 11);
	assert_int_equal(t->vips[1].backends[0].refused, REFUSAL_NONE);
	assert_int_equal(t->n_rejected[REJECT_LABEL], 1); /* the name */
	vip_table_free(t);
	given_basis = owners_basis_unref(given_basis);
}

/* A rule can give away an address in the range of names: the name that had it moves, and no new one comes there. */
static void test_a_name_gives_way_to_a_rule(void **state)
{
	const struct address_range range = names_default_range(AF_INET);
	const struct ip_addr home = names_home("redis.marathon", &range);
	struct vip_owner before[] = {{home, "redis.marathon", "marathon", "id", 0}};

	for (size_t n_before = 0; n_before < 2; n_before++) {
		struct owner_claim c[] = {
			to_ip("1.2.3.4", "honest", "1"), to_name("redis.marathon", "marathon")};
		struct world w;

		c[0].address = home;
		c[0].given = true;
		setup(&w);
		decide(&w, c, 2, before, n_before);
		assert_int_equal(c[0].refused, REFUSAL_NONE);
		assert_int_equal(c[1].refused, REFUSAL_NONE);
		assert_string_equal(c[1].name, "redis.marathon");
		assert_int_equal(c[1].address.family, AF_INET);
		assert_false(ip_addr_equal(&c[1].address, &home));
		assert_int_equal(w.n_left, 0);
		arena_free(w.in.arena);
	}
}

/* Else a Marathon that registers anew could not deploy while its old tasks run. */
static void test_frameworks_of_one_name_share_its_names(void **state)
{
	struct vip_table *t;

	given_basis = owners_basis_new(NULL, NULL, 0);
	t = table_with(
		DOCUMENT(FRAMEWORK("1", "marathon", TASK("a", "1", 1, "/redis:80")) "," FRAMEWORK(
			"2", "marathon", TASK("b", "2", 2, "/redis:80"))));
	assert_int_equal(t->n_vips, 1);
	assert_int_equal(t->vips[0].n_backends, 2);
	assert_int_equal(t->vips[0].backends[0].refused, REFUSAL_NONE);
	assert_int_equal(t->vips[0].backends[1].refused, REFUSAL_NONE);
	vip_table_free(t);
	given_basis = owners_basis_unref(given_basis);
}

/* ---- budgets ---- */

static void test_the_newest_beyond_a_budget_are_left_out(void **state)
{
	static const char few[] = DOCUMENT(FRAMEWORK("1", "a", TASK("t5", "1", 5, "1.2.3.5:80"))),
			  many[] = DOCUMENT(FRAMEWORK("1", "a",
				  TASK("t4", "1", 4, "1.2.3.4:80") "," TASK(
					  "t5", "1", 5, "1.2.3.5:80") "," TASK("t6", "1", 6,
					  "1.2.3.6:80")) "," FRAMEWORK("2", "b",
				  TASK("u1", "2", 7, "1.2.3.7:80") "," TASK(
					  "u2", "2", 8, "1.2.3.7:80")));
	static const struct {
		struct owners_budget budget;
		const char *left;
	} cases[] = {
		{{0}, "t4 t5 t6 u1 u2 "},
		{{.framework_vips = 1}, "t5 u1 u2 "},
		{{.framework_vips = 2}, "t4 t5 u1 u2 "},
		{{.vips = 1}, "t5 "},
		{{.framework_backends = 1}, "t5 u1 "},
		{{.vip_backends = 1}, "t4 t5 t6 u1 "},
		{{.backends = 4}, "t4 t5 t6 u1 "},
	};
	struct vip_table *before;

	given_basis = owners_basis_new(NULL, NULL, 0);
	before = table_with(few);
	owners_basis_unref(given_basis);
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		char tasks[100] = "";
		struct vip_table *t;

		given_basis = owners_basis_new(vip_table_share(before), NULL, 0);
		given_basis->budget = cases[i].budget;
		t = table_with(many);
		for (size_t v = 0; v < t->n_vips; v++)
			for (size_t k = 0; k < t->vips[v].n_backends; k++) {
				strcat(tasks, t->vips[v].backends[k].task);
				strcat(tasks, " ");
			}
		assert_string_equal(tasks, cases[i].left);
		assert_int_equal(t->n_rejected[REJECT_BUDGET] > 0, i > 0);
		assert_int_equal(t->n_rejections > 0, i > 0);
		vip_table_free(t);
		given_basis = owners_basis_unref(given_basis);
	}
	vip_table_free(before);
}

/* Neither claims to others' addresses, nor more backends for a VIP that is there, cost others theirs. */
static void test_who_is_over_a_budget_harms_no_others(void **state)
{
	static const char before[] =
		DOCUMENT(FRAMEWORK("1", "greedy", TASK("g1", "1", 5, "1.2.3.1:80")) "," FRAMEWORK(
			"2", "honest", TASK("h1", "2", 9, "1.2.3.5:80"))),
			  after[] = DOCUMENT(FRAMEWORK("1", "greedy",
				  TASK("g1", "1", 5, "1.2.3.1:80") "," TASK(
					  "g2", "1", 6, "1.2.3.1:80") "," TASK("g3", "1", 7,
					  "1.2.3.5:80")) "," FRAMEWORK("2", "honest",
				  TASK("h1", "2", 9, "1.2.3.5:80")));
	static const struct owners_budget budgets[] = {
		{.framework_vips = 1}, {.framework_backends = 1}, {.backends = 2}};
	const struct service_key key = {
		.protocol = IPPROTO_TCP, .address = ip("1.2.3.5"), .port = 80};

	for (size_t i = 0; i < ARRAY_SIZE(budgets); i++) {
		struct vip_table *t;
		const struct vip *vip;

		given_basis = owners_basis_new(NULL, NULL, 0);
		t = table_with(before);
		owners_basis_unref(given_basis);
		given_basis = owners_basis_new(t, NULL, 0);
		given_basis->budget = budgets[i];
		t = table_with(after);
		vip = vip_table_find(t, &key);
		assert_non_null(vip);
		assert_int_equal(vip->n_backends, 1);
		assert_string_equal(vip->backends[0].task, "h1");
		vip_table_free(t);
		given_basis = owners_basis_unref(given_basis);
	}
}

/* ---- whatever labels say ---- */

enum { N_STEPS = 60, N_TASKS = 40, N_CLUSTERS = 25 };

static struct ownership *ownership;

static uint32_t rnd(uint64_t *state, uint32_t below)
{
	uint64_t v = *state += UINT64_C(0x9e3779b97f4a7c15);

	v = (v ^ v >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	return (uint32_t)((v ^ v >> 31) % below);
}

/* Labels from a small pool, so that they meet: addresses of masters, agents, backends, names and others. */
static void random_label(FILE *f, uint64_t *random)
{
	static const char *const labels[] = {"10.0.0.1", "10.0.0.9", "10.0.0.5", "10.0.0.6",
		"1.2.3.4", "1.2.3.5", "1.2.3.6", "11.202.66.36", "11.0.0.1", "/redis", "/Redis",
		"redis!", "web", "9.0.0.2"};

	fprintf(f, "%s:%u", labels[rnd(random, ARRAY_SIZE(labels))], 80 + rnd(random, 2));
}

static char *random_document(uint64_t *random)
{
	static const char *const frameworks[] = {"marathon", "Marathon!", "spark", "marathon"};
	char *text = NULL;
	size_t n;
	FILE *f = open_memstream(&text, &n);

	fputs("{\"slaves\":[{\"id\":\"s0\",\"hostname\":\"10.0.0.5\"},{\"id\":\"s1\",\"hostname\":"
	      "\"10.0.0.6\"}],"
	      "\"frameworks\":[",
		f);
	for (uint32_t i = 0; i < ARRAY_SIZE(frameworks); i++) {
		fprintf(f, "%s{\"id\":\"f%u\",\"name\":\"%s\",\"tasks\":[", i ? "," : "", 3 - i,
			frameworks[i]);
		for (uint32_t k = 0, first = 1; k < N_TASKS / 4; k++) {
			if (rnd(random, 3) == 0)
				continue;
			fprintf(f,
				"%s{\"id\":\"t%u.%u\",\"framework_id\":\"f%u\",\"slave_id\":\"s%"
				"u\",\"state\":\"TASK_RUNNING\","
				"\"discovery\":{\"ports\":{\"ports\":[{\"number\":%u,\"protocol\":"
				"\"tcp\",\"labels\":{\"labels\":["
				"{\"key\":\"network-scope\",\"value\":\"host\"},{\"key\":\"VIP_0\","
				"\"value\":\"",
				first ? "" : ",", i, k, 3 - i, rnd(random, 2), 31000 + i * 100 + k);
			random_label(f, random);
			fputs("\"}]}}]}}}", f);
			first = 0;
		}
		fputs("]}", f);
	}
	fputs("]}", f);
	fclose(f);
	return text;
}

static void remember(struct vip_table *t)
{
	static const uint8_t key[16] = {1, 2, 3};
	struct ip_addr *nodes = xcalloc(2, sizeof(*nodes));
	struct owners_basis *basis = owners_basis_new(vip_table_share(t), nodes, 2);

	nodes[0] = ip("10.0.0.1"); /* a master, and a member that is no agent */
	nodes[1] = ip("10.0.0.9");
	memcpy(basis->key, key, sizeof(key));
	ownership_set(ownership, basis);
}

/* Another node's vipd publishes from now on: it has the table by records. */
static struct vip_table *through_records(struct vip_table *t)
{
	struct store *s = store_new();
	size_t n;
	uint8_t *changes = store_diff(s, t, &n);
	const struct record *const *records;
	struct vip_table *copy;

	assert_int_equal(store_apply(s, changes, n), 0);
	records = store_sorted(s, &n);
	copy = records_to_table(records, n, false);
	free(changes);
	store_free(s);
	vip_table_free(t);
	return copy;
}

/* The whole cluster was switched off. */
static struct vip_table *through_disk(struct vip_table *t)
{
	FILE *f = tmpfile();
	struct vip_table *copy;

	assert_non_null(f);
	owners_save(t, f);
	assert_int_equal(fseek(f, 0, SEEK_SET), 0);
	assert_int_equal(owners_load(f, (uint64_t)time(NULL), &copy), 0);
	fclose(f);
	vip_table_free(t);
	return copy;
}

static const struct vip_owner *find(const struct vip_owner *list, size_t n, const struct ip_addr *a)
{
	for (size_t i = 0; i < n; i++)
		if (ip_addr_equal(&list[i].address, a))
			return &list[i];
	return NULL;
}

static void check_vip(const struct vip *vip, const struct vip_owner *before, size_t n_before)
{
	const struct vip_owner *o = find(before, n_before, &vip->key.address);

	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct vip_backend *b = &vip->backends[i];
		char text[SERVICE_KEY_STRLEN];

		if (b->refused)
			continue;
		service_key_format(&vip->key, text);
		if (vip->key.address.bytes[0] == 10)
			fail_msg("%s: a node's address", text);
		if (!vip->name && vip->key.address.bytes[0] == 11)
			fail_msg("%s: a name's address", text);
		if (strcmp(b->framework, vip->backends[0].framework) != 0 &&
			!vip->backends[0].refused)
			fail_msg(
				"%s: of %s and %s", text, b->framework, vip->backends[0].framework);
		if (o && strcmp(o->framework, b->framework) != 0)
			fail_msg("%s: was %s's, is %s's", text, o->framework, b->framework);
	}
}

static void check(const struct vip_table *t, const struct vip_table *before)
{
	struct arena *arena = arena_new();
	size_t n;
	struct vip_owner *list = owners_of(before, arena, &n);

	for (size_t i = 0; i < t->n_vips; i++)
		check_vip(&t->vips[i], list, n);
	arena_free(arena);
}

static void test_whatever_labels_say(void **state)
{
	uint64_t first = test_seed(1);

	for (uint64_t seed = first; seed < first + N_CLUSTERS; seed++) {
		struct vip_table *before = xcalloc(1, sizeof(*before));
		uint64_t random = seed;

		print_message("# VIPD_SEED=%llu\n", (unsigned long long)seed);
		before->arena = arena_new();
		ownership = ownership_new();
		for (int step = 0; step < N_STEPS; step++) {
			struct vip_table_options options = {
				.basis = ownership_get, .basis_userdata = ownership};
			char *text = random_document(&random);
			char error[200];
			struct mesos_state *doc = read_doc(text, error);
			struct vip_table *t;

			assert_string_equal(error, "");
			remember(before);
			t = mesos_table(doc, &options);
			mesos_state_free(doc);
			check(t, before);
			free(text);
			vip_table_free(before);
			if (rnd(&random, 4) == 0)
				t = through_records(t);
			if (rnd(&random, 8) == 0)
				t = through_disk(t);
			before = t;
		}
		vip_table_free(before);
		ownership = ownership_free(ownership);
	}
}

/* ---- names that nodes offer ---- */

#define ZONE "vip.internal"
#define N_NODES 6
#define N_OFFERED 3 /* by each node */
#define N_OBSERVERS 4

struct offering {
	char name[sizeof("a." ZONE)];
	uint64_t since;
};

static void offer_names(struct offers *to, uint8_t node, const struct offering *list)
{
	uint32_t framework = offers_add_framework(to, &(struct offering_framework){ZONE, ZONE, ""});

	for (size_t i = 0; i < N_OFFERED; i++) {
		struct ip_addr address = {AF_INET, {10, 0, 1, node}};
		struct offer o = {.weight = 1,
			.port = (uint16_t)(80 + i),
			.address = address,
			.local_address = address,
			.name = strset_add(&to->names, list[i].name, strlen(list[i].name)),
			.key = {.protocol = IPPROTO_TCP, .port = 80, .address.family = AF_INET}};

		o.by = offers_add_by(
			to, &(struct offerer){.task = "task",
				    .framework = framework,
				    .agent = arena_copy(to->scratch, &address, sizeof(address)),
				    .since = list[i].since});
		offers_add(to, &o);
	}
}

/* What a node makes of the offers that it knows, after the table that it had before. */
static struct vip_table *observe(
	struct vip_table *before, const struct offering nodes[][N_OFFERED], uint32_t known)
{
	const struct vip_table_options options = {
		.range4 = {ip("11.0.0.0"), ip("11.0.0.12")}, .zone = ZONE};
	struct offers *o;
	uint64_t now;

	remember(before);
	o = offers_new(ownership_get(ownership, &now), NOW);
	for (uint8_t i = 0; i < N_NODES; i++)
		if (known >> i & 1)
			offer_names(o, i, nodes[i]);
	vip_table_free(before);
	return vip_table_build(o, &options);
}

static void draw_names(uint64_t *random, struct offering *list)
{
	for (size_t i = 0; i < N_OFFERED; i++) {
		list[i] = (struct offering){"a." ZONE, rnd(random, 5)};
		list[i].name[0] += (char)rnd(random, 9);
	}
}

/* Nodes come, go and are heard of in any order, and most names collide. */
static void test_offered_names_do_not_depend_on_who_joined_when(void **state)
{
	uint64_t random = test_seed(1);

	for (int run = 0; run < 200; run++) {
		struct vip_table *tables[N_OBSERVERS] = {0};
		struct offering nodes[N_NODES][N_OFFERED];

		ownership = ownership_new();
		for (int step = 0; step < 10; step++) {
			draw_names(&random, nodes[step % N_NODES]);
			if (step < N_NODES)
				continue;
			for (size_t i = 1; i < N_OBSERVERS; i++) /* the first one joins last */
				tables[i] = observe(tables[i], nodes, rnd(&random, 1 << N_NODES));
		}
		for (size_t i = 0; i < N_OBSERVERS; i++) {
			tables[i] = observe(tables[i], nodes, (1 << N_NODES) - 1);
			assert_true(vip_table_equal(tables[0], tables[i]));
		}
		for (size_t i = 0; i < N_OBSERVERS; i++)
			vip_table_free(tables[i]);
		ownership = ownership_free(ownership);
	}
}

static void test_the_oldest_offered_name_comes_first(void **state)
{
	struct owner_claim c[] = {to_name("new." ZONE, ZONE), to_name("old." ZONE, ZONE),
		to_name("task.marathon", "marathon")};
	struct world w;

	c[0].since = 4;
	c[1].since = 3;
	for (uint8_t key = 0; key < 20; key++) { /* whatever the lot says */
		setup(&w);
		w.in.range4 = (struct address_range){ip("11.0.0.1"), ip("11.0.0.2")}; /* one home */
		w.in.key[0] = key;
		decide(&w, c, ARRAY_SIZE(c), NULL, 0);
		assert_address(&c[1], "11.0.0.1");
		arena_free(w.in.arena);
		for (size_t i = 0; i < ARRAY_SIZE(c); i++)
			c[i].address = (struct ip_addr){.family = AF_INET};
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_what_nobody_may_have),
		cmocka_unit_test(test_who_had_it_keeps_it),
		cmocka_unit_test(test_an_address_is_kept_for_a_while),
		cmocka_unit_test(test_not_too_many_addresses_are_kept),
		cmocka_unit_test(test_who_does_not_know_the_key_cannot_aim),
		cmocka_unit_test(test_names_are_at_home),
		cmocka_unit_test(test_a_name_with_the_same_home_takes_the_next),
		cmocka_unit_test(test_a_name_belongs_to_the_exact_framework),
		cmocka_unit_test(test_a_name_has_one_framework),
		cmocka_unit_test(test_rules),
		cmocka_unit_test(test_rules_decide_first),
		cmocka_unit_test(test_a_name_gives_way_to_a_rule),
		cmocka_unit_test(test_frameworks_of_one_name_share_its_names),
		cmocka_unit_test(test_the_newest_beyond_a_budget_are_left_out),
		cmocka_unit_test(test_who_is_over_a_budget_harms_no_others),
		cmocka_unit_test(test_whatever_labels_say),
		cmocka_unit_test(test_offered_names_do_not_depend_on_who_joined_when),
		cmocka_unit_test(test_the_oldest_offered_name_comes_first),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
