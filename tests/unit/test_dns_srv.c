/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests SRV records, their targets, and the names for all instances. libresolv parses the responses. */
#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "agent/base/util.h"
#include "agent/dns/dns_message.h"
#include "agent/table/notes.h"

#define OWN ".vip.internal"
#define MESOS ".l4lb.thisdcos.directory"
#define WEB "11.0.0.1"
#define MANY "11.0.0.2"

/* How a query is sent: by UDP without EDNS, or by TCP. A positive number means UDP with that EDNS payload size. */
enum { PLAIN = 0, STREAM = -1 };

static struct {
	struct dns_source source;
	struct kernel_state *state;
	struct dns_counts counts;
	const char *unreachable;
	uint8_t zone[DNS_ZONE_NAME_MAX], answer[DNS_STREAM_ANSWER_MAX];
	uint16_t id;
	size_t n_query, n;
	ns_msg msg;
} f;

static struct ip_addr address_of(const char *text)
{
	struct ip_addr a;

	assert_int_equal(ip_addr_parse(text, &a), 0);
	return a;
}

static bool is_reachable(void *userdata, const struct ip_addr *address)
{
	char buf[IP_ADDR_STRLEN];

	return !f.unreachable || strcmp(ip_addr_format(address, buf), f.unreachable) != 0;
}

static void set_zone(unsigned int lacks)
{
	struct vip vips[] = {
		{.key.address = address_of(WEB), .name = "web" OWN},
		{.key.address = address_of(MANY), .name = "many" OWN},
		{.key.address = address_of("11.0.0.3"), .name = "redis.marathon" MESOS},
		{.key.address = address_of("fd01:c::3"), .name = "redis.marathon" MESOS},
		{.key.address = address_of("11.0.0.4"), .name = "0a000005.addr" OWN},
	};
	const struct vip_table table = {.n_vips = ARRAY_SIZE(vips), .vips = vips, .lacks = lacks};

	dns_zone_free((struct dns_zone *)f.source.zone);
	f.source.zone = dns_zone_new(&table, 1);
}

static void add(const char *vip, uint8_t protocol, uint16_t port, struct destination d)
{
	const struct service_key key = {address_of(vip), port, protocol};

	assert_int_equal(service_set_destination(kernel_state_service(f.state, &key), &d), 0);
}

static struct destination backend(const char *address, uint16_t port, uint32_t weight)
{
	return (struct destination){
		.address = address_of(address), .port = port, .weight = weight, .share = weight};
}

static void add_many(uint16_t port, unsigned int n)
{
	for (unsigned int i = 0; i < n; i++)
		add(MANY, IPPROTO_TCP, port,
			(struct destination){
				.address = {AF_INET, {10, 1, i >> 8, i}}, .port = 80, .weight = 1});
}

static int setup(void **state)
{
	struct destination ramping = backend("10.0.0.6", 8080, 2);

	memset(&f, 0, sizeof(f));
	f.state = kernel_state_new();
	f.source = (struct dns_source){.backends = f.state,
		.own_zone = f.zone,
		.n_own_zone = dns_zone_name("vip.internal", f.zone),
		.client = address_of("127.0.0.1"),
		.is_reachable = is_reachable};
	set_zone(0);
	ramping.weight = 17;
	add(WEB, IPPROTO_TCP, 80, backend("10.0.0.5", 8080, 1));
	add(WEB, IPPROTO_TCP, 80, ramping);
	add(WEB, IPPROTO_TCP, 80, backend("10.0.0.7", 8080, 0));
	add(WEB, IPPROTO_TCP, 81, backend("10.0.0.7", 8081, 0));
	add(WEB, IPPROTO_TCP, 443, backend("10.0.0.5", 8443, 100));
	add(WEB, IPPROTO_UDP, 443, backend("10.0.0.5", 8443, 100));
	add("11.0.0.3", IPPROTO_TCP, 6379, backend("10.0.0.8", 31000, 1));
	add("fd01:c::3", IPPROTO_TCP, 6379, backend("fd00::8", 31000, 1));
	return 0;
}

static int teardown(void **state)
{
	dns_zone_free((struct dns_zone *)f.source.zone);
	kernel_state_free(f.state);
	return 0;
}

/* Has a query answered, parses the response into `f.msg`, and returns its RCODE. */
static int ask(const char *name, unsigned int type, int how)
{
	uint8_t query[512] = {[5] = 1}, *at = query + NS_HFIXEDSZ;

	ns_put16(f.id, query);
	assert_true(ns_name_pton(name, at, NS_MAXCDNAME) >= 0);
	at += strlen((char *)at) + 1;
	NS_PUT16(type, at);
	NS_PUT16(ns_c_in, at);
	if (how > 0) {
		query[11] = 1;
		ns_put16(ns_t_opt, at + 1);
		ns_put16((unsigned int)how, at + 3);
		at += 11;
	}
	f.n_query = (size_t)(at - query);
	f.n = dns_answer(
		&f.source, query, f.n_query, how == STREAM, f.answer, sizeof(f.answer), &f.counts);
	assert_int_equal(ns_initparse(f.answer, (int)f.n, &f.msg), 0);
	return ns_msg_getflag(f.msg, ns_f_rcode);
}

/* Checks a section of the last response. `expected` has "WEIGHT PORT TARGET;" or "NAME ADDRESS;" for each record. */
static void assert_section(ns_sect section, const char *expected)
{
	char text[1024] = "", name[NS_MAXDNAME];
	FILE *out = fmemopen(text, sizeof(text), "w");

	for (int i = 0; i < ns_msg_count(f.msg, section); i++) {
		ns_rr rr;

		assert_int_equal(ns_parserr(&f.msg, section, i, &rr), 0);
		if (ns_rr_type(rr) == ns_t_srv) {
			/* ns_name_ntop() rejects a compressed target name, as some clients do. */
			assert_true(ns_name_ntop(rr.rdata + 6, name, sizeof(name)) > 0);
			fprintf(out, "%u %u %s;", ns_get16(rr.rdata + 2), ns_get16(rr.rdata + 4),
				name);
		} else {
			inet_ntop(rr.type == ns_t_a ? AF_INET : AF_INET6, rr.rdata, name,
				sizeof(name));
			fprintf(out, "%s %s;", rr.name, name);
		}
	}
	fclose(out);
	assert_string_equal(text, expected);
}

static void assert_answer(const char *name, unsigned int type, const char *expected)
{
	assert_int_equal(ask(name, type, PLAIN), ns_r_noerror);
	assert_false(ns_msg_getflag(f.msg, ns_f_tc));
	assert_section(ns_s_an, expected);
	assert_int_equal(ns_msg_count(f.msg, ns_s_ns), !*expected);
}

#define FIVE "256 8080 0a000005.addr" OWN ";"
#define SIX "512 8080 0a000006.addr" OWN ";"
#define SECURE "25600 8443 0a000005.addr" OWN ";"
#define HEX6 "fd000000000000000000000000000008"

static void test_forms(void **state)
{
	assert_answer("web" OWN, ns_t_srv, FIVE SECURE SIX);
	assert_section(ns_s_ar, "0a000005.addr" OWN " 10.0.0.5;0a000006.addr" OWN " 10.0.0.6;");
	assert_answer("_Web._TCP" OWN, ns_t_srv, FIVE SECURE SIX);
	assert_answer("_web._udp" OWN, ns_t_srv, SECURE);
	assert_answer("_80._tcp.web" OWN, ns_t_srv, FIVE SIX);
	assert_answer("_redis._tcp.marathon.dclb.thisdcos.global", ns_t_srv,
		"256 31000 0a000008.addr.dclb.thisdcos.global;"
		"256 31000 " HEX6 ".addr.dclb.thisdcos.global;");
	f.id = 1;
	assert_answer("_80._tcp.web" OWN, ns_t_srv, SIX FIVE);
	assert_int_equal(f.counts.n_srv, 6);
}

static void test_nothing_to_list(void **state)
{
	static const char *const empty[] = {"_81._tcp.web" OWN, "_tcp.web" OWN, "_udp" OWN,
		"_tcp" MESOS, "_tcp.marathon" MESOS, "addr" MESOS, "0a000005.addr" OWN};
	static const char *const missing[] = {"_82._tcp.web" OWN, "_80._udp.web" OWN,
		"_65616._tcp.web" OWN, "_0._tcp.web" OWN, "_._tcp.web" OWN, "_80._sctp.web" OWN,
		"_no._tcp" OWN, "_80._tcp" OWN, "_80._tcp" MESOS, "_tcp.no" OWN, "_web" OWN,
		"0a00000g.addr" OWN, "0a0005.addr" OWN, "0a000005.addr.web" OWN};

	for (size_t i = 0; i < ARRAY_SIZE(empty); i++)
		assert_answer(empty[i], ns_t_srv, "");
	for (size_t i = 0; i < ARRAY_SIZE(missing); i++)
		assert_int_equal(ask(missing[i], ns_t_srv, PLAIN), ns_r_nxdomain);
	assert_answer("_web._tcp" OWN, ns_t_a, "");
	f.unreachable = WEB;
	assert_int_equal(ask("web" OWN, ns_t_srv, PLAIN), ns_r_nxdomain);
	assert_int_equal(ask("_80._tcp.web" OWN, ns_t_srv, PLAIN), ns_r_nxdomain);
}

/* An SRV target resolves to the address that its name spells in hex, even if a VIP has been given the same name. */
static void test_targets_resolve(void **state)
{
	assert_answer("0A000005.addr" OWN, ns_t_a, "0A000005.addr" OWN " 10.0.0.5;");
	assert_answer("0a000005.addr" OWN, ns_t_aaaa, "");
	assert_answer(HEX6 ".addr" MESOS, ns_t_aaaa, HEX6 ".addr" MESOS " fd00::8;");
}

static void test_not_known(void **state)
{
	set_zone(TABLE_SERVICES);
	assert_int_equal(ask("web" OWN, ns_t_srv, PLAIN), ns_r_servfail);
	assert_int_equal(ask("_no._tcp" OWN, ns_t_srv, PLAIN), ns_r_servfail);
	assert_int_equal(ask("web" OWN, ns_t_a, PLAIN), ns_r_noerror);
	assert_int_equal(ask("0a000006.addr" OWN, ns_t_a, PLAIN), ns_r_noerror);
	assert_int_equal(ask("redis.marathon" MESOS, ns_t_srv, PLAIN), ns_r_noerror);
	f.source.backends = NULL;
	assert_int_equal(ask("redis.marathon" MESOS, ns_t_srv, PLAIN), ns_r_servfail);
	assert_answer("_redis._tcp.marathon" MESOS, ns_t_a, "");
}

static void assert_many(int how, int n, bool truncated, size_t size)
{
	assert_int_equal(ask("many" OWN, ns_t_srv, how), ns_r_noerror);
	assert_int_equal(ns_msg_count(f.msg, ns_s_an), n);
	assert_int_equal(ns_msg_getflag(f.msg, ns_f_tc), truncated);
	assert_true(f.n <= size);
	for (int i = 0; i < ns_msg_count(f.msg, ns_s_ar); i++) {
		ns_rr rr;

		assert_int_equal(ns_parserr(&f.msg, ns_s_ar, i, &rr), 0);
		if (rr.type == ns_t_a) /* The name of an A record must spell its address in hex. */
			assert_int_equal(strtoul(rr.name, NULL, 16), ns_get32(rr.rdata));
	}
}

static void test_sizes(void **state)
{
	add_many(80, 10);
	assert_many(PLAIN, 10, false, 512);
	add_many(80, 25);
	assert_many(PLAIN, 10, true, 512);
	assert_many(4096, 25, false, DNS_ANSWER_MAX);
	add_many(80, 1000);
	assert_many(4096, 25, true, DNS_ANSWER_MAX);
	assert_many(STREAM, 1000, false, DNS_STREAM_ANSWER_MAX);
	add_many(80, 5000);
	assert_many(STREAM, 1423, true, DNS_STREAM_ANSWER_MAX);
}

static void test_nobodys_flood_is_multiplied(void **state)
{
	static const char *const outside[] = {"192.0.2.1", "172.32.0.1", "2001:db8::1"};
	static const char *const inside[] = {"10.1.1.1", "172.17.0.2", "::1", "fd00::1"};

	add_many(80, 20);
	for (size_t i = 0; i < ARRAY_SIZE(outside); i++) {
		f.source.client = address_of(outside[i]);
		assert_many(4096, 2, true, DNS_ANSWER_MAX);
		assert_true(f.n <= f.n_query + DNS_GROWTH_MAX);
		assert_many(STREAM, 20, false, DNS_STREAM_ANSWER_MAX);
	}
	for (size_t i = 0; i < ARRAY_SIZE(inside); i++) {
		f.source.client = address_of(inside[i]);
		assert_many(4096, 20, false, DNS_ANSWER_MAX);
	}
}

static void test_the_seed_chooses_what_fits(void **state)
{
	add_many(80, 20);
	f.source.client = address_of("192.0.2.1");
	f.source.seed = 7;
	ask("many" OWN, ns_t_srv, PLAIN);
	assert_section(ns_s_an, "256 80 0a010007.addr" OWN ";256 80 0a010008.addr" OWN ";");
	f.id = 1;
	ask("many" OWN, ns_t_srv, PLAIN);
	assert_section(ns_s_an, "256 80 0a010008.addr" OWN ";256 80 0a010007.addr" OWN ";");
}

static void test_the_work_of_a_query_is_bounded(void **state)
{
	for (uint16_t port = 1; port <= 100; port++)
		add_many(port, 10);
	assert_many(PLAIN, 10, false, 512);
	for (uint16_t port = 101; port <= 1000; port++)
		add_many(port, 10);
	assert_many(PLAIN, 10, true, 512);
}

/* ---- the names for all instances ---- */

#define ALL "db.all" OWN

static struct vip_backend instance(const char *address, uint16_t port, const char *task)
{
	return (struct vip_backend){.address = address_of(address), .port = port, .task = task};
}

static struct vip vip_of(const char *name, const char *address, uint16_t port,
	struct vip_backend *backends, size_t n)
{
	return (struct vip){{address_of(address), port, IPPROTO_TCP}, name, .n_backends = n,
		.backends = backends};
}

/* The kernel has the VIPs, but no backend. */
static void set_table(struct vip *vips, size_t n, unsigned int lacks)
{
	static struct vip_table table;

	table = (struct vip_table){.n_vips = n, .vips = vips, .lacks = lacks};
	dns_zone_free((struct dns_zone *)f.source.zone);
	f.source.zone = dns_zone_new(&table, 1);
	f.source.table = &table;
	for (size_t i = 0; i < n; i++)
		assert_non_null(kernel_state_service(f.state, &vips[i].key));
}

static void test_all_lists_each_instance_once(void **state)
{
	struct vip_backend four[] = {instance("10.0.0.5", 80, "a"), instance("10.0.0.5", 81, "b"),
		instance("10.0.0.6", 80, "c"), instance("10.0.0.7", 80, "stops")};
	struct vip_backend admin[] = {instance("10.0.0.5", 90, "a")};
	struct vip_backend six[] = {instance("fd00::5", 80, "a"), instance("fd00::6", 80, "c"),
		instance("fd00::8", 80, "only6")};
	struct vip vips[] = {vip_of("db" OWN, "11.0.1.1", 80, four, 4),
		vip_of("db" OWN, "11.0.1.1", 90, admin, 1),
		vip_of("db" OWN, "fd01:c::1", 80, six, 3)};

	four[0].local_address = address_of("172.17.0.2");
	four[3].weight_reason = WEIGHT_KILLING;
	six[1].notes = &(struct backend_notes){.is_ipv6_spare = true};
	set_table(vips, ARRAY_SIZE(vips), 0);
	assert_answer(ALL, ns_t_a, ALL " 10.0.0.5;" ALL " 10.0.0.6;");
	assert_answer(ALL, ns_t_aaaa, ALL " fd00::5;" ALL " fd00::8;");
	assert_answer(ALL, ns_t_any, ALL " 10.0.0.5;");
	assert_answer(ALL, ns_t_txt, "");
	assert_answer("_80._tcp." ALL, ns_t_srv,
		"256 80 0a000005.addr" OWN ";256 81 0a000005.addr" OWN ";256 80 0a000006.addr" OWN
		";256 80 " HEX6 ".addr" OWN ";");
	assert_answer("_90._tcp." ALL, ns_t_srv, "256 90 0a000005.addr" OWN ";");
	assert_answer("_90._tcp." ALL, ns_t_a, "");
	assert_int_equal(ask("_db._tcp.all" OWN, ns_t_srv, PLAIN), ns_r_noerror);
	assert_int_equal(ns_msg_count(f.msg, ns_s_an), 5);
	f.id = 1;
	assert_answer(ALL, ns_t_a, ALL " 10.0.0.6;" ALL " 10.0.0.5;");
}

static void test_which_names_for_all_exist(void **state)
{
	struct vip_backend one[] = {instance("10.0.0.5", 80, "a")};
	struct vip vips[] = {vip_of("db" OWN, "11.0.1.1", 80, one, 1),
		vip_of("db.marathon" MESOS, "11.0.1.2", 80, one, 1),
		vip_of(ALL, "11.0.1.3", 80, one, 1)};

	set_table(vips, 2, 0);
	assert_answer("db.marathon.all" MESOS, ns_t_a, "db.marathon.all" MESOS " 10.0.0.5;");
	assert_answer("marathon.all" MESOS, ns_t_a, "");
	assert_answer("all" OWN, ns_t_a, "");
	assert_answer("_tcp.all" OWN, ns_t_srv, "");
	assert_int_equal(ask("no.all" OWN, ns_t_a, PLAIN), ns_r_nxdomain);
	assert_int_equal(ask("db.all.all" OWN, ns_t_a, PLAIN), ns_r_nxdomain);
	assert_int_equal(ask("db\\003all" OWN, ns_t_a, PLAIN), ns_r_nxdomain);
	set_table(vips, 2, TABLE_SERVICES);
	assert_int_equal(ask(ALL, ns_t_a, PLAIN), ns_r_servfail);
	set_table(vips, 3, 0);
	assert_answer(ALL, ns_t_a, ALL " 11.0.1.3;");
	f.unreachable = "11.0.1.3";
	assert_int_equal(ask(ALL, ns_t_a, PLAIN), ns_r_nxdomain);
}

static void assert_all(int how, int n, bool truncated)
{
	assert_int_equal(ask(ALL, ns_t_a, how), ns_r_noerror);
	assert_int_equal(ns_msg_count(f.msg, ns_s_an), n);
	assert_int_equal(ns_msg_getflag(f.msg, ns_f_tc), truncated);
}

static void test_many_instances(void **state)
{
	static struct vip_backend many[1000];
	struct vip vip = vip_of("db" OWN, "11.0.1.1", 80, many, ARRAY_SIZE(many));

	for (size_t i = 0; i < ARRAY_SIZE(many); i++)
		many[i] =
			(struct vip_backend){.address = {AF_INET, {10, 1, i >> 8, i}}, .task = "a"};
	set_table(&vip, 1, 0);
	f.source.seed = UINT32_MAX;
	assert_all(PLAIN, 29, true);
	assert_all(4096, 74, true);
	assert_all(STREAM, 1000, false);
	f.source.client = address_of("192.0.2.1");
	assert_all(4096, 6, true);
	assert_true(f.n <= f.n_query + DNS_GROWTH_MAX);
	f.source.is_caught = f.source.lacks_tcp = true;
	assert_all(PLAIN, 29, false);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_forms, setup, teardown),
		cmocka_unit_test_setup_teardown(test_nothing_to_list, setup, teardown),
		cmocka_unit_test_setup_teardown(test_targets_resolve, setup, teardown),
		cmocka_unit_test_setup_teardown(test_not_known, setup, teardown),
		cmocka_unit_test_setup_teardown(test_sizes, setup, teardown),
		cmocka_unit_test_setup_teardown(test_nobodys_flood_is_multiplied, setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_seed_chooses_what_fits, setup, teardown),
		cmocka_unit_test_setup_teardown(
			test_the_work_of_a_query_is_bounded, setup, teardown),
		cmocka_unit_test_setup_teardown(test_all_lists_each_instance_once, setup, teardown),
		cmocka_unit_test_setup_teardown(test_which_names_for_all_exist, setup, teardown),
		cmocka_unit_test_setup_teardown(test_many_instances, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
