/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tests the listing of connections. The linker replaces the readers of the kernel's conntrack and IPVS tables by
 * fakes, which both report the same connection of a container.
 */
#include "agent/kernel/cut/listing.h"

#include <setjmp.h>
#include <stdarg.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/kernel/sysctl.h"

/* A delay in microseconds that is longer than the listing waits for IPVS' table. */
#define SLOW 450000

static const struct vip_connection tracked = {.vip = {{AF_INET, {11, 0, 0, 1}}, 80},
	.backend = {{AF_INET, {10, 0, 0, 2}}, 8080},
	.client = {{AF_INET, {172, 17, 0, 2}}, 40000},
	.source = {{AF_INET, {10, 0, 0, 1}}, 50000}};
static struct vip_connection asked;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
int __wrap_sysctl_read(const struct sysctl *s);
int __wrap_connections_read_tracked(
	const struct vip_connection *like, connection_fn fn, void *userdata);
int __wrap_connections_read(connection_fn fn, void *userdata);

int __wrap_sysctl_read(const struct sysctl *s)
{
	return 2; /* The number of connections in the conntrack table. */
}

/* Fakes a slow read of the conntrack table, as when the kernel loads a module first, the table is large, or the host
 * is busy. */
int __wrap_connections_read_tracked(
	const struct vip_connection *like, connection_fn fn, void *userdata)
{
	bool more = fn(userdata, NULL);

	asked = *like;
	usleep(SLOW);
	if (more)
		(void)fn(userdata, &tracked);
	return 0;
}

int __wrap_connections_read(connection_fn fn, void *userdata)
{
	struct vip_connection c = tracked;

	c.source = c.client;
	(void)fn(userdata, &c);
	return 0;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* The listing must have the source address after NAT, which only conntrack knows. vipd ends a connection with a packet
 * that provokes a reset, and that packet would miss the server's socket if it had the container's own address. */
static void test_a_slow_table_still_tells_what_nat_has_chosen(void **state)
{
	struct doomed one = {.key = doomed_key_of(&tracked), .n_active = 1};
	struct listing l = listing_make(&(struct doomed_list){1, &one});

	assert_int_equal(l.n, 1);
	assert_int_equal(tcp_end_cmp(&l.list[0].source, &tracked.source), 0);
	free(l.list);
}

static void test_the_kernel_is_asked_for_what_all_have_in_common(void **state)
{
	struct doomed two[] = {{.key = doomed_key_of(&tracked)}, {.key = doomed_key_of(&tracked)}};
	const struct tcp_end any_vip = {{.family = AF_INET}, 80},
			     host = {tracked.backend.address, 0};

	two[1].key.service.address.bytes[3]++;
	two[1].key.port++;
	free(listing_make(&(struct doomed_list){2, two}).list);
	assert_int_equal(tcp_end_cmp(&asked.vip, &any_vip), 0);
	assert_int_equal(tcp_end_cmp(&asked.backend, &host), 0);

	two[1].key.service.address.family = two[1].key.address.family = AF_INET6;
	free(listing_make(&(struct doomed_list){2, two}).list);
	assert_int_equal(asked.vip.address.family, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_slow_table_still_tells_what_nat_has_chosen),
		cmocka_unit_test(test_the_kernel_is_asked_for_what_all_have_in_common),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
