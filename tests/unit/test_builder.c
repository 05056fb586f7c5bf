/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tests the table builder with sources that start, stall, fail and return in any order, and checks the resulting
 * state of the kernel. VIPD_SEED repeats a run.
 */
#include "agent/sources/builder.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <time.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "agent/kernel/desired.h"
#include "agent/kernel/leftovers.h"
#include "agent/table/names.h"
#include "agent/table/ownership.h"
#include "tests/lib/seed.h"

#define ZONE "vip.internal"
#define N_SOURCES 3 /* Source 0 supplies Mesos tasks, and the others supply services. */
#define N_BACKENDS 8

/* A fake source. Each bit of `has` is a backend that it offers; four backends are behind one VIP. The sources of
 * services share their VIPs. */
struct fake {
	struct source source;
	uint8_t number;
	unsigned int has;
};

struct world {
	sd_event *loop;
	struct ownership *ownership;
	struct vip_table_options options;
	struct builder *builder;
	struct fake fakes[N_SOURCES];
	struct vip_table *table;
	struct kernel_state *kernel, *inherited;
};

static struct ip_addr address_of(uint8_t source, unsigned int backend)
{
	return (struct ip_addr){AF_INET, {10, 0, source, (uint8_t)(1 + backend)}};
}

static struct service_key key_of(uint8_t source, unsigned int backend)
{
	return (struct service_key){
		.address = {AF_INET, {1, 2, source > 0, (uint8_t)(1 + backend / 4)}},
		.port = 80,
		.protocol = IPPROTO_TCP};
}

/* Adds a backend at `address` for the VIP `key`. `name` is NULL for a VIP that is given by its IP address. */
static void offer(struct offers *to, const char *framework, const char *name,
	struct service_key key, struct ip_addr address)
{
	struct offer o = {.key = key,
		.name = name ? strset_add(&to->names, name, strlen(name)) : OFFER_NO_NAME,
		.weight = 1,
		.port = 8080,
		.local_port = 8080,
		.address = address,
		.local_address = address};
	const struct offerer by = {.task = "task",
		.framework = offers_add_framework(
			to, &(struct offering_framework){framework, framework, ""}),
		.agent = arena_copy(to->scratch, &address, sizeof(address))};

	o.by = offers_add_by(to, &by);
	offers_add(to, &o);
}

static void add_backends(const void *fake, struct offers *to)
{
	const struct fake *f = fake;

	for (unsigned int i = 0; i < N_BACKENDS; i++)
		if (f->has >> i & 1)
			offer(to, f->number ? ZONE : "marathon", NULL, key_of(f->number, i),
				address_of(f->number, i));
}

static void set_part(void *fake, struct catalog *to, struct owners_basis *basis, uint64_t now)
{
	struct offers *o = offers_new(NULL, now);

	add_backends(fake, o);
	catalog_set(to, ((struct fake *)fake)->number, o);
}

static struct source_content get_content(void *self)
{
	struct fake *f = self, *copy;
	struct offers *o;

	if (f->number) {
		copy = xcalloc(1, sizeof(*copy));
		*copy = *f;
		return (struct source_content){.offers = copy, .add = set_part, .drop = free};
	}
	if (f->source.knowledge == KNOWLEDGE_NONE)
		return (struct source_content){0};
	/* Add an outdated backend of a service, which must not reach the kernel. A table of Mesos tasks from another
	 * node can contain such backends. */
	o = offers_new(NULL, 0);
	add_backends(f, o);
	offer(o, ZONE, NULL, key_of(1, 0), address_of(9, 0));
	return (struct source_content){.table = vip_table_build(o, NULL)};
}

static void rebase(struct world *w, struct vip_table *tasks)
{
	struct owners_basis *basis = owners_basis_new(vip_table_share(tasks), NULL, 0);

	basis->in_force = vip_table_share(w->table);
	ownership_set(w->ownership, basis);
}

static void on_table(void *userdata, struct vip_table *table, nsec_t since)
{
	static const struct node node;
	struct world *w = userdata;
	struct desired_input in = {.table = table,
		.node = &node,
		.have = w->kernel,
		.drains = drains_new(),
		.ramps = ramps_new()};
	struct desired *d;

	if (!w->table && table->incomplete)
		w->inherited = leftovers_new(w->kernel, in.drains);
	in.inherited = w->inherited = leftovers_settle(w->inherited, table, &node, ZONE);
	d = desired_new(&in);
	kernel_state_free(w->kernel);
	w->kernel = STEAL(d->want);
	desired_free(d);
	drains_free(in.drains);
	ramps_free(in.ramps);
	vip_table_free(w->table);
	w->table = table;
	rebase(w, table);
}

static int set_up(void **state)
{
	struct world *w = xcalloc(1, sizeof(*w));

	*state = w;
	w->ownership = ownership_new();
	w->options = (struct vip_table_options){
		.basis = ownership_get, .basis_userdata = w->ownership, .zone = ZONE};
	rebase(w, NULL);
	return sd_event_new(&w->loop) < 0;
}

static int tear_down(void **state)
{
	struct world *w = *state;

	vip_table_free(w->table);
	ownership_free(w->ownership);
	sd_event_unref(w->loop);
	free(w);
	return 0;
}

/* ---- sources in any order ---- */

/* Starts a builder with fake sources. `before` has a bit mask for each source: the backends that the previous vipd
 * has left in the kernel. */
static void start(struct world *w, const unsigned int *before)
{
	const struct builder_handler handler = {on_table, w};
	const struct ip_addr none = {0};

	w->kernel = kernel_state_new();
	assert_int_equal(builder_new(w->loop, &w->options, &handler, &w->builder), 0);
	for (uint8_t s = 0; s < N_SOURCES; s++) {
		struct fake *f = &w->fakes[s];

		*f = (struct fake){.number = s,
			.source = {.name = "fake",
				.part = s ? TABLE_SERVICES : TABLE_TASKS,
				.content = get_content,
				.self = f}};
		builder_add(w->builder, &f->source);
		for (unsigned int i = 0; i < N_BACKENDS; i++) {
			const struct service_key key = key_of(s, i);
			const struct destination d = {address_of(s, i), 8080, 1};

			if (before[s] >> i & 1)
				service_set_destination(kernel_state_service(w->kernel, &key), &d);
		}
	}
	kernel_state_complete(w->kernel, &none, &none);
}

static void stop(struct world *w)
{
	builder_free(w->builder);
	kernel_state_free(w->kernel);
	w->inherited = kernel_state_free(w->inherited);
	w->table = vip_table_free(w->table);
	rebase(w, NULL);
}

static unsigned int in_kernel(const struct world *w, uint8_t source)
{
	unsigned int found = 0;

	for (unsigned int i = 0; i < N_BACKENDS; i++) {
		const struct service_key key = key_of(source, i);
		const struct ip_addr address = address_of(source, i);
		const struct service *svc = kernel_state_find(w->kernel, &key);

		if (svc && service_find_destination(svc, &address, 8080))
			found |= 1U << i;
	}
	return found;
}

static void settle(struct world *w)
{
	while (!builder_is_idle(w->builder))
		assert_true(sd_event_run(w->loop, UINT64_MAX) >= 0);
}

/* Changes a random source. `safe` has a bit mask for each source: the backends that must stay in the kernel, because
 * the source has not withdrawn them. */
static void step(struct world *w, uint64_t *random, unsigned int *safe)
{
	uint8_t s = (uint8_t)(random_next(random) % N_SOURCES);
	struct fake *f = &w->fakes[s];
	enum knowledge knows = (enum knowledge)(random_next(random) % (KNOWLEDGE_COMPLETE + 1));
	unsigned int some = (unsigned int)random_next(random) & ((1U << N_BACKENDS) - 1);

	if (knows == KNOWLEDGE_COMPLETE || f->source.knowledge == KNOWLEDGE_COMPLETE) {
		/* The source gives a complete list, or it fails after one and keeps that list. */
		f->has = knows == KNOWLEDGE_COMPLETE ? some : f->has;
		safe[s] &= f->has;
	} else if (knows != KNOWLEDGE_NONE || s) {
		/* The source knows only some backends, or has saved ones that may be outdated. */
		f->has |= some;
	}
	source_changed(&f->source, knows, now_ns());
}

static void check(const struct world *w, const unsigned int *safe)
{
	bool all_know = true, all_complete = true;

	for (uint8_t s = 0; s < N_SOURCES; s++) {
		const struct fake *f = &w->fakes[s];

		assert_int_equal(in_kernel(w, s) & safe[s], safe[s]);
		/* A source's backends reach the kernel even while other sources are not ready. */
		assert_int_equal(in_kernel(w, s) & f->has, f->has);
		all_know &= f->source.knowledge != KNOWLEDGE_NONE;
		all_complete &= f->source.knowledge == KNOWLEDGE_COMPLETE;
	}
	for (uint8_t s = 0; all_complete && s < N_SOURCES; s++)
		assert_int_equal(in_kernel(w, s), w->fakes[s].has);
	assert_int_equal(in_kernel(w, 9), 0);
	assert_int_equal(w->table && !w->table->lacks, all_know);
}

static void test_only_a_complete_source_removes_something(void **state)
{
	uint64_t random = test_seed(1);
	struct world *w = *state;

	for (int run = 0; run < 100; run++) {
		unsigned int safe[N_SOURCES];

		for (size_t s = 0; s < N_SOURCES; s++)
			safe[s] = (unsigned int)random_next(&random) & ((1U << N_BACKENDS) - 1);
		start(w, safe);
		for (int i = 0; i < 20; i++) {
			step(w, &random, safe);
			/* The next change may come while a table is made. */
			if (random_next(&random) % 2) {
				assert_true(sd_event_run(w->loop, 0) >= 0);
				for (uint8_t s = 0; s < N_SOURCES; s++)
					assert_int_equal(in_kernel(w, s) & safe[s], safe[s]);
				continue;
			}
			settle(w);
			check(w, safe);
			for (uint8_t s = 0; s < N_SOURCES; s++)
				safe[s] |= w->fakes[s].has;
		}
		stop(w);
	}
}

/* ---- a saved table that is older than the kernel's state ---- */

/* A VIP with two backends. The kernel has used the second one, and the table gives only the first one a weight. */
struct dispute {
	bool remembered, primary, second_is_known, second_is_down;
};

/* Merges a table that uses backend 0 with a kernel that uses backend 1. Returns a bit for each backend that then
 * gets connections. */
static unsigned int settle_dispute(struct dispute how)
{
	static const struct node node;
	const struct backend_options options = {.primary = how.primary};
	const struct node_health down = {address_of(1, 1), HEALTH_DOWN};
	struct vip_backend backends[2];
	struct vip vip = {
		.key = key_of(1, 0), .n_backends = 1 + how.second_is_known, .backends = backends};
	const struct vip_table table = {.n_vips = 1, .vips = &vip, .incomplete = TABLE_SERVICES};
	struct kernel_state *left = kernel_state_new(), *want = kernel_state_new();
	struct service *svc = kernel_state_service(want, &vip.key);
	unsigned int used = 0;

	for (unsigned int i = 0; i < 2; i++)
		backends[i] = (struct vip_backend){.address = address_of(1, i),
			.port = 8080,
			.weight = i == 0,
			.remembered = how.remembered,
			.framework_id = ZONE,
			.options = &options};
	service_set_destination(svc, &(struct destination){address_of(1, 0), 8080, 1});
	service_set_destination(kernel_state_service(left, &vip.key),
		&(struct destination){address_of(1, 1), 8080, 1});
	left = leftovers_settle(left, &table, &node, ZONE);
	if (left)
		leftovers_add(left->services[0], &vip, &down, how.second_is_down, svc);
	for (size_t i = 0; i < svc->n_destinations; i++)
		used |= (svc->destinations[i].weight > 0) << i;
	kernel_state_free(left);
	kernel_state_free(want);
	return used;
}

static void test_a_memory_takes_no_connections_from_a_backend(void **state)
{
	assert_int_equal(
		settle_dispute((struct dispute){.remembered = true, .second_is_known = true}), 3);
	assert_int_equal(settle_dispute((struct dispute){.second_is_known = true}), 1);
	assert_int_equal(
		settle_dispute((struct dispute){.remembered = true, .second_is_down = true}), 1);
}

static void test_a_memory_does_not_bring_an_old_primary_back(void **state)
{
	struct dispute how = {.remembered = true, .primary = true};

	assert_int_equal(settle_dispute(how), 2);
	how.second_is_known = true;
	assert_int_equal(settle_dispute(how), 2);
	assert_int_equal(settle_dispute((struct dispute){.primary = true}), 1);
}

/* ---- tasks and services that claim the same VIP ---- */

struct claim {
	const char *name; /* NULL if the claim is for the address `vip`, not for a name. */
	struct ip_addr vip;
};

static struct offers *offers_of(
	struct owners_basis *basis, const char *framework, const struct claim *c, uint8_t host)
{
	struct offers *o = offers_new(basis, (uint64_t)time(NULL));
	struct service_key key = {.port = 80, .protocol = IPPROTO_TCP, .address.family = AF_INET};

	if (c && !c->name)
		key.address = c->vip;
	if (c)
		offer(o, framework, c->name, key, address_of(host, 0));
	return o;
}

/* Builds the table of tasks and then the complete table, as the daemon does. `task` or `service` may be NULL. */
static void build(struct world *w, const struct claim *task, const struct claim *service)
{
	struct catalog *catalog = catalog_new(&w->options);
	struct owners_basis *basis;
	struct vip_table *tasks, *whole;
	uint64_t now;

	rebase(w, w->table ? w->table->tasks : NULL);
	basis = ownership_get(w->ownership, &now);
	tasks = vip_table_build(
		offers_of(owners_basis_ref(basis), "marathon", task, 0), &w->options);
	catalog_set(catalog, 1, offers_of(NULL, ZONE, service, 1));
	whole = catalog_build(catalog, tasks, basis, now);
	catalog_free(catalog);
	owners_basis_unref(basis);
	vip_table_free(tasks);
	vip_table_free(w->table);
	w->table = whole;
}

static const struct vip *find(const struct world *w, uint8_t host, enum refusal refused)
{
	const struct ip_addr address = address_of(host, 0);

	for (size_t i = 0; i < w->table->n_vips; i++) {
		const struct vip_backend *b = vip_find_backend(&w->table->vips[i], &address, 8080);

		if (b && b->refused == refused)
			return &w->table->vips[i];
	}
	return NULL;
}

static void test_an_address_stays_with_its_service(void **state)
{
	const struct claim ip = {.vip = {AF_INET, {1, 2, 3, 4}}};
	struct world *w = *state;

	build(w, NULL, &ip);
	build(w, &ip, &ip);
	assert_int_equal(w->table->n_vips, 1);
	assert_non_null(find(w, 0, REFUSAL_OTHER_FRAMEWORK));
	assert_non_null(find(w, 1, REFUSAL_NONE));
	build(w, &ip, NULL);
	build(w, &ip, NULL);
	assert_non_null(find(w, 0, REFUSAL_RESERVED));
	build(w, &ip, &ip);
	assert_non_null(find(w, 1, REFUSAL_NONE));
}

static void test_an_address_stays_with_its_task(void **state)
{
	const struct claim ip = {.vip = {AF_INET, {1, 2, 3, 4}}},
			   backend = {.vip = address_of(0, 0)};
	struct world *w = *state;

	build(w, &ip, NULL);
	build(w, &ip, &ip);
	assert_non_null(find(w, 0, REFUSAL_NONE));
	assert_non_null(find(w, 1, REFUSAL_OTHER_FRAMEWORK));
	build(w, &ip, &backend);
	assert_non_null(find(w, 1, REFUSAL_BACKEND));
}

/* A named VIP gets its IP address from a hash of its name. The range here has only two addresses, so the task's name
 * often hashes to the same address as the service's. */
static void test_a_name_keeps_its_address_when_another_comes(void **state)
{
	struct world *w = *state;
	unsigned int n_collisions = 0;

	w->options.range4 =
		(struct address_range){{AF_INET, {11, 0, 0, 0}}, {AF_INET, {11, 0, 0, 2}}};
	for (int i = 0; i < 16; i++) {
		AUTO_FREE char *task_name = xasprintf("t%d.marathon", i);
		const struct claim task = {task_name}, service = {"db." ZONE};
		const struct ip_addr home = names_home(task.name, &w->options.range4);
		const struct ip_addr other = names_home(service.name, &w->options.range4);
		uint8_t first = i % 2;
		struct ip_addr had;

		n_collisions += ip_addr_equal(&home, &other);
		w->table = vip_table_free(w->table);
		build(w, first ? NULL : &task, first ? &service : NULL);
		had = find(w, first, REFUSAL_NONE)->key.address;
		build(w, &task, &service);
		assert_int_equal(w->table->n_vips, 2);
		assert_true(ip_addr_equal(&find(w, first, REFUSAL_NONE)->key.address, &had));
	}
	assert_true(n_collisions >= 4);
}

static void test_a_label_does_not_join_a_service(void **state)
{
	const struct claim name = {"db." ZONE};
	struct world *w = *state;

	build(w, &name, NULL);
	build(w, &name, &name);
	assert_null(find(w, 0, REFUSAL_NONE));
	assert_non_null(find(w, 1, REFUSAL_NONE));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			test_only_a_complete_source_removes_something, set_up, tear_down),
		cmocka_unit_test(test_a_memory_takes_no_connections_from_a_backend),
		cmocka_unit_test(test_a_memory_does_not_bring_an_old_primary_back),
		cmocka_unit_test_setup_teardown(
			test_an_address_stays_with_its_service, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_an_address_stays_with_its_task, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_name_keeps_its_address_when_another_comes, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_label_does_not_join_a_service, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
