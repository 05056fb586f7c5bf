/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * After random changes of services, tags, tasks, owners and hosts, a table that is updated step by step must equal
 * one that is built at once from the same history. The same goes for the kernel's wanted state. Few names in a small
 * range of addresses cause many conflicts. VIPD_SEED repeats a run, and VIPD_RUNS makes it longer.
 */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/kernel/desired.h"
#include "agent/table/names.h"
#include "tests/lib/seed.h"
#include "tests/lib/tables.h"

#define ZONE "vip.internal"
enum { HOSTS = 5, SLOTS = 5, NAMES = 14, TASKS = 3, STEPS = 120, KEPT = 3 };

static const char *const rules[] = {"", "owner a: n1." ZONE ", 1.2.3.1/32",
	"owner b: 11.0.0.0/30, h0.example.com", "framework marathon: 1.2.3.0/31, 11.0.0.2/32"};

/* The modules that turn a table into the kernel's wanted state. The test compares two such sets. */
struct side {
	struct vip_table *table;
	struct readiness *readiness;
	struct families families;
	struct desired *desired;
	struct drains *drains;
	struct ramps *ramps;
};

struct world {
	uint64_t random, now;
	bool with_addresses, with_tags, with_tasks, with_budgets;
	struct vip_table_options options;
	struct node node;
	struct liveness *liveness;
	struct offering_node hosts[HOSTS];
	struct node_health healths[HOSTS];
	char lines[HOSTS][SLOTS][400];
	struct ip_addr master;
	unsigned int rules;
	struct owners_budget budget;
	struct vip_table *tasks;
	struct offering *offering;
	struct catalog *catalog;
	struct side stepwise, at_once;
	/* Older tables that are still referenced. `kept_text` has the content that each had at first. */
	struct vip_table *kept[KEPT];
	char *kept_text[KEPT];
};

static size_t n_shared, n_built;

static unsigned int below(struct world *w, unsigned int n)
{
	return (unsigned int)(random_next(&w->random) % n);
}

static struct ip_addr address_of(unsigned int host)
{
	return (struct ip_addr){AF_INET, {10, 0, 0, (uint8_t)(1 + host)}};
}

/* Returns a random address: an unrelated one, one from the range for named VIPs, or that of a host. */
static struct ip_addr some_address(struct world *w)
{
	uint8_t n = (uint8_t)below(w, 4);

	if (below(w, 2))
		return (struct ip_addr){AF_INET, {1, 2, 3, n}};
	return below(w, 3) ? (struct ip_addr){AF_INET, {11, 0, 0, n}} : address_of(n);
}

/* ---- changes ---- */

static void write_service(struct world *w, char *to)
{
	static const char *const states[] = {"", "", "ok", "ok", "bad", "never"};
	static const char *const more[] = {"", "", "", "with weight=2\n", "with backup=yes\n",
		"with prefer=zone\n", "at 1.2.3.2\n", "host h0.example.com\n",
		"with primary=yes\n"};
	const struct ip_addr address = some_address(w);
	bool tagged = w->with_tags && below(w, 2);
	char vip[IP_ADDR_STRLEN], owner = below(w, 2) ? 'a' : 'b';
	unsigned int host = below(w, 2);

	sprintf(vip, "n%u", below(w, NAMES));
	if (w->with_addresses && !below(w, 5))
		ip_addr_format(&address, vip);
	to += sprintf(to, "%s %s", tagged ? "tagged" : "service", below(w, 5) ? "tcp" : "udp");
	to += sprintf(to, " %u", 8000 + below(w, 2));
	to += sprintf(to, " %s:%d", vip, 80 + !below(w, 4));
	to += sprintf(to, " s%u", below(w, 2));
	to += sprintf(to, " %u", 1 + below(w, 3));
	to += sprintf(to, " %s\n",
		tagged && !below(w, 8) ? "wrong" : states[below(w, ARRAY_SIZE(states))]);
	to = stpcpy(to, more[below(w, ARRAY_SIZE(more))]);
	if (!tagged)
		return;
	to += sprintf(to, "by %c container 1\n%s h%u.example.com/\n", owner,
		below(w, 2) ? "routes external" : "routers router=r", host);
	to += sprintf(to, "claim %c //h%u.example.com %u 0\n", owner, host, 2 * below(w, 9));
	to += sprintf(to, "claim %c %s %u", owner, vip, 2 * below(w, 9));
	sprintf(to, " %" PRIu64 "\n", below(w, 4) ? 0 : w->now);
}

static void change_host(struct world *w)
{
	unsigned int i = below(w, HOSTS), zone = below(w, 12);
	struct offering_node *n = &w->hosts[i];
	char *line = w->lines[i][below(w, SLOTS)], text[SLOTS * 500], *to = text;

	*line = '\0';
	if (below(w, 4))
		write_service(w, line);
	to += sprintf(to, "address 10.0.0.%u\nzone z%u\n", 1 + i, zone ? i % 2 : 1 - i % 2);
	if (i % 2 == 0)
		to += sprintf(to, "address fd00::%u\n", 1 + i);
	for (size_t k = 0; k < SLOTS; k++)
		to = stpcpy(to, w->lines[i][k]);
	free((char *)n->text);
	*n = (struct offering_node){i, xstrdup(text), below(w, 15) ? strlen(text) : 0};
	n->remembered = !below(w, 15);
	n->lapsed = !below(w, 15);
	n->unconfirmed = !below(w, 15);
	n->stale = !below(w, 15);
	n->down = !below(w, 15);
	offering_set(w->offering, n);
}

/* Returns the input for deciding who owns each VIP, put together as in intake.c. */
static struct owners_basis *basis_of(const struct world *w, struct vip_table *in_force)
{
	struct ip_addr *nodes = memcpy(xcalloc(1, sizeof(*nodes)), &w->master, sizeof(*nodes));
	struct owners_basis *b =
		owners_basis_new(vip_table_share(w->tasks ?: in_force), nodes, nodes->family != 0);
	const char *error;

	b->in_force = vip_table_share(in_force);
	b->budget = w->budget;
	b->rules = w->rules;
	b->allow = allow_new();
	assert_int_equal(allow_parse(b->allow, rules[w->rules], &error), 0);
	return b;
}

/* Replaces the table of tasks by a random one. Half of the time it ignores the current table, because the node that
 * publishes tasks may know nothing of this node's services. */
static void change_tasks(struct world *w)
{
	struct offers *o = offers_new(basis_of(w, below(w, 2) ? w->at_once.table : NULL), w->now);
	const struct ip_addr agent = below(w, 4) ? address_of(9) : some_address(w);
	const struct offerer by = {"task", &agent,
		offers_add_framework(o, &(struct offering_framework){"marathon", "id", ""})};

	offers_add_agent(o, &agent);
	for (unsigned int n = below(w, TASKS + 1); n > 0; n--) {
		struct offer offer = {.key = {some_address(w), 80, IPPROTO_TCP},
			.name = OFFER_NO_NAME,
			.port = 8000,
			.local_port = 8000,
			.weight = 1,
			.by = offers_add_by(o, &by)};
		const char *framework = below(w, 5) ? "marathon" : ZONE;

		offer.address = offer.local_address = below(w, 4) ? agent : some_address(w);
		if (below(w, 2)) {
			offer.name = strset_number(&o->names,
				arena_printf(o->scratch, "n%u.%s", below(w, 4), framework));
			offer.key.address = (struct ip_addr){AF_INET};
		}
		if (offers_allow(o, &offer, "VIP_0", ""))
			offers_add(o, &offer);
	}
	vip_table_free(w->tasks);
	w->tasks = vip_table_build(o, &w->options);
}

static void change_budget(struct world *w)
{
	uint64_t *const limits[] = {&w->budget.vips, &w->budget.backends, &w->budget.framework_vips,
		&w->budget.framework_backends};
	unsigned int limit = 15 + below(w, 15);

	w->budget = (struct owners_budget){.vip_backends = below(w, 4) ? 0 : 2};
	*limits[below(w, ARRAY_SIZE(limits))] = limit;
}

static void change(struct world *w)
{
	static const enum health healths[] = {
		HEALTH_UP, HEALTH_UP, HEALTH_UP, HEALTH_SILENT, HEALTH_DOWN, HEALTH_CONFIRMED};
	unsigned int what = below(w, 50);

	if (what < 3)
		w->now += below(w, OWNERS_KEPT);
	else if (what == 3)
		w->rules = below(w, ARRAY_SIZE(rules));
	else if (what == 4)
		w->master = below(w, 2) ? some_address(w) : (struct ip_addr){0};
	else if (what == 5 && w->with_budgets)
		change_budget(w);
	else if (what < 11)
		w->healths[what % HOSTS].health = healths[below(w, ARRAY_SIZE(healths))];
	else if (what < 18 && w->with_tasks)
		change_tasks(w);
	else
		change_host(w);
}

/* ---- results as text ---- */

#define TEXT(address) ip_addr_format(address, (char[IP_ADDR_STRLEN]){0})
#define KEY(key) service_key_format(key, (char[SERVICE_KEY_STRLEN]){0})

static void print_backend(FILE *f, const struct vip_backend *b)
{
	const struct backend_options *o = options_or_none(b->options);
	const struct backend_notes *n = notes_or_none(b->notes);
	AUTO_FREE char *origin = origin_format(&n->origin);

	fprintf(f, "  %s %u %s %u %s %u %u refused=%u %d %d %s %s %s", TEXT(&b->address), b->port,
		TEXT(&b->local_address), b->local_port, TEXT(&b->agent), b->weight,
		b->weight_reason, b->refused, b->failing, b->remembered, b->task, b->framework,
		b->framework_id);
	fprintf(f, " %s %s %s %d %d %s\n", options_format(o, (char[OPTIONS_TEXT_MAX]){0}),
		str_or(o->host, "-"), str_or(o->routes, "-"), n->orphaned, n->stale,
		str_or(origin, "-"));
}

static char *text_of_table(const struct vip_table *t)
{
	char *text;
	size_t n;
	FILE *f = open_memstream(&text, &n);

	for (size_t i = 0; i < t->n_vips; i++) {
		fprintf(f, "%s %s\n", KEY(&t->vips[i].key), str_or(t->vips[i].name, "-"));
		for (size_t k = 0; k < t->vips[i].n_backends; k++)
			print_backend(f, &t->vips[i].backends[k]);
	}
	for (size_t i = 0; i < t->n_left; i++)
		fprintf(f, "left %s %s %" PRIu64 "\n", TEXT(&t->left[i].address),
			t->left[i].framework_id, t->left[i].left);
	for (size_t i = 0; i < t->zones.n; i++)
		fprintf(f, "zone %s %s\n", TEXT(&t->zones.list[i].address), t->zones.list[i].name);
	for (size_t i = 0; i < t->n_rejections; i++)
		fprintf(f, "out %s %s %s\n", t->rejections[i].task, t->rejections[i].value,
			t->rejections[i].detail);
	for (size_t i = 0; i < t->n_idle; i++)
		fprintf(f, "idle %s %s %s\n", t->idle[i].task, t->idle[i].framework_id,
			t->idle[i].text);
	fprintf(f, "%zu tasks, %zu backends, %zu agents\n", t->n_tasks, vip_table_count_backends(t),
		t->n_agents);
	fclose(f);
	return text;
}

static char *text_of_desired(const struct desired *d)
{
	const struct kernel_state *s = d->want;
	char *text;
	size_t n;
	FILE *f = open_memstream(&text, &n);

	for (size_t i = 0; i < s->n_services; i++) {
		const struct service *svc = s->services[i];

		fprintf(f, "%s %s %u", KEY(&svc->key), KEY(&s->ports[i]), svc->flags);
		for (size_t k = 0; k < svc->n_destinations; k++)
			fprintf(f, " %s:%u=%u", TEXT(&svc->destinations[k].address),
				svc->destinations[k].port, svc->destinations[k].weight);
		fputc('\n', f);
	}
	for (size_t i = 0; i < s->n_routes; i++)
		fprintf(f, "route %s %s %s %u\n", TEXT(&s->addresses[i]),
			TEXT(&s->routes[i].address), TEXT(&s->routes[i].source), s->routes[i].mtu);
	for (size_t i = 0; i < d->n_refused; i++)
		fprintf(f, "refused %s %u\n", KEY(&d->refused[i].vip->key), d->refused[i].reason);
	for (size_t i = 0; i < d->n_silent; i++)
		fprintf(f, "silent %s\n", KEY(&d->silent[i]));
	fprintf(f, "%zu down, %zu ports, %zu addresses\n", d->n_all_down, s->n_ports,
		s->n_addresses);
	fclose(f);
	return text;
}

/* Fails at the first line in which the two texts differ. Frees both texts. */
static void assert_same(char *stepwise, char *at_once)
{
	size_t line = 0;

	for (size_t i = 0; stepwise[i] && stepwise[i] == at_once[i]; i++)
		if (stepwise[i] == '\n')
			line = i + 1;
	if (strcmp(stepwise, at_once) != 0)
		fail_msg("\nstep by step:\n%.300s\nat once:\n%.300s", stepwise + line,
			at_once + line);
	free(stepwise);
	free(at_once);
}

/* ---- building step by step, and at once ---- */

static void take(struct world *w, struct side *s, struct vip_table *table)
{
	static const struct kernel_state nothing;
	struct desired *before = s->desired;
	struct desired_input in = {.table = table,
		.node = &w->node,
		.families = &s->families,
		.masters = &w->master,
		.n_masters = w->master.family != 0,
		.healths = w->healths,
		.n_healths = HOSTS,
		.readiness = s->readiness,
		.have = before ? before->want : &nothing,
		.drains = s->drains,
		.ramps = s->ramps,
		.now = w->now * NSEC_PER_SEC,
		.drain_timeout = 5 * NSEC_PER_SEC,
		.slow_start = 10 * NSEC_PER_SEC};
	AUTO_FREE struct service_key *changed = NULL;
	struct vip_table_diff diff;

	vip_table_diff(s->table, table, &diff);
	families_set_table(&s->families, table, &diff);
	readiness_set_table(s->readiness, &(struct readiness_table){.table = table}, in.now);
	readiness_set_healths(s->readiness, w->healths, HOSTS, in.now);
	changed = readiness_take_changed(s->readiness, &in.n_changed);
	changed = xrealloc(changed, in.n_changed + diff.n_changes, sizeof(*changed));
	for (size_t i = 0; i < diff.n_added + diff.n_changed; i++)
		changed[in.n_changed++] = diff.keys[i];
	if (s == &w->stepwise && before) {
		in.previous = before;
		in.wanted = before->want;
		in.changed = changed;
		in.same_names = diff.same_agents && !diff.other_names;
		in.same_routes = true;
	}
	s->desired = desired_new(&in);
	desired_free(before);
	vip_table_diff_done(&diff);
	vip_table_free(s->table);
	s->table = table;
}

static struct vip_table *build_at_once(struct world *w)
{
	struct offering *g = offering_new(ZONE, true);
	struct catalog *catalog = catalog_new(&w->options);
	struct vip_table *t;

	for (size_t i = 0; i < HOSTS; i++)
		offering_set(g, &w->hosts[i]);
	t = next_table(g, catalog, w->tasks, basis_of(w, w->at_once.table), w->now);
	catalog_free(catalog);
	offering_free(g);
	return t;
}

/* Checks that the old table in slot `i` has not changed while it was kept, and puts `t` there. `t` may be NULL. */
static void keep(struct world *w, size_t i, struct vip_table *t)
{
	if (w->kept[i])
		assert_same(text_of_table(w->kept[i]), w->kept_text[i]);
	vip_table_free(w->kept[i]);
	w->kept[i] = vip_table_share(t);
	w->kept_text[i] = t ? text_of_table(t) : NULL;
}

static void step(struct world *w)
{
	struct vip_table *before = w->stepwise.table, *t;

	do
		change(w);
	while (!below(w, 4));
	w->now += below(w, 2);
	t = next_table(w->offering, w->catalog, w->tasks, basis_of(w, before), w->now);
	for (size_t i = 0; before && i < t->n_vips; i++) {
		const struct vip *old = vip_table_find(before, &t->vips[i].key);

		++*(old && old->backends == t->vips[i].backends ? &n_shared : &n_built);
	}
	take(w, &w->stepwise, t);
	take(w, &w->at_once, build_at_once(w));
	assert_same(text_of_table(t), text_of_table(w->at_once.table));
	assert_same(text_of_desired(w->stepwise.desired), text_of_desired(w->at_once.desired));
	if (!below(w, 5))
		keep(w, below(w, KEPT), t);
}

static struct side side_new(const struct world *w)
{
	return (struct side){.readiness = readiness_new(w->liveness, &w->node),
		.drains = drains_new(),
		.ramps = ramps_new()};
}

static void side_done(struct side *s)
{
	readiness_free(s->readiness);
	families_done(&s->families);
	desired_free(s->desired);
	drains_free(s->drains);
	ramps_free(s->ramps);
	vip_table_free(s->table);
}

static void run(uint64_t seed, unsigned int number)
{
	static const uint8_t sizes[] = {12, 20, 40, 200};
	struct world w = {.random = seed,
		.now = 1767225600,
		.with_addresses = number & 1,
		.with_tags = number & 2,
		.with_tasks = number % 3 == 2,
		.with_budgets = number % 5 == 4,
		.node = {.address = address_of(0), .n_own = 1, .own = &w.node.address, .mtu = 1400},
		.liveness = liveness_new(&(struct health_options){0}),
		.offering = offering_new(ZONE, true)};

	if (below(&w, 2))
		ip_addr_parse("fd00::1", &w.node.address6);
	w.options = (struct vip_table_options){.zone = ZONE,
		.range4 = {{AF_INET, {11}},
			{AF_INET, {11, 0, 0, sizes[below(&w, ARRAY_SIZE(sizes))]}}}};
	w.catalog = catalog_new(&w.options);
	w.stepwise = side_new(&w);
	w.at_once = side_new(&w);
	for (unsigned int i = 0; i < HOSTS; i++) {
		w.hosts[i].id = i;
		w.healths[i] = (struct node_health){address_of(i), HEALTH_UP};
	}
	for (size_t i = 0; i < STEPS; i++)
		step(&w);
	catalog_free(w.catalog);
	offering_free(w.offering);
	side_done(&w.stepwise);
	side_done(&w.at_once);
	for (size_t i = 0; i < KEPT; i++)
		keep(&w, i, NULL);
	for (size_t i = 0; i < HOSTS; i++)
		free((char *)w.hosts[i].text);
	vip_table_free(w.tasks);
	liveness_free(w.liveness);
}

static void test_step_by_step_equals_at_once(void **state)
{
	unsigned long n_runs = strtoul(str_or(getenv("VIPD_RUNS"), "30"), NULL, 10);
	uint64_t random = test_seed(49);

	for (unsigned int i = 0; i < n_runs; i++)
		run(random_next(&random), i);
	printf("# %zu VIPs were shared, and %zu built\n", n_shared, n_built);
	assert_true(n_shared > n_built);
}

static size_t count_vips_within(struct owners_budget budget)
{
	static const char text[] = "address 10.0.0.1\nservice tcp 1 a:1 a\nservice tcp 2 b:2 b\n";
	struct owners_basis *basis = owners_basis_new(NULL, NULL, 0);
	struct offering *g = offering_new(ZONE, false);
	struct vip_table *t;
	size_t n;

	basis->budget = budget;
	offering_set(g, &(struct offering_node){1, text, strlen(text)});
	t = only_table(g, basis, 0);
	n = t->n_vips;
	vip_table_free(t);
	return n;
}

static void test_services_are_no_tenant(void **state)
{
	assert_int_equal(
		count_vips_within((struct owners_budget){.tenant_vips = 1, .tenant_backends = 1}),
		2);
	assert_int_equal(count_vips_within((struct owners_budget){.framework_vips = 1}), 1);
	assert_int_equal(count_vips_within((struct owners_budget){.vips = 1}), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_step_by_step_equals_at_once),
		cmocka_unit_test(test_services_are_no_tenant),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
