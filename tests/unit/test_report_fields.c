/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests the conversion of a node's report about its pools between JSON and structs. */
#include "agent/ingress/pool/report.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "agent/base/items.h"
#include "agent/base/util.h"

/* These texts have every key, in the order in which nodes send them. json-c accepts the single quotes. */
#define SITE "{'issuer':'R11','expires':1742529989,'sha256':'ab'}"
#define POOL                                                                                   \
	"{'state':'failed','rank':'hangs','version':3,'next':4,'error':'late',"                \
	"'ports':{'web':80},'offline':true,'copies':{'a.pem':'usable'},"                       \
	"'failing':['10.0.0.5:80'],'down':{'a':'1'},'unchecked':{'b':'2'},'closed':{'c':'3'}," \
	"'incomplete':true,'all_down':true,'unreached':{'10.0.0.6:80':'10.0.0.6'},"            \
	"'unfit':{'d':'4'},'expiring':{'e':'5'},'sites':{'a.org':" SITE ",'b.org':null},"      \
	"'old_processes':2,'no_authority':true,'certificates':'a.org: refused',"               \
	"'certificate_errors':{'a.org':'refused'},"                                            \
	"'holds':'10.0.0.50','holds_since':5,'address_error':'four',"                          \
	"'holds6':'fd00::50','holds6_since':6,'address6_error':'six',"                         \
	"'holds_mac':'02:00:00:00:00:01','holder_beyond':'b','refuses_others':true,"           \
	"'no_carrier':true,'no_gateway':true,'only_errors':{'f':true},'clients_since':7}"
#define NODE                                                                          \
	"{'role':'*','address':'10.0.0.1','external':'192.0.2.1','own':['10.0.0.1']," \
	"'ready':true,'drained':true,'networks':['10.0.0.0/24'],"                     \
	"'uplinks':{'10.0.0.50':'silent'},'pools':{'lb':" POOL "}}"
/* The members that are written even for a struct pool_report of zeros. */
#define BARE "'state':'starts','version':0,'error':null,'ports':null"

static json_object *parse(const char *text)
{
	json_object *json = json_tokener_parse(text);

	assert_non_null(json);
	return json;
}

/* Compares JSON as text, so that the order of the keys counts. */
static void assert_json(json_object *json, const char *text)
{
	AUTO_JSON json_object *expected = parse(text);

	assert_string_equal(json_object_to_json_string(json), json_object_to_json_string(expected));
}

static void assert_written(struct pool_report p, const char *text)
{
	AUTO_JSON json_object *json = pool_report_write(&p);

	assert_json(json, text);
}

static void test_every_key_survives_a_round_trip(void **state)
{
	CLEANUP(report_done) struct node_report r = report_read(1, parse(NODE));
	const struct pool_report p = report_pool(&r, "lb");
	const struct site_certificate c =
		site_certificate_read(json_object_object_get(p.sites, "a.org"));
	AUTO_JSON json_object *node = report_write(&r), *site = site_certificate_write(&c);

	assert_json(node, NODE);
	assert_written(p, POOL);
	assert_json(site, SITE);
	assert_int_equal(p.serving, SERVING_HANGS);
	assert_json(p.faults.down, "{'a':'1'}");
	assert_string_equal(p.addresses[1].error, "six");
	assert_int_equal(report_uplink(&r, &p.addresses[0].holds), UPLINK_SILENT);
}

static void test_each_flag_has_its_own_field(void **state)
{
	AUTO_JSON json_object *all = parse(POOL);

	json_object_object_foreach(all, key, value)
	{
		AUTO_FREE char *text = xasprintf("{" BARE ",'%s':true}", key);
		AUTO_JSON json_object *json = parse(text);

		if (json_object_is_type(value, json_type_boolean))
			assert_written(pool_report_read(json), text);
	}
}

static void test_zero_differs_from_a_missing_key(void **state)
{
	const char *text = "{'state':'leaves','version':0,'next':0,'error':null,'ports':null,"
			   "'holds':'10.0.0.50','holds_since':0,'clients_since':0}";
	AUTO_JSON json_object *pool = parse(text);

	assert_written(pool_report_read(pool), text);
	assert_written(pool_report_read(NULL), "{" BARE "}");
}

static void test_unknown_keys_are_kept(void **state)
{
	const char *text = "{'later':[1],'pools':{'lb':{'new':{'a':2},'state':'rests'}}}";
	CLEANUP(report_done) struct node_report r = report_read(1, parse(text));
	const struct pool_report p = report_pool(&r, "lb");

	assert_json(r.json, text);
	assert_json(p.json, "{'new':{'a':2},'state':'rests'}");
	assert_int_equal(p.state, POOL_STATE_UNKNOWN);
	assert_string_equal(p.state_name, "rests");
}

/* Returns an object that has `wrong` under each key of `text` whose value has another type. */
static json_object *mistype(const char *text, json_object *wrong)
{
	AUTO_JSON json_object *all = parse(text);
	json_object *o = json_object_new_object();

	json_object_object_foreach(all, key, value)
	{
		if (json_object_get_type(value) != json_object_get_type(wrong))
			json_object_object_add(o, key, json_object_get(wrong));
	}
	return o;
}

static void test_a_wrong_type_counts_as_missing(void **state)
{
	AUTO_JSON json_object *values = parse("[null,true,7,1.5,'7',[1],{'a':1}]");

	FOR_ITEMS (wrong, values) {
		CLEANUP(report_done) struct node_report r = report_read(1, mistype(NODE, wrong));
		AUTO_JSON json_object *node = report_write(&r);
		AUTO_JSON json_object *pool = mistype(POOL, wrong), *site = mistype(SITE, wrong);
		const struct site_certificate c = site_certificate_read(site);

		assert_json(node, "{'role':'','address':'','external':''}");
		assert_written(pool_report_read(pool), "{" BARE "}");
		assert_written(pool_report_read(wrong), "{" BARE "}");
		assert_false(c.issuer || c.expires || c.sha256);
	}
}

static void test_faults_keep_their_order_and_limits(void **state)
{
	CLEANUP(pool_faults_done) struct pool_faults f = {0};

	assert_true(pool_faults_add(&f, POOL_FAULT_CLOSED, "a", "1", 2));
	assert_true(pool_faults_add(&f, POOL_FAULT_INCOMPLETE, NULL, NULL, 0));
	assert_true(pool_faults_add(&f, POOL_FAULT_FAILING, "x:80", NULL, 1));
	assert_false(pool_faults_add(&f, POOL_FAULT_FAILING, "y:80", NULL, 1));
	assert_true(pool_faults_add(&f, POOL_FAULT_CLOSED, "b", "2", 2));
	assert_false(pool_faults_add(&f, POOL_FAULT_CLOSED, "c", "3", 2));
	assert_written((struct pool_report){.faults = f},
		"{" BARE ",'closed':{'a':'1','b':'2'},'incomplete':true,'failing':['x:80']}");
}

static void test_a_hindrance_replaces_the_address_error(void **state)
{
	struct pool_report p = {.no_carrier = true, .hindrance = "cable"};

	assert_written(p, "{" BARE ",'no_carrier':true,'address_error':'cable'}");
	p.addresses[0].error = "taken";
	assert_written(p, "{" BARE ",'address_error':'cable','no_carrier':true}");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_key_survives_a_round_trip),
		cmocka_unit_test(test_each_flag_has_its_own_field),
		cmocka_unit_test(test_zero_differs_from_a_missing_key),
		cmocka_unit_test(test_unknown_keys_are_kept),
		cmocka_unit_test(test_a_wrong_type_counts_as_missing),
		cmocka_unit_test(test_faults_keep_their_order_and_limits),
		cmocka_unit_test(test_a_hindrance_replaces_the_address_error),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
