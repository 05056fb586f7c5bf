/* SPDX-License-Identifier: GPL-2.0-or-later */
/* What other nodes say of their pools, and what is left of it. */
#include "agent/ingress/pool/report.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "agent/base/util.h"

static void test_tidy(void **state)
{
	static const struct {
		const char *said, *left;
	} cases[] = {
		{"{}", "{}"},
		{"{\"role\":\"*\",\"address\":\"10.0.0.1\",\"external\":\"\",\"later\":[1],"
		 "\"pools\":{\"a\":{"
		 "\"state\":\"runs\",\"version\":3,\"error\":null,\"ports\":{\"f\":80},\"later\":{}"
		 "}}}",
			NULL},
		{"{\"networks\":7,\"pools\":{\"a\":{\"holds\":[],\"address_error\":1}}}",
			"{\"pools\":{\"a\":{}}}"},
		{"{\"pools\":{\"a\":{\"holds6\":[],\"holds_since\":\"x\",\"address6_error\":1}}}",
			"{\"pools\":{\"a\":{}}}"},
		{"{\"role\":{},\"address\":7,\"external\":null,\"pools\":[1]}",
			"{\"external\":null}"},
		{"{\"pools\":{\"a\":1,\"b\":null,\"c\":[],\"d\":{}}}", "{\"pools\":{\"d\":{}}}"},
		{"{\"pools\":{\"a\":{\"state\":[],\"version\":\"x\",\"error\":{},\"ports\":[80]}}}",
			"{\"pools\":{\"a\":{}}}"},
		{"{\"pools\":{\"a\":{\"ports\":{\"f\":[],\"g\":\"80\",\"h\":null,\"i\":80}}}}",
			"{\"pools\":{\"a\":{\"ports\":{\"i\":80}}}}"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct node_report report = report_read(1, json_tokener_parse(cases[i].said));

		assert_string_equal(
			json_object_to_json_string_ext(report.json, JSON_C_TO_STRING_PLAIN),
			cases[i].left ? cases[i].left : cases[i].said);
		report_done(&report);
	}
}

/* A report that is too long would not reach the others at all. */
static void test_shorten(void **state)
{
	json_object *json = json_tokener_parse(
		"{\"pools\":{\"a\":{\"down\":{\"x\":\"y\"}},\"b\":{\"state\":\"runs\",\"down\":{"
		"\"a long name\":\"and an even longer reason\"}}}}");

	report_shorten(json, strlen(json_object_to_json_string(json)) - 1);
	assert_string_equal(json_object_to_json_string_ext(json, JSON_C_TO_STRING_PLAIN),
		"{\"pools\":{\"a\":{\"down\":{\"x\":\"y\"}},\"b\":{\"state\":\"runs\","
		"\"incomplete\":true}}}");
	json_object_put(json);
}

static void test_sites_go_before_faults(void **state)
{
	json_object *json = json_tokener_parse(
		"{\"pools\":{\"a\":{\"down\":{\"x\":\"y\"}},\"b\":{\"sites\":{\"b.org\":null}}}}");

	report_shorten(json, strlen(json_object_to_json_string(json)) - 1);
	assert_string_equal(json_object_to_json_string_ext(json, JSON_C_TO_STRING_PLAIN),
		"{\"pools\":{\"a\":{\"down\":{\"x\":\"y\"}},\"b\":{}}}");
	json_object_put(json);
}

static void test_valid_sites_go_first_and_stay_known(void **state)
{
	json_object *json = json_tokener_parse(
		"{\"pools\":{\"a\":{\"sites\":{\"old.org\":{\"expires\":1},"
		"\"valid.org\":{\"issuer\":\"an authority\",\"expires\":99999999999}}}}}");
	json_object *pool = json_object_object_get(json_object_object_get(json, "pools"), "a");
	struct pool_report p;

	report_shorten(json, strlen(json_object_to_json_string(json)) - 1);
	assert_string_equal(json_object_to_json_string_ext(pool, JSON_C_TO_STRING_PLAIN),
		"{\"sites\":{\"old.org\":{\"expires\":1}},\"other_sites_valid\":true}");
	p = pool_report_read(pool);
	assert_true(pool_report_covers_site(&p, "valid.org"));

	report_shorten(json, strlen(json_object_to_json_string(json)) - 1);
	p = pool_report_read(pool);
	assert_false(pool_report_covers_site(&p, "old.org"));
	json_object_put(json);
}

static void test_networks(void **state)
{
	struct node_report report = report_read(
		1, json_tokener_parse("{\"networks\": [7, null, [], \"x\", \"10.0.0.0/33\", "
				      "\"10.0.0.11/24\", \"fd00::1/64\"]}"));
	struct ip_addr a;

	ip_addr_parse("10.0.0.50", &a);
	assert_true(report_is_near(&report, &a));
	ip_addr_parse("10.0.1.50", &a);
	assert_false(report_is_near(&report, &a));
	ip_addr_parse("fd00::2", &a);
	assert_true(report_is_near(&report, &a));
	report_done(&report);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_tidy),
		cmocka_unit_test(test_shorten),
cmocka_unit_test(test_sites_go_before_faults),
		cmocka_unit_test(test_valid_sites_go_first_and_stay_known),
		cmocka_unit_test(test_networks),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
