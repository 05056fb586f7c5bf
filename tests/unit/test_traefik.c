/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests the whole path from Traefik's labels, through the text that nodes exchange, to how a pool routes a request. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/items.h"
#include "agent/ingress/labels/routing.h"
#include "agent/ingress/labels/wish.h"
#include "agent/traefik/definitions.h"
#include "agent/traefik/traefik.h"
#include "tests/lib/seed.h"

#define R "traefik.http.routers."
#define S "traefik.http.services."
#define M "traefik.http.middlewares."
#define PORT ".loadbalancer.server.port="
#define RULE R "r.rule=Host(`a`)\n"
#define PASSWORD M "staff.basicauth.users=ann:secret\n"
#define TO_HTTPS M "up.redirectscheme.scheme=https\n"
#define ADMIN R "admin.rule=Host(`a`) && PathPrefix(`/admin`)\n" R "admin.middlewares=staff\n"
#define NEXT "--\n" /* Separates the labels of one container from those of the next. */
#define NOTHING "http://a/ - https://a/ -"
#define SERVED "http://a/ 80 https://a/ 80"

struct pool {
	struct arena *arena;
	struct router_policy policy;
	size_t n_claims, n;
	struct routing_claim *claims;
	struct entry {
		const char *route, *port, *steps;
	} *map;
	const char *left_out;
	struct definitions *definitions;
	size_t n_containers;
	struct container {
		const char *owner, *name;
		struct traefik_routers all;
	} *containers;
};

/* The labels "owner" and "service" stand for what the container's source says. With "unheard" as the last one, its
 * definitions do not arrive. */
static void read_container(struct pool *p, const struct task_label *labels, size_t n)
{
	const char *owner = "docker", *service = "web-shop";
	struct container *c = ARRAY_ADD(p->containers, p->n_containers);

	for (size_t i = 0; i < n; i++) {
		owner = strcmp(labels[i].key, "owner") == 0 ? labels[i].value : owner;
		service = strcmp(labels[i].key, "service") == 0 ? labels[i].value : service;
	}
	*c = (struct container){owner, arena_printf(p->arena, "c%zu", p->n_containers),
		traefik_read(p->arena, &(struct traefik_input){n, labels, "docker", service})};
	assert_null(strstr(str_or(c->all.middlewares, ""), "secret"));
	if (!n || strcmp(labels[n - 1].key, "unheard") != 0)
		definitions_add(p->definitions, owner, c->name, c->all.middlewares);
}

static void add_container(struct pool *p, const struct container *c)
{
	const struct traefik_routers all = c->all;

	for (size_t i = 0; i < all.n; i++) {
		const char *text = router_format(p->arena, "", &all.list[i].router);
		struct router *r = arena_alloc(p->arena, sizeof(*r));

		assert_null(strstr(text, "secret"));
		assert_true(router_next(p->arena, &text, r));
		assert_string_equal(text, "");
		*r = definitions_apply(p->definitions, c->owner, c->name, r, &p->policy);
		for (size_t k = 0; k < r->n_routes; k++)
			*ARRAY_ADD(p->claims, p->n_claims) = (struct routing_claim){r->routes[k], r,
				c->owner,
				traefik_needs_port(r) ? str_or(all.list[i].port, "80") : NULL};
		if (router_judge(r, &p->policy).fault) {
			struct rejection why = router_explain(p->arena, r, &p->policy, NULL);

			p->left_out = arena_printf(
				p->arena, "%s%s: %s\n", p->left_out, why.key, why.detail);
		}
	}
}

static void add_entry(void *userdata, struct wish_route r, const void *target)
{
	struct pool *p = userdata;

	*ARRAY_ADD(p->map, p->n) = (struct entry){r.route, target, r.steps};
}

/* Returns a pool with the routes for `labels`, which has one KEY=VALUE on each line, and NEXT between containers. */
static struct pool pool_of(const char *labels, struct router_policy policy)
{
	struct pool p = {.arena = arena_new(),
		.policy = policy,
		.left_out = "",
		.definitions = definitions_new()};
	char *rest = arena_printf(p.arena, "%s\n" NEXT, labels), *save = NULL;
	AUTO_FREE struct task_label *list = NULL;
	size_t n = 0;

	for (char *line = strtok_r(rest, "\n", &save); line; line = strtok_r(NULL, "\n", &save)) {
		const char *key = strsep(&line, "=");

		if (line) {
			*ARRAY_ADD(list, n) = (struct task_label){key, line};
			continue;
		}
		read_container(&p, list, n);
		free(STEAL(list));
		n = 0;
	}
	for (size_t i = 0; i < p.n_containers; i++)
		add_container(&p, &p.containers[i]);
	routing_resolve(p.arena, p.claims, p.n_claims, &p.policy, add_entry, &p);
	return p;
}

static void pool_done(struct pool *p)
{
	free(p->claims);
	free(p->map);
	free(p->containers);
	definitions_free(p->definitions);
	arena_free(p->arena);
}

static const struct entry *longest(const struct pool *p, const char *key)
{
	const struct entry *best = NULL;

	for (const struct entry *e = p->map; key && e && e < p->map + p->n; e++)
		if (strncmp(key, wish_key(e->route), strlen(wish_key(e->route))) == 0 &&
			(!best || strlen(wish_key(e->route)) > strlen(wish_key(best->route))))
			best = e;
	return best;
}

/* Returns the value of each step's first label, as in "+/x+true". */
static const char *name_steps(const struct pool *p, const char *text)
{
	AUTO_JSON json_object *steps = json_tokener_parse(text);
	const char *names = "";

	FOR_ITEMS (step, steps) {
		json_object *value =
			json_object_is_type(step, json_type_object)
				? lh_entry_v(lh_table_head(json_object_get_object(step)))
				: step;

		names = arena_printf(p->arena, "%s+%s", names, json_object_get_string(value));
	}
	return names;
}

/* Returns what the pool does with a URL: the backend's port with the steps, "redirect", or "-" if it is not served. The scheme
 * "bare" looks the URL up as HAProxy does while the host's marked routes are not yet in its map. */
static const char *ask(const struct pool *p, const char *url)
{
	const char *route = strstr(url, "//") + 2, *path = strchr(route, '/');
	const char *host = arena_strndup(p->arena, route, (size_t)(path - route));
	const struct entry *e;
	bool marked;

	if (longest(p, "*:HTTP/") && !router_pool_has_host(&p->policy, host) &&
		!longest(p, wish_key_for(p->arena, host, false, "/")) &&
		!longest(p, arena_printf(p->arena, "%s" WISH_OWN, host)))
		host = "*";
	marked = *url != 'b' && longest(p, wish_key_for(p->arena, host, false, "/"));
	e = longest(p, marked ? wish_key_for(p->arena, host, url[4] == 's', path) : route);
	if (!e || wish_action_of(e->route) == WISH_CLOSES)
		return "-";
	if (wish_action_of(e->route) == WISH_REDIRECTS)
		return "redirect";
	return e->steps ? arena_printf(p->arena, "%s%s", e->port, name_steps(p, e->steps))
			: e->port;
}

struct example {
	const char *labels;
	/* Pairs of a URL and the expected result of ask(), separated by spaces. */
	const char *answers;
	/* A part of the expected message about ignored routers; NULL if there must be no message. */
	const char *left_out;
	struct router_policy policy;
};

static void check(const struct example *list, size_t n)
{
	for (const struct example *e = list; e < list + n; e++) {
		struct pool p = pool_of(
			e->labels, e->policy.entry_points ? e->policy : ROUTER_POLICY_DEFAULT);
		char *rest = arena_strdup(p.arena, e->answers), *url;

		while ((url = strsep(&rest, " ")))
			if (strcmp(ask(&p, url), strsep(&rest, " ")) != 0)
				fail_msg("%s gets %s with\n%s\n%s", url, ask(&p, url), e->labels,
					p.left_out);
		if (e->left_out ? !strstr(p.left_out, e->left_out) : *p.left_out)
			fail_msg("%s\nleaves out: %s", e->labels, p.left_out);
		pool_done(&p);
	}
}

static void test_rules(void **state)
{
	static const struct example examples[] = {
		{RULE, SERVED " bare://a/ 80 http://b/ - http://a/x/../y 80"},
		{R "r.rule=Host(`a`) || Host(`B.`)", SERVED " http://b/ 80"},
		{R "r.rule=( host(\"a\")||Host(`b`,`c`) ) && (PathPrefix(`/x`) || "
		   "PathPrefix(`/y`))",
			"http://a/xx 80 https://c/y 80 http://b/ - http://a/x/../z - bare://a/x "
			"80"},
		{R "r.rule=Host(`b`) || Host(`a`) && PathPrefix(`/x`)",
			NOTHING " http://b/ 80 http://a/x 80"},
		{"traefik.frontend.rule=Host: a, b; PathPrefix:/x", NOTHING " http://b/x 80"},
		{"traefik.HTTP.Routers.R.Rule=Host(`a`)\n" S "s.loadBalancer.Server.Port=81",
			"http://a/ 81"},
		{R "r.rule=Host(`a`) && ClientIP(`10.0.0.0/8`)", NOTHING,
			"r.rule: router r is left out: this label has ClientIP,"},
		{R "r.rule=Host(`a`) && !PathPrefix(`/x`)", NOTHING, "a negation"},
		{R "r.rule=Host(`a`) && Path(`/`)",
			SERVED " http://a/x - http://a/%25 - bare://a/x -"},
		{R "r.rule=Host(`a`) && Path(`/x`)",
			NOTHING " http://a/x 80 http://a//%78 80 http://a/x/ - http://a/x%25/ - "
				"http://a/xy -"},
		{R "r.rule=Host(`a`) && (Path(`/x`) || PathPrefix(`/x`))", "http://a/xy 80"},
		{R "r.rule=Host(`a`) && PathPrefix(`/x`) && Path(`/x/y`)",
			"http://a/x/y 80 http://a/x -"},
		{R "r.rule=Host(`a`) && PathPrefix(`/x/y`) && Path(`/x`)", "http://a/x -",
			"no request"},
		{R "r.rule=Host(`a`) && Path(`/{id}`)", NOTHING, "special characters"},
		{"traefik.frontend.rule= ", NOTHING, "syntax"},
		{R "r.rule=Host(`a`) && Host(`b`)", NOTHING, "no request meets"},
		{R "r.rule=Host(`*.a`)", NOTHING, "no plain host name"},
		{R "r.rule=Host('a')", NOTHING, "single quotes"},
		{R "r.rule=Host(`a`) && PathPrefix(`/{id:[0-9]+}`)", NOTHING, "special characters"},
		{R "r.rule=Host(`a`) PathPrefix(`/x`)", NOTHING, "syntax"},
		{R "r.rule=Host:a", NOTHING, "syntax"},
		{R "r.rule=((((((((((((((((((Host(`a`)))))))))))))))))))", NOTHING,
			"too many parts"},
		{"traefik.frontend.rule=Host:a;PathPrefixStrip:/", NOTHING, "PathPrefixStrip"},
		{R "r.tls=true", NOTHING, "r.rule: router r is left out: this label is missing"},
		{RULE R "R.RULE=Host(`b`)", NOTHING " http://b/ -", "is there twice"},
	};

	check(examples, ARRAY_SIZE(examples));
}

static void test_middlewares(void **state)
{
	static const struct example examples[] = {
		{RULE R "r.middlewares=staff\n" NEXT PASSWORD, NOTHING " bare://a/ -",
			"r.middlewares: router r is left out: this label names staff, which "
			"restricts access"},
		{RULE R "r.MiddleWares=gzip@file", NOTHING, "names gzip@file"},
		{RULE R "r.middlewares=staff\n" PASSWORD, NOTHING, "which restricts access"},
		{RULE R "r.middlewares=staff\n" PASSWORD, NOTHING, "which restricts access",
			{"", "staff", true}},
		{RULE ADMIN M "staff.chain.middlewares=staff,pw\n" M "pw.basicauth.users=secret",
			SERVED " http://a/admin -", "which restricts access", {"", "staff", true}},
		{RULE PASSWORD, NOTHING, "none of these routers uses it"},
		{RULE R "r.middlewares=cut\n" M "cut.replacepath.path=/x", NOTHING, "names cut"},
		{RULE R "r.middlewares=z@docker , again\n" M "z.compress=true\n" M
			"again.retry.attempts=3",
			SERVED},
		{RULE R "r.middlewares=z@file\n" M "z.compress=true", NOTHING, "names z@file"},
		{RULE R "r.middlewares=Z\n" M "z.compress=true", NOTHING, "names Z"},
		{RULE R "r.middlewares=z\n" M "z.compress=true\n" M "z.ratelimit.average=1",
			NOTHING, "names z"},
		{RULE R "r.middlewares=", SERVED},
		{RULE R "r.middlewares=a@file,b,c@docker", SERVED, NULL,
			{"", "a@file,b@docker,c", true}},
		{RULE R "r.middlewares=a@file,b", NOTHING, "names b,", {"", "a@file,b@file", true}},
		{RULE R "r.middlewares=up\n" TO_HTTPS, "http://a/ redirect https://a/ 80"},
		{RULE R "r.middlewares=up\n" TO_HTTPS, "http://a/ redirect https://a/ 80",
			"r.middlewares: router r is left out: this label redirects",
			{"", "", false}},
		{RULE R "r.middlewares=up\n" TO_HTTPS, "http://a/ redirect https://a/ 80", NULL,
			{"", "", .takes_proxy_protocol = true}},
		{RULE R "r.middlewares=up\n" M "up.redirectscheme.scheme=http", NOTHING,
			"up.redirectscheme.scheme"},
		{"traefik.frontend.rule=Host:a\ntraefik.frontend.auth.basic=secret", NOTHING,
			"frontend.auth.basic"},
		{RULE "traefik.frontend.whiteList.sourceRange=10.0.0.0/8", NOTHING, "whiteList"},
	};

	check(examples, ARRAY_SIZE(examples));
}

#define PLAIN R "p.rule=Host(`a`)\n" R "p.entrypoints=web\n"
#define SECURE RULE R "r.entrypoints=websecure\n"

static void test_entry_points_and_tls(void **state)
{
	static const struct example examples[] = {
		{SECURE, "http://a/ - https://a/ 80"},
		{RULE R "r.entrypoints=web-secure", "http://a/ - https://a/ 80"},
		{RULE R "r.tls.certresolver=le\n" R "r.tls.domains[0].main=a",
			"http://a/ - https://a/ 80"},
		{RULE R "r.tls=false", SERVED},
		{PLAIN, "http://a/ 80 https://a/ -"},
		{PLAIN, SERVED, NULL, {"", "", true, true}},
		{RULE R "r.entrypoints=lan, http,https", SERVED},
		{SECURE, "http://a/ -", "the pool has no frontend", {"", "", false}},
		{RULE R "r.entrypoints=lan", NOTHING " bare://a/ -",
			"r.entrypoints: router r is left out: this label names lan"},
		{RULE R "r.entrypoints=lan", SERVED, NULL, {"wan,lan", "", true}},
		{PLAIN R "p.tls=true", NOTHING, "is for plain HTTP"},
		{SECURE R "r.tls.options=mutual@file", NOTHING, "r.tls.options: router r"},
		{SECURE PLAIN R "p.middlewares=up\n" R "p.service=noop@internal\n" TO_HTTPS,
			"http://a/ redirect https://a/ 80"},
		{SECURE PLAIN R "p.middlewares=up\n" TO_HTTPS R "r.middlewares=staff", NOTHING,
			"names staff", {"", "", false}},
		{SECURE PLAIN R "p.middlewares=up@file\n" R "r.middlewares=staff", NOTHING,
			"names staff", {"", "up@file", true}},
		{SECURE PLAIN R "p.middlewares=up@file", "http://a/ - https://a/ 80",
			"names up@file"},
		{RULE R "l.rule=Host(`a`)\n" R "l.entrypoints=lan", SERVED, "router l"},
	};

	check(examples, ARRAY_SIZE(examples));
}

#define TWO_SERVICES S "api" PORT "9000\n" S "ui" PORT "9001\n"

static void test_services_and_other_keys(void **state)
{
	static const struct example examples[] = {
		{RULE R "r.service=api\n" R "u.rule=Host(`b`)\n" R
			"u.service=ui@docker\n" TWO_SERVICES,
			"http://a/ 9000 http://b/ 9001"},
		{RULE TWO_SERVICES, NOTHING,
			"r.service: router r is left out: this label is missing"},
		{RULE R "r.service=api@file\n" TWO_SERVICES, NOTHING, "names api@file"},
		{RULE R "r.service=api@internal", NOTHING, "names api@internal"},
		{RULE R "r.service=web-shop", SERVED},
		{RULE S "s.loadbalancer.server.scheme=https", NOTHING, "server.scheme"},
		{RULE S "s.loadbalancer.sticky.cookie=true", NOTHING, "sticky.cookie"},
		{RULE S "s.loadbalancer.passHostHeader=true\ntraefik.docker.network=proxy", SERVED},
		{RULE R "other.midlewares=staff", NOTHING, "other.midlewares: router r"},
		{RULE "Traefik.http.routers.r.tls=true", NOTHING, "is not known"},
		{RULE "traefik.tags=internal\nTraefik.team=shop\ntraefik.nomad.x=1", SERVED},
		{RULE "traefik.enabled=true", NOTHING, "traefik.enabled"},
		{RULE "traefik.docker.netwrok=proxy", NOTHING, "netwrok"},
		{RULE "traefik.admin.frontend.auth.basic=secret", NOTHING, "auth.basic"},
		{"traefik.frontend.rule=Host:a\ntraefik.tags=internal", NOTHING, "traefik.tags"},
		{RULE "traefik.Enable=0", NOTHING},
		{RULE "traefik.enable=True", SERVED},
		{RULE "traefik.enable=yes", NOTHING, "not true or false"},
		{RULE "traefik.tcp.routers.db.rule=HostSNI(`*`)", SERVED, "router db is left out"},
		{RULE "traefik.frontend.rule=Host:b\ntraefik.protocol=https",
			SERVED " http://b/ -"},
	};

	check(examples, ARRAY_SIZE(examples));
}

#define GUARDED R "x.middlewares=staff\n"
#define SITES R "r.rule=Host(`a`)\n" R "w.rule=Host(`www.b`)\n" NEXT
#define BLOG R "blog.rule=Host(`a`) && PathPrefix(`/blog`)\n" S "blog" PORT "81\n"

static void test_a_router_that_is_left_out_keeps_its_pages(void **state)
{
	static const struct example examples[] = {
		{RULE ADMIN PASSWORD,
			SERVED " http://a/admin - https://a/admin/x - http://a//admin - "
			       "http://a/%61dmin - "
			       "http://a/x/../admin - http://a/x/%2e%2e%2fadmin - http://a/%zz - "
			       "http://a/.well-known 80 bare://a/ -",
			"router admin"},
		{RULE NEXT ADMIN, SERVED " http://a/admin -", "router admin"},
		{RULE R "r.middlewares=staff\n" NEXT BLOG,
			NOTHING " http://a/blog 81 http://a/blog/..;/ -", "router r"},
		{RULE R "r.middlewares=staff\n" R "r.priority=1000\n" NEXT BLOG, "http://a/blog -",
			"router r"},
		{RULE R "r.priority=1000\n" NEXT BLOG, "http://a/blog 80"},
		{R "r.rule=Host(`a`) || Host(`b`) || Host(`c`) || Host(`d`)\n" NEXT BLOG,
			"http://a/blog 80"},
		{RULE NEXT RULE R "r.middlewares=staff", NOTHING, "router r"},
		{RULE R "x.rule=Host(`a`) && Path(`/login`)\n" GUARDED,
			SERVED " http://a/login - http://a/login/ -", "router x"},
		{RULE R "x.rule=PathPrefix(`/metrics`)\n" GUARDED, SERVED " http://a/metrics -",
			"router x"},
		{RULE R "x.rule=Host(`a`) && Method(`POST`)", NOTHING, "router x"},
		{RULE ADMIN R "admin.entrypoints=web", SERVED " https://a/admin -", "router admin"},
		{RULE ADMIN R "admin.entrypoints=web-secure\n" R "admin.tls=true",
			SERVED " http://a/admin - https://a/admin -", "router admin"},
		{RULE R "l.rule=Host(`a`)\n" R "l.entrypoints=lan\n" R "l.middlewares=x", SERVED,
			"router l"},
		{RULE NEXT R "x.rule=HostRegexp(`\\w+`)", NOTHING, "router x"},
		{RULE NEXT R "x.rule=HostRegexp(`\\w+`)\n" R "x.priority=1", SERVED, "router x"},
		{SITES R "x.rule=HostRegexp(`^(www|x)[a-z]?\\.b$`)", SERVED " http://www.b/ -",
			"router x"},
		{SITES R "x.rule=HostRegexp(`{name:[a-z]+}.b`)", SERVED " http://www.b/ -",
			"router x"},
		{SITES R "x.rule=Host(`*.b`)\n" R "x.priority=99", SERVED " http://www.b/ -",
			"router x"},
		{SITES GUARDED R "x.rule=PathPrefix(`/administration`)",
			SERVED " http://www.b/administration -", "router x"},
		{SITES R "x.rule=PathPrefix(`/`) && ClientIP(`10.0.0.1`)", SERVED, "router x"},
		{SITES R "x.rule=Host(`a`) && && a long mistake", SERVED, "router x"},
		{SITES R "x.rule=PathPrefix(`/api`) || PathPrefix(`/ui`)\n" R "x.entrypoints=lan",
			"http://a/api 80", "router x"},
	};

	check(examples, ARRAY_SIZE(examples));
}

#define TRIAL R "x.rule=Host(`a`) && Header(`X`, `y`)\n"

static void test_a_condition_alone_closes_nothing(void **state)
{
	static const struct example examples[] = {
		{RULE NEXT TRIAL "traefik.nomad.canary=true", SERVED, "x.rule: router x"},
		{RULE "traefik.consulcatalog.canary=true", SERVED},
		{TRIAL, NOTHING, "has Header,"},
		{RULE R "x.rule=Host(`a`) && (Query(`v`, `2`) || ClientIP(`10.0.0.1`))", SERVED,
			"router x"},
		{RULE R "x.rule=HeaderRegexp(`X`, `y`) && Path(`/`)", SERVED, "router x"},
		{PLAIN NEXT TRIAL, "http://a/ 80", "router x"},
		{SECURE NEXT TRIAL R "x.tls=true", "https://a/ 80", "router x"},
		{RULE NEXT TRIAL R "x.tls=true", SERVED, "router x"},
		{RULE TRIAL R "x.middlewares=z", SERVED, "router x", {"", "z", true}},
		/* Each of these may protect something. */
		{RULE ADMIN NEXT TRIAL R "x.priority=999", SERVED " http://a/admin -", "router x"},
		{RULE TRIAL R "x.middlewares=staff", NOTHING, "router x"},
		{RULE TRIAL R "x.middlewares=staff\n" PASSWORD, NOTHING, "restricts access",
			{"", "staff", true}},
		{RULE NEXT TRIAL R "x.midlewares=staff", NOTHING, "is not known"},
		{RULE NEXT TRIAL PASSWORD, NOTHING, "none of these routers uses it"},
		{RULE TRIAL R "x.service=noop@internal", NOTHING, "names noop@internal"},
		{RULE TRIAL R "x.tls.options=mutual@file", NOTHING, "router x"},
		{PLAIN TRIAL R "x.entrypoints=websecure", NOTHING, "router x"},
		{RULE R "x.rule=Host(`a`) && !ClientIP(`10.0.0.1`)", NOTHING, "router x"},
		{RULE R "x.rule=Host(`a`) && PathPrefix(`/admin`) && ClientIP(`0.0.0.0/0`)",
			SERVED " http://a/admin -", "router x"},
		{RULE R "x.rule=Host(`a`) && (Header(`X`, `y`) || Path(`/x`))", "http://a/x -",
			"router x"},
		{RULE R "x.rule=Host(`a`) && Header(`X`, `y`) &&", NOTHING, "syntax"},
	};

	check(examples, ARRAY_SIZE(examples));
}

#define CUT M "cut.stripprefix.prefixes=/x\n"
#define ADD M "add.addprefix.prefix=/y\n"
#define WITH(names) RULE R "r.middlewares=" names "\n"
#define HEADERS(keys) WITH("h") M "h.headers." keys
#define TIMES_8(text) text text text text text text text text
#define LONG TIMES_8(TIMES_8(TIMES_8("a")))
#define REDIRECT(regex) \
	WITH("go") M "go.redirectregex.replacement=/\n" M "go.redirectregex.regex=" regex

static void test_middlewares_are_applied(void **state)
{
	static const struct example examples[] = {
		{WITH("add,cut") CUT ADD, "http://a/ 80+/y+/x bare://a/ - http://a/x/../y -"},
		{WITH("all") M "all.chain.middlewares=cut@docker, z,add\n" CUT ADD M
			       "z.compress=true",
			"http://a/ 80+/x+/y"},
		{WITH("add,cut") CUT ADD, "http://a/ 80+/x", NULL, {"", "add", true}},
		{WITH("up,cut") CUT TO_HTTPS, "http://a/ redirect https://a/ 80+/x"},
		{WITH("cut,up") CUT TO_HTTPS, "http://a/ 80+/x+https"},
		{WITH("cut") CUT R "r.service=noop@internal", "http://a/ 80+/x+noop@internal"},
		{RULE CUT R "x.rule=Host(`a`) && PathPrefix(`/x`)\n" R "x.middlewares=cut",
			SERVED " http://a/x 80+/x"},
		{HEADERS("frameDeny=true"), "http://a/ 80+true"},

		{WITH("all") M "all.chain.middlewares=all", NOTHING, "64 middlewares"},
		{WITH("all") M "all.chain.middlewares=cut,staff@file\n" CUT, NOTHING,
			"names staff@file"},
		{WITH("cut") CUT M "cut.addprefix.prefix=/y", NOTHING, "names cut"},
		{WITH("cut") M "cut.stripprefix.prefixes=/a b", NOTHING, "not a plain path"},
		{HEADERS("allowedHosts=a"), NOTHING, "h.headers.allowedhosts"},
		{HEADERS("frameDenny=true"), NOTHING, "h.headers.framedenny: router r is left out"},
		{HEADERS("frameDeny=yes"), NOTHING, "not true or false"},
		{HEADERS("stsSeconds=1 2"), NOTHING, "not a number"},
		{HEADERS("referrerPolicy=\xc3\xa4"), NOTHING, "not plain ASCII"},
		{HEADERS("contentSecurityPolicy=$NONCE"), NOTHING, "contentsecuritypolicy"},
		{HEADERS("accessControlAllowOriginList=a,}"), NOTHING, "not an origin"},
		{HEADERS("accessControlAllowOriginListRegex=" TIMES_8(TIMES_8("^a\\d\\d\\d")) "a"),
			NOTHING, "500 bytes"},
		{WITH("go") M "go.redirectregex.regex=a\n" M "go.redirectregex.replacement=" LONG,
			NOTHING, "500 bytes"},
		{WITH(TIMES_8("h,") "h") M "h.headers.referrerPolicy=" LONG, NOTHING,
			"4,000 bytes"},
		{HEADERS("customRequestHeaders.a b=c"), NOTHING, "is not known"},
		{HEADERS("customResponseHeaders.Content-Length=1"), NOTHING, "content-length"},
		{REDIRECT("^(a+)+$"), NOTHING,
			"go.redirectregex.regex: router r is left out: this "
			"label has a repeated group"},
	};

	check(examples, ARRAY_SIZE(examples));
}

static void test_middlewares_of_other_services(void **state)
{
	static const struct example examples[] = {
		{WITH("cut") NEXT CUT, "http://a/ 80+/x"},
		{WITH("up") NEXT TO_HTTPS, "http://a/ redirect https://a/ 80"},
		{WITH("all") ADD NEXT M "all.chain.middlewares=cut,add\n" CUT,
			"http://a/ 80+/x+/y"},
		{WITH("cut") NEXT CUT NEXT CUT "service=other", "http://a/ 80+/x"},
		/* Two releases of one service. */
		{WITH("cut") NEXT CUT NEXT M "cut.stripprefix.prefixes=/z", "http://a/ 80+/x"},
		{M "cut.stripprefix.prefixes=/z\nservice=other\n" NEXT WITH("cut") CUT,
			"http://a/ 80+/x"},

		{WITH("cut") NEXT CUT "owner=consul", NOTHING, "no running service defines it"},
		{WITH("cut") NEXT CUT "traefik.enable=false", NOTHING, "no running service"},
		{WITH("cut") NEXT CUT "traefik.http.router.x=y", NOTHING, "traefik.http.router.x"},
		{WITH("cut") NEXT CUT NEXT M "cut.stripprefix.prefixes=/z\nservice=other", NOTHING,
			"defined by several services"},
		{WITH("cut") NEXT CUT NEXT M "cut.basicauth.users=secret", NOTHING,
			"defined by several"},
		{WITH("cut") NEXT M "cut.basicauth.users=secret\n" NEXT CUT, NOTHING,
			"defined by several"},
		{WITH("all") NEXT CUT M "all.chain.middlewares=cut\n" NEXT CUT M
					"all.chain.middlewares=cut,pw@file",
			NOTHING, "defined by several"},
		{WITH("cut") "unheard=yes\n" NEXT CUT, NOTHING, "no running service"},
		{WITH("all") NEXT M "all.chain.middlewares=staff\n" PASSWORD, NOTHING,
			"restricts access"},
	};

	check(examples, ARRAY_SIZE(examples));
}

#define ALL R "all.rule=PathPrefix(`/`)\n" S "all" PORT "81\n"

static void test_a_rule_without_a_host(void **state)
{
	static const struct example examples[] = {
		{ALL, "http://a/ 81 https://b/x 81 http://a/x/../y -"},
		{R "all.rule=HostRegexp(`{host:.+}`)", SERVED},
		{R "r.rule=Host(`a`) || PathPrefix(`/x`)", SERVED " http://b/x 80 http://b/ -"},
		/* Within an owner, priorities count. */
		{ALL NEXT R "r.rule=Host(`a`) && PathPrefix(`/x`)", "http://a/x 80 http://a/ 81"},
		{ALL R "all.priority=1\n" NEXT RULE, SERVED " http://b/ 81"},
		{ALL R "all.priority=99\n" NEXT RULE, "http://a/ 81"},
		{ALL NEXT ADMIN, "http://a/admin - http://a/ 81 http://b/admin 81", "router admin"},
		{ALL NEXT WITH("staff") R "r.priority=99", NOTHING " http://b/ 81", "router r"},
		{ALL NEXT GUARDED R "x.rule=HostRegexp(`^[a-z]+\\.b$`)", "http://a.b/ -",
			"router x"},
		{ALL R "all.service=all\n" GUARDED R "x.rule=PathPrefix(`/x`) && Method(`POST`)",
			"http://a/ 81 http://a/x -", "router x"},
		{ALL R "all.service=all\n" GUARDED R "x.rule=PathPrefix(`/x`) && Query(`a`, `b`)",
			"http://a/ 81 http://a/x -", "router x"},
		{ALL R "all.service=all\n" GUARDED R "x.rule=PathPrefix(`/x`)\n" R
		       "x.entrypoints=lan\n" R "x.priority=99\n" NEXT RULE R "r.priority=50",
			"http://b/ 81 http://b/x - http://a/x 80", "router x"},
		/* It gets nothing of another owner's name, nor of the pool's. */
		{ALL NEXT R "r.rule=Host(`a.org`) && PathPrefix(`/x`)",
			"http://a.org/x 80 http://b/ 81 http://a.org/ -", NULL,
			{"", "", true, .hosts = "*.org"}},
		{ALL R "all.priority=99\n" NEXT RULE "owner=consul", SERVED " http://b/ 81"},
		{ALL NEXT BLOG "owner=consul", NOTHING},
		{ALL NEXT WITH("staff") "owner=consul", NOTHING, "router r"},
		{ALL, NOTHING, "defaultBackend", {"", "", true, .has_default_backend = true}},
	};

	check(examples, ARRAY_SIZE(examples));
}

#define BEFORE {"", "", true, .waits = ROUTERS_RECENT_WAIT}
#define WAITS "waits for an update of the pool"

static void test_an_upgrade_publishes_nothing(void **state)
{
	static const struct example examples[] = {
		{RULE, SERVED, NULL, BEFORE},
		{WITH("up") TO_HTTPS, "http://a/ redirect https://a/ 80", NULL, BEFORE},
		{WITH("cut") CUT, SERVED, NULL, {"", "cut", true, .waits = ROUTERS_RECENT_WAIT}},
		{WITH("cut,up") CUT TO_HTTPS, "http://a/ redirect https://a/ 80", NULL,
			{"", "cut", true, .waits = ROUTERS_RECENT_WAIT}},
		{RULE "traefik.internal=true", NOTHING, WAITS, BEFORE},
		{WITH("cut") CUT, NOTHING, WAITS, BEFORE},
		{WITH("up") NEXT TO_HTTPS, NOTHING, WAITS, BEFORE},
		{ALL, NOTHING, WAITS, BEFORE},
		{RULE R "x.rule=Host(`a`) && Path(`/x`)", SERVED " http://a/x - http://a/xy -",
			WAITS, BEFORE},
		{RULE NEXT TRIAL "traefik.internal=true", NOTHING, "has Header", BEFORE},
		{RULE "traefik.frontend.rule=Host:a;PathPrefix:/x", "http://a/x -",
			"is of Traefik 1", BEFORE},
		{RULE "traefik.internal=true\n" R "r.entrypoints=lan", NOTHING, "names lan",
			BEFORE},
		{RULE, NOTHING, WAITS, {"", "", true, .waits = ROUTERS_ALL_WAIT}},
		{RULE R "r.entrypoints=web,web-tls\n" R "r.tls=true", NOTHING, WAITS, BEFORE},
		{RULE R "r.entrypoints=web,web-tls", "http://a/ 80 https://a/ -", NULL, BEFORE},
	};

	check(examples, ARRAY_SIZE(examples));
}

static void test_limits(void **state)
{
	struct arena *arena = arena_new();
	const char *routers = RULE, *labels = RULE, *hosts = R "r.rule=Host(`a`)";

	for (int i = 0; i < 500; i++) {
		routers = i < 32 ? arena_printf(arena, "%s" R "r%d.rule=Host(`b`)\n", routers, i)
				 : routers;
		labels = arena_printf(arena, "%s" M "m%d.compress=true\n", labels, i);
	}
	for (int i = 0; i < 29; i++)
		hosts = arena_printf(arena, "%s || Host(`%0120d`)", hosts, i);
	hosts = arena_printf(
		arena, "%s\n" R "s.rule=Host(`%0250d`) || Host(`b%0250d`)", hosts, 1, 2);
	check(&(struct example){hosts, NOTHING, "4,000 bytes"}, 1);
	check((struct example[]){{routers, NOTHING, "32 routers"}, {labels, NOTHING, "500 labels"}},
		2);
	arena_free(arena);
}

static void test_a_word_of_a_later_version_closes_a_router(void **state)
{
	struct arena *arena = arena_new();
	const char *text = "router=a priority=1 needs=x a/ router=b fault=new b/ router=c c/";
	struct router r;

	for (int i = 0; i < 3; i++) {
		assert_true(router_next(arena, &text, &r));
		assert_int_equal(r.fault, i < 2 ? ROUTER_NEWER : ROUTER_OK);
		assert_int_equal(r.n_routes, 1);
	}
	assert_false(router_next(arena, &text, &r));
	arena_free(arena);
}

/* Compares the routing with a simple model: of the routers that match, the one with the highest priority wins. */
static void test_random_routers(void **state)
{
	static const char *const paths[] = {"/", "/a", "/a/", "/a/b", "/ab", "/b", "/b/a"};
	static const char *const points[] = {"", "web", "websecure", "lan"};
	uint64_t random = test_seed(1);
	size_t n_served = 0;

	for (int run = 0; run < 500; run++) {
		struct arena *arena = arena_new();
		struct {
			const char *path;
			size_t point;
			bool guarded;
		} routers[6];
		const char *labels = "";
		struct pool p;

		for (size_t i = 0; i < ARRAY_SIZE(routers); i++) {
			routers[i].path = paths[random_next(&random) % ARRAY_SIZE(paths)];
			routers[i].point = random_next(&random) % ARRAY_SIZE(points);
			routers[i].guarded = random_next(&random) % 4 == 0 && routers[i].point != 3;
			labels = arena_printf(arena,
				"%s" R "r.rule=Host(`a`) && PathPrefix(`%s`)\n" R
				"r.priority=%zu\n" R "r.entrypoints=%s\n" R "r.middlewares=%s\n" S
				"s" PORT "%zu\n" NEXT,
				labels, routers[i].path, i + 1, points[routers[i].point],
				routers[i].guarded ? "x" : "", i);
		}
		p = pool_of(labels, ROUTER_POLICY_DEFAULT);
		for (size_t k = 0; k < ARRAY_SIZE(paths); k++) {
			int winners[2] = {-1, -1};

			for (size_t i = 0; i < 2 * ARRAY_SIZE(routers); i++)
				if ((!routers[i / 2].point || routers[i / 2].point == 1 + i % 2) &&
					strncmp(paths[k], routers[i / 2].path,
						strlen(routers[i / 2].path)) == 0)
					winners[i % 2] = (int)(i / 2);
			for (int tls = 0; tls < 2; tls++) {
				bool open = winners[tls] >= 0 && !routers[winners[tls]].guarded &&
					    (winners[!tls] < 0 || !routers[winners[!tls]].guarded ||
						    (tls && routers[winners[tls]].point));
				const char *url = arena_printf(
					arena, "http%s://a%s", tls ? "s" : "", paths[k]);

				if (strcmp(ask(&p, url),
					    open ? arena_printf(arena, "%d", winners[tls]) : "-") !=
					0)
					fail_msg("%s gets %s with\n%s", url, ask(&p, url), labels);
				n_served += open;
			}
		}
		pool_done(&p);
		arena_free(arena);
	}
	assert_in_range(n_served, 1000, 6000);
}

/* No rule, however malformed, may yield a route with characters that are unsafe in HAProxy's map file. */
static void test_random_rules(void **state)
{
	static const char *const parts[] = {"Host(`a`)", "Host(`b c`)", "HostRegexp(`\\`)",
		"PathPrefix(`/x`)", "PathPrefix(`/x y`)", "&&", "||", "&&", "||", "!", "(", ")",
		"`", "\"", "Host(", ",", "Host:a;", "\\", " "};
	uint64_t random = test_seed(1);
	size_t n_routes = 0;

	for (int run = 0; run < 20000; run++) {
		char rule[200];
		char *end = stpcpy(rule, run % 4 ? R "r.rule=" : "traefik.frontend.rule=");
		struct pool p;

		for (uint64_t n = 1 + random_next(&random) % 7; n > 0; n--)
			end = stpcpy(end, parts[random_next(&random) % ARRAY_SIZE(parts)]);
		p = pool_of(rule, ROUTER_POLICY_DEFAULT);
		for (size_t i = 0; i < p.n; i++)
			if (wish_check_route(p.map[i].route) || *p.left_out)
				fail_msg("%s gives %s", rule, p.map[i].route);
		n_routes += p.n;
		pool_done(&p);
	}
	assert_true(n_routes > 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_rules),
		cmocka_unit_test(test_middlewares),
		cmocka_unit_test(test_entry_points_and_tls),
		cmocka_unit_test(test_services_and_other_keys),
		cmocka_unit_test(test_a_router_that_is_left_out_keeps_its_pages),
		cmocka_unit_test(test_a_condition_alone_closes_nothing),
		cmocka_unit_test(test_middlewares_are_applied),
		cmocka_unit_test(test_middlewares_of_other_services),
		cmocka_unit_test(test_a_rule_without_a_host),
		cmocka_unit_test(test_an_upgrade_publishes_nothing),
		cmocka_unit_test(test_limits),
		cmocka_unit_test(test_a_word_of_a_later_version_closes_a_router),
		cmocka_unit_test(test_random_routers),
		cmocka_unit_test(test_random_rules),
	};

	cmocka_set_message_output(CM_OUTPUT_TAP);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
