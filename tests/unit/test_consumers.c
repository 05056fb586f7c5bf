/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Modules that follow a table by its diffs must get the same result as a scan of the whole table. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/dns/dns_zone.h"
#include "agent/kernel/collisions/ways.h"
#include "agent/kernel/desired.h"
#include "agent/kernel/families.h"
#include "agent/kernel/lingering.h"
#include "agent/table/names.h"
#include "tests/lib/seed.h"

#define STEPS 3000
/* The number of possible VIPs: two protocols, two families, eight addresses and two ports. */
#define SLOTS 64

static const char *const names[] = {"a.vip.internal", "b.vip.internal", "x.a.vip.internal",
	"x.y.vip.internal", "1.2.3.4.5.6.vip.internal", "3.4.5.6.vip.internal",
	("task.marathon." NAMES_SUFFIX), NULL};

struct slot {
	bool present;
	const char *name;
	struct vip_backend backends[2];
};

static uint64_t seed;
static struct slot slots[SLOTS];
static struct vip_table *before, *table;
static struct vip_table_diff diff;

static size_t pick(size_t n)
{
	return random_next(&seed) % n;
}

static struct service_key key_of(size_t i)
{
	return (struct service_key){{i & 16 ? AF_INET6 : AF_INET, {11, 0, 0, i / 2 % 8}},
		(uint16_t)(80 + i % 2), i & 32 ? IPPROTO_UDP : IPPROTO_TCP};
}

static void change_slot(size_t i)
{
	struct slot *s = &slots[i];
	bool refused = !pick(8);

	s->present = pick(5) < 2;
	s->name = names[pick(8) ? i / 2 % 8 : pick(8)];
	for (size_t k = 0; k < ARRAY_SIZE(s->backends); k++) {
		struct vip_backend *b = &s->backends[k];

		if (!b->port || pick(2))
			b->port = b->local_port = (uint16_t)(1 + pick(100));
		b->address = b->local_address = (struct ip_addr){AF_INET, {10, 0, 0, (uint8_t)k}};
		b->framework = b->framework_id = "";
		b->refused = refused;
	}
}

static void step(void)
{
	for (size_t n = pick(50) ? pick(4) : SLOTS; n > 0; n--)
		change_slot(pick(SLOTS));
	vip_table_diff_done(&diff);
	vip_table_free(before);
	before = table;
	table = xcalloc(1, sizeof(*table));
	table->arena = arena_new();
	table->vips = arena_alloc(table->arena, SLOTS * sizeof(*table->vips));
	table->incomplete = pick(5) ? 0 : TABLE_SERVICES;
	for (size_t i = 0; i < SLOTS; i++)
		if (slots[i].present)
			table->vips[table->n_vips++] = (struct vip){.key = key_of(i),
				.name = slots[i].name,
				.n_backends = ARRAY_SIZE(slots[i].backends),
				.backends = arena_copy(table->arena, slots[i].backends,
					sizeof(slots[i].backends))};
	vip_table_set_revisions(table, before);
	vip_table_diff(before, table, &diff);
}

static int forget_tables(void **state)
{
	vip_table_diff_done(&diff);
	before = vip_table_free(before);
	table = vip_table_free(table);
	return 0;
}

static void assert_same_zone(const struct dns_zone *a, const struct dns_zone *b)
{
	assert_int_equal(dns_zone_n_names(a), dns_zone_n_names(b));
	assert_int_equal(dns_zone_serial(a), dns_zone_serial(b));
	assert_int_equal(dns_zone_is_incomplete(a, TABLE_SERVICES), !!table->incomplete);
	for (size_t i = 0; names[i]; i++) {
		uint8_t name[DNS_ZONE_NAME_MAX];
		size_t n = dns_zone_name(names[i], name) - 1;

		for (size_t at = 0; at < n; at += 1U + name[at]) {
			const struct dns_name *x = dns_zone_find(a, name + at, n - at);
			const struct dns_name *y = dns_zone_find(b, name + at, n - at);

			assert_int_equal(!x, !y);
			if (x)
				assert_memory_equal(x, y, sizeof(*x));
		}
	}
}

static void test_the_zone(void **state)
{
	struct dns_zone *zone = dns_zone_new(&(struct vip_table){0}, 0);
	struct lingering *l = lingering_new();

	for (uint32_t i = 0; i < STEPS; i++) {
		uint64_t version = lingering_version(l);
		struct dns_names now;
		struct dns_zone *whole;

		step();
		lingering_set_table(l, table, &diff, i * LINGERING_TIME / 10);
		now = (struct dns_names){table, &diff, i, version != lingering_version(l)};
		now.lingering = lingering_vips(l, &now.n_lingering);
		dns_zone_follow(zone, &now);
		whole = dns_zone_new(table, i);
		dns_zone_set_lingering(whole, now.lingering, now.n_lingering);
		assert_same_zone(zone, whole);
		dns_zone_free(whole);
	}
	lingering_free(l);
	dns_zone_free(zone);
}

/* Returns the list as it would be saved, and frees the list. The caller frees the text. */
static char *text_of(struct lingering *l)
{
	char *text;
	size_t n;
	FILE *f = open_memstream(&text, &n);

	lingering_save(l, f);
	fclose(f);
	lingering_free(l);
	return text;
}

static void test_the_file_of_names(void **state)
{
	struct lingering *l = lingering_new();
	AUTO_FREE char *file = xstrdup("");

	for (nsec_t i = 0; i < STEPS; i++) {
		AUTO_FREE char *changes = NULL, *both = NULL, *whole = NULL, *read = NULL;
		struct lingering *loaded = lingering_new();
		FILE *f;

		step();
		lingering_set_table(l, table, &diff, i * LINGERING_TIME / 10);
		if (table->n_vips && pick(2))
			lingering_set_hidden(l, &table->vips[pick(table->n_vips)].key.address, 1);
		changes = lingering_take_changes(l);
		both = xasprintf("%s\n%s", file, changes);
		f = fmemopen(both, strlen(both), "r");
		lingering_load(loaded, f);
		fclose(f);
		read = text_of(loaded);
		whole = text_of(lingering_take_copy(l));
		assert_string_equal(read, whole);
		free(file);
		file = xstrdup(pick(10) ? both : whole);
	}
	lingering_free(l);
}

static void assert_families(
	const struct families *f, const struct node *node, const struct desired *d)
{
	CLEANUP(vip_table_diff_done) struct vip_table_diff all = {0};
	CLEANUP(families_done) struct families whole = {0};
	AUTO_FREE struct ip_addr *hidden = NULL;
	size_t n;

	vip_table_diff(NULL, table, &all);
	families_set_table(&whole, table, &all);
	for (const struct vip *vip = table->vips; vip < table->vips + table->n_vips; vip++)
		assert_ptr_equal(families_twin(f, vip), families_twin(&whole, vip));
	hidden = families_hidden(&whole, node, d, &n);
	assert_int_equal(f->n_hidden, n);
	assert_memory_equal(f->hidden, hidden, n * sizeof(*hidden));
}

static void test_twins_and_hidden_addresses(void **state)
{
	CLEANUP(families_done) struct families f = {0};
	struct node node = {.address.family = AF_INET};
	/* The state of each VIP: 0 is good, 1 refuses connections (`d.silent`), and 2 and 3 have only doubtful backends
	 * (the two lists of `d.poor`). */
	size_t ranks[SLOTS] = {0};
	size_t n_changes = 0;

	for (int i = 0; i < STEPS; i++) {
		struct service_key keys[3][SLOTS];
		struct refused refused = {0};
		struct desired d = {
			.silent = keys[0], .poor = {keys[1], keys[2]}, .refused = &refused};
		size_t *n[] = {&d.n_silent, &d.n_poor[0], &d.n_poor[1]};

		do {
			step();
			families_set_table(&f, table, &diff);
		} while (!pick(4));
		node.address6.family = i / 100 % 3 ? AF_INET6 : AF_UNSPEC;
		ranks[pick(SLOTS)] = pick(4);
		for (size_t k = 0; k < SLOTS; k++)
			if (ranks[k])
				keys[ranks[k] - 1][(*n[ranks[k] - 1])++] = key_of(k);
		d.n_refused = table->n_vips && pick(2);
		if (d.n_refused)
			refused.vip = &table->vips[pick(table->n_vips)];
		n_changes += families_hide(&f, &node, &d);
		assert_families(&f, &node, &d);
	}
	assert_in_range(n_changes, STEPS / 20, STEPS - STEPS / 20);
}

/* `hidden` says which address family DNS leaves out. It has a string for each state of the IPv4 VIP, with a
 * character for each state of the IPv6 VIP. The states are: refuses connections, no backend is known to listen, only
 * drained or failing backends, and good. */
static void test_which_family_a_name_hides(void **state)
{
	static const char *const hidden[] = {"--44", "6---", "66--", "666-"};
	struct vip vips[] = {{key_of(0), .name = "a"}, {key_of(16), .name = "a"}};
	const struct vip_table both = {.n_vips = 2, .vips = vips};
	const struct node node = {.address.family = AF_INET, .address6.family = AF_INET6};
	CLEANUP(vip_table_diff_done) struct vip_table_diff all = {0};
	CLEANUP(families_done) struct families f = {0};

	vip_table_diff(NULL, &both, &all);
	families_set_table(&f, &both, &all);
	for (size_t i = 0; i < 16; i++) {
		const size_t states[] = {i / 4, i % 4};
		struct service_key keys[4][2];
		struct desired d = {.silent = keys[0], .poor = {keys[1], keys[2]}};
		size_t n_good = 0, *n[] = {&d.n_silent, &d.n_poor[0], &d.n_poor[1], &n_good};

		for (size_t k = 0; k < 2; k++)
			keys[states[k]][(*n[states[k]])++] = vips[k].key;
		for (size_t k = 0; k < 2; k++)
			assert_int_equal(families_unused(&f, &node, &d, &vips[k]) != NULL,
				hidden[i / 4][i % 4] == "46"[k]);
	}
}

static void test_the_filter_hides_no_new_way(void **state)
{
	struct way_filter filter = {0};
	struct ways known = {0};
	size_t n_searches = 0;

	for (int i = 0; i < STEPS; i++) {
		struct ways all = {0};
		bool searches;

		step();
		searches = way_filter_take(&filter, &(struct table_change){before, table, &diff});
		n_searches += searches;
		ways_find_shared(&all, table, &(struct node){0});
		for (size_t k = 0; !searches && k < all.n; k++)
			assert_non_null(ways_get(&known, &all.list[k].vip, all.list[k].kind));
		ways_done(&known);
		known = all;
	}
	assert_in_range(n_searches, 1, STEPS / 4);
	ways_done(&known);
	free(filter.counters);
}

/* test_seed() prints the seed, so main() cannot call it: TAP's version must be the first line of the output. */
static int take_seed(void **state)
{
	seed = test_seed(1);
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(test_the_zone, forget_tables),
		cmocka_unit_test_teardown(test_the_file_of_names, forget_tables),
		cmocka_unit_test_teardown(test_twins_and_hidden_addresses, forget_tables),
		cmocka_unit_test(test_which_family_a_name_hides),
		cmocka_unit_test_teardown(test_the_filter_hides_no_new_way, forget_tables),
	};

	return cmocka_run_group_tests(tests, take_seed, NULL);
}
