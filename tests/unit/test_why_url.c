/* SPDX-License-Identifier: GPL-2.0-or-later */
/* `why` follows a URL through pools. tests/vtc/routes.vtc sends requests like these through HAProxy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "agent/base/items.h"
#include "agent/base/url.h"
#include "agent/inspect/why/why.h"

/* JSON with ' for ". */
static json_object *json(const char *text)
{
	AUTO_FREE char *copy = xstrdup(text);
	json_object *o;

	for (char *c = copy; *c; c++)
		*c = *c == '\'' ? '"' : *c;
	o = json_tokener_parse(copy);
	assert_non_null(o);
	return o;
}

#define RUNS(address) "{'address': '" address "', 'state': 'runs', 'error': null}"
#define POOL(instances, document) "{'instances': [" instances "], 'document': {" document "}}"

/* What a connection has shown. */
#define HALF                                                                                  \
	POOL("{'address': '10.0.0.14', 'state': 'runs', 'port_test': 'accepted',"             \
	     " 'failing': ['10.0.0.7:31000']},"                                               \
	     "{'address': '10.0.0.15', 'state': 'runs', 'port_test': 'timed out'}",           \
		"'name': 'half', 'haproxy': {"                                                \
		"'frontends': [{'bindPort': 91, 'linkBackend': {'defaultBackend': 'cart'}}]," \
		"'backends': [{'name': 'cart', 'services': [{'marathon': {'serviceID': "      \
		"'/cart'}}]}]}")
#define DARK                                                                                    \
	POOL("{'address': '10.0.0.15', 'state': 'runs', 'port_test': 'refused'},"               \
	     "{'address': '10.0.0.16', 'state': 'starts'}",                                     \
		"'name': 'dark', 'haproxy': {'frontends': [{'bindPort': 92}]}")
#define SPLIT                                                                        \
	POOL("{'address': '10.0.0.17', 'state': 'runs', 'holder_beyond': 'lb2'}",    \
		"'name': 'split', 'address': '10.0.0.50/24', " \
		"'address6': 'fd00::50/64', " \
		"'haproxy': {'frontends': [{'bindPort': 94}, " \
		"{'bindPort': 94, 'bindAddress': '::'}]}")

/* On port 80 two pools, each on a node of its own. */
static const char pools[] = "[" POOL(
	RUNS("10.0.0.11") ", {'address': '10.0.0.12', 'state': 'failed', 'error': 'port "
			  "80 is taken'}",
	"'name': 'web', 'count': 2, 'haproxy': {"
	"'frontends': ["
	"  {'bindPort': 80, 'linkBackend': {'map': ["
	"    {'hostEq': 'shop.com', 'pathBeg': '/cart', 'backend': 'cart'},"
	"    {'hostReg': '^b[0-9]+[.]org(:80)?$', 'backend': 'shop'},"
	"    {'pathEnd': '.png', 'backend': 'images'},"
	"    {'hostEq': 'shop.com', 'backend': 'shop'},"
	"    {'hostEq': 'empty.com', 'backend': 'empty'}]}},"
	"  {'bindPort': 443, 'protocol': 'HTTPS', 'linkBackend': {'defaultBackend': "
	"'shop'}},"
	"  {'bindPort': 6000, 'protocol': 'TLS', 'linkBackend': {"
	"    'map': [{'hostEq': 'db.com', 'backend': 'db'}]}},"
	"  {'bindPort': 82, 'redirectToHttps': {'except': [{'pathBeg': '/plain'}]},"
	"   'miscStrs': ['http-request deny if { path /no }'], 'linkBackend': "
	"{'defaultBackend': 'shop'}}],"
	"'backends': ["
	"  {'name': 'cart', 'services': [{'marathon': {'serviceID': '/cart'}}]},"
	"  {'name': 'shop', 'services': [{'marathon': {'serviceID': '/shop'}}]},"
	"  {'name': 'empty', 'services': [{'marathon': {'serviceID': '/empty'}}]},"
	"  {'name': 'images', 'services': [{'endpoint': {'type': 'ADDRESS', 'address': "
	"'img.local', 'port': 8080}}]},"
	"  {'name': 'db', 'protocol': 'TCP', 'services': [{'marathon': {'serviceID': "
	"'/cart'}}]}]}") "," POOL("{'address': '10.0.0.13', 'external': '192.0.2.13', "
				  "'state': 'runs', 'error': null,"
				  " 'ports': {'frontend_0.0.0.0_80': 80, 'free': 4711, "
				  "'frontend_0.0.0.0_4712': 4712}}",
	"'name': 'other', 'haproxy': {"
	"'frontends': [{'bindPort': 80, 'linkBackend': {'defaultBackend': 'all'}},"
	"              {'name': 'free', 'linkBackend': {'defaultBackend': 'all'}},"
	"              {'linkBackend': {'defaultBackend': 'all'}}],"
	"'backends': [{'name': 'all', 'services': [{'marathon': {'serviceID': "
	"'/shop'}}]}]}") "," POOL("", "'name': 'nowhere', 'role': 'gone', 'haproxy': "
				      "{'frontends': [{'bindPort': 90}]}") "," HALF "," DARK "," SPLIT "]";

#define TASK(last, id, w, ...)                                                                    \
	{                                                                                         \
		.address = {.family = AF_INET, .bytes = {10, 0, 0, last}}, .port = 31000,         \
		.agent = {.family = AF_INET, .bytes = {10, 0, 0, last}}, .task = id, .weight = w, \
		__VA_ARGS__                                                                       \
	}

static struct vip_backend shop[] = {
	TASK(5, "shop.1", 1), TASK(6, "shop.2", 0, .weight_reason = WEIGHT_UNHEALTHY)};
static struct vip_backend cart[] = {TASK(7, "cart.1", 1)};
static struct vip services[] = {
	{.name = "half.cart/service1.l4lb.thisdcos.directory", .n_backends = 1, .backends = cart},
	{.name = "other.all/service1.l4lb.thisdcos.directory", .n_backends = 1, .backends = shop},
	{.name = "web.cart/service1.l4lb.thisdcos.directory", .n_backends = 1, .backends = cart},
	{.name = "web.shop/service1.l4lb.thisdcos.directory", .n_backends = 2, .backends = shop},
};

static enum port_test port_test_of(json_object *instance)
{
	static const char *const names[] = {[PORT_TEST_NONE] = "", [PORT_TEST_ACCEPTED] = "accepted",
		[PORT_TEST_REFUSED] = "refused", [PORT_TEST_TIMED_OUT] = "timed out"};

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (strcmp(text_at(instance, "port_test"), names[i]) == 0)
			return (enum port_test)i;
	abort();
}

static struct pool_list read_pools(void)
{
	AUTO_JSON json_object *all = json(pools);
	struct pool_list list = {0};

	FOR_ITEMS (entry, all) {
		const char *document = get_text(entry, "document", "");
		AUTO_FREE char *error = NULL;
		struct listed_pool *p = pool_list_add(&list, pool_parse(document, strlen(document), &error), 1);

		assert_string_equal(str_or(error, ""), "");
		FOR_ITEMS (o, json_object_object_get(entry, "instances"))
			listed_pool_add(p, o, text_at(o, "address"), text_at(o, "external"))->port_test = port_test_of(o);
	}
	return list;
}

/* What `why` says, as "pool: severity check: text; ..." for each pool. */
static char *trace(const char *url, const struct node_health *down)
{
	struct vip_table tasks = {.n_vips = ARRAY_SIZE(services), .vips = services};
	struct vip_table table = {.pools = &tasks};
	const struct node node = {0};
	struct liveness *liveness = liveness_new(&(struct health_options){0});
	struct readiness *readiness = readiness_new(liveness, &node);
	struct why_input in = {
		.query = url, .table = &table, .node = &node, .readiness = readiness, .pools = read_pools()};
	json_object *list;
	char *text;
	size_t n;
	FILE *out = open_memstream(&text, &n);

	assert_true(url_is_http(url));
	readiness_set_table(readiness, &(struct readiness_table){.table = &table}, 1);
	readiness_set_healths(readiness, down, down != NULL, 1);
	list = why_trace_url(&in);
	readiness_free(readiness);
	liveness_free(liveness);
	for (size_t i = 0; i < json_object_array_length(list); i++) {
		json_object *o = json_object_array_get_idx(list, i);
		json_object *steps = json_object_object_get(o, "steps");
		const char *pool = json_object_get_string(json_object_object_get(o, "pool"));

		fprintf(out, "%s:", pool ? pool : "-");
		for (size_t k = 0; k < json_object_array_length(steps); k++) {
			json_object *s = json_object_array_get_idx(steps, k);

			fprintf(out, " %s %s: %s;",
				json_object_get_string(json_object_object_get(s, "severity")),
				json_object_get_string(json_object_object_get(s, "check")),
				json_object_get_string(json_object_object_get(s, "text")));
		}
		fputc('\n', out);
	}
	fclose(out);
	json_object_put(list);
	pool_list_done(&in.pools);
	return text;
}

/* All these words are in it, in this order; ended by NULL. */
#define expect(url, ...) expect_with(url, NULL, __VA_ARGS__, NULL)
static void expect_with(const char *url, const struct node_health *down, ...)
{
	AUTO_FREE char *text = trace(url, down);
	const char *rest = text, *words;
	va_list ap;

	va_start(ap, down);
	while ((words = va_arg(ap, const char *))) {
		const char *found = strstr(rest, words);

		if (!found)
			fail_msg("%s: '%s' is missing, or not in this order: %s", url, words, text);
		rest = found + strlen(words);
	}
	va_end(ap);
}

static void test_the_whole_way(void **state)
{
	AUTO_FREE char *text = trace("http://shop.com/cart/1?q=/x", NULL);

	assert_string_equal(text,
		"web: ok frontend: pool web has port 80: frontend frontend_0.0.0.0_80; "
		"ok node: 10.0.0.11 runs it; warning node: 10.0.0.12: port 80 is taken; "
		"ok rule: map[0] matches (hostEq shop.com, pathBeg /cart) and leads to backend "
		"cart; "
		"ok task: 10.0.0.7:31000, task cart.1;\n");
}

static void test_rules(void **state)
{
	static const char *const cases[][2] = {
		{"http://shop.com", "map[3]"},
		{"http://SHOP.com:80/cart", "map[0]"},
		{"HTTP://user:password@shop.com/a#/cart", "map[3]"},
		{"http://shop.com?/cart.png", "map[3]"},
		{"http://shop.com/a.png?x", "map[2]"},
		{"http://b12.org/", "map[1]"},
		{"http://b12.org./", "other: "}, /* has a default backend, and web no rule */
		{"http://10.0.0.11/", "web: "},  /* this node has only web */
		{"http://192.0.2.13/a.png", "other: "},
		{"http://x.com:4711/", "frontend free"},
		{"http://x.com:4712/", "port 4712"},
		{"https://db.com:6000/", "leads to backend db"},
		{"https://other.com:6000/", "no rule matches host other.com;"},
		{"https://10.0.0.11:6000/", "a connection without a host name;"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		expect(cases[i][0], cases[i][1]);
}

static void test_what_stands_in_the_way(void **state)
{
	expect("http://shop.com:81/", "-: error frontend: no pool has a frontend with port 81");
	expect("http://shop.com:0/", "-: error url: this is no valid URL");
	expect("http://:80/", "-: error url");
	expect("http://[::1/", "-: error url");
	expect("http://[::1]:x/", "-: error url");
	expect("http://10.0.0.11/", "error rule: no rule matches host 10.0.0.11 with this path");
	expect("http://empty.com/", "map[4]", "error task: no running task matches backend empty");
	expect("https://shop.com:80/", "error frontend: this port speaks HTTP, not HTTPS;\n");
	expect("http://shop.com:443/", "error frontend: this port speaks only TLS;\n");
	expect("http://shop.com:90/", "error node: no node runs pool nowhere",
		"error rule: no rule");
	expect("http://shop.com:91/", "ok node: 10.0.0.14 runs it and accepts connections;",
		"warning node: 10.0.0.15 runs it, but does not answer;",
		"warning task: 10.0.0.7:31000, task cart.1: HAProxy on 10.0.0.14 cannot reach it;");
	expect("http://shop.com:92/", "error node: 10.0.0.15 runs it, but refuses connections; "
				      "note node: 10.0.0.16 is about to start it; error rule");
	/* One of two tasks is enough, and so is an address. */
	expect("http://shop.com/", "ok task: 10.0.0.5:31000, task shop.1",
		"note task: 10.0.0.6:31000, task shop.2: its health check fails",
		"warning task: its service is degraded: the health check fails on 10.0.0.6");
	expect("http://shop.com/a.png", "ok task: img.local, port 8080");
	expect_with("http://shop.com/",
		&(struct node_health){.agent = shop[0].agent, .health = HEALTH_DOWN},
		"note task: 10.0.0.5:31000, task shop.1: its node is down",
		"error task: its service is down: 10.0.0.5 is down; the health check fails on 10.0.0.6", NULL);
}

static void test_redirect(void **state)
{
	expect("http://shop.com:82/a?b", "pool web has port 82",
		"ok redirect: the client is sent to https://shop.com/a;", "pool web has port 443",
		"there is no map, so defaultBackend is used: shop", "ok task");
	expect("http://shop.com:82/plain", "note rule: the frontend has miscStrs",
		"defaultBackend is used");
}

static void test_a_holder_beyond_a_split_is_known_only_for_the_first_address(void **state)
{
	expect("http://10.0.0.50:94/", "lb2 has the address 10.0.0.50/24, but is cut off");
	expect("http://[fd00::50]:94/", "no node that is reached has the address fd00::50");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_whole_way),
		cmocka_unit_test(test_rules),
		cmocka_unit_test(test_what_stands_in_the_way),
		cmocka_unit_test(test_redirect),
		cmocka_unit_test(test_a_holder_beyond_a_split_is_known_only_for_the_first_address),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
