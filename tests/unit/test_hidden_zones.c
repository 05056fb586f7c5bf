/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <resolv.h>
#include <stdio.h>

#include "tools/vipctl/answer.h"
#include "tools/vipctl/doctor/facts.h"

#define ZONE "corp.internal"

struct reply {
	const char *owner, *server, *mailbox;
	uint32_t numbers[5];
	uint8_t rcode;
	bool is_authority; /* The record is not in the answer's section. */
};

static size_t put_name(uint8_t *message, size_t at, const char *name)
{
	int n = dn_comp(name, message + at, NS_MAXCDNAME, NULL, NULL);

	assert_true(n > 0);
	return at + (size_t)n;
}

/* Also checks that no part of the message passes. */
static bool is_real(struct reply r)
{
	uint8_t m[NS_PACKETSZ] = {
		[2] = 0x81, [3] = r.rcode, [7] = !r.is_authority, [9] = r.is_authority};
	size_t n = put_name(m, NS_HFIXEDSZ, r.owner), data = n + NS_RRFIXEDSZ;

	ns_put16(ns_t_soa, m + n);
	ns_put16(ns_c_in, m + n + NS_INT16SZ);
	n = put_name(m, put_name(m, data, r.server), r.mailbox);
	for (size_t i = 0; i < ARRAY_SIZE(r.numbers); i++, n += NS_INT32SZ)
		ns_put32(r.numbers[i], m + n);
	for (size_t end = data; end < n - NS_INT32SZ; end++) {
		ns_put16((unsigned int)(end - data), m + data - NS_INT16SZ);
		assert_false(zone_is_real(m, end, ZONE));
	}
	ns_put16((unsigned int)(n - data), m + data - NS_INT16SZ);
	return zone_is_real(m, n, ZONE);
}

static void test_real_zones(void **state)
{
	assert_true(is_real((struct reply){"Corp.Internal", "dc1." ZONE, "hostmaster", {9, 900}}));
	assert_true(is_real(
		(struct reply){ZONE, "ns." ZONE, "hostmaster." ZONE, {1, 3600, 60, 86400}}));
	assert_true(is_real((struct reply){ZONE, "localhost", "root.localhost", {2, 604800}}));
}

static void test_denials_and_other_zones(void **state)
{
	assert_false(is_real(
		(struct reply){".", "a.root-servers.net", "nstld", {7}, ns_r_nxdomain, true}));
	assert_false(is_real(
		(struct reply){"internal", "ns.internal", "admin", {7}, .is_authority = true}));
	assert_false(is_real(
		(struct reply){ZONE, "made-up.example", "admin", {7}, .is_authority = true}));
	assert_false(is_real((struct reply){"alias.example", "ns.example", "admin", {7}}));
}

static void test_zones_without_names(void **state)
{
	assert_false(
		is_real((struct reply){ZONE, "ns." ZONE, "hostmaster." ZONE, {7, 60, 60, 86400}}));
	assert_false(is_real((struct reply){ZONE, ZONE, "nobody.invalid", {1, 3600}}));
	assert_false(is_real((struct reply){ZONE, ZONE, ".", {0, 28800}}));
	assert_false(is_real((struct reply){ZONE, "localhost", "root", {1, 604800}}));
	assert_false(is_real(
		(struct reply){ZONE, "prisoner.iana.org", "hostmaster.root-servers.org", {1}}));
}

static void assert_candidates(const struct facts *f, const char *expected)
{
	const struct zone_candidates c = zone_candidates_find(f);
	char text[1000] = "";

	for (size_t i = 0, n = 0; i < c.n; i++)
		n += (size_t)snprintf(text + n, sizeof(text) - n, "%s%s", i ? " " : "", c.names[i]);
	assert_string_equal(text, expected);
}

static void test_candidates(void **state)
{
	AUTO_JSON json_object *config = json_tokener_parse("{\"services_zone\": \"internal\"}");
	AUTO_JSON json_object *table = json_tokener_parse("[{\"name\": \"web.internal\"}]");
	char resolv_conf[] =
		"search a.b.internal. example.org xinternal web.internal internal # c.internal\n"
		"#search d.internal\ndomain B.internal";
	char hosts[] = "10.0.0.1 db1.e.internal db1 # db1.f.internal\n10.0.0.2 db10.g.internal\n";
	char uplinks[] = "search h.internal\n", short_name[] = "db1\n",
	     long_name[] = "db2.i.internal\n";
	char many[] = "search 1.2.3.4.5.6.7.8.9.internal";
	struct facts f = {0};

	assert_candidates(&f, "vip.internal");
	f = (struct facts){
		.config = config, .table = table, .texts[FACT_RESOLV_CONF] = resolv_conf};
	assert_candidates(&f, "internal a.b.internal b.internal");
	f.texts[FACT_RESOLV_CONF] = NULL;
	f.texts[FACT_UPLINKS] = uplinks;
	f.texts[FACT_HOSTS] = hosts;
	f.texts[FACT_HOST_NAME] = short_name;
	assert_candidates(&f, "internal h.internal e.internal");
	f.texts[FACT_HOST_NAME] = long_name;
	assert_candidates(&f, "internal h.internal i.internal");
	f.texts[FACT_UPLINKS] = many;
	assert_int_equal(zone_candidates_find(&f).n, ZONE_CANDIDATES_MAX);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_real_zones),
		cmocka_unit_test(test_denials_and_other_zones),
		cmocka_unit_test(test_zones_without_names),
		cmocka_unit_test(test_candidates),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
