/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Code that skips unchanged VIPs by their revision numbers must give the same results as code that visits all VIPs.
 * Each table is made twice, and only one of the two gets revisions. VIPD_SEED repeats a run.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "agent/readiness/ports/listeners.h"
#include "agent/readiness/readiness.h"
#include "agent/table/merge.h"
#include "agent/table/store.h"
#include "agent/table/table_file.h"
#include "tests/lib/seed.h"

enum { VIPS = 6, BACKENDS = 3, STEPS = 4000 };

/* The properties of a backend that a random step can change. The first three belong to the VIP, and are read from
 * its first backend. */
enum trait {
	ABSENT_VIP,
	NAME,
	WISH,
	ABSENT,
	ADDRESS,
	PORT,
	LOCAL_ADDRESS,
	LOCAL_PORT,
	AGENT,
	WEIGHT,
	WEIGHT_REASON,
	REFUSED,
	KEPT,
	FAILING,
	REMEMBERED,
	TASK,
	FRAMEWORK,
	FRAMEWORK_ID,
	OPTIONS,
	TRAITS
};

struct side {
	struct vip_table *table;
	struct readiness *readiness;
	struct vip_table_diff diff;
};

struct world {
	uint64_t random;
	/* Each property has one of three variants: 0, 1 or 2. */
	uint8_t traits[VIPS][BACKENDS][TRAITS];
	struct side whole, skipping;
	struct store *store; /* The records of `whole.table`, as they are published. */
	nsec_t now;
};

static unsigned int below(struct world *w, unsigned int n)
{
	return (unsigned int)(random_next(&w->random) % n);
}

static struct ip_addr address_of(uint8_t net, size_t host)
{
	return (struct ip_addr){AF_INET, {10, 0, net, (uint8_t)host}};
}

static struct vip_backend make_backend(struct arena *arena, size_t k, const uint8_t *is)
{
	static const struct backend_options options[] = {{.weight = 2}, {.elsewhere = true}};

	return (struct vip_backend){.address = address_of(1, 3 * k + is[ADDRESS]),
		.port = 1000 + is[PORT],
		.local_address = address_of(1, 3 * k + is[LOCAL_ADDRESS]),
		.local_port = 1000 + is[LOCAL_PORT],
		.agent = address_of(0, k + is[AGENT]),
		.weight = is[WEIGHT] == 0,
		.weight_reason = is[WEIGHT_REASON],
		.refused = is[REFUSED],
		.kept = is[KEPT],
		.failing = is[FAILING] == 1,
		.remembered = is[REMEMBERED] == 1,
		.task = arena_printf(arena, "task%u", is[TASK]),
		.framework = arena_printf(arena, "framework%u", is[FRAMEWORK]),
		.framework_id = arena_printf(arena, "id%u", is[FRAMEWORK_ID]),
		.options = is[OPTIONS] ? options_keep(arena, &options[is[OPTIONS] - 1]) : NULL};
}

static struct vip_table *make_table(const struct world *w)
{
	struct vip_table *t = xcalloc(1, sizeof(*t));

	t->arena = arena_new();
	t->vips = arena_alloc(t->arena, VIPS * sizeof(*t->vips));
	for (size_t v = 0; v < VIPS; v++) {
		const uint8_t *is = w->traits[v][0];
		struct vip vip = {.key = {address_of(9, v), 80, IPPROTO_TCP},
			.name = is[NAME] ? arena_printf(t->arena, "name%u", is[NAME]) : NULL,
			.wish = is[WISH] ? arena_printf(t->arena, "wish%u", is[WISH]) : NULL,
			.backends = arena_alloc(t->arena, BACKENDS * sizeof(*vip.backends))};

		for (size_t k = 0; k < BACKENDS; k++)
			if (w->traits[v][k][ABSENT] != 1)
				vip.backends[vip.n_backends++] =
					make_backend(t->arena, k, w->traits[v][k]);
		if (is[ABSENT_VIP] != 1)
			t->vips[t->n_vips++] = vip;
	}
	return t;
}

/* Makes `table` the side's current table, and returns the previous one. */
static struct vip_table *take(struct side *s, struct vip_table *table, nsec_t now)
{
	struct vip_table *before = s->table;

	s->table = table;
	vip_table_diff_done(&s->diff);
	vip_table_diff(before, table, &s->diff);
	readiness_set_table(s->readiness, &(struct readiness_table){.table = table}, now);
	return before;
}

static void assert_same_keys(const struct service_key *a, const struct service_key *b, size_t n)
{
	for (size_t i = 0; i < n; i++)
		assert_true(service_key_equal(&a[i], &b[i]));
}

static void check_diffs(const struct vip_table_diff *a, const struct vip_table_diff *b)
{
	assert_int_equal(a->n_added, b->n_added);
	assert_int_equal(a->n_removed, b->n_removed);
	assert_int_equal(a->n_changed, b->n_changed);
	assert_same_keys(a->keys, b->keys, a->n_added + a->n_changed);
}

static void check_records(struct world *w, const struct vip_table *before)
{
	size_t n, n_short, n_compared;
	AUTO_FREE uint8_t *changes = store_diff(w->store, w->whole.table, &n);
	AUTO_FREE uint8_t *short_way = store_diff_tables(before, w->skipping.table, &n_short);
	/* Without revisions, as in a table from Mesos, unchanged VIPs are found by their fields. */
	AUTO_FREE uint8_t *compared = store_diff_tables(before, w->whole.table, &n_compared);

	assert_int_equal(n, n_short);
	assert_int_equal(n, n_compared);
	if (n > 0) {
		assert_memory_equal(changes, short_way, n);
		assert_memory_equal(changes, compared, n);
	}
	assert_int_equal(store_apply(w->store, changes, n), 0);
}

static void check_readiness(const struct side *a, const struct side *b)
{
	size_t n_a, n_b;
	AUTO_FREE struct service_key *changed_a = readiness_take_changed(a->readiness, &n_a);
	AUTO_FREE struct service_key *changed_b = readiness_take_changed(b->readiness, &n_b);

	assert_int_equal(n_a, n_b);
	assert_same_keys(changed_a, changed_b, n_a);
	for (size_t i = 0; i < a->table->n_vips; i++) {
		const struct vip *x = &a->table->vips[i], *y = &b->table->vips[i];

		for (size_t k = 0; k < x->n_backends; k++)
			assert_int_equal(readiness_get(a->readiness, x, &x->backends[k]).state,
				readiness_get(b->readiness, y, &y->backends[k]).state);
	}
}

/* Time passes, and a probe has a result for one backend. */
static void learn(struct world *w)
{
	const struct vip_table *t = w->whole.table;
	const struct vip *vip = t->n_vips ? &t->vips[below(w, (unsigned int)t->n_vips)] : NULL;
	struct port_word word = {
		.protocol = IPPROTO_TCP, .state = below(w, 2) ? PORT_LISTENING : PORT_STOPPED};

	w->now += below(w, 500) * NSEC_PER_MSEC;
	if (vip && vip->n_backends) {
		word.address = vip->backends[0].address;
		word.port = vip->backends[0].port;
		word.task = listener_task(vip->backends[0].task);
	}
	readiness_set_probed(w->whole.readiness, &word, 1, w->now);
	readiness_set_probed(w->skipping.readiness, &word, 1, w->now);
}

/* Reads the stamps of the side's VIPs, by the last byte of their addresses. An absent VIP has 0. */
static void read_stamps(const struct side *s, uint64_t ret[static VIPS])
{
	memset(ret, 0, VIPS * sizeof(*ret));
	for (size_t i = 0; i < s->table->n_vips; i++) {
		const struct vip *vip = &s->table->vips[i];

		ret[vip->key.address.bytes[3]] = readiness_stamp(s->readiness, vip);
	}
}

/* A VIP keeps its stamp while others come and go before it, and gets a new one if it changes. */
static void check_stamps(const struct side *s, const uint64_t before[static VIPS], uint64_t last)
{
	uint64_t after[VIPS];

	read_stamps(s, after);
	for (size_t v = 0; v < VIPS; v++)
		assert_true(after[v] == before[v] || after[v] > last ||
			    !vip_table_find(s->table,
				    &(struct service_key){address_of(9, v), 80, IPPROTO_TCP}));
	for (size_t i = 0; i < s->diff.n_added + s->diff.n_changed; i++)
		assert_true(after[s->diff.keys[i].address.bytes[3]] > last);
}

static void step(struct world *w)
{
	unsigned int v = below(w, VIPS);
	struct service_key touched = {address_of(9, v), 80, IPPROTO_TCP};
	uint64_t stamps[VIPS], last_stamp = readiness_stamp(w->skipping.readiness, NULL);
	struct vip_table *fresh, *before;

	read_stamps(&w->skipping, stamps);
	w->traits[v][below(w, BACKENDS)][below(w, TRAITS)] = (uint8_t)below(w, 3);
	vip_table_free(take(&w->whole, make_table(w), w->now));
	fresh = make_table(w);
	vip_table_set_revisions(fresh, w->skipping.table);
	before = take(&w->skipping, fresh, w->now);
	for (size_t i = 0; i < before->n_vips; i++) {
		const struct vip *old = &before->vips[i];

		if (!service_key_equal(&old->key, &touched))
			assert_true(vip_is_unchanged(old, vip_table_find(fresh, &old->key)));
	}
	check_diffs(&w->whole.diff, &w->skipping.diff);
	check_records(w, before);
	check_stamps(&w->skipping, stamps, last_stamp);
	check_readiness(&w->whole, &w->skipping);
	vip_table_free(before);
	learn(w);
	check_readiness(&w->whole, &w->skipping);
}

static void side_done(struct side *s)
{
	readiness_free(s->readiness);
	vip_table_diff_done(&s->diff);
	vip_table_free(s->table);
}

static void test_skipping_changes_no_result(void **state)
{
	struct world w = {.random = test_seed(8), .now = NSEC_PER_SEC};
	struct liveness *liveness = liveness_new(&(struct health_options){0});
	const struct node node = {0};

	w.store = store_new();
	w.whole.readiness = readiness_new(liveness, &node);
	w.skipping.readiness = readiness_new(liveness, &node);
	w.skipping.table = xcalloc(1, sizeof(*w.skipping.table));
	w.whole.table = xcalloc(1, sizeof(*w.whole.table));
	for (unsigned int i = 0; i < STEPS; i++)
		step(&w);
	side_done(&w.whole);
	side_done(&w.skipping);
	store_free(w.store);
	liveness_free(liveness);
}

/* ---- a node that follows the publisher ---- */

enum { STEPS_IN_FILE = 20 };

struct follower {
	struct table_maker *maker;
	struct store *store;
	struct vip_table *table, *merged;
	FILE *file;
	char *bytes;
	size_t n_bytes;
};

/* Checks that two tables are equal, and frees `b`. */
static void assert_same_table(const struct vip_table *a, struct vip_table *b)
{
	size_t n;

	free(store_diff_tables(a, b, &n));

	assert_int_equal(n, 0);
	assert_true(vip_table_equal(a, b));
	assert_int_equal(a->n_kept[KEPT_UNREACHABLE], b->n_kept[KEPT_UNREACHABLE]);
	vip_table_free(b);
}

/* Puts the current table into the store. Among the VIPs' records it adds one of an unknown kind, as a later version
 * might. */
static void publish(struct world *w)
{
	const uint8_t unknown[] = {11, 2, IPPROTO_TCP, 4, 10, 0, 9, (uint8_t)below(w, VIPS), 0, 80,
		(uint8_t)below(w, 3), 0};
	struct vip_table *t = make_table(w);
	struct ip_addr node = address_of(0, below(w, 2));
	AUTO_FREE uint8_t *changes = NULL;
	size_t n;

	t->agents = t->masters = &node;
	t->n_agents = below(w, 2);
	t->n_masters = below(w, 2);
	changes = store_diff(w->store, t, &n);
	assert_int_equal(store_apply(w->store, changes, n), 0);
	assert_int_equal(store_set(w->store, unknown, sizeof(unknown)), 0);
	vip_table_free(t);
}

static void check_merged(struct follower *f)
{
	struct vip_table *services = xcalloc(1, sizeof(*services));
	struct vip_table *last = f->merged;

	f->merged = vip_table_merge(f->table, services, last, "id1", 0);
	assert_same_table(f->merged, vip_table_merge(f->table, services, NULL, "id1", 0));
	vip_table_free(services);
	vip_table_free(last);
}

static void check_file(struct follower *f, const struct vip_table *before, unsigned int number)
{
	uint8_t label[TABLE_LABEL] = {(uint8_t)number}, label_read[TABLE_LABEL];
	struct vip_table *t;
	FILE *in;

	if (number % STEPS_IN_FILE == 0) {
		rewind(f->file);
		table_file_put(f->file, f->table, label);
	} else {
		table_file_put_step(f->file, before, f->table, label);
	}
	fflush(f->file);
	in = fmemopen(f->bytes, f->n_bytes, "r");
	assert_int_equal(table_file_get(in, false, &t, label_read), 0);
	fclose(in);
	assert_memory_equal(label, label_read, TABLE_LABEL);
	assert_same_table(f->table, t);
	in = fmemopen(f->bytes, f->n_bytes - 1 - number % TABLE_LABEL, "r");
	assert_true(table_file_get(in, false, &t, NULL) < 0);
	fclose(in);
}

static void follow(struct follower *f, struct world *w)
{
	struct store *s = store_copy(w->store);
	size_t n;
	const struct record *const *records = store_sorted(s, &n);

	table_maker_begin(f->maker, records, n);
	do
		f->table = table_maker_read(f->maker, 1 + below(w, 5));
	while (!f->table);
	store_free(f->store);
	f->store = s;
	assert_same_table(f->table, records_to_table(records, n, false));
}

static void test_step_by_step_equals_at_once(void **state)
{
	struct world w = {.random = test_seed(8), .store = store_new()};
	struct follower f = {.maker = table_maker_new(false)};

	f.file = open_memstream(&f.bytes, &f.n_bytes);
	for (unsigned int i = 0; i < STEPS; i++) {
		struct vip_table *before = f.table;
		bool touched[VIPS] = {0};

		for (unsigned int n = below(&w, 6); n > 0; n--) {
			unsigned int v = below(&w, VIPS);

			w.traits[v][below(&w, BACKENDS)][below(&w, TRAITS)] = (uint8_t)below(&w, 3);
			touched[v] = true;
			publish(&w);
		}
		follow(&f, &w);
		for (size_t k = 0; before && k < before->n_vips; k++) {
			const struct vip *old = &before->vips[k];

			if (!touched[old->key.address.bytes[3]])
				assert_true(vip_is_shared(old, vip_table_find(f.table, &old->key)));
		}
		check_merged(&f);
		check_file(&f, before, i);
		vip_table_free(before);
	}
	table_maker_free(f.maker);
	vip_table_free(f.table);
	vip_table_free(f.merged);
	store_free(f.store);
	store_free(w.store);
	fclose(f.file);
	free(f.bytes);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_skipping_changes_no_result),
		cmocka_unit_test(test_step_by_step_equals_at_once)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
