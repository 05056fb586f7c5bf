/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>

#include "agent/readiness/ports/ports.h"

static struct port_word word(const char *address, uint16_t port, uint8_t protocol, uint32_t task)
{
	struct port_word w = {.port = port,
		.protocol = protocol,
		.task = task,
		.state = PORT_STOPPED,
		.conduct = task == 1 ? CONDUCT_STUCK : CONDUCT_UNKNOWN,
		.queue = task == 1 ? QUEUE_HALTED : QUEUE_UNTIMED,
		.strangers = task == 2,
		.unclear = task % 2,
		.loopback = task == 2   ? AF_INET
			    : task == 3 ? AF_INET6
					: 0,
		.since = 1700000000123456};

	assert_int_equal(ip_addr_parse(address, &w.address), 0);
	return w;
}

static void assert_same(const struct ports *a, const struct ports *b)
{
	assert_int_equal(a->life, b->life);
	assert_int_equal(a->n, b->n);
	for (size_t i = 0; i < a->n; i++) {
		assert_int_equal(port_word_cmp(&a->words[i], &b->words[i]), 0);
		assert_int_equal(a->words[i].state, b->words[i].state);
		assert_int_equal(a->words[i].conduct, b->words[i].conduct);
		assert_int_equal(a->words[i].loopback, b->words[i].loopback);
		assert_int_equal(a->words[i].queue, b->words[i].queue);
		assert_int_equal(a->words[i].strangers, b->words[i].strangers);
		assert_int_equal(a->words[i].unclear, b->words[i].unclear);
		assert_int_equal(a->words[i].since, b->words[i].since);
	}
}

static void test_round_trip(void **state)
{
	struct port_word words[] = {
		word("10.0.0.1", 31000, IPPROTO_TCP, 1),
		word("10.0.0.1", 31000, IPPROTO_TCP, 2),
		word("10.0.0.1", 31000, IPPROTO_UDP, 1),
		word("172.17.0.2", 80, IPPROTO_TCP, 3),
		word("fd01::1", 80, IPPROTO_TCP, 3),
	};
	struct ports p = {.life = 7, .n = 5, .words = words}, back;
	uint8_t bytes[200];
	size_t n = ports_encode(&p, bytes, sizeof(bytes));

	assert_int_equal(n, 12 + (7 + 3 * 16) + (7 + 16) + (19 + 16));
	assert_int_equal(ports_decode(bytes, n, &back), 0);
	assert_same(&p, &back);
	ports_done(&back);
	for (size_t cut = 0; cut < n; cut++) /* whole groups may be missing, nothing else */
		if (ports_decode(bytes, cut, &back) == 0) {
			assert_true(cut == 12 || cut == 67 || cut == 90);
			ports_done(&back);
		}
}

static void test_none(void **state)
{
	struct ports p = {.life = 7}, back;
	uint8_t bytes[20];
	size_t n = ports_encode(&p, bytes, sizeof(bytes));

	assert_int_equal(ports_decode(bytes, n, &back), 0);
	assert_int_equal(back.n, 0);
	assert_int_equal(back.life, 7);
	ports_done(&back);
}

/* What does not fit is left out, and the rest is a document. */
static void test_too_many(void **state)
{
	struct port_word words[100];
	struct ports p = {.n = 100, .words = words}, back;
	uint8_t bytes[1000];
	size_t n;

	for (uint16_t i = 0; i < 100; i++)
		words[i] =
			word(i < 50 ? "10.0.0.1" : "10.0.0.2", (uint16_t)(1 + i), IPPROTO_TCP, 0);
	for (size_t max = 12; max < sizeof(bytes); max++) {
		n = ports_encode(&p, bytes, max);
		assert_true(n <= max);
		assert_int_equal(ports_decode(bytes, n, &back), 0);
		assert_true(back.n <= max / 16);
		assert_true(back.n + 3 >= max / 16);
		ports_done(&back);
	}
}

/* Fields and states that a later version adds are skipped. */
static void test_later_version(void **state)
{
	static const uint8_t bytes[] = {
		1, 9, 16,                     /* one byte more in the head, and in each entry */
		0, 0, 0, 0, 0, 0, 0, 5, 0xff, /* life, and what it adds */
		4, 10, 0, 0, 1, 0, 2,         /* two ports of 10.0.0.1 */
		0, 80, 3 << 1, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, /* not yet */
		0, 81, 7 << 1, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, /* a state of its own */
	};
	struct ports p;

	assert_int_equal(ports_decode(bytes, sizeof(bytes), &p), 0);
	assert_int_equal(p.life, 5);
	assert_int_equal(p.n, 2);
	assert_int_equal(p.words[0].port, 80);
	assert_int_equal(p.words[0].state, PORT_NOT_YET);
	assert_int_equal(p.words[1].state, PORT_UNKNOWN);
	ports_done(&p);
}

static void test_peers_that_fit(void **state)
{
	struct port_word w = word("10.0.0.1", 80, IPPROTO_TCP, 1);
	struct failed_peer peers[30];
	struct ports p = {.n = 1, .words = &w, .n_peers = 30, .peers = peers}, back;
	uint8_t bytes[400];

	for (uint8_t i = 0; i < 30; i++)
		peers[i] = (struct failed_peer){i, 80, {i ? AF_INET : AF_INET6, {10, 0, 0, i}}};
	assert_int_equal(ports_decode(bytes, ports_encode(&p, bytes, sizeof(bytes)), &back), 0);
	assert_same(&p, &back);
	assert_int_equal(back.n_peers, 21);
	for (size_t i = 0; i < back.n_peers; i++) {
		assert_true(back.peers[i].task == i && back.peers[i].port == 80);
		assert_true(ip_addr_equal(&back.peers[i].address, &peers[i].address));
	}
	ports_done(&back);
}

static void test_refuses(void **state)
{
	struct port_word words[] = {
		word("10.0.0.1", 2, IPPROTO_TCP, 1), word("10.0.0.1", 1, IPPROTO_TCP, 1)};
	struct ports p = {.n = 2, .words = words}, back = {.life = 99};
	uint8_t bytes[100];
	size_t n = ports_encode(&p, bytes, sizeof(bytes));

	assert_int_equal(ports_decode(bytes, n, &back), -EINVAL); /* not sorted */
	words[1].port = 2;
	n = ports_encode(&p, bytes, sizeof(bytes));
	assert_int_equal(ports_decode(bytes, n, &back), -EINVAL); /* twice */
	p.n = 1;
	n = ports_encode(&p, bytes, sizeof(bytes));
	bytes[0] = 2;
	assert_int_equal(ports_decode(bytes, n, &back), -EINVAL); /* another format */
	assert_int_equal(ports_decode(NULL, 0, &back), -EINVAL);
	assert_int_equal(back.life, 99);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_round_trip),
		cmocka_unit_test(test_none),
		cmocka_unit_test(test_too_many),
		cmocka_unit_test(test_later_version),
		cmocka_unit_test(test_peers_that_fit),
		cmocka_unit_test(test_refuses),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
