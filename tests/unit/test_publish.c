/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Publishing and following: a handful of nodes in one process, each a state machine, on a network
 * that loses, delays and splits as told. Time is a number.
 */
#include "tests/lib/paper_cluster.h"

#include <stdarg.h>
#include <stdio.h>

#include <setjmp.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "tests/lib/seed.h"

static void assert_all_hold(struct paper *c, unsigned int table)
{
	struct vip_table *t = paper_table(table);

	for (unsigned int i = 0; i < c->n; i++) {
		if (c->nodes[i].publish && !paper_holds(c, i, t))
			fail_msg("node %u does not hold table %u (mode %s)", i, table,
				publish_mode_text(publish_mode(c->nodes[i].publish)));
	}
	vip_table_free(t);
}

static void assert_modes(struct paper *c, unsigned int leader)
{
	for (unsigned int i = 0; i < c->n; i++)
		if (c->nodes[i].publish)
			assert_int_equal(publish_mode(c->nodes[i].publish),
				i == leader ? PUBLISH_LEADING : PUBLISH_FOLLOWING);
}

static void assert_no_error(const struct paper *c)
{
	if (c->error)
		fail_msg("%s", c->error);
}

/* From here on, the followers count the publisher's silence. */
static void announce_now(struct paper *c, unsigned int leader, unsigned int table)
{
	paper_lead(c, leader, table);
	paper_poll_now(c, leader);
	paper_run(c, 10 * NSEC_PER_MSEC);
}

/* ---- records and sets ---- */

static void test_table_is_the_same_after_a_round_trip(void **state)
{
	for (unsigned int k = 0; k < 40; k++) {
		struct vip_table *t = paper_table(k), *back;
		struct store *s = store_new();
		size_t n;
		uint8_t *changes = store_diff(s, t, &n);
		const struct record *const *records;

		assert_int_equal(store_apply(s, changes, n), 0);
		records = store_sorted(s, &n);
		back = records_to_table(records, n, false);
		assert_true(paper_same(t, back));
		free(changes);
		changes = store_diff(s, t, &n);
		assert_int_equal(n, 0);
		free(changes);
		vip_table_free(t);
		vip_table_free(back);
		store_free(s);
	}
}

static void test_root_tells_sets_apart_and_only_them(void **state)
{
	struct store *a = store_new();
	uint8_t roots[40][STORE_DIGEST];

	for (unsigned int k = 0; k < 40; k++) {
		struct vip_table *t = paper_table(k);
		struct store *b = store_new();
		size_t n;
		uint8_t *changes = store_diff(a, t, &n);

		assert_int_equal(store_apply(a, changes, n), 0); /* from the table before */
		free(changes);
		changes = store_diff(b, t, &n);
		assert_int_equal(store_apply(b, changes, n), 0); /* from nothing */
		free(changes);
		assert_memory_equal(store_root(a), store_root(b), STORE_DIGEST);
		memcpy(roots[k], store_root(a), STORE_DIGEST);
		for (unsigned int i = 0; i < k; i++)
			assert_memory_not_equal(roots[i], roots[k], STORE_DIGEST);
		store_free(b);
		vip_table_free(t);
	}
	store_free(a);
}

/* The bytes are a contract between versions of vipd: drawn in record.h, written here by hand. */
static void test_golden_records(void **state)
{
	static const uint8_t agent[] = {6, 1, 4, 10, 0, 0, 5};
	static const uint8_t name[] = {
		10, 2, 6, 4, 11, 202, 66, 36, 0x18, 0xeb, 0, 0, 3, 'a', '.', 'b'};
	static const uint8_t plain[] = {16, 2, 6, 4, 11, 202, 66, 36, 0x18, 0xeb, 1, 10, 0, 0, 5,
		0x79, 0x18, 0, 0, 1, 't', 0, 1, 'm', 0, 2, 'f', '0'};
	static const uint8_t mapped[] = {16, 2, 6, 4, 11, 202, 66, 36, 0x18, 0xeb, 1, 10, 0, 0, 6,
		0x79, 0x18, 4 | 8 | 2, 172, 17, 0, 2, 0, 80, 4, 10, 0, 0, 7, 0, 1, 'u', 0, 1, 'm',
		0, 2, 'f', '0'};
	struct vip_backend backends[2] = {
		{.address = paper_ip("10.0.0.5"),
			.port = 31000,
			.local_address = paper_ip("10.0.0.5"),
			.local_port = 31000,
			.weight = 1,
			.agent = paper_ip("10.0.0.5"),
			.task = "t",
			.framework = "m",
			.framework_id = "f0"},
		{.address = paper_ip("10.0.0.6"),
			.port = 31000,
			.local_address = paper_ip("172.17.0.2"),
			.local_port = 80,
			.weight_reason = WEIGHT_NO_RESULT,
			.agent = paper_ip("10.0.0.7"),
			.task = "u",
			.framework = "m",
			.framework_id = "f0"},
	};
	struct vip vip = {.key = {paper_ip("11.202.66.36"), 6379, IPPROTO_TCP},
		.name = "a.b",
		.n_backends = 2,
		.backends = backends};
	struct ip_addr agents[] = {paper_ip("10.0.0.5")};
	struct vip_table t = {.n_vips = 1, .vips = &vip, .n_agents = 1, .agents = agents};
	const struct {
		const uint8_t *bytes;
		size_t n;
	} golden[] = {{agent, sizeof(agent)}, {name, sizeof(name)}, {plain, sizeof(plain)},
		{mapped, sizeof(mapped)}};
	struct record_walk w;

	record_walk_init(&w, &t);
	for (size_t i = 0; i < ARRAY_SIZE(golden); i++) {
		assert_true(record_walk_next(&w));
		assert_int_equal(w.n, golden[i].n);
		assert_memory_equal(w.bytes, golden[i].bytes, w.n);
		assert_true(record_check(w.bytes, w.n));
	}
	assert_false(record_walk_next(&w));
}

/* ---- records of later versions ---- */

struct bytes {
	const uint8_t *bytes;
	size_t n;
};
#define BYTES(x) ((struct bytes){x, sizeof(x)})

/* A publisher of a later version: its records are bytes that nobody here can make. */
struct future {
	struct store *store;
	struct version version;
	uint32_t beat;
	uint8_t message[PEER_MESSAGE_MAX];
};

/* The message with which it changes what it publishes. */
static struct bytes future_publish(
	struct future *f, const struct bytes *set, size_t n_set, const struct bytes *remove)
{
	uint8_t changes[1024];
	struct writer w = writer_init(changes, sizeof(changes));
	struct message m = {.kind = PUBLISH_DELTA, .n_parts = 1, .rest = changes};

	for (size_t i = 0; i < n_set; i++) {
		put_u8(&w, CHANGE_SET);
		put_u16(&w, (uint16_t)set[i].n);
		put_bytes(&w, set[i].bytes, set[i].n);
	}
	if (remove) {
		put_u8(&w, CHANGE_REMOVE);
		put_u16(&w, (uint16_t)(1 + remove->bytes[0]));
		put_bytes(&w, remove->bytes, 1 + (size_t)remove->bytes[0]);
	}
	memcpy(m.before, store_root(f->store), STORE_DIGEST);
	assert_int_equal(store_apply(f->store, changes, w.n), 0);
	memcpy(m.root, store_root(f->store), STORE_DIGEST);
	f->version.seq++;
	m.version = f->version;
	m.beat = ++f->beat;
	m.n_rest = w.n;
	return (struct bytes){f->message, message_write(&m, f->message)};
}

static bool believes_all(void *userdata, uint64_t node, bool speaks)
{
	return true;
}

/* Nodes 1 to 3 in a row: each knows only those beside it. Runs until nobody has anything to say. */
static void chain_run(struct publish *nodes[static 3], nsec_t now)
{
	bool more = true;

	while (more) {
		more = false;
		for (uint64_t i = 0; i < 3; i++) {
			struct peer_message o;

			publish_tick(nodes[i], now);
			while (publish_pop(nodes[i], &o)) {
				if (o.kind == PEER_REQUEST || o.kind == PEER_RESPONSE)
					publish_take(nodes[o.peer - 1], now,
						&(struct peer_message){
							o.kind, i + 1, o.tag, o.bytes, o.n});
			}
		}
	}
}

static void assert_chain_holds(struct publish *nodes[static 3], struct future *f)
{
	struct publish_status s;

	for (int i = 0; i < 3; i++) {
		publish_status(nodes[i], &s);
		assert_memory_equal(s.root, store_root(f->store), STORE_DIGEST);
		assert_int_equal(s.n_records, store_count(f->store));
	}
}

/* The first node hears the publisher; the others have it all from their neighbour, bucket by bucket. */
static void test_records_of_later_versions_go_through_a_chain_of_nodes(void **state)
{
	static const uint8_t first[] = {3, 0, 9, 9, 'x'}, unknown[] = {4, 77, 1, 2, 3, 'a', 'b'},
			     agent[] = {6, 1, 4, 10, 0, 0, 5, 'm', 'o', 'r', 'e'},
			     family[] = {4, 1, 9, 10, 0}, longer[] = {7, 1, 4, 10, 0, 0, 6, 1},
			     backend[] = {16, 2, 6, 4, 9, 9, 9, 9, 0, 80, 1, 10, 0, 0, 5, 0, 80,
				     0xf0, 0, 1, 't', 0, 1, 'm', 0, 2, 'f', '0', 'n', 'e', 'w'},
			     part[] = {10, 2, 6, 4, 9, 9, 9, 9, 0, 80, 9, 'p'},
			     sctp[] = {16, 2, 132, 4, 9, 9, 9, 9, 0, 80, 1, 10, 0, 0, 5, 0, 80, 0,
				     0, 0, 0, 0, 0, 0},
			     changed[] = {4, 77, 1, 2, 3, 'c'};
	const struct bytes records[] = {BYTES(first), BYTES(agent), BYTES(longer), BYTES(family),
		BYTES(part), BYTES(backend), BYTES(sctp), BYTES(unknown)};
	const struct bytes change = BYTES(changed), gone = BYTES(first);
	struct future f = {.store = store_new(), .version = {.term = 5, .node = 9}};
	struct publish *nodes[3];
	nsec_t now = 100 * NSEC_PER_SEC;
	struct vip_table *t;
	struct bytes message;

	for (uint64_t i = 0; i < 3; i++) {
		struct publish_options o = {.node = i + 1, .seed = i, .believes = believes_all};
		const uint64_t beside[] = {i == 0 ? 2 : i, i + 2};

		nodes[i] = publish_new(&o, now);
		publish_set_neighbours(nodes[i], now, beside, i == 1 ? 2 : 1);
	}
	message = future_publish(&f, records, ARRAY_SIZE(records), NULL);
	publish_take(nodes[0], now,
		&(struct peer_message){PEER_MULTICAST, 9, 0, message.bytes, message.n});
	for (int i = 0; i < 10; i++)
		chain_run(nodes, now += NSEC_PER_SEC / 2);
	assert_chain_holds(nodes, &f);

	message = future_publish(&f, &change, 1, &gone);
	for (int i = 0; i < 3; i++)
		publish_take(nodes[i], now,
			&(struct peer_message){PEER_MULTICAST, 9, 0, message.bytes, message.n});
	assert_chain_holds(nodes, &f);

	t = paper_held(nodes[2]);
	assert_int_equal(t->n_agents, 1);
	assert_int_equal(t->n_vips, 1);
	assert_int_equal(t->vips[0].key.protocol, IPPROTO_TCP);
	assert_int_equal(t->vips[0].n_backends, 1);
	assert_string_equal(t->vips[0].backends[0].framework_id, "f0");
	vip_table_free(t);
	for (int i = 0; i < 3; i++)
		publish_free(nodes[i]);
	store_free(f.store);
}

/* One of this version takes over: it publishes its own table, and nothing that it cannot keep true. */
static void test_a_publisher_removes_what_it_does_not_understand(void **state)
{
	static const uint8_t unknown[] = {4, 77, 1, 2, 3, 'a'};
	struct store *a = store_new(), *b = store_new();
	struct vip_table *t = paper_table(3);
	size_t n;
	uint8_t *changes = store_diff(b, t, &n);

	assert_int_equal(store_apply(b, changes, n), 0);
	free(changes);
	assert_int_equal(store_set(a, unknown, sizeof(unknown)), 0);
	changes = store_diff(a, t, &n);
	assert_int_equal(store_apply(a, changes, n), 0);
	free(changes);
	assert_memory_equal(store_root(a), store_root(b), STORE_DIGEST);
	vip_table_free(t);
	store_free(a);
	store_free(b);
}

static void test_what_has_no_sound_key_is_no_record(void **state)
{
	uint8_t bytes[RECORD_MAX + 1] = {0, 1};

	assert_false(record_check(bytes, 2)); /* an empty key */
	bytes[0] = 2;
	assert_false(record_check(bytes, 0));
	assert_false(record_check(bytes, 2)); /* ends within its key */
	assert_true(record_check(bytes, 3));
	assert_true(record_check(bytes, RECORD_MAX));
	assert_false(record_check(bytes, RECORD_MAX + 1));
}

static void test_copies_do_not_disturb_each_other(void **state)
{
	struct store *a = store_new(), *b;
	struct vip_table *one = paper_table(1), *two = paper_table(2);
	uint8_t root[STORE_DIGEST], *changes;
	size_t n;

	changes = store_diff(a, one, &n);
	store_apply(a, changes, n);
	free(changes);
	memcpy(root, store_root(a), STORE_DIGEST);
	b = store_copy(a);
	changes = store_diff(b, two, &n);
	assert_true(n > 0);
	store_apply(b, changes, n);
	free(changes);
	assert_memory_equal(store_root(a), root, STORE_DIGEST);
	assert_memory_not_equal(store_root(b), root, STORE_DIGEST);
	store_free(a);
	changes = store_diff(b, two, &n);
	assert_int_equal(n, 0);
	free(changes);
	store_free(b);
	vip_table_free(one);
	vip_table_free(two);
}

/* Many changes are merged into their buckets, few are made one by one: the set is the same. */
static void test_many_changes_are_as_many_single_ones(void **state)
{
	enum { MAX = 3000 };
	struct vip_owner owners[MAX];
	struct store *at_once = store_new(), *one_by_one = store_new();

	for (size_t step = 0; step < 8; step++) {
		struct vip_table t = {.left = owners};
		uint8_t *changes;
		size_t n;

		for (uint32_t i = 0; i < MAX; i++) {
			if (step == 7 || (i * 2654435761U >> (8 + step)) % 3 == 0)
				continue;
			owners[t.n_left] = (struct vip_owner){.address.family = AF_INET,
				.framework = "f",
				.framework_id = "1",
				.left = i % 2 ? 1 : step};
			memcpy(owners[t.n_left++].address.bytes,
				(uint8_t[]){1, 2, (uint8_t)(i >> 8), (uint8_t)i}, 4);
		}
		changes = store_diff(at_once, &t, &n);
		assert_int_equal(store_apply(at_once, changes, n), 0);
		for (size_t i = 0, len; i < n; i += len) {
			len = 3 + ((size_t)changes[i + 1] << 8 | changes[i + 2]);
			assert_int_equal(store_apply(one_by_one, changes + i, len), 0);
		}
		free(changes);
		assert_int_equal(store_count(at_once), t.n_left);
		assert_int_equal(store_count(one_by_one), t.n_left);
		assert_memory_equal(store_root(at_once), store_root(one_by_one), STORE_DIGEST);
	}
	store_free(at_once);
	store_free(one_by_one);
}

/* ---- making tables in portions ---- */

static void deliver(struct delivery *d, unsigned int number)
{
	struct vip_table *t = paper_table(number);
	struct store *s = store_new();
	size_t n;
	uint8_t *changes = store_diff(s, t, &n);

	assert_int_equal(store_apply(s, changes, n), 0);
	delivery_add(d, s, &(struct version){.seq = number});
	free(changes);
	vip_table_free(t);
}

/* The number of the table that the next portion finishes; 0: none. */
static unsigned int next_portion(struct delivery *d)
{
	struct version version = {0};
	struct vip_table *t = delivery_step(d, false, &version);
	struct vip_table *expected = paper_table((unsigned int)version.seq);

	assert_true(t ? paper_same(t, expected) : version.seq == 0);
	vip_table_free(t);
	vip_table_free(expected);
	return (unsigned int)version.seq;
}

static void test_a_begun_table_is_finished_and_then_the_last_one(void **state)
{
	struct delivery d = {0};

	deliver(&d, PAPER_LARGE);
	assert_int_equal(next_portion(&d), 0);
	deliver(&d, 1);
	deliver(&d, 2);
	assert_int_equal(next_portion(&d), PAPER_LARGE);
	assert_true(delivery_is_busy(&d));
	assert_int_equal(next_portion(&d), 2);
	assert_false(delivery_is_busy(&d));
	assert_int_equal(next_portion(&d), 0);
	delivery_clear(&d);
}

static void test_a_cleared_delivery_gives_no_table(void **state)
{
	struct delivery d = {0};

	deliver(&d, PAPER_LARGE);
	assert_int_equal(next_portion(&d), 0);
	deliver(&d, 1);
	delivery_clear(&d);
	assert_false(delivery_is_busy(&d));
	assert_int_equal(next_portion(&d), 0);
}

/* ---- following ---- */

static void test_all_follow_and_nobody_polls(void **state)
{
	struct paper *c = paper_new(20, 3, 1);

	paper_lead(c, 0, 5);
	paper_run(c, 20 * NSEC_PER_SEC);
	assert_modes(c, 0);
	assert_all_hold(c, 5);
	paper_reset_polls(c);
	for (unsigned int k = 6; k < 20; k++) {
		paper_lead(c, 0, k);
		paper_run(c, 7 * NSEC_PER_SEC);
		assert_all_hold(c, k);
	}
	assert_int_equal(paper_polls(c), 0);
	paper_free(c);
}

/* Nobody waits until the publisher has been heard twice: its neighbours know that it lives, and pass that on. */
static void test_all_follow_soon_after_they_start_at_once(void **state)
{
	for (uint64_t seed = 1; seed <= 20; seed++) {
		struct paper *c = paper_new(40, 3, seed);

		paper_lead(c, 0, 5);
		paper_run(c, NSEC_PER_SEC);
		assert_modes(c, 0);
		assert_all_hold(c, 5);
		paper_free(c);
	}
}

/* A node that claims writes the term down first. The daemon has to hear of its new mode too. */
static void test_every_change_of_mode_is_told(void **state)
{
	const struct publish_options o = {
		.node = 1, .may_lead = true, .seed = 1, .believes = believes_all};
	struct publish *p = publish_new(&o, 100 * NSEC_PER_SEC);
	struct vip_table *t = paper_table(5);
	struct peer_message out;
	bool term = false, mode = false;

	publish_tick(p, 110 * NSEC_PER_SEC); /* nobody else publishes */
	while (publish_pop(p, &out))
		;
	assert_true(publish_lead(p, 110 * NSEC_PER_SEC, 110 * NSEC_PER_SEC, t));
	while (publish_pop(p, &out)) {
		term |= out.kind == OUTPUT_TERM;
		mode |= out.kind == OUTPUT_MODE;
	}
	assert_true(term);
	assert_true(mode);
	vip_table_free(t);
	publish_free(p);
}

static void test_a_delta_is_everywhere_within_its_way(void **state)
{
	struct paper *c = paper_new(20, 3, 2);

	paper_lead(c, 0, 5);
	paper_run(c, 20 * NSEC_PER_SEC);
	paper_lead(c, 0, 6);
	paper_poll_now(c, 0);
	paper_run(c, 20 * NSEC_PER_MSEC);
	assert_all_hold(c, 6);
	paper_free(c);
}

static void test_a_change_too_large_for_deltas(void **state)
{
	struct paper *c = paper_new(20, 3, 3);

	paper_lead(c, 0, 5);
	paper_run(c, 20 * NSEC_PER_SEC);
	paper_lead(c, 0, PAPER_LARGE);
	paper_poll_now(c, 0);
	paper_run(c, 2 * NSEC_PER_SEC);
	assert_all_hold(c, PAPER_LARGE);
	assert_modes(c, 0);
	paper_free(c);
}

/* Passes on what node `id` sends. True if it has a new table. */
static bool pass_on(struct publish *from, uint64_t id, struct publish *to, nsec_t now)
{
	struct peer_message o;
	bool has_table = false;

	publish_tick(from, now);
	while (publish_pop(from, &o)) {
		has_table |= o.kind == OUTPUT_TABLE;
		o.peer = id;
		if (o.kind == PEER_MULTICAST || o.kind == PEER_REQUEST || o.kind == PEER_RESPONSE)
			publish_take(to, now, &o);
	}
	return has_table;
}

static void lead_with_new_tasks(struct publish *leader, nsec_t now, int number)
{
	struct vip_table *t = paper_table(PAPER_LARGE);
	const char *task = arena_printf(t->arena, "web.%d", number);

	for (size_t i = 0; i < t->n_vips; i++)
		for (size_t k = 0; k < t->vips[i].n_backends; k++)
			t->vips[i].backends[k].task = task;
	publish_lead(leader, now, now, t);
	vip_table_free(t);
}

/* A page takes 20 ms, and all tasks are replaced every 100 ms. */
static void test_large_changes_leave_time_to_fetch_them(void **state)
{
	nsec_t now = 100 * NSEC_PER_SEC;
	struct publish *leader = publish_new(
		&(struct publish_options){.node = 1, .may_lead = true, .believes = believes_all},
		now);
	struct publish *follower =
		publish_new(&(struct publish_options){.node = 2, .believes = believes_all}, now);
	int n_tables = 0;

	publish_set_neighbours(leader, now, (uint64_t[]){2}, 1);
	publish_set_neighbours(follower, now, (uint64_t[]){1}, 1);
	for (int i = 0; i < 500; i++, now += 20 * NSEC_PER_MSEC) {
		if (i % 5 == 0)
			lead_with_new_tasks(leader, now, i);
		pass_on(leader, 1, follower, now);
		n_tables += pass_on(follower, 2, leader, now);
	}
	assert_in_range(n_tables, 5, 100);
	publish_free(leader);
	publish_free(follower);
}

static void test_losses_are_repaired(void **state)
{
	for (uint64_t seed = 1; seed <= 5; seed++) {
		struct paper *c = paper_new(20, 3, seed);

		c->cast_loss = 300;
		c->message_loss = 200;
		paper_lead(c, 0, 5);
		for (unsigned int k = 6; k < 20; k++) {
			paper_lead(c, 0, k);
			paper_run(c, 6 * NSEC_PER_SEC);
		}
		c->cast_loss = c->message_loss = 0;
		paper_run(
			c, 20 * NSEC_PER_SEC); /* who polls goes back at the third or fourth word */
		assert_all_hold(c, 19);
		assert_modes(c, 0);
		assert_no_error(c);
		paper_free(c);
	}
}

static void test_who_starts_late_asks_a_neighbour(void **state)
{
	struct paper *c = paper_new(20, 3, 4);

	paper_lead(c, 0, PAPER_LARGE);
	paper_stop(c, 19);
	paper_run(c, 20 * NSEC_PER_SEC);
	paper_reset_polls(c);
	paper_start(c, 19);
	paper_run(c, NSEC_PER_SEC);
	assert_all_hold(c, PAPER_LARGE);
	assert_modes(c, 0);
	assert_int_equal(paper_polls(c), 0);
	paper_free(c);
}

static void test_silence_makes_them_poll_and_the_publisher_makes_them_stop(void **state)
{
	struct paper *c = paper_new(10, 1, 5);

	paper_lead(c, 0, 5);
	paper_run(c, 20 * NSEC_PER_SEC);
	announce_now(c, 0, 6);
	paper_reset_polls(c);
	paper_stop(c, 0);
	c->truth = 7;
	paper_run(c, 5900 * NSEC_PER_MSEC);
	assert_int_equal(paper_polls(c), 0);
	paper_run(c, 1200 * NSEC_PER_MSEC);
	assert_all_hold(c, 7);
	paper_start(c, 0);
	paper_run(c, 20 * NSEC_PER_SEC);
	assert_modes(c, 0);
	paper_reset_polls(c);
	paper_run(c, 60 * NSEC_PER_SEC);
	assert_int_equal(paper_polls(c), 0);
	assert_no_error(c);
	paper_free(c);
}

static void test_one_announcement_is_no_publisher(void **state)
{
	struct paper *c = paper_new(10, 1, 6);
	struct publish_status before, after;

	paper_lead(c, 0, 5);
	paper_run(c, 20 * NSEC_PER_SEC);
	paper_stop(c, 0);
	paper_run(c, 30 * NSEC_PER_SEC);
	paper_start(c, 0);
	publish_status(c->nodes[1].publish, &before);
	for (after = before; after.term == before.term;) {
		paper_run(c, 100 * NSEC_PER_MSEC);
		publish_status(c->nodes[1].publish, &after);
	}
	paper_stop(c, 0); /* it has claimed, and said so once */
	paper_reset_polls(c);
	paper_run(c, 11 * NSEC_PER_SEC);
	assert_true(paper_polls(c) >= 9);
	paper_free(c);
}

/* Stops the publisher just as node 1 has changed from polling to `mode`. */
static void check_polls_when_the_publisher_ends(enum publish_mode mode)
{
	struct paper *c = paper_new(10, 1, 6);
	struct publish *p = c->nodes[1].publish;

	paper_run(c, 20 * NSEC_PER_SEC);
	assert_int_equal(publish_mode(p), PUBLISH_POLLING);
	paper_lead(c, 0, 5);
	for (int i = 0; i < 200 && publish_mode(p) != mode; i++)
		paper_run(c, 100 * NSEC_PER_MSEC);
	paper_stop(c, 0);
	publish_node_ended(p, c->now, paper_id(0), NSEC_PER_SEC);
	paper_run(c, 900 * NSEC_PER_MSEC);
	assert_int_equal(publish_mode(p), mode);
	paper_run(c, 200 * NSEC_PER_MSEC);
	assert_int_equal(publish_mode(p), PUBLISH_POLLING);
	assert_no_error(c);
	paper_free(c);
}

static void test_a_follower_polls_when_the_publisher_ends(void **state)
{
	check_polls_when_the_publisher_ends(PUBLISH_FOLLOWING);
}

static void test_a_returning_node_polls_when_the_publisher_ends(void **state)
{
	check_polls_when_the_publisher_ends(PUBLISH_LISTENING);
}

/* Runs until node 1 stops polling, and returns the milliseconds from then until it has the mode `next`. If that is
 * PUBLISH_POLLING, the network splits as the node stops. */
static uint64_t measure_pause(struct paper *c, enum publish_mode next)
{
	struct publish *p = c->nodes[1].publish;
	uint64_t ms = 0;

	assert_int_equal(publish_mode(p), PUBLISH_POLLING);
	for (int i = 0; i < 3000 && publish_mode(p) == PUBLISH_POLLING; i++)
		paper_run(c, 10 * NSEC_PER_MSEC);
	assert_int_not_equal(publish_mode(p), PUBLISH_POLLING);
	if (next == PUBLISH_POLLING)
		paper_split(c, true);
	for (; ms < 30000 && publish_mode(p) != next; ms += 10)
		paper_run(c, 10 * NSEC_PER_MSEC);
	assert_no_error(c);
	return ms;
}

static void split_and_heal(struct paper *c)
{
	paper_split(c, true);
	paper_run(c, 30 * NSEC_PER_SEC);
	paper_split(c, false);
}

/* docs/reference/times.md states these limits. The seeds vary the time of the node's last poll. */
static void test_a_returning_node_misses_changes_only_for_seconds(void **state)
{
	for (uint64_t seed = 1; seed <= 20; seed++) {
		struct paper *c = paper_new(4, 1, seed);

		c->subscribed = true;
		paper_run(c, 20 * NSEC_PER_SEC);
		paper_lead(c, 0, 5);
		assert_in_range(measure_pause(c, PUBLISH_FOLLOWING), 0, 1200);
		split_and_heal(c);
		assert_in_range(measure_pause(c, PUBLISH_FOLLOWING), 0, 6600);
		split_and_heal(c);
		assert_in_range(measure_pause(c, PUBLISH_POLLING), 0, 9000);
		paper_free(c);
	}
}

/* The nodes have polled meanwhile, and the first announcement is lost. */
static void test_all_follow_soon_after_the_publisher_has_restarted(void **state)
{
	for (uint64_t seed = 1; seed <= 20; seed++) {
		struct paper *c = paper_new(12, 3, seed);

		paper_lead(c, 0, 5);
		paper_run(c, 20 * NSEC_PER_SEC);
		paper_stop(c, 0);
		for (unsigned int i = 1; i < c->n; i++)
			publish_node_ended(c->nodes[i].publish, c->now, paper_id(0), 0);
		paper_run(c, NSEC_PER_SEC + paper_random(c, 10 * NSEC_PER_SEC));
		c->cast_loss = 1000;
		paper_start(c, 0);
		paper_run(c, 300 * NSEC_PER_MSEC);
		c->cast_loss = 0;
		paper_run(c, 1700 * NSEC_PER_MSEC);
		assert_modes(c, 0);
		assert_no_error(c);
		paper_free(c);
	}
}

/* Tables keep coming, as from services beside Mesos, while the master is silent. */
static void test_a_publisher_ends_without_proofs(void **state)
{
	const nsec_t proved = 100 * NSEC_PER_SEC;
	struct publish *p = publish_new(
		&(struct publish_options){.node = 1, .may_lead = true, .believes = believes_all},
		proved - 10 * NSEC_PER_SEC);

	for (unsigned int second = 0; second < 20; second++) {
		struct vip_table *t = paper_table(second);

		publish_tick(p, proved + second * NSEC_PER_SEC);
		publish_lead(p, proved + second * NSEC_PER_SEC, proved, t);
		assert_int_equal(publish_mode(p), second <= 6 ? PUBLISH_LEADING : PUBLISH_POLLING);
		vip_table_free(t);
	}
	publish_free(p);
}

/* Each state takes 5 s, and the next poll begins 4.5 s later. The follower has polled, too, just before. */
static void test_nobody_polls_a_slow_master(void **state)
{
	nsec_t now = 100 * NSEC_PER_SEC;
	struct publish *leader = publish_new(
		&(struct publish_options){.node = 1, .may_lead = true, .believes = believes_all},
		now - 10 * NSEC_PER_SEC);
	struct publish *follower =
		publish_new(&(struct publish_options){.node = 2, .believes = believes_all}, now);

	publish_set_neighbours(leader, now, (uint64_t[]){2}, 1);
	publish_set_neighbours(follower, now, (uint64_t[]){1}, 1);
	publish_set_slowness(leader, 5 * NSEC_PER_SEC);
	publish_polled(follower, now - NSEC_PER_SEC);
	for (unsigned int i = 0; i < 600; i++, now += 100 * NSEC_PER_MSEC) {
		struct vip_table *t = paper_table(i / 95);

		if (i % 95 == 0)
			publish_lead(leader, now, now, t);
		vip_table_free(t);
		pass_on(leader, 1, follower, now);
		pass_on(follower, 2, leader, now);
		assert_int_equal(publish_mode(leader), PUBLISH_LEADING);
		assert_int_not_equal(publish_mode(follower), PUBLISH_POLLING);
	}
	assert_int_equal(publish_mode(follower), PUBLISH_FOLLOWING);
	publish_free(leader);
	publish_free(follower);
}

static void test_a_large_cluster_waits_longer(void **state)
{
	struct paper *c = paper_new(4, 1, 1);

	paper_lead(c, 0, 5);
	paper_run(c, 20 * NSEC_PER_SEC);
	announce_now(c, 0, 6);
	publish_set_grace(c->nodes[1].publish, 9 * NSEC_PER_SEC);
	paper_stop(c, 0);
	paper_run(c, 14 * NSEC_PER_SEC);
	assert_int_equal(publish_mode(c->nodes[1].publish), PUBLISH_FOLLOWING);
	paper_run(c, 2 * NSEC_PER_SEC);
	assert_int_equal(publish_mode(c->nodes[1].publish), PUBLISH_POLLING);
	paper_free(c);
}

/* ---- who publishes ---- */

static void test_a_new_leader_goes_above_the_old(void **state)
{
	struct paper *c = paper_new(12, 3, 7);
	struct publish_status before, after;

	paper_lead(c, 0, 5);
	paper_run(c, 20 * NSEC_PER_SEC);
	announce_now(c, 0, 6);
	publish_status(c->nodes[11].publish, &before);
	paper_reset_polls(c);
	paper_not_leading(c, 0);
	paper_run(c, 4 * NSEC_PER_SEC);
	paper_lead(c, 1, 7);
	paper_run(c, 8 * NSEC_PER_SEC);
	publish_status(c->nodes[11].publish, &after);
	assert_all_hold(c, 7);
	assert_modes(c, 1);
	assert_int_equal(after.have.term, before.have.term + 1);
	assert_int_equal(paper_polls(c), 0);
	assert_no_error(c);
	paper_free(c);
}

static void test_two_that_both_lead(void **state)
{
	struct paper *c = paper_new(12, 3, 8);

	paper_lead(c, 0, 5);
	paper_run(c, 20 * NSEC_PER_SEC);
	paper_lead_other(c, 1, 6); /* 0 goes on believing that it leads, with table 5 */
	paper_run(c, 30 * NSEC_PER_SEC);
	assert_int_equal(publish_mode(c->nodes[1].publish), PUBLISH_LEADING);
	assert_int_equal(publish_mode(c->nodes[0].publish), PUBLISH_FOLLOWING);
	assert_all_hold(c, 6);
	paper_not_leading(c, 0);
	paper_run(c, 10 * NSEC_PER_SEC);
	assert_modes(c, 1);
	assert_all_hold(c, 6);
	assert_no_error(c);
	paper_free(c);
}

static void test_the_wrong_one_wins_until_it_notices(void **state)
{
	struct paper *c = paper_new(12, 3, 9);

	paper_lead(c, 1, 6);
	paper_run(c, 20 * NSEC_PER_SEC);
	paper_lead_other(c, 0, 5); /* the stale one claims last */
	paper_run(c, 10 * NSEC_PER_SEC);
	assert_int_equal(publish_mode(c->nodes[1].publish), PUBLISH_FOLLOWING);
	paper_not_leading(c, 0);
	paper_run(c, 2 * NSEC_PER_SEC);
	assert_modes(c, 1);
	assert_all_hold(c, 6);
	paper_free(c);
}

static void test_a_publisher_restarts(void **state)
{
	for (int disk = 0; disk < 2; disk++) {
		struct paper *c = paper_new(12, 3, 10);

		paper_lead(c, 0, 5);
		paper_run(c, 20 * NSEC_PER_SEC);
		paper_reset_polls(c);
		paper_stop(c, 0);
		if (!disk)
			c->nodes[0].term = 0; /* what was written down is lost */
		paper_lead(c, 0, 6);
		paper_start(c, 0);
		paper_run(c, 12 * NSEC_PER_SEC);
		assert_modes(c, 0);
		assert_all_hold(c, 6);
		assert_int_equal(paper_polls(c), 0);
		assert_no_error(c);
		paper_free(c);
	}
}

static void test_killed_in_the_middle_of_a_delta(void **state)
{
	struct paper *c = paper_new(12, 3, 11);

	paper_lead(c, 0, 4);
	paper_run(c, 20 * NSEC_PER_SEC);
	announce_now(c, 0, 5);
	paper_reset_polls(c);
	c->casts_left = 2; /* of the parts of what comes, two get out */
	paper_lead(c, 0, PAPER_MIDDLE);
	paper_poll_now(c, 0);
	paper_stop(c, 0);
	c->casts_left = UINT32_MAX;
	paper_run(c, 3 * NSEC_PER_SEC);
	for (unsigned int i = 1; i < c->n; i++) {
		struct vip_table *t = paper_table(5);

		assert_true(paper_holds(c, i, t));
		vip_table_free(t);
	}
	paper_lead(c, 1, 7);
	paper_run(c, 15 * NSEC_PER_SEC);
	assert_modes(c, 1);
	assert_all_hold(c, 7);
	assert_int_equal(paper_polls(c), 0);
	assert_no_error(c);
	paper_free(c);
}

static void test_two_halves_each_with_a_publisher(void **state)
{
	for (unsigned int greater = 0; greater < 2; greater++) {
		struct paper *c = paper_new(16, 2, 12);

		paper_lead(c, 0, 5);
		paper_run(c, 20 * NSEC_PER_SEC);
		paper_split(c, true); /* even and odd numbers */
		paper_lead_other(c, 1, 6);
		paper_run(c, 30 * NSEC_PER_SEC);
		/* The one that stops leading is the one with the greater term, or the other. */
		if (greater)
			paper_stop(c, 1);
		else
			paper_not_leading(c, 0);
		c->truth = greater ? 5 : 6;
		paper_run(c, 20 * NSEC_PER_SEC);
		paper_split(c, false);
		paper_run(c, 45 * NSEC_PER_SEC);
		assert_modes(c, greater ? 0 : 1);
		assert_all_hold(c, greater ? 5 : 6);
		if (!greater) /* else the truth of one half was given up */
			assert_no_error(c);
		paper_free(c);
	}
}

static void test_strangers_are_not_believed(void **state)
{
	struct paper *c = paper_new(10, 1, 13);
	struct publish_status s;

	paper_lead(c, 0, 5);
	paper_run(c, 20 * NSEC_PER_SEC);
	c->nodes[4].may_lead = true; /* an agent that takes itself for a master */
	paper_stop(c, 4);
	paper_lead_other(c, 4, 6);
	paper_start(c, 4);
	paper_run(c, 12 * NSEC_PER_SEC);
	for (unsigned int i = 0; i < c->n; i++) {
		struct vip_table *t = paper_table(5);

		if (i != 4)
			assert_true(paper_holds(c, i, t));
		vip_table_free(t);
	}
	publish_status(c->nodes[7].publish, &s);
	assert_true(s.disbelieved > 0);
	assert_int_equal(s.have.node, paper_id(0));
	paper_free(c);
}

/* Nobody could go above the greatest number, and publishing would end for good. */
static void test_a_term_out_of_proportion_is_not_believed(void **state)
{
	static const uint64_t terms[] = {
		UINT64_MAX, PUBLISH_TERM_MAX + 1, PUBLISH_TERM_MAX, 2 * PUBLISH_TERM_LEAP};
	struct paper *c = paper_new(10, 3, 14);
	struct publish_status s;

	paper_lead(c, 0, 5);
	paper_run(c, 20 * NSEC_PER_SEC);
	for (size_t i = 0; i < ARRAY_SIZE(terms); i++) {
		struct message m = {.kind = PUBLISH_ANNOUNCE,
			.version = {.term = terms[i], .node = paper_id(2), .seq = 1}};
		uint8_t said[PEER_MESSAGE_MAX], told[PEER_MESSAGE_MAX];
		size_t n_said = message_write(&m, said), n_told;

		m.kind = PUBLISH_HAVE;
		n_told = message_write(&m, told);
		for (unsigned int k = 0; k < c->n; k++) {
			struct publish *p = c->nodes[k].publish;

			if (k != 2)
				publish_take(p, c->now,
					&(struct peer_message){
						PEER_MULTICAST, paper_id(2), 0, said, n_said});
			publish_take(p, c->now,
				&(struct peer_message){PEER_REQUEST, paper_id(1), 0, told, n_told});
		}
	}
	paper_not_leading(c, 0);
	paper_lead(c, 1, 6);
	paper_run(c, 15 * NSEC_PER_SEC);
	assert_modes(c, 1);
	assert_all_hold(c, 6);
	publish_status(c->nodes[7].publish, &s);
	assert_int_equal(s.term, 2);
	paper_free(c);
}

/* ---- whatever happens ---- */

/* Random faults for some minutes; the invariants are checked all along (paper_cluster.c), and when
 * the faults end all are equal. */
static void random_faults(uint64_t seed)
{
	struct paper *c = paper_new(12, 3, seed);

	paper_random_faults(c, 300 * NSEC_PER_SEC);
	paper_run(c, 60 * NSEC_PER_SEC);
	if (c->error || !paper_all_equal(c))
		fail_msg("VIPD_SEED=%llu: %s", (unsigned long long)seed,
			c->error ? c->error : "not all are equal at the end");
	paper_free(c);
}

/* A split heals, and what was said before a node's own poll is heard after it. */
static void test_late_words_are_not_later_words(void **state)
{
	random_faults(127);
	random_faults(750);
}

/* Two halves had a publisher each, of one term; both have stopped, and their last words cross. */
static void test_last_words_of_another_half(void **state)
{
	random_faults(972);
}

/* The same, and the publisher of this half has died. */
static void test_last_words_as_the_publisher_is_gone(void **state)
{
	random_faults(1888);
}

/* VIPD_SEED is the first seed, VIPD_RUNS says how many there are. */
static void test_random_faults(void **state)
{
	const char *runs = getenv("VIPD_RUNS");
	uint64_t first = test_seed(1);
	uint64_t n = runs ? strtoull(runs, NULL, 0) : 40;

	for (uint64_t seed = first; seed < first + n; seed++)
		random_faults(seed);
}

/* Messages pass once in each round trip, and the table changes as often. */
static void test_a_far_node_fetches_a_table_that_keeps_changing(void **state)
{
	nsec_t now = 100 * NSEC_PER_SEC;
	struct publish *leader = publish_new(
		&(struct publish_options){.node = 1, .may_lead = true, .believes = believes_all},
		now - 10 * NSEC_PER_SEC);
	struct publish *follower =
		publish_new(&(struct publish_options){.node = 2, .believes = believes_all}, now);
	bool has_table = false;

	publish_set_neighbours(leader, now, (uint64_t[]){2}, 1);
	publish_set_neighbours(follower, now, (uint64_t[]){1}, 1);
	for (int i = 0; i < 60 && !has_table; i++) {
		struct vip_table *t = paper_table(PAPER_LARGE);

		t->vips->backends->task = arena_printf(t->arena, "web.%d", i);
		publish_lead(leader, now, now, t);
		vip_table_free(t);
		has_table = pass_on(follower, 2, leader, now);
		now += GOSSIP_ROUND_TRIP_MAX;
		publish_tick(follower, now);
		pass_on(leader, 1, follower, now);
	}
	assert_true(has_table);
	publish_free(leader);
	publish_free(follower);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_table_is_the_same_after_a_round_trip),
		cmocka_unit_test(test_root_tells_sets_apart_and_only_them),
		cmocka_unit_test(test_golden_records),
		cmocka_unit_test(test_records_of_later_versions_go_through_a_chain_of_nodes),
		cmocka_unit_test(test_a_publisher_removes_what_it_does_not_understand),
		cmocka_unit_test(test_what_has_no_sound_key_is_no_record),
		cmocka_unit_test(test_copies_do_not_disturb_each_other),
		cmocka_unit_test(test_many_changes_are_as_many_single_ones),
		cmocka_unit_test(test_a_begun_table_is_finished_and_then_the_last_one),
		cmocka_unit_test(test_a_cleared_delivery_gives_no_table),
		cmocka_unit_test(test_all_follow_and_nobody_polls),
		cmocka_unit_test(test_all_follow_soon_after_they_start_at_once),
		cmocka_unit_test(test_every_change_of_mode_is_told),
		cmocka_unit_test(test_a_delta_is_everywhere_within_its_way),
		cmocka_unit_test(test_a_change_too_large_for_deltas),
		cmocka_unit_test(test_large_changes_leave_time_to_fetch_them),
		cmocka_unit_test(test_losses_are_repaired),
		cmocka_unit_test(test_who_starts_late_asks_a_neighbour),
		cmocka_unit_test(test_silence_makes_them_poll_and_the_publisher_makes_them_stop),
		cmocka_unit_test(test_one_announcement_is_no_publisher),
		cmocka_unit_test(test_a_follower_polls_when_the_publisher_ends),
		cmocka_unit_test(test_a_returning_node_polls_when_the_publisher_ends),
		cmocka_unit_test(test_a_returning_node_misses_changes_only_for_seconds),
		cmocka_unit_test(test_all_follow_soon_after_the_publisher_has_restarted),
		cmocka_unit_test(test_a_publisher_ends_without_proofs),
		cmocka_unit_test(test_nobody_polls_a_slow_master),
		cmocka_unit_test(test_a_large_cluster_waits_longer),
		cmocka_unit_test(test_a_new_leader_goes_above_the_old),
		cmocka_unit_test(test_two_that_both_lead),
		cmocka_unit_test(test_the_wrong_one_wins_until_it_notices),
		cmocka_unit_test(test_a_publisher_restarts),
		cmocka_unit_test(test_killed_in_the_middle_of_a_delta),
		cmocka_unit_test(test_two_halves_each_with_a_publisher),
		cmocka_unit_test(test_strangers_are_not_believed),
		cmocka_unit_test(test_a_term_out_of_proportion_is_not_believed),
		cmocka_unit_test(test_late_words_are_not_later_words),
		cmocka_unit_test(test_last_words_of_another_half),
		cmocka_unit_test(test_last_words_as_the_publisher_is_gone),
		cmocka_unit_test(test_random_faults),
		cmocka_unit_test(test_a_far_node_fetches_a_table_that_keeps_changing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
