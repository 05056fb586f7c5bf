/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests the saved table of tasks (the "memory"): its encoding, and how a node fetches a newer one from a neighbour. */
#include "agent/sources/mesos/memory_sync.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "agent/base/arena.h"

#define WALL 1000000
#define N_PEERS 3

struct peer {
	struct world *world;
	struct memory memory;
	struct memory_sync *sync;
	bool settled; /* memory_sync has reported that no neighbour has a newer table. */
	bool mute;
};

struct world {
	nsec_t now;
	/* The peers form a chain, in which each is a neighbour of the next. A peer's id is its index plus 1. */
	struct peer peers[N_PEERS];
	struct outbox inboxes[N_PEERS];
	unsigned int n_sent;
	unsigned int every_ms; /* Messages are delivered at this interval; 0 means at once. */
};

/* Returns a table that has one VIP with `n` backends. */
static struct vip_table *make_table(size_t n)
{
	struct vip_table *t = xcalloc(1, sizeof(*t));

	t->arena = arena_new();
	t->n_vips = 1;
	t->vips = arena_alloc(t->arena, sizeof(*t->vips));
	t->vips->key = (struct service_key){{AF_INET, {1, 2, 3, 4}}, 80, IPPROTO_TCP};
	t->vips->n_backends = n;
	t->vips->backends = arena_alloc(t->arena, n * sizeof(*t->vips->backends));
	for (size_t i = 0; i < n; i++) {
		const struct ip_addr a = {AF_INET, {10, 0, 0, 1}};
		uint16_t port = (uint16_t)(1 + i);

		t->vips->backends[i] = (struct vip_backend){a, a, a, port, port, .weight = 1,
			.task = "task", .framework = "marathon", .framework_id = "id"};
	}
	return t;
}

static void on_send(void *userdata, const struct peer_message *message)
{
	struct peer *p = userdata;
	struct peer_message m = *message;

	m.peer = (uint64_t)(p - p->world->peers) + 1;
	p->world->n_sent++;
	if (!p->mute)
		outbox_push(&p->world->inboxes[message->peer - 1], &m);
}

static bool wants(void *userdata)
{
	return true;
}

static void on_synced(void *userdata, struct memory *newer)
{
	struct peer *p = userdata;

	p->settled = !newer;
	if (!newer)
		return;
	vip_table_free(p->memory.table);
	p->memory = *newer;
}

static int set_up(void **state)
{
	struct world *w = xcalloc(1, sizeof(*w));

	w->now = 100 * NSEC_PER_SEC;
	for (size_t i = 0; i < N_PEERS; i++) {
		struct peer *p = &w->peers[i];

		p->world = w;
		p->sync = memory_sync_new(&p->memory, false,
			&(struct memory_sync_handler){on_send, wants, on_synced, p});
	}
	*state = w;
	return 0;
}

static int tear_down(void **state)
{
	struct world *w = *state;

	for (size_t i = 0; i < N_PEERS; i++) {
		memory_sync_free(w->peers[i].sync);
		vip_table_free(w->peers[i].memory.table);
		outbox_done(&w->inboxes[i]);
	}
	free(w);
	return 0;
}

static void link_all(struct world *w)
{
	memory_sync_set_neighbours(w->peers[0].sync, w->now, (uint64_t[]){2}, 1);
	memory_sync_set_neighbours(w->peers[1].sync, w->now, (uint64_t[]){1, 3}, 2);
	memory_sync_set_neighbours(w->peers[2].sync, w->now, (uint64_t[]){2}, 1);
}

static void run(struct world *w, unsigned int ms)
{
	for (unsigned int t = 0; t < ms; t++, w->now += NSEC_PER_MSEC)
		for (size_t i = 0; i < N_PEERS; i++) {
			struct peer_message m;

			while ((!w->every_ms || t % w->every_ms == 0) &&
				outbox_pop(&w->inboxes[i], &m))
				assert_true(memory_sync_take(w->peers[i].sync, w->now, WALL, &m));
			if (memory_sync_deadline(w->peers[i].sync) <= w->now)
				memory_sync_tick(w->peers[i].sync, w->now);
		}
}

static void remember(struct peer *p, size_t n_backends, struct stamp stamp, uint64_t confirmed)
{
	vip_table_free(p->memory.table);
	p->memory = (struct memory){make_table(n_backends), stamp, confirmed};
}

static void poll_master(struct peer *p, size_t n_backends)
{
	remember(p, n_backends,
		memory_sync_next_stamp(p->sync, p->world->now, &(struct version){0}), WALL);
	memory_sync_stop(p->sync);
}

static size_t count(const struct peer *p)
{
	return vip_table_count_backends(p->memory.table);
}

/* The table with the newest version must win, although its wall-clock time is the oldest. It needs several messages,
 * and two hops to reach the last node. */
static void test_the_newest_version_reaches_all(void **state)
{
	struct world *w = *state;

	remember(&w->peers[0], 5000, (struct stamp){{2, 7, 1}}, WALL - 60);
	remember(&w->peers[1], 3, (struct stamp){{1, 7, 9}, 4}, WALL);
	link_all(w);
	run(w, 2000);
	for (size_t i = 0; i < N_PEERS; i++) {
		assert_int_equal(count(&w->peers[i]), 5000);
		assert_int_equal(w->peers[i].memory.confirmed, WALL - 60);
		assert_true(w->peers[i].settled);
	}
	assert_true(w->peers[2].memory.table->vips->backends[4999].remembered);
	w->n_sent = 0;
	run(w, 10000);
	assert_int_equal(w->n_sent, 0);
}

/* The last node polls the Mesos master later than the first one, so its table must count as newer. That holds although
 * the first node has seen many more changes, and is not its neighbour. */
static void test_a_later_poll_is_newer(void **state)
{
	struct world *w = *state;

	link_all(w);
	for (int i = 0; i < 50; i++)
		poll_master(&w->peers[0], 1);
	run(w, 3000);
	poll_master(&w->peers[2], 2);
	assert_true(stamp_cmp(&w->peers[2].memory.stamp, &w->peers[0].memory.stamp) > 0);
	run(w, 3000);
	assert_int_equal(count(&w->peers[1]), 2);
	/* The first node polls the master itself, so it keeps its own table. */
	assert_int_equal(count(&w->peers[0]), 1);
}

static void test_a_silent_neighbour_gives_way(void **state)
{
	struct world *w = *state;

	remember(&w->peers[0], 9, (struct stamp){{1, 7, 2}}, WALL);
	remember(&w->peers[2], 4, (struct stamp){{1, 7, 1}}, WALL);
	link_all(w);
	w->peers[0].mute = true;
	run(w, 6000);
	assert_int_equal(count(&w->peers[1]), 4);
}

static void test_late_answers_count(void **state)
{
	struct world *w = *state;

	w->every_ms = 2000;
	remember(&w->peers[0], 5000, (struct stamp){{1, 7, 2}}, WALL);
	link_all(w);
	run(w, 30000);
	assert_int_equal(count(&w->peers[1]), 5000);
}

/* A saved table that is truncated or has a flipped bit must be rejected. The test damages only what follows the first
 * line, because the checksum begins there. */
static void test_damage_is_noticed(void **state)
{
	struct memory m = {make_table(3), {{1, 2, 3}, 4}}, read = {0};
	const size_t head = strlen("vipd owners 1\n");
	char *bytes;
	size_t n;
	FILE *f = open_memstream(&bytes, &n);

	memory_put(f, &m);
	fclose(f);
	for (size_t length = head + 1; length <= n; length++) {
		f = fmemopen(bytes, length, "r");
		assert_int_equal(memory_get(f, false, &read) == 0, length == n);
		fclose(f);
	}
	assert_true(vip_table_equal(m.table, read.table));
	assert_int_equal(stamp_cmp(&m.stamp, &read.stamp), 0);
	vip_table_free(read.table);
	/* Skip the length and key of the checksum's record: with those damaged, the file seems to have no checksum. */
	for (size_t at = head + 4; at < n; at++) {
		bytes[at] ^= 1;
		f = fmemopen(bytes, n, "r");
		assert_true(memory_get(f, false, &read) < 0);
		fclose(f);
		bytes[at] ^= 1;
	}
	vip_table_free(m.table);
	free(bytes);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			test_the_newest_version_reaches_all, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_later_poll_is_newer, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_silent_neighbour_gives_way, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_late_answers_count, set_up, tear_down),
		cmocka_unit_test(test_damage_is_noticed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
