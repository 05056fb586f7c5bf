/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>

#include "agent/base/array.h"
#include "agent/base/sockaddr.h"
#include "agent/kernel/collisions/ways.h"
#include "tests/lib/seed.h"

#define VIPS 40
#define BACKENDS 3
#define DAY 86400
#define NOW 1800000000

static struct ip_addr addr(const char *text)
{
	struct ip_addr a = {0};

	assert_int_equal(ip_addr_parse(text, &a), 0);
	return a;
}

static struct service_key tcp(const char *address, uint16_t port)
{
	return (struct service_key){addr(address), port, IPPROTO_TCP};
}

static struct vip_backend backend(const char *address, uint16_t port)
{
	const struct ip_addr a = addr(address);

	return (struct vip_backend){
		.address = a, .local_address = a, .agent = a, .port = port, .local_port = port};
}

static bool have_one_backend(const struct vip *a, const struct vip *b)
{
	for (size_t i = 0; a != b && a->key.protocol == b->key.protocol && i < a->n_backends; i++)
		if (vip_find_backend(b, &a->backends[i].address, a->backends[i].port))
			return true;
	return false;
}

static bool has_way(const struct vip_table *t, const struct vip *vip, enum way_kind kind)
{
	for (size_t i = 0; i < t->n_vips; i++)
		if (have_one_backend(vip, &t->vips[i]) &&
			ip_addr_equal(&vip->key.address, &t->vips[i].key.address) ==
				(kind == WAY_PORT))
			return true;
	return false;
}

static void fill_at_random(
	struct vip *vips, struct vip_backend (*backends)[BACKENDS], uint64_t *seed)
{
	for (size_t i = 0; i < VIPS; i++) {
		vips[i] = (struct vip){.key = tcp("11.0.0.0", (uint16_t)(80 + i % 2)),
			.n_backends = random_next(seed) % (BACKENDS + 1),
			.backends = backends[i]};
		vips[i].key.address.bytes[3] = (uint8_t)(i / 2 % 15);
		vips[i].key.protocol = i < 30 ? IPPROTO_TCP : IPPROTO_UDP;
		for (size_t k = 0; k < BACKENDS; k++)
			backends[i][k] = backend(
				"10.0.0.5", (uint16_t)(1000 * k + 1 + random_next(seed) % 30));
	}
}

static void find_new(struct ways *w, const struct vip_table *t, const struct vip_table *before,
	const struct vip *changed)
{
	struct service_key key = changed->key;
	const struct vip_table_diff diff = {.n_changed = 1, .keys = &key};

	ways_find_new(w, &(struct table_change){before, t, &diff}, &(struct node){0});
}

static void test_shared_backends_as_by_comparing_all_pairs(void **state)
{
	uint64_t seed = test_seed(1);
	struct vip_backend backends[VIPS][BACKENDS];
	struct vip vips[VIPS];
	const struct vip_table t = {.n_vips = VIPS, .vips = vips};
	size_t n_seen[_WAY_KIND_N] = {0};

	for (int round = 0; round < 100; round++) {
		const struct vip *changed = &vips[random_next(&seed) % VIPS];
		struct ways all = {0}, some = {0}, none = {0};

		fill_at_random(vips, backends, &seed);
		ways_find_shared(&all, &t, &(struct node){0});
		find_new(&some, &t, NULL, changed);
		find_new(&none, &t, &t, changed);
		assert_int_equal(none.n, 0);
		for (const struct vip *v = vips; v < vips + VIPS; v++) {
			assert_int_equal(
				!!ways_get(&all, &v->key, WAY_VIP), has_way(&t, v, WAY_VIP));
			assert_int_equal(
				!!ways_get(&all, &v->key, WAY_PORT), has_way(&t, v, WAY_PORT));
			if (have_one_backend(v, changed) &&
				!ip_addr_equal(&v->key.address, &changed->key.address))
				assert_true(ways_get(&some, &v->key, WAY_VIP) &&
					    ways_get(&some, &changed->key, WAY_VIP));
		}
		for (const struct way *w = all.list; w < all.list + all.n; w++) {
			assert_non_null(vip_find_backend(
				vip_table_find(&t, &w->vip), &w->backend.address, w->backend.port));
			assert_non_null(vip_find_backend(vip_table_find(&t, &w->other),
				&w->backend.address, w->backend.port));
			n_seen[w->kind]++;
		}
		for (size_t i = 0; i < some.n; i++)
			assert_non_null(ways_get(&all, &some.list[i].vip, some.list[i].kind));
		ways_done(&all);
		ways_done(&some);
	}
	assert_true(n_seen[WAY_VIP] > 0 && n_seen[WAY_PORT] > 0);
}

/* Two published ports lead to one port of a container. The two VIPs share a destination only on the container's own
 * node, because only that node sends to the container's address. */
static void test_a_container_is_shared_on_its_own_node(void **state)
{
	struct vip_backend b[] = {backend("10.0.0.5", 31000), backend("10.0.0.5", 31001)};
	struct vip vips[] = {{.key = tcp("11.0.0.1", 80), .n_backends = 1, .backends = &b[0]},
		{.key = tcp("11.0.0.2", 80), .n_backends = 1, .backends = &b[1]}};
	const struct vip_table t = {.n_vips = 2, .vips = vips};
	struct ways w = {0};

	b[0].local_address = b[1].local_address = addr("172.17.0.2");
	b[0].local_port = b[1].local_port = 80;
	ways_find_shared(&w, &t, &(struct node){0});
	assert_int_equal(w.n, 0);
	ways_find_shared(&w, &t, &(struct node){.n_own = 1, .own = &b[0].agent});
	assert_int_equal(w.n, 2);
	ways_done(&w);
}

static void test_how_long_ways_last(void **state)
{
	struct way list[] = {
		{tcp("11.0.0.1", 80), WAY_VIP}, {tcp("11.0.0.1", 80), WAY_DIRECT, .seen = NOW}};
	const struct ways found = {2, list}, direct = {1, &list[1]}, none = {0};
	struct ways known = {0};

	assert_true(ways_merge(&known, &found, false, NOW));
	list[1].seen = NOW + 60;
	assert_false(ways_merge(&known, &found, true, NOW + 60));
	/* A search of an incomplete table of VIPs (`false`) has found nothing. That must not remove the known ways to
	 * reach a backend. */
	assert_false(ways_merge(&known, &none, false, NOW + 60));
	list[1].seen = NOW + 2 * DAY;
	assert_true(ways_merge(&known, &direct, true, NOW + 2 * DAY));
	assert_null(ways_get(&known, &list[0].vip, WAY_VIP));
	assert_false(ways_merge(&known, &none, true, NOW + 9 * DAY));
	assert_true(ways_merge(&known, &none, true, NOW + 10 * DAY));
	assert_int_equal(known.n, 0);
	ways_done(&known);
}

static void test_the_file(void **state)
{
	struct way list[] = {
		{tcp("11.0.0.1", 80), WAY_DIRECT, tcp("10.0.0.5", 8080), .seen = NOW},
		{tcp("fd01::1", 53), WAY_PORT, tcp("fd00::5", 5353), tcp("fd01::1", 54)},
	};
	struct ways loaded = {0};
	FILE *f = tmpfile();

	list[1].vip.protocol = list[1].backend.protocol = list[1].other.protocol = IPPROTO_UDP;
	assert_non_null(f);
	ways_save(&(struct ways){2, list}, f);
	fputs("\r\nvip tcp 11.0.0.2 80 10.0.0.5\nvip tcp 11.0.0.2 70000 10.0.0.5 1 11.0.0.3 80 0\n",
		f);
	assert_int_equal(fseek(f, 0, SEEK_SET), 0);
	assert_int_equal(ways_load(&loaded, f), 2);
	assert_int_equal(loaded.n, 2);
	for (size_t i = 0; i < 2; i++) {
		const struct way *w = ways_get(&loaded, &list[i].vip, list[i].kind);

		assert_true(w && service_key_equal(&w->backend, &list[i].backend) &&
			    service_key_equal(&w->other, &list[i].other) &&
			    w->seen == list[i].seen);
	}
	ways_done(&loaded);
	assert_int_equal(fseek(f, 0, SEEK_SET), 0);
	ways_save(&loaded, f);
	assert_int_equal(ftell(f), 0);
	fclose(f);
}

/* Returns a socket that listens at a free port of 127.0.0.1, and stores the port in *ret_port. */
static int listen_at_any_port(uint16_t *ret_port)
{
	const struct ip_addr own = addr("127.0.0.1");
	struct sockaddr_storage sa;
	socklen_t n = sockaddr_make(&own, 0, &sa);
	int fd = socket(AF_INET, SOCK_STREAM, 0);

	assert_int_equal(bind(fd, (struct sockaddr *)&sa, n) | listen(fd, 5), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&sa, &n), 0);
	*ret_port = sockaddr_port((struct sockaddr *)&sa);
	return fd;
}

static bool sees_direct_way(const char *node_address, struct vip_backend *b)
{
	struct vip vip = {.key = tcp("11.0.0.1", 80), .n_backends = 1, .backends = b};
	struct outgoing outgoing;
	struct ways w = {0};
	bool sees;

	(void)outgoing_read(&outgoing, &(struct node){.address = addr(node_address)});
	ways_find_direct(&w, &(struct vip_table){.n_vips = 1, .vips = &vip}, &outgoing, NOW);
	sees = ways_get(&w, &vip.key, WAY_DIRECT);
	ways_done(&w);
	outgoing_done(&outgoing);
	return sees;
}

static int connect_from(uint16_t first_port, const struct vip_backend *b)
{
	struct sockaddr_storage sa;
	socklen_t n = sockaddr_make(&b->address, b->port, &sa);
	int fd = socket(AF_INET, SOCK_STREAM, 0);

	for (uint16_t port = first_port; port && socket_bind_port(fd, AF_INET, port) < 0;)
		port += 2;
	assert_int_equal(connect(fd, (struct sockaddr *)&sa, n), 0);
	return fd;
}

static void test_direct_connections_of_this_host(void **state)
{
	struct vip_backend b = backend("127.0.0.1", 0);
	int listener = listen_at_any_port(&b.port);
	int check = connect_from(CHECK_PORT_FIRST, &b);
	int handshake = geteuid() == 0 ? connect_from(700, &b) : -1;

	assert_false(sees_direct_way("127.0.0.1", &b));
	/* The closed connection stays visible for a minute, in TIME_WAIT. */
	close(connect_from(0, &b));
	assert_true(sees_direct_way("127.0.0.1", &b));
	assert_false(sees_direct_way("127.0.0.2", &b));
	cleanup_close(&handshake);
	close(check);
	close(listener);
}

static void test_only_very_many_sockets_are_read_less_often(void **state)
{
	struct vip_backend b = backend("127.0.0.1", 0);
	AUTO_CLOSE int listener = listen_at_any_port(&b.port);
	AUTO_CLOSE int client = connect_from(0, &b);
	struct outgoing outgoing;

	assert_true(listener >= 0 && client >= 0);
	(void)outgoing_read(&outgoing, &(struct node){0});
	assert_true(outgoing.n_sockets > 0);
	outgoing_done(&outgoing);
	assert_int_equal(outgoing_pause(&(struct outgoing){.n_sockets = 19999}), 0);
	assert_int_equal(outgoing_pause(&(struct outgoing){.n_sockets = 50000}), 40 * NSEC_PER_SEC);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_shared_backends_as_by_comparing_all_pairs),
		cmocka_unit_test(test_a_container_is_shared_on_its_own_node),
		cmocka_unit_test(test_how_long_ways_last),
		cmocka_unit_test(test_the_file),
		cmocka_unit_test(test_direct_connections_of_this_host),
		cmocka_unit_test(test_only_very_many_sockets_are_read_less_often),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
