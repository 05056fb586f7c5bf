/* SPDX-License-Identifier: GPL-2.0-or-later */
/* What labels say, and which applications get what they want. */
#include "agent/ingress/labels/grant.h"
#include "agent/ingress/labels/expiry.h"
#include "agent/ingress/labels/labels.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/table/names.h"
#include "agent/table/owners.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define LABELS_MAX 8
#define POOL                                                                               \
	"{\"name\": \"lb\", \"haproxyGroups\": [\"external\", \"traefik\"], " \
	"\"labelVersion\": 2, \"haproxy\": " \
	"{\"frontends\": [{\"bindPort\": 80}, {\"bindPort\": 10080}]}}"

/* ---- a cluster ---- */

struct cluster {
	struct arena *arena;
	struct pool *pool, *second; /* NULL: only one */
	size_t n;
	struct running_task *tasks;
	/* What was granted last, in the order of its coming: "SERVICE WISH\n", and the same as a table. */
	FILE *out;
	char *text;
	size_t n_text;
	bool tell_tasks;
	const char *only_for; /* the application for which all host names are reserved; NULL: none are */
	const struct service_ports *ports;
	struct vip_table *before;
	size_t n_vips, n_left;
	struct vip *vips;
	struct vip_owner *left;
	uint64_t now;
};

static struct cluster cluster_new(const char *pool)
{
	AUTO_FREE char *error = NULL;
	struct cluster c = {.arena = arena_new(), .pool = pool_parse(pool, strlen(pool), &error)};

	if (!c.pool)
		fail_msg("%s", error);
	c.before = xcalloc(1, sizeof(*c.before));
	return c;
}

static void cluster_done(struct cluster *c)
{
	pool_free(c->pool);
	pool_free(c->second);
	arena_free(c->arena);
	free(c->tasks);
	free(c->vips);
	free(c->left);
	free(c->before);
	free(c->text);
}

/* A task of Marathon's, with two ports, whose UUID says that it is the younger, the greater `age` is. Labels are keys
 * and values in turn, ended by NULL. */
static void run(struct cluster *c, const char *app, unsigned int when, ...)
{
	static const struct running_port ports[] = {
		{"web", 31000, 8080, 1, 10000}, {"admin", 31001, 8081, 2, 0}};
	struct task_label *labels = arena_alloc(c->arena, LABELS_MAX * sizeof(*labels));
	struct running_task t = {
		.id = arena_printf(c->arena, "%s.%08x-52cf-11e8-9c2d-fa7ae01bbebc", app, when),
		.name = "",
		.framework = "marathon",
		.framework_id = "F",
		.agent = {.family = AF_INET, .bytes = {10, 0, 0, (uint8_t)when}},
		.n_ports = 2,
		.ports = ports,
		.labels = labels};
	const char *key;
	va_list ap;

	va_start(ap, when);
	while ((key = va_arg(ap, const char *)))
		labels[t.n_labels++] = (struct task_label){key, va_arg(ap, const char *)};
	va_end(ap);
	*ARRAY_ADD(c->tasks, c->n) = t;
}

static void serves(void *userdata, size_t task, const char *service, const struct ip_addr *address,
	uint16_t port)
{
	struct cluster *c = userdata;
	char endpoint[ENDPOINT_STRLEN];

	if (c->tell_tasks)
		fprintf(c->out, "%s at %s\n", service, endpoint_format(address, port, endpoint));
}

static void wants(void *userdata, const char *service, const char *wish)
{
	struct cluster *c = userdata;

	fprintf(c->out, "%s %s\n", service, wish);
	*ARRAY_ADD(c->vips, c->n_vips) = (struct vip){
		.name = names_whole(service, NULL, c->arena), .wish = arena_strdup(c->arena, wish)};
}

static void keeps(void *userdata, const char *service, const char *wish, uint64_t left)
{
	struct cluster *c = userdata;

	*ARRAY_ADD(c->left, c->n_left) = (struct vip_owner){.name = arena_strdup(c->arena, service),
		.wish = arena_strdup(c->arena, wish),
		.left = left};
}

static void refuses(void *userdata, size_t task, const struct task_label *label, const char *why)
{
	struct cluster *c = userdata;

	fprintf(c->out, "%s: %s=%s %s\n", c->tasks[task].id, label->key, label->value, why);
}

static void leaves_out(void *userdata, size_t task, const struct rejection *why)
{
	struct cluster *c = userdata;

	fprintf(c->out, "%s: %s %s\n", c->tasks[task].id, why->key, why->detail);
}

static const char *reserved_by(void *userdata, size_t task, const char *host)
{
	const struct cluster *c = userdata;

	return c->only_for && !str_starts_with(c->tasks[task].id, c->only_for) ? "rule" : NULL;
}

/* The next table, which knows the one before. */
static const char *grant_next(struct cluster *c)
{
	const struct publication to = {serves, wants, keeps, refuses, c, c->now, leaves_out, reserved_by};
	struct vip *old = STEAL(c->vips);
	struct vip_owner *left = STEAL(c->left);

	*c->before = (struct vip_table){
		.n_vips = c->n_vips, .vips = old, .n_left = c->n_left, .left = left};
	c->n_vips = c->n_left = 0;
	free(c->text);
	c->text = NULL;
	c->out = open_memstream(&c->text, &c->n_text);
	grant((const struct pool *[]){c->pool, c->second}, c->second ? 2 : 1, c->tasks, c->n,
		c->ports, c->before, &to);
	fclose(c->out);
	free(old);
	free(left);
	return c->text;
}

/* ---- labels ---- */

/* What one application without rivals gets; "" in place of the constant parts. */
static void assert_granted(const char *expected, const char *key, const char *value,
	const char *key2, const char *value2)
{
	struct cluster c = cluster_new(POOL);

	run(&c, "a", 1, "HAPROXY_GROUP", "external", key, value, key2, value2, NULL);
	assert_string_equal(grant_next(&c), expected);
	cluster_done(&c);
}

#define WISH(text) "lb.@F/a:0 {" text "}\n"
#define TASK_A "a.00000001-52cf-11e8-9c2d-fa7ae01bbebc: "
#define WITHHELD "; the port is not published\n"
#define HASH "$5$salt$kpa26zwgX83BPSR8d7w93OIXbFt/d3UOTZaAu5vsTM6"
#define HOST "HAPROXY_0_VHOST", "a.org"
#define ROUTE "\"routes\":[\"a.org/\"]"

static void test_labels(void **state)
{
	/* The port of its VIP is its own, unless it has a host name. */
	assert_granted(WISH("\"port\":10000,\"tcp\":true"), NULL, NULL, NULL, NULL);
	assert_granted(WISH(ROUTE), HOST, NULL, NULL);
	assert_granted(WISH("\"port\":10000,\"address\":\"::\",\"tcp\":true"),
		"HAPROXY_0_BIND_ADDR", "0::0", NULL, NULL);
	assert_granted(WISH("\"port\":10000"), "HAPROXY_0_MODE", "http", NULL, NULL);
	assert_granted(WISH("\"port\":12000,\"address\":\"10.0.0.1\",\"tcp\":true"),
		"HAPROXY_0_PORT", "12000", "HAPROXY_0_BIND_ADDR", "10.0.0.1");
	assert_granted(WISH(ROUTE ",\"port\":12000"), HOST, "HAPROXY_0_PORT", "12000");
	assert_granted(WISH("\"routes\":[\"a.org/\",\"b.org/\"]"), "HAPROXY_0_VHOST", "A.org,b.org",
		NULL, NULL);
	assert_granted(
		WISH("\"routes\":[\"a.org/x\",\"a.org/y\"]"), HOST, "HAPROXY_0_PATH", "/x /y");
	assert_granted(WISH(ROUTE ",\"backend\":{\"balance\":\"leastconn\"}"), HOST,
		"HAPROXY_0_BALANCE", "leastconn");
	assert_granted(WISH(ROUTE ",\"backend\":{\"rewriteHttp\":{\"sticky\":{}}}"), HOST,
		"HAPROXY_0_STICKY", "true");
	assert_granted(WISH(ROUTE ",\"backend\":{\"redirectToHttps\":true}"), HOST,
		"HAPROXY_0_REDIRECT_TO_HTTPS", "True");
	assert_granted(
		WISH(ROUTE ",\"backend\":{\"hsts\":true}"), HOST, "HAPROXY_0_USE_HSTS", "yes");
	assert_granted(WISH(ROUTE ",\"backend\":{\"redirectRoot\":\"/x\"}"), HOST,
		"HAPROXY_0_HTTP_BACKEND_REDIR", "/x");
	assert_granted(WISH(ROUTE ",\"backend\":{\"rewriteHttp\":{\"path\":{\"fromPath\":\"/x\","
				  "\"toPath\":\"/\"}}}"),
		HOST, "HAPROXY_0_HTTP_BACKEND_PROXYPASS_PATH", "/x");
	assert_granted(WISH(ROUTE ",\"backend\":{\"allow\":[\"10.0.0.0/8\",\"::1\"]}"), HOST,
		"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", "10.0.0.0/8 ::1");
	assert_granted(WISH(ROUTE ",\"backend\":{\"auth\":{\"realm\":\"r\",\"user\":\"u\","
				  "\"password\":\"" HASH "\"}}"),
		HOST, "HAPROXY_0_AUTH", "r:u:" HASH);
	assert_granted("", HOST, "HAPROXY_0_ENABLED", "false");
	assert_granted(TASK_A
		"HAPROXY_0_GROUP=internal has no effect: no pool has it in haproxyGroups\n",
		HOST, "HAPROXY_0_GROUP", "internal");
}

/* They have no effect, and the rest of the application's labels has. */
static void test_mistakes(void **state)
{
#define REFUSED(key, value, why) TASK_A key "=" value " " why "\n" WISH(ROUTE)
	assert_granted(REFUSED("HAPROXY_0_MODE", "udp", "is neither http nor tcp"), HOST,
		"HAPROXY_0_MODE", "udp");
	assert_granted(
		REFUSED("HAPROXY_0_PORT", "http", "is no port"), HOST, "HAPROXY_0_PORT", "http");
	assert_granted(REFUSED("HAPROXY_0_PORT", "81",
			       "is not allowed; to allow it, add to pool lb: \"haproxyPorts\": "
			       "\"81,10000-20000\""),
		HOST, "HAPROXY_0_PORT", "81");
	assert_granted(REFUSED("HAPROXY_0_PORT", "10080", "is a port of a pool itself"), HOST,
		"HAPROXY_0_PORT", "10080");
	assert_granted(REFUSED("HAPROXY_64_VHOST", "b.org", "names no port of the application"),
		HOST, "HAPROXY_64_VHOST", "b.org");
	/* Nobody comes in by a mistake. */
	assert_granted(TASK_A "HAPROXY_0_PATH=/a\n\tserver x is no path" WITHHELD, HOST,
		"HAPROXY_0_PATH", "/a\n\tserver x");
	assert_granted(TASK_A "HAPROXY_0_AUTH=r:u:$6$rounds=999999999$a$b is not REALM:USER:HASH "
			      "with a hash of mkpasswd -m sha-256 or the like" WITHHELD,
		HOST, "HAPROXY_0_AUTH", "r:u:$6$rounds=999999999$a$b");
	assert_granted(TASK_A "HAPROXY_0_AUTH=r:u:$5$salt$cut is no hash that HAProxy can check, so "
			      "every password gets 401\n" WISH(ROUTE
				      ",\"backend\":{\"auth\":{\"realm\":\"r\",\"user\":\"u\","
				      "\"password\":\"$5$salt$cut\"}}"),
		HOST, "HAPROXY_0_AUTH", "r:u:$5$salt$cut");
	assert_granted(TASK_A "HAPROXY_0_MODE=tcp cannot ask for a password" WITHHELD,
		"HAPROXY_0_AUTH", "r:u:" HASH, NULL, NULL);
	assert_granted(TASK_A
		"HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL=everybody is no network\n" WISH(
			ROUTE ",\"backend\":{\"allow\":[\"255.255.255.255\"]}"),
		HOST, "HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", "everybody");
	assert_granted(TASK_A "HAPROXY_0_VHOST=a'b,c.org is no host name\n"
			      "lb.@F/a:0 {\"routes\":[\"c.org/\"]}\n",
		"HAPROXY_0_VHOST", "a'b,c.org", NULL, NULL);
}

/* Each is named, and the application is published. */
static void test_idle_labels(void **state)
{
	static const char *const cases[][3] = {
		{"HAPROXY_0_BACKEND_HEAD", "x",
			"has no effect: labels cannot have lines of HAProxy's"},
		{"HAPROXY_0_VHOTS", "a.org", "has no effect: vipd does not know this label"},
		{"HAPROXY_VHOST", "a.org", "has no effect: vipd does not know this label"},
		{"HAPROXY_0_BACKEND_WEIGHT", "1", "has no effect: the longest path wins"},
		{"HAPROXY_0_STICKY", "true", "has no effect: the port's mode is tcp"},
		{"HAPROXY_DEPLOYMENT_ALT_PORT", "10001", "has no effect: all tasks of a"},
		{"HAPROXY_2_VHOST", "a.org", "names no TCP port of the application"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct cluster c = cluster_new(POOL);
		AUTO_FREE char *line = xasprintf("%s=%s %s", cases[i][0], cases[i][1], cases[i][2]);

		run(&c, "a", 1, "HAPROXY_GROUP", "external", cases[i][0], cases[i][1], NULL);
		if (!strstr(grant_next(&c), line) || c.n_vips != 1)
			fail_msg("%s", c.text);
		cluster_done(&c);
	}
}

/* What cannot be protected as the labels say is not published. */
static void test_protections(void **state)
{
	static const struct {
		const char *key, *value;
		bool published;
	} cases[] = {
		{"HAPROXY_0_BACKEND_HTTP_OPTIONS",
			"  option forwardfor\n  http-request deny if x\n"},
		{"HAPROXY_0_BACKEND_HEAD", "backend {backend}\n\treqideny ^GET"},
		{"HAPROXY_0_FRONTEND_HEAD", "bind *:{servicePort} ssl crt /x"},
		{"HAPROXY_0_FRONTEND_BACKEND_GLUE",
			"use_backend {backend} if {{ src 10.0.0.0/8 }}"},
		{"HAPROXY_0_BACKEND_HTTP_OPTIONS", "redirect scheme https if !{{ ssl_fc }}"},
		{"HAPROXY_0_HTTP_FRONTEND_ACL", "acl open path_beg /public"},
		{"traefik.frontend.auth.basic", "u:hash"},
		{"traefik.http.middlewares.m.ipwhitelist.sourcerange", "10.0.0.0/8"},
		{"traefik.http.routers.r.middlewares", "login@file"},
		{"traefik.http.middlewares.oauth.compress", "true", true},
		{"HAPROXY_0_BACKEND_HEAD", "timeout server 5m # never deny\nstick on src", true},
		{"HAPROXY_0_BACKEND_HTTP_OPTIONS", "http-request set-header X-Real-IP %[src]",
			true},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct cluster c = cluster_new(POOL);

		run(&c, "a", 1, "HAPROXY_GROUP", "external", HOST, cases[i].key, cases[i].value,
			NULL);
		if ((strstr(grant_next(&c), ROUTE) != NULL) != cases[i].published ||
			(strstr(c.text, WITHHELD) != NULL) == cases[i].published)
			fail_msg("%s: %s", cases[i].value, c.text);
		cluster_done(&c);
	}
	assert_granted(TASK_A
		"HAPROXY_0_BIND_ADDR=10.0.0 is no IP address; its own port stays closed\n",
		"HAPROXY_0_BIND_ADDR", "10.0.0", NULL, NULL);
	assert_granted(TASK_A "HAPROXY_0_BIND_OPTIONS=verify required is HAProxy's language, which "
			      "only a pool's document can have; its own port stays closed\n",
		"HAPROXY_0_BIND_OPTIONS", "verify required", NULL, NULL);
}

/* Only those that the pool lists, whatever path the label has. */
static void test_certificates(void **state)
{
	static const char *const cases[][2] = {{"/mnt/b.pem", "\"certificate\":\"$SECRETS/b.pem\""},
		{"/etc/ssl/cert.pem", "\"certificate\":\"$SECRETS/a.pem\""},
		{"$AUTOCERT", "port 10000 stays closed"},
		{"/etc/shadow", "port 10000 stays closed"}};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct cluster c = cluster_new(
			"{\"name\": \"lb\", \"haproxyGroups\": [\"external\"], \"haproxy\": "
			"{\"frontends\": [{\"protocol\": \"HTTPS\", \"certificates\": "
			"[\"$SECRETS/a.pem\", \"$SECRETS/b.pem\"]}]}}");

		run(&c, "a", 1, "HAPROXY_GROUP", "external", "HAPROXY_0_SSL_CERT", cases[i][0],
			NULL);
		assert_non_null(strstr(grant_next(&c), cases[i][1]));
		assert_int_equal(c.n_vips, i < 2);
		cluster_done(&c);
	}
}

static void assert_traefik(
	const char *expected, const char *rule, const char *key, const char *value)
{
	struct cluster c = cluster_new(POOL);

	run(&c, "a", 1, "traefik.http.routers.a.rule", rule, key, value, NULL);
	assert_string_equal(grant_next(&c), expected);
	cluster_done(&c);
}

static void test_traefik(void **state)
{
	assert_traefik(WISH(ROUTE), "Host(`a.org`)", NULL, NULL);
	assert_traefik(WISH("\"routes\":[\"a.org/x\",\"a.org:HTTP/x\",\"a.org:HTTPS/x\","
			    "\"closed,a.org:HTTP/\",\"closed,a.org:HTTPS/\"]"),
		"Host(`a.org`) && PathPrefix(`/x`)", NULL, NULL);
	assert_traefik(WISH("\"routes\":[\"a.org/\",\"b.org/\"]"), "Host(`a.org`) || Host(`b.org`)",
		NULL, NULL);
	assert_traefik("lb.@F/a:1 {" ROUTE "}\n", "Host(`a.org`)",
		"traefik.http.services.a.loadbalancer.server.port", "8081");
	assert_traefik("", "Host(`a.org`)", "traefik.enable", "false");
	assert_traefik(TASK_A "traefik.http.routers.a.rule router a is left out: this label has a path "
			      "without a Host, which vipd cannot follow\n",
		"Host(`a.org`) || Path(`/`)", NULL, NULL);
	assert_traefik(WISH("\"routes\":[\"a.org:HTTP/x%//\",\"a.org:HTTPS/x%//\","
			    "\"closed,a.org:HTTP/\",\"closed,a.org:HTTPS/\"]"),
		"Host(`a.org`) && Path(`/x`)", NULL, NULL);
	assert_traefik(TASK_A "traefik.http.routers.a.entrypoints router a is left out: this label "
			      "names lan, which may not be public\n",
		"Host(`a.org`)", "traefik.http.routers.a.entryPoints", "lan");
}

#define ROUTERS "traefik.http.routers."
#define SERVICE(name, port) "traefik.http.services." name ".loadbalancer.server.port", port

static uint16_t get_any_port(void *userdata, const char *app, size_t index)
{
	return (uint16_t)(10001 + index);
}

/* The service port would pass the routers by, and a route without a scheme would serve what is closed while the map changes. */
static void test_routers_of_an_application(void **state)
{
	struct cluster c = cluster_new(POOL);

	c.ports = &(struct service_ports){get_any_port};
	run(&c, "a", 1, ROUTERS "a.rule", "Host(`a.org`)", ROUTERS "a.service", "a", SERVICE("a", "8080"),
		ROUTERS "b.rule", "Host(`b.org`)", ROUTERS "b.service", "b", SERVICE("b", "8081"), NULL);
	assert_string_equal(grant_next(&c), WISH(ROUTE ",\"port\":10001") "lb.@F/a:1 {\"routes\":[\"b.org/\"],\"port\":10002}\n");
	run(&c, "a", 2, ROUTERS "a.rule", "Host(`a.org`)", ROUTERS "x.rule", "Host(`a.org`) && PathPrefix(`/x`)",
		ROUTERS "x.middlewares", "staff", NULL);
	assert_non_null(strstr(grant_next(&c), ROUTERS "x.middlewares router x is left out"));
	assert_non_null(strstr(c.text,
		WISH("\"routes\":[\"a.org:HTTP/\",\"a.org:HTTPS/\",\"closed,a.org:HTTP/x\",\"closed,a.org:HTTPS/x\"]")));
	cluster_done(&c);
}

static void test_only_vipds_own_label_upgrades(void **state)
{
	struct cluster c = cluster_new(POOL);

	run(&c, "a", 1, "vipd.host", "a.org", NULL);
	for (int round = 0; round < 2; round++)
		assert_string_equal(grant_next(&c), WISH("\"routes\":[\"a.org/\",\"a.org:HTTP+TLS/\"]"));
	cluster_done(&c);
	assert_granted(WISH(ROUTE), HOST, NULL, NULL);
}

static void test_other_labels_open_no_port_of_a_restricted_router(void **state)
{
	static const char *const cases[][3] = {{ROUTERS "a.middlewares", "staff", "lb.@F/a:1"},
		{ROUTERS "a.tls.options", "mutual", "lb.@F/a:1"}, {"traefik.enable", "false", "lb.@F/a:1"}};

	for (size_t i = 0; i < 2 * ARRAY_SIZE(cases); i++) {
		struct cluster c = cluster_new(POOL);

		c.ports = &(struct service_ports){get_any_port};
		run(&c, "a", 1, "HAPROXY_GROUP", "external", ROUTERS "a.rule", "Host(`a.org`)",
			SERVICE("a", "8081"), cases[i / 2][0], cases[i / 2][1], i % 2 ? "vipd.host" : NULL, "b.org", NULL);
		assert_null(strstr(grant_next(&c), cases[i / 2][2]));
		assert_non_null(strstr(c.text, "lb.@F/a:0"));
		cluster_done(&c);
	}
}

static void test_a_router_closes_nothing_of_others(void **state)
{
	struct cluster c = cluster_new(POOL);

	run(&c, "a", 1, ROUTERS "a.rule", "Host(`a.org`) && PathPrefix(`/shop`)", NULL);
	run(&c, "b", 2, ROUTERS "b.rule", "Host(`a.org`) && PathPrefix(`/blog`)", ROUTERS "x.rule",
		"Host(`a.org`) && Path(`/shop/cart`)", NULL);
	run(&c, "c", 3, "HAPROXY_GROUP", "external", "HAPROXY_0_VHOST", "c.org", ROUTERS "c.rule", "Host(`c.org`)",
		"traefik.http.services.c.loadbalancer.sticky.cookie", "true", NULL);
	assert_non_null(strstr(grant_next(&c), "a.org:HTTP/blog"));
	assert_null(strstr(c.text, "HTTP/shop/cart"));
	assert_non_null(strstr(c.text, "[\"c.org/\"]"));
	cluster_done(&c);
}

static void test_a_router_keeps_its_host(void **state)
{
	struct cluster c = cluster_new("{\"name\": \"lb\", \"haproxyGroups\": [\"traefik\"], "
				       "\"traefikIgnoredMiddlewares\": [\"gzip@file\"], \"haproxy\": {}}");

	run(&c, "a", 5, ROUTERS "a.rule", "Host(`a.org`)", ROUTERS "a.middlewares", "gzip@file",
		ROUTERS "x.rule", "Host(`a.org`) && Path(`/x`)", NULL);
	assert_non_null(strstr(grant_next(&c), "lb.@F/a:0 {\"routes\":[\"a.org:HTTP/\""));
	run(&c, "older", 1, ROUTERS "a.rule", "Host(`a.org`)", ROUTERS "y.rule", "Host(`a.org`) && Path(`/y`)", NULL);
	assert_non_null(strstr(grant_next(&c), "belongs to /a"));
	assert_null(strstr(c.text, "a.org:HTTP/y"));
	cluster_done(&c);
}

/* ---- rivals ---- */

#define PUBLISH(c, app, when, host) \
	run(c, app, when, "HAPROXY_GROUP", "external", "HAPROXY_0_VHOST", host, NULL)

/* Whoever comes first keeps it, also when all its tasks are younger later. */
static void test_first_owner(void **state)
{
	struct cluster c = cluster_new(POOL);

	PUBLISH(&c, "good", 5, "a.org");
	assert_string_equal(grant_next(&c), "lb.@F/good:0 {" ROUTE "}\n");
	c.n = 0;
	PUBLISH(&c, "evil", 1, "a.org,b.org");
	PUBLISH(&c, "good", 6, "a.org");
	assert_string_equal(grant_next(&c), "evil.00000001-52cf-11e8-9c2d-fa7ae01bbebc: "
					    "HAPROXY_0_VHOST=a.org/ belongs to /good\n"
					    "lb.@F/evil:0 {\"routes\":[\"b.org/\"]}\n"
					    "lb.@F/good:0 {" ROUTE "}\n");
	cluster_done(&c);
}

/* During a deployment there may be no task for a while. */
static void test_absent(void **state)
{
	static const char refused[] = "evil.00000001-52cf-11e8-9c2d-fa7ae01bbebc: "
				      "HAPROXY_0_VHOST=a.org/ belongs to /shop/web\n";
	struct cluster c = cluster_new(POOL);

	PUBLISH(&c, "shop_web", 5, "a.org");
	grant_next(&c);
	c.n = 0;
	PUBLISH(&c, "evil", 1, "a.org");
	assert_string_equal(grant_next(&c), refused);
	c.now = OWNERS_KEPT - 1;
	assert_string_equal(grant_next(&c), refused);
	/* Its group may have it at once. */
	PUBLISH(&c, "shop_new", 6, "a.org");
	assert_non_null(strstr(grant_next(&c), "lb.@F/shop/new:0 {" ROUTE "}\n"));
	c.n = 1;
	grant_next(&c);
	c.now += OWNERS_KEPT;
	assert_string_equal(grant_next(&c), "lb.@F/evil:0 {" ROUTE "}\n");
	cluster_done(&c);
}

/* Of applications that come at once the older one has it, in whatever order they stand. */
static void test_older(void **state)
{
	struct cluster c = cluster_new(POOL);

	PUBLISH(&c, "young", 2, "a.org");
	PUBLISH(&c, "old", 1, "a.org");
	assert_string_equal(grant_next(&c), "young.00000002-52cf-11e8-9c2d-fa7ae01bbebc: "
					    "HAPROXY_0_VHOST=a.org/ belongs to /old\n"
					    "lb.@F/old:0 {" ROUTE "}\n");
	cluster_done(&c);
}

#define SHARE "; to share hosts, add to the pool: \"haproxySharedHosts\": true\n"

static void add_path(struct cluster *c, const char *app, unsigned int when, const char *path)
{
	run(c, app, when, "HAPROXY_GROUP", "external", "HAPROXY_0_VHOST", "a.org", "HAPROXY_0_PATH",
		path, NULL);
}

/* Nobody else gets a part of an application's host, but its own group does. */
static void test_paths(void **state)
{
	struct cluster c = cluster_new(POOL);

	PUBLISH(&c, "shop_web", 1, "a.org");
	add_path(&c, "shop_api", 2, "/api");
	add_path(&c, "evil", 3, "/login");
	assert_string_equal(grant_next(&c),
		"evil.00000003-52cf-11e8-9c2d-fa7ae01bbebc: HAPROXY_0_VHOST=a.org/login belongs to "
		"/shop/web" SHARE "lb.@F/shop/web:0 {" ROUTE "}\n"
		"lb.@F/shop/api:0 {\"routes\":[\"a.org/api\"]}\n");
	cluster_done(&c);
}

/* Nobody else gets what is around an application's path, and so the path itself one day. */
static void test_shorter_path(void **state)
{
	struct cluster c = cluster_new(POOL);

	add_path(&c, "good", 5, "/api");
	grant_next(&c);
	add_path(&c, "evil", 1, "/ /other");
	for (int i = 0; i < 2; i++)
		assert_string_equal(grant_next(&c),
			"evil.00000001-52cf-11e8-9c2d-fa7ae01bbebc: HAPROXY_0_VHOST=a.org/ belongs "
			"to /good" SHARE "lb.@F/good:0 {\"routes\":[\"a.org/api\"]}\n"
			"lb.@F/evil:0 {\"routes\":[\"a.org/other\"]}\n");
	cluster_done(&c);
}

/* Both came at once, and got their paths. A deployment changes nothing. */
static void test_granted_path_stays(void **state)
{
	struct cluster c = cluster_new(POOL);

	add_path(&c, "web", 2, "/");
	add_path(&c, "api", 1, "/api");
	grant_next(&c);
	c.n = 1;
	add_path(&c, "api", 3, "/api");
	assert_non_null(strstr(grant_next(&c), "lb.@F/api:0 {"));
	cluster_done(&c);
}

static void test_port_in_another_pool(void **state)
{
	static const char second[] =
		"{\"name\": \"in\", \"haproxyGroups\": [\"internal\"], \"haproxy\": {}}";
	AUTO_FREE char *error = NULL;
	struct cluster c = cluster_new(POOL);

	c.second = pool_parse(second, strlen(second), &error);
	run(&c, "good", 1, "HAPROXY_GROUP", "internal", NULL);
	grant_next(&c);
	run(&c, "evil", 2, "HAPROXY_GROUP", "external", NULL);
	assert_non_null(strstr(grant_next(&c), "HAPROXY_0_PORT=10000 belongs to /good\n"));
	cluster_done(&c);
}

static uint16_t get_port(void *userdata, const char *app, size_t index)
{
	return strcmp(app, "/shop/web") == 0 ? (uint16_t)(11000 + index) : 0;
}

/* Of Marathon, before the port of a VIP; a label counts more than both. */
static void test_service_ports(void **state)
{
	static const struct service_ports ports = {get_port, NULL};
	struct cluster c = cluster_new(POOL);

	c.ports = &ports;
	run(&c, "shop_web", 1, "HAPROXY_GROUP", "external", "HAPROXY_1_PORT", "12000", NULL);
	run(&c, "other", 2, "HAPROXY_GROUP", "external", "HAPROXY_1_ENABLED", "false", NULL);
	assert_string_equal(grant_next(&c), "lb.@F/shop/web:0 {\"port\":11000,\"tcp\":true}\n"
					    "lb.@F/shop/web:1 {\"port\":12000,\"tcp\":true}\n"
					    "lb.@F/other:0 {\"port\":10000,\"tcp\":true}\n");
	cluster_done(&c);
}

/* During a deployment there are tasks of two versions. The newest labels count, and all tasks serve. */
static void test_deployment(void **state)
{
	struct cluster c = cluster_new(POOL);

	PUBLISH(&c, "a", 2, "new.org");
	PUBLISH(&c, "a", 1, "old.org");
	c.tell_tasks = true;
	assert_string_equal(grant_next(&c), "lb.@F/a:0 {\"routes\":[\"new.org/\"]}\n"
					    "lb.@F/a:0 at 10.0.0.2:31000\n"
					    "lb.@F/a:0 at 10.0.0.1:31000\n");
	cluster_done(&c);
}

/* ---- deployment groups ---- */

#define COLOUR(c, app, when, ...)                                                        \
	run(c, app, when, "HAPROXY_GROUP", "external", HOST, "HAPROXY_DEPLOYMENT_GROUP", \
		__VA_ARGS__, NULL)
#define SHOP "lb.@F/shop@web:0"

static void test_a_group_is_no_way_to_a_reserved_name(void **state)
{
	struct cluster c = cluster_new(POOL);

	c.tell_tasks = true;
	c.only_for = "shop-blue";
	COLOUR(&c, "shop-blue", 1, "web");
	COLOUR(&c, "shop-green", 2, "web");
	assert_string_equal(strchr(grant_next(&c), ':'),
		": host=a.org is reserved for others by an allow rule (rule)\n"
		SHOP " {" ROUTE "}\n" SHOP " at 10.0.0.1:31000\n");
	c.only_for = "other"; /* a new rule takes what was granted */
	assert_null(strstr(grant_next(&c), SHOP));
	cluster_done(&c);
}

/* The service keeps its name, and so its backend in HAProxy, while the colours come and go. */
static void test_blue_green(void **state)
{
	struct cluster c = cluster_new(POOL);

	c.tell_tasks = true;
	COLOUR(&c, "shop-blue", 1, "web");
	COLOUR(&c, "shop-green", 2, "/web");
	assert_string_equal(grant_next(&c),
		SHOP " {" ROUTE "}\n" SHOP " at 10.0.0.1:31000\n" SHOP " at 10.0.0.2:31000\n");
	c.n = 0;
	COLOUR(&c, "shop-green", 2, "web");
	assert_string_equal(grant_next(&c), SHOP " {" ROUTE "}\n" SHOP " at 10.0.0.2:31000\n");
	cluster_done(&c);
}

static void test_who_joins_a_group(void **state)
{
	static const struct {
		const char *first, *second, *framework;
		bool joins;
	} cases[] = {{"shop_one", "shop_next_two", "F", true}, {"shop", "shop-green", "F", true},
		{"shop-blue", "shop-green", "G", false}, {"shop-blue", "shop-admin", "F", false},
		{"shop-blue", "other-green", "F", false}, {"shop-blue", "shop_green", "F", false},
		{"shop_blue", "other_green", "F", false}, {"shop_blue", "shop-green", "F", false}};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct cluster c = cluster_new(POOL);

		c.tell_tasks = true;
		COLOUR(&c, cases[i].first, 1, "web");
		COLOUR(&c, cases[i].second, 2, "web");
		c.tasks[1].framework_id = cases[i].framework;
		if ((strstr(grant_next(&c), " at 10.0.0.2:") != NULL) != cases[i].joins ||
			(strstr(c.text, " belongs to ") != NULL) == cases[i].joins)
			fail_msg("%s and %s: %s", cases[i].first, cases[i].second, c.text);
		cluster_done(&c);
	}
}

/* An application that gets the label, or meets a vipd that knows it, does not wait for its own hold. */
static void test_group_inherits(void **state)
{
	struct cluster c = cluster_new(POOL);

	PUBLISH(&c, "shop-blue", 1, "a.org");
	grant_next(&c);
	c.n = 0;
	COLOUR(&c, "shop-blue", 2, "web");
	for (int i = 0; i < 2; i++)
		assert_string_equal(grant_next(&c), SHOP " {" ROUTE "}\n");
	cluster_done(&c);
}

/* The older colour says how. It does not publish tasks that want more protection than it has. */
static void test_oldest_colour_leads(void **state)
{
	struct cluster c = cluster_new(POOL);

	c.tell_tasks = true;
	COLOUR(&c, "shop-blue", 2, "web", "HAPROXY_DEPLOYMENT_STARTED_AT", "2020-01-01T10:00:00");
	COLOUR(&c, "shop-green", 1, "web", "HAPROXY_DEPLOYMENT_STARTED_AT", "2020-01-02T09:00:00",
		"HAPROXY_0_AUTH", "r:u:" HASH);
	assert_non_null(strstr(grant_next(&c),
		"port 0 waits until /shop-blue is gone, which restricts access in another way\n"));
	assert_non_null(strstr(c.text, SHOP " at 10.0.0.2:31000\n"));
	assert_non_null(strstr(c.text, "has no effect: the labels of /shop-blue count"));
	assert_null(strstr(c.text, "10.0.0.1"));
	cluster_done(&c);
}

static void count_end(void *userdata)
{
	++*(int *)userdata;
}

/* Each hold that ends asks for a table once, although no table comes meanwhile. */
static void test_holds_end(void **state)
{
	uint64_t now = wall_us() / 1000000;
	struct vip_owner left[] = {{.left = now}, {.left = now - OWNERS_KEPT}};
	struct vip_table services = {.n_left = 2, .left = left}, table = {.pools = &services};
	sd_event *loop = NULL;
	struct expiry *h;
	int n = 0;

	assert_true(sd_event_new(&loop) >= 0);
	h = expiry_new(loop, count_end, &n);
	expiry_take(h, &(struct table_change){.table = &table});
	assert_int_equal(sd_event_run(loop, 10000000), 1);
	assert_int_equal(n, 1);
	assert_int_equal(sd_event_run(loop, 20000), 0);
	expiry_free(h);
	sd_event_unref(loop);
}

/* 10,000 hosts, and the port of another application. */
static void test_greed(void **state)
{
	struct cluster c = cluster_new(POOL);
	size_t n;
	char *hosts = NULL;
	FILE *out = open_memstream(&hosts, &n);
	const char *text;

	for (int i = 0; i < 10000; i++)
		fprintf(out, "h%d.org,", i);
	fclose(out);
	PUBLISH(&c, "evil", 1, hosts);
	run(&c, "good", 2, "HAPROXY_GROUP", "external", NULL);
	run(&c, "worse", 3, "HAPROXY_GROUP", "external", NULL);
	text = grant_next(&c);
	assert_non_null(strstr(text, " has more than 100 entries; the others are left out\n"));
	assert_non_null(strstr(text, "\"h99.org/\"]}\n"));
	assert_non_null(strstr(text, "HAPROXY_0_PORT=10000 belongs to /good\n"));
	assert_non_null(strstr(text, "lb.@F/good:0 {\"port\":10000,\"tcp\":true}\n"));
	assert_null(strstr(text, "lb.@F/worse"));
	free(hosts);
	cluster_done(&c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_labels),
		cmocka_unit_test(test_mistakes),
		cmocka_unit_test(test_idle_labels),
		cmocka_unit_test(test_protections),
		cmocka_unit_test(test_certificates),
		cmocka_unit_test(test_traefik),
		cmocka_unit_test(test_routers_of_an_application),
		cmocka_unit_test(test_only_vipds_own_label_upgrades),
		cmocka_unit_test(test_a_router_keeps_its_host),
		cmocka_unit_test(test_other_labels_open_no_port_of_a_restricted_router),
		cmocka_unit_test(test_a_router_closes_nothing_of_others),
		cmocka_unit_test(test_first_owner),
		cmocka_unit_test(test_absent),
		cmocka_unit_test(test_older),
		cmocka_unit_test(test_paths),
		cmocka_unit_test(test_port_in_another_pool),
		cmocka_unit_test(test_shorter_path),
		cmocka_unit_test(test_granted_path_stays),
		cmocka_unit_test(test_deployment),
		cmocka_unit_test(test_service_ports),
		cmocka_unit_test(test_blue_green),
		cmocka_unit_test(test_a_group_is_no_way_to_a_reserved_name),
		cmocka_unit_test(test_who_joins_a_group),
		cmocka_unit_test(test_group_inherits),
		cmocka_unit_test(test_oldest_colour_leads),
		cmocka_unit_test(test_holds_end),
		cmocka_unit_test(test_greed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
