/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <libmnl/libmnl.h>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <netinet/tcp.h>
#include <stdio.h>

#include "agent/kernel/cut/doomed.h"
#include "ipvs/tickle.h"

static struct tcp_end end(const char *address, uint16_t port)
{
	struct tcp_end e = {.port = port};

	assert_int_equal(ip_addr_parse(address, &e.address), 0);
	return e;
}

static void assert_end(const struct tcp_end *e, const char *text)
{
	char buf[ENDPOINT_STRLEN];

	assert_string_equal(endpoint_format(&e->address, e->port, buf), text);
}

/* --- the kernel's tables ---------------------------------------------------- */

static void test_lines_of_ipvs(void **state)
{
	static const char *const others[] = {
		"Pro FromIP   FPrt ToIP     TPrt DestIP   DPrt State       Expires PEName PEData\n",
		"TCP 0A00000B 9C40 01020304 0050 0A00000C 1B58 TIME_WAIT       119\n",
		"TCP 0A00000B 0000 01020304 0050 0A00000C 1B58 ASSURED       61419\n",
		"UDP 0A00000B 9C40 01020304 0050 0A00000C 1B58 UDP             299\n",
		"TCP 0A00000X 9C40 01020304 0050 0A00000C 1B58 ESTABLISHED     899\n",
		"TCP 0A00000B 9C40 01020304 0050 0A00",
	};
	struct vip_connection c;

	assert_true(connection_parse_line(
		"TCP 0A00000B 9C40 01020304 0050 0A00000C 1B58 ESTABLISHED     899\n", &c));
	assert_end(&c.client, "10.0.0.11:40000");
	assert_end(&c.source, "10.0.0.11:40000");
	assert_end(&c.vip, "1.2.3.4:80");
	assert_end(&c.backend, "10.0.0.12:7000");
	assert_false(c.half_closed || c.handshake);
	assert_true(connection_parse_line(
		"TCP 0A00000B 9C40 01020304 0050 0A00000C 1B58 SYN_RECV         59\n", &c));
	assert_true(c.handshake);
	assert_true(connection_parse_line(
		"TCP fd00:00aa:0000:0000:0000:0000:0000:0011 9C40 "
		"fd01:000d:0000:0000:0000:0000:0000:0003 0050 "
		"fd00:00aa:0000:0000:0000:0000:0000:0012 1B58 CLOSE_WAIT 59\n",
		&c));
	assert_end(&c.vip, "[fd01:d::3]:80");
	assert_end(&c.backend, "[fd00:aa::12]:7000");
	assert_true(c.half_closed);
	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		assert_false(connection_parse_line(others[i], &c));
}

static void put_tuple(struct nlmsghdr *m, uint16_t type, struct tcp_end from, struct tcp_end to)
{
	struct nlattr *tuple = mnl_attr_nest_start(m, type);
	struct nlattr *part = mnl_attr_nest_start(m, CTA_TUPLE_IP);

	mnl_attr_put(m, CTA_IP_V4_SRC, 4, from.address.bytes);
	mnl_attr_put(m, CTA_IP_V4_DST, 4, to.address.bytes);
	mnl_attr_nest_end(m, part);
	part = mnl_attr_nest_start(m, CTA_TUPLE_PROTO);
	mnl_attr_put_u16(m, CTA_PROTO_SRC_PORT, htons(from.port));
	mnl_attr_put_u16(m, CTA_PROTO_DST_PORT, htons(to.port));
	mnl_attr_nest_end(m, part);
	mnl_attr_nest_end(m, tuple);
}

static struct nlmsghdr *masqueraded(void *bytes, uint8_t tcp_state)
{
	struct nlmsghdr *m = mnl_nlmsg_put_header(bytes);
	struct nlattr *info, *tcp;

	mnl_nlmsg_put_extra_header(m, sizeof(struct nfgenmsg));
	put_tuple(m, CTA_TUPLE_ORIG, end("172.17.0.2", 40000), end("1.2.3.4", 80));
	info = mnl_attr_nest_start(m, CTA_PROTOINFO);
	tcp = mnl_attr_nest_start(m, CTA_PROTOINFO_TCP);
	mnl_attr_put_u8(m, CTA_PROTOINFO_TCP_STATE, tcp_state);
	mnl_attr_nest_end(m, tcp);
	mnl_attr_nest_end(m, info);
	put_tuple(m, CTA_TUPLE_REPLY, end("10.0.0.12", 7000), end("10.0.0.11", 1234));
	return m;
}

static void test_tracked_connections(void **state)
{
	uint32_t bytes[64] = {0};
	struct nlmsghdr *m = masqueraded(bytes, TCP_CONNTRACK_ESTABLISHED);
	struct vip_connection c;

	assert_true(connection_parse_tracked(m, &c));
	assert_end(&c.client, "172.17.0.2:40000");
	assert_end(&c.vip, "1.2.3.4:80");
	assert_end(&c.backend, "10.0.0.12:7000");
	assert_end(&c.source, "10.0.0.11:1234");
	while (--m->nlmsg_len > 0)
		assert_false(connection_parse_tracked(m, &c));
	assert_false(connection_parse_tracked(masqueraded(bytes, TCP_CONNTRACK_TIME_WAIT), &c));
	assert_true(connection_parse_tracked(masqueraded(bytes, TCP_CONNTRACK_CLOSE_WAIT), &c));
	assert_true(c.half_closed);
	assert_true(connection_parse_tracked(masqueraded(bytes, TCP_CONNTRACK_SYN_RECV), &c));
	assert_true(c.handshake);
}

/* --- packets ---------------------------------------------------------------- */

static void assert_packet(struct tcp_end from, struct tcp_end to, uint8_t flags, const char *hex)
{
	uint8_t packet[TICKLE_MAX];
	char text[2 * TICKLE_MAX + 1];
	size_t n = tickle_packet(&from, &to, flags, 0xfedcba98, packet);

	for (size_t i = 0; i < n; i++)
		snprintf(text + 2 * i, 3, "%02x", packet[i]);
	assert_string_equal(text, hex);
}

static void test_packets(void **state)
{
	assert_packet(end("1.2.3.4", 80), end("10.0.0.11", 40000), TH_ACK,
		"450000280000000040060000010203040a00000b"
		"00509c40fedcba98fedcba985010ffff92480000");
	assert_packet(end("fd00:aa::11", 40000), end("fd00:aa::12", 7000), TH_SYN,
		"6000000000140640fd0000aa000000000000000000000011fd0000aa000000000000000000000012"
		"9c401b58fedcba98000000005002ffff435c0000");
}

/* --- plans ------------------------------------------------------------------ */

static void add(struct kernel_state *s, uint8_t protocol, const char *vip, const char *backend,
	uint32_t n_active)
{
	const struct service_key key = {end(vip, 80).address, 80, protocol};
	const struct destination d = {
		.address = end(backend, 1).address, .port = 1, .weight = 1, .n_active = n_active};

	assert_int_equal(service_set_destination(kernel_state_service(s, &key), &d), 0);
}

/* A kernel state and a plan to change it. The plan replaces two backends of the VIP 1.1.1.1, one with connections
 * and one without, and removes the other VIPs. */
struct world {
	struct kernel_state *have;
	struct plan plan;
};

static int set_up(void **state)
{
	static const struct ip_addr none;
	struct world *w = *state = xcalloc(1, sizeof(*w));
	struct kernel_state *want = kernel_state_new();

	w->have = kernel_state_new();
	add(w->have, IPPROTO_TCP, "1.1.1.1", "10.0.0.1", 5);
	add(w->have, IPPROTO_TCP, "1.1.1.1", "10.0.0.2", 0);
	add(w->have, IPPROTO_TCP, "2.2.2.2", "10.0.0.1", 5);
	add(w->have, IPPROTO_UDP, "3.3.3.3", "10.0.0.1", 5);
	add(want, IPPROTO_TCP, "1.1.1.1", "10.0.0.3", 0);
	assert_int_equal(kernel_state_complete(w->have, &none, &none), 0);
	assert_int_equal(kernel_state_complete(want, &none, &none), 0);
	assert_int_equal(plan_make(&w->plan, w->have, want, &(struct plan_options){0}), 0);
	kernel_state_free(want);
	return 0;
}

static int tear_down(void **state)
{
	struct world *w = *state;

	kernel_state_free(w->have);
	plan_done(&w->plan);
	free(w);
	return 0;
}

static void assert_steps(const struct plan *p, const char *expected)
{
	AUTO_FREE char *text = NULL;
	char buf[STEP_STRLEN];
	size_t n;
	FILE *f = open_memstream(&text, &n);

	for (size_t i = 0; i < p->n_steps; i++)
		fprintf(f, "%s\n", step_format(&p->steps[i], buf));
	fclose(f);
	assert_string_equal(text, expected);
}

#define END_OF_VIP                     \
	"route del 2.2.2.2\n"          \
	"service del tcp 2.2.2.2:80\n" \
	"port del tcp 2.2.2.2:80\n"    \
	"address del 2.2.2.2\n"

static void test_only_deletions_with_connections_wait(void **state)
{
	struct world *w = *state;
	struct doomed_list d = doomed_find(&w->plan, w->have, true);
	struct plan second = {0}, third = {0};

	doomed_split(&w->plan, &second, &d, NULL, 0);
	assert_steps(&w->plan, "destination edit tcp 2.2.2.2:80 -> 10.0.0.1:1 weight 0\n"
			       "destination add tcp 1.1.1.1:80 -> 10.0.0.3:1 weight 1\n"
			       "destination edit tcp 1.1.1.1:80 -> 10.0.0.1:1 weight 0\n"
			       "destination del tcp 1.1.1.1:80 -> 10.0.0.2:1\n"
			       "route del 3.3.3.3\n"
			       "service del udp 3.3.3.3:80\n"
			       "port del udp 3.3.3.3:80\n"
			       "address del 3.3.3.3\n");
	for (size_t i = 0; i < d.n; i++)
		d.list[i].listed = true;
	doomed_split(&second, &third, &d, NULL, 0);
	assert_steps(&second, "destination del tcp 2.2.2.2:80 -> 10.0.0.1:1\n"
			      "destination del tcp 1.1.1.1:80 -> 10.0.0.1:1\n");
	assert_steps(&third, END_OF_VIP);
	plan_done(&second);
	plan_done(&third);
	free(d.list);
}

static void test_a_vip_stays_while_its_clients_are_told(void **state)
{
	struct world *w = *state;
	const struct ip_addr kept = end("2.2.2.2", 80).address;
	struct plan later = {0};

	doomed_split(&w->plan, &later, &(struct doomed_list){0}, &kept, 1);
	assert_steps(&later, END_OF_VIP);
	plan_done(&later);
}

static void test_without_counts_all_of_tcp_are_doomed(void **state)
{
	struct world *w = *state;
	struct doomed_list d = doomed_find(&w->plan, w->have, false);
	size_t n;

	assert_int_equal(d.n, 3);
	free(d.list);
	free(doomed_services(&w->plan, &n));
	assert_int_equal(n, 2);
}

static void test_inactive_connections_cost_no_command(void **state)
{
	struct world *w = *state;
	struct destination *idle = &w->have->services[0]->destinations[1];

	idle->n_inactive = 9;
	for (idle->weight = 0; idle->weight < 2; idle->weight++) {
		struct doomed_list d = doomed_find(&w->plan, w->have, true);

		assert_int_equal(d.n, idle->weight ? 2 : 3);
		free(d.list);
	}
}

/* While a VIP waits for its removal so that its clients can be reset, its idle backends must get no new connections
 * either. Otherwise a client that was just reset would connect to one of them, and be reset again. */
static void test_an_idle_backend_of_a_vip_that_waits_takes_no_connections(void **state)
{
	struct world *w = *state;
	struct doomed_list d;

	add(w->have, IPPROTO_TCP, "2.2.2.2", "10.0.0.2", 0);
	d = doomed_find(&w->plan, w->have, true);
	assert_int_equal(d.n, 3);
	assert_true(d.list[2].vip_ends && d.list[2].n_active == 0);
	free(d.list);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_lines_of_ipvs),
		cmocka_unit_test(test_tracked_connections),
		cmocka_unit_test(test_packets),
		cmocka_unit_test_setup_teardown(
			test_only_deletions_with_connections_wait, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_vip_stays_while_its_clients_are_told, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_without_counts_all_of_tcp_are_doomed, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_inactive_connections_cost_no_command, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_an_idle_backend_of_a_vip_that_waits_takes_no_connections, set_up,
			tear_down),
	};

	return cmocka_run_group_tests_name("cut", tests, NULL, NULL);
}
