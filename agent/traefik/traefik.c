/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Reads routers from Traefik's labels as Traefik does. A label's key is case-insensitive, including the names in it,
 * except for the leading "traefik". A value that refers to a name must match its case. Traefik reads only the keys
 * with certain beginnings (is_read()). One unknown key among these makes it drop all that a container defines, and vipd
 * does the same.
 */
#include "agent/traefik/traefik.h"

#include <ctype.h>
#include <errno.h>
#include <fnmatch.h>
#include <strings.h>

#include "agent/base/arena.h"
#include "agent/base/items.h"
#include "agent/base/strset.h"
#include "agent/base/util.h"
#include "agent/traefik/definitions.h"
#include "agent/traefik/middleware.h"
#include "agent/traefik/traefik_rule.h"

/* These limits apply to one task or container. They bound the work, because each router scans all labels several
 * times. */
#define LABELS_MAX 500
#define ROUTERS_MAX 32
#define NAMES_MAX 32 /* A router may list this many entry points, and as many middlewares. */
#define ROUTES_BYTES_MAX 4000
#define CHAIN_BYTES_MAX 200
#define DEFINITIONS_BYTES_MAX 8000
#define PREFIX "traefik."
#define SERVER "loadbalancer.server."

enum section { TOP, ROUTER, SERVICE, MIDDLEWARE, FRONTEND, NOT_HTTP };

static const struct {
	const char *prefix;
	enum section section;
	bool has_name;
} sections[] = {
	{"http.routers.", ROUTER, true},
	{"http.services.", SERVICE, true},
	{"http.middlewares.", MIDDLEWARE, true},
	{"tcp.routers.", NOT_HTTP, true},
	{"udp.routers.", NOT_HTTP, true},
	{"frontend.", FRONTEND},
	{"", TOP},
};

/* The table has the label keys that vipd knows, as patterns for fnmatch(). The first match counts. */
static const struct key {
	enum section section;
	const char *pattern;
	/* vipd supports the label only with this value. NULL allows any value, and NEVER none. */
	const char *only;
} keys[] = {
#define NEVER "\n"
	{TOP, "enable"},
	{TOP, "docker.network"},
	{TOP, "docker.lbswarm"},
	{TOP, "docker.allownonrunning"},
	{TOP, "swarm.*"},
	{TOP, "marathon.ipaddressidx"},
	{TOP, "nomad.canary"},
	{TOP, "consulcatalog.canary"},
	{TOP, "consulcatalog.connect", "false"},
	{TOP, "tls.stores.*"},
	{TOP, "tcp.services.*"},
	{TOP, "tcp.middlewares.*"},
	{TOP, "udp.services.*"},
	/* The keys from here to the last FRONTEND row are those of Traefik 1. */
	{TOP, "port"},
	{TOP, "portindex"},
	{TOP, "protocol", "http"},
	{TOP, "backend"},
	{TOP, "backend.healthcheck.*"},
	{TOP, "backend.loadbalancer.method"},
	{TOP, "backend.*", NEVER},
	{FRONTEND, "rule"},
	{FRONTEND, "entrypoints"},
	{FRONTEND, "priority"},
	{FRONTEND, "passhostheader", "true"},
	{FRONTEND, "redirect.entrypoint", "https"},
	{FRONTEND, "redirect.permanent"},
	{FRONTEND, "*", NEVER},

	{ROUTER, "rule"},
	{ROUTER, "rulesyntax"},
	{ROUTER, "entrypoints"},
	{ROUTER, "middlewares"},
	{ROUTER, "service"},
	{ROUTER, "priority"},
	{ROUTER, "tls"},
	{ROUTER, "tls.certresolver"},
	{ROUTER, "tls.domains\\[[0-9]*].main"},
	{ROUTER, "tls.domains\\[[0-9]*].sans"},
	{ROUTER, "tls.options", NEVER},
	{ROUTER, "observability.*"},

	{SERVICE, SERVER "port"},
	{SERVICE, SERVER "scheme", "http"},
	{SERVICE, SERVER "url", NEVER},
	{SERVICE, SERVER "weight", NEVER},
	{SERVICE, SERVER "preservepath", NEVER},
	{SERVICE, "loadbalancer.passhostheader", "true"},
	{SERVICE, "loadbalancer.strategy", "wrr"},
	{SERVICE, "loadbalancer.healthcheck.*"},
	{SERVICE, "loadbalancer.passivehealthcheck.*"},
	{SERVICE, "loadbalancer.responseforwarding.flushinterval"},
	{SERVICE, "loadbalancer.sticky*", NEVER},
	{SERVICE, "loadbalancer.serverstransport", NEVER},
	{SERVICE, "middlewares", NEVER},

	{MIDDLEWARE, "?*"}, /* See middleware.c. */
	{NOT_HTTP, "*"},
};

/* An entry is one Traefik label, split into its parts, as in traefik.http.routers.NAME.KEY. */
struct entry {
	const struct task_label *label;
	enum section section;
	/* The name of the router, service or middleware keeps its letter case. */
	const char *name;
	/* This is the rest of the label's key after the name, in lower case. */
	const char *key;
	enum router_fault fault;
	bool used; /* The label defines a middleware that some router uses. */
	/* The label's middleware restricts access. This is valid only once `used` is set. */
	bool restricts;
};

struct reading {
	struct arena *arena;
	const struct traefik_input *in;
	size_t n;
	struct entry *entries;
	json_object *definitions; /* The middlewares by their names. */
	bool uses_middlewares;    /* A router names one that the pool looks up. */
};

/* NOLINTNEXTLINE(bugprone-macro-parentheses): the first argument is declared */
#define FOR_ENTRIES(e, g) for (struct entry *e = (g)->entries; e < (g)->entries + (g)->n; e++)

/* ---- single labels ---- */

static bool begins(const char *text, const char *with)
{
	return strncasecmp(text, with, strlen(with)) == 0;
}

bool traefik_is_label(const char *key)
{
	return begins(key, PREFIX);
}

bool traefik_is_of_router(const char *key)
{
	return fnmatch(PREFIX "*.routers.*", key, FNM_CASEFOLD) == 0 ||
	       strcasecmp(key, PREFIX "frontend.rule") == 0;
}

bool traefik_is_of_middleware(const char *key)
{
	return begins(key, PREFIX "http.middlewares.");
}

bool traefik_is_port(const char *key)
{
	return strcasecmp(key, PREFIX "port") == 0 ||
	       fnmatch(PREFIX "http.services.*." SERVER "port", key, FNM_CASEFOLD) == 0;
}

bool traefik_restricts(const char *key, const char *value)
{
	static const char *const parts[] = {"auth.", ".whitelist", ".ipwhitelist", ".ipallowlist"};

	if (fnmatch(PREFIX "*.middlewares", key, FNM_CASEFOLD) == 0)
		return strchr(value, '@') != NULL;
	if (traefik_is_of_middleware(key))
		key = strchrnul(key + strlen(PREFIX "http.middlewares."), '.');
	else if (!begins(key, PREFIX "frontend."))
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		if (strcasestr(key, parts[i]))
			return true;
	return false;
}

static enum router_fault judge_entry(const struct entry *e)
{
	for (const struct key *k = keys; k < keys + ARRAY_SIZE(keys); k++) {
		if (k->section != e->section || fnmatch(k->pattern, e->key, 0) != 0)
			continue;
		if (!k->only)
			return ROUTER_OK;
		if (*k->only == *NEVER || strcasecmp(e->label->value, k->only) != 0)
			return ROUTER_UNSUPPORTED;
		return ROUTER_OK;
	}
	return ROUTER_UNKNOWN;
}

static struct entry take_apart(struct arena *arena, const struct task_label *label)
{
	const char *rest = label->key + strlen(PREFIX);
	struct entry e = {.label = label, .name = ""};
	size_t i = 0;
	char *key;

	while (!begins(rest, sections[i].prefix))
		i++;
	e.section = sections[i].section;
	rest += strlen(sections[i].prefix);
	if (sections[i].has_name) {
		e.name = arena_strndup(arena, rest, strcspn(rest, "."));
		rest += strlen(e.name);
		rest += *rest == '.';
	}
	e.key = key = arena_strdup(arena, rest);
	for (; *key; key++)
		*key = (char)tolower((unsigned char)*key);
	e.fault = judge_entry(&e);
	if ((sections[i].has_name && !*e.name) || strncmp(label->key, PREFIX, strlen(PREFIX)) != 0)
		e.fault = ROUTER_UNKNOWN;
	return e;
}

/* Returns whether Traefik 2 and 3 read the label. A password or a list of networks for Traefik 1 counts, too, because that
 * version may be the one that runs. */
static bool is_read(const struct reading *g, const struct entry *e)
{
	static const char *const beginnings[] = {
		"http", "tcp", "udp", "tls.stores.default", "enable"};
	const char *rest = e->label->key + strlen(PREFIX);

	for (size_t i = 0; i < ARRAY_SIZE(beginnings); i++)
		if (begins(rest, beginnings[i]))
			return true;
	return (begins(rest, g->in->provider) && rest[strlen(g->in->provider)] == '.') ||
	       strcasestr(rest, "frontend.auth.") || strcasestr(rest, "frontend.whitelist");
}

static bool is_of(const struct entry *e, enum section section, const char *name)
{
	return e->section == section && strcasecmp(e->name, name) == 0;
}

/* Returns the first label with this section, name and key, or NULL if there is none. */
static const struct entry *find(
	const struct reading *g, enum section section, const char *name, const char *key)
{
	FOR_ENTRIES (e, g)
		if (is_of(e, section, name) && strcmp(e->key, key) == 0)
			return e;
	return NULL;
}

/* Returns the label's value, or "" if `e` is NULL. Traefik treats a missing label like an empty one. */
static const char *value_of(const struct entry *e)
{
	return e ? e->label->value : "";
}

/* ---- what a router refers to ---- */

void traefik_refuse(struct router *r, enum router_fault fault, const char *label, const char *about)
{
	if (r->fault || !fault)
		return;
	r->fault = fault;
	r->label = str_or(label, "");
	r->about = about;
}

static void take_faults(
	const struct reading *g, struct router *r, enum section section, const char *name)
{
	FOR_ENTRIES (e, g)
		if (is_of(e, section, name))
			traefik_refuse(r, e->fault, e->label->key, "");
}

/* Returns the next name of the comma-separated *list, or NULL at its end. It strips surrounding spaces, and a suffix
 * like "@docker" if that names the provider of these labels. */
static const char *next_name(const struct reading *g, char **list)
{
	char *name = strsep(list, ","), *provider;
	size_t n;

	if (!name)
		return NULL;
	name += strspn(name, " \t\r\n");
	for (n = strlen(name); n && isspace((unsigned char)name[n - 1]);)
		name[--n] = '\0';
	provider = strchr(name, '@');
	if (provider && strcmp(provider + 1, g->in->provider) == 0)
		*provider = '\0';
	return *name ? name : "?";
}

static char *list_of(const struct reading *g, struct router *r, const struct entry *e)
{
	size_t n = 0;

	for (const char *c = value_of(e); *c; c++)
		n += *c == ',';
	if (n >= NAMES_MAX)
		traefik_refuse(r, ROUTER_TOO_LARGE, e->label->key, "32 names");
	return *value_of(e) && n < NAMES_MAX ? arena_strdup(g->arena, value_of(e)) : NULL;
}

static const char *add_name(const struct reading *g, const char *list, const char *name)
{
	return arena_printf(g->arena, "%s%s%.200s", list, *list ? "," : "", name);
}

static bool is_defined(const struct reading *g, enum section section, const char *name)
{
	bool found = false;

	FOR_ENTRIES (e, g) {
		if (is_of(e, section, name) && strcmp(e->name, name) != 0)
			return false;
		found |= is_of(e, section, name);
	}
	return found;
}

/* Returns whether the middleware `name` restricts access, itself or through a chain of other middlewares. Marks the
 * labels of all these middlewares as used. */
static bool restricts(const struct reading *g, const char *name)
{
	bool found = false;

	FOR_ENTRIES (e, g) {
		char *list = NULL;

		if (!is_of(e, MIDDLEWARE, name))
			continue;
		if (!e->used && strcmp(e->key, "chain.middlewares") == 0)
			list = arena_strndup(
				g->arena, value_of(e), strnlen(value_of(e), CHAIN_BYTES_MAX));
		e->used = true;
		e->restricts |= traefik_restricts(e->label->key, "");
		for (const char *link; (link = next_name(g, &list));)
			e->restricts |= restricts(g, link);
		found |= e->restricts;
	}
	return found;
}

/* Those that only redirect to HTTPS, or that vipd does without, are settled here. The pool looks the others up.
 * Rare: a pool's node with 0.11.0 leaves a router out whose redirect follows an ignored middleware that changes the URL. */
static void take_middleware(const struct reading *g, struct traefik_router *t, const char *label,
	const char *name, bool *changes_url)
{
	const struct middleware m =
		middleware_read(g->arena, json_object_object_get(g->definitions, name));
	enum middleware_kind kind = m.flaw.fault ? MIDDLEWARE_UNKNOWN : m.kind;
	struct router *r = &t->router;

	if (restricts(g, name))
		traefik_refuse(r, ROUTER_RESTRICTS, label, name);
	*changes_url |= kind >= MIDDLEWARE_CHAIN;
	if (kind == MIDDLEWARE_TO_HTTPS && !*changes_url)
		r->redirects = true;
	else if (kind != MIDDLEWARE_IDLE)
		r->middlewares = add_name(g, r->middlewares, name);
}

/* Returns the name of the Traefik service that the labels define, or NULL if they define none. If they define
 * several, the router `r` is refused. */
static const char *find_only_service(const struct reading *g, struct router *r)
{
	const char *name = NULL;

	FOR_ENTRIES (e, g) {
		if (e->section == SERVICE && name && !is_of(e, SERVICE, name))
			traefik_refuse(r, ROUTER_SERVICES,
				arena_printf(g->arena, PREFIX "http.routers.%s.service", r->name),
				"");
		if (e->section == SERVICE)
			name = e->name;
	}
	return name;
}

static void take_port(struct traefik_router *t, const struct entry *e, const char *value)
{
	if (!t->port && *value_of(e)) {
		t->port = str_or(value, value_of(e));
		t->port_label = e->label->key;
	}
}

/* Traefik's own service that answers nothing is for routers that redirect. Their rules run in a backend of HAProxy, so
 * such a router borrows a port. Whatever is not redirected must not get there. */
static bool take_no_service(const struct reading *g, struct traefik_router *t, const char *name)
{
	if (!str_equal(name, ROUTER_NO_SERVICE) || !*t->router.middlewares)
		return false;
	t->router.is_recent = true;
	t->router.middlewares = add_name(g, t->router.middlewares, ROUTER_NO_SERVICE);
	FOR_ENTRIES (e, g)
		if (e->section == SERVICE && strcmp(e->key, SERVER "port") == 0)
			take_port(t, e, NULL);
	return true;
}

static void take_service(const struct reading *g, struct traefik_router *t)
{
	struct router *r = &t->router, unused = {.name = ""};
	const struct entry *said = find(g, ROUTER, r->name, "service");
	char *list = *value_of(said) ? arena_strdup(g->arena, value_of(said)) : NULL;
	const char *name = list ? next_name(g, &list) : find_only_service(g, r);

	if (!list && take_no_service(g, t, name))
		return;
	if (*value_of(said) && (list || !is_defined(g, SERVICE, name)) &&
		(find_only_service(g, &unused) || strcmp(name, str_or(g->in->service, "")) != 0))
		traefik_refuse(r, ROUTER_SERVICE, said->label->key, name);
	if (!name)
		return;
	take_faults(g, r, SERVICE, name);
	take_port(t, find(g, SERVICE, name, SERVER "port"), NULL);
}

/* ---- a router ---- */

static void take_priority(struct router *r, const struct entry *e, const char *rule)
{
	char *end;

	errno = 0;
	r->priority = strtoll(value_of(e), &end, 10);
	if (*end || errno) {
		traefik_refuse(r, ROUTER_VALUE, e->label->key, "a number");
		r->priority = INT64_MAX;
	}
	if (!r->priority)
		r->priority = (int64_t)strlen(rule);
}

/* Returns whether the router `name` has TLS. Any label "tls" or "tls.*" turns TLS on, unless "tls" itself has a
 * value other than "true". */
static bool has_tls(const struct reading *g, const char *name)
{
	const char *value = value_of(find(g, ROUTER, name, "tls"));

	FOR_ENTRIES (e, g)
		if (is_of(e, ROUTER, name) && begins(e->key, "tls"))
			return !*value || strcasecmp(value, "true") == 0;
	return false;
}

static struct traefik_rule take_rule(
	const struct reading *g, struct router *r, enum section section, const char *name)
{
	const struct entry *e = find(g, section, name, "rule");
	const char *text = value_of(e);
	struct traefik_rule rule;

	take_priority(r, find(g, section, name, "priority"), text);
	if (!*text) {
		traefik_refuse(r, ROUTER_NO_RULE, NULL, "");
		return (struct traefik_rule){0};
	}
	/* If the router has conflicting rule labels, it is unknown which one Traefik follows. So the rule counts as
	 * unreadable, with the highest priority, so that no other router serves what it may restrict. */
	FOR_ENTRIES (other, g)
		if (is_of(other, section, name) && strcmp(other->key, "rule") == 0 &&
			other->fault) {
			r->priority = INT64_MAX;
			text = "";
		}
	rule = section == ROUTER ? traefik_rule_read(g->arena, text)
				 : traefik_rule_read_old(g->arena, text);
	/* A conditional router gets its fault last, in read_routers(), because any other fault closes its routes. */
	if (rule.inexact && !rule.is_conditional)
		traefik_refuse(r, ROUTER_RULE, e->label->key, rule.inexact);
	if (!rule.inexact && rule.lacks_host && g->in->needs_hosts)
		traefik_refuse(r, ROUTER_RULE, e->label->key, "a path without a Host");
	r->is_recent |= rule.is_recent;
	return rule;
}

static struct traefik_rule read_router(
	const struct reading *g, struct traefik_router *t, const struct entry *first)
{
	struct router *r = &t->router;
	const struct entry *with = find(g, first->section, first->name, "middlewares");
	const struct entry *index = find(g, TOP, "", "portindex");
	struct traefik_rule rule;
	bool changes_url = false;
	const char *name;

	*r = ROUTER_NAMED(first->section == FRONTEND ? ROUTER_OF_VERSION_1 : first->name);
	if (first->section == NOT_HTTP) {
		traefik_refuse(r, ROUTER_NOT_HTTP, first->label->key, "");
		return (struct traefik_rule){0};
	}
	take_faults(g, r, first->section, first->name);
	rule = take_rule(g, r, first->section, first->name);
	for (char *list = list_of(g, r, find(g, first->section, first->name, "entrypoints"));
		(name = next_name(g, &list));)
		r->entry_points = add_name(g, r->entry_points, name);
	for (char *list = list_of(g, r, with); (name = next_name(g, &list));)
		take_middleware(g, t, with->label->key, name, &changes_url);
	r->redirects |= first->section == FRONTEND && find(g, FRONTEND, "", "redirect.entrypoint");
	t->has_priority = *value_of(find(g, first->section, first->name, "priority"));
	r->tls = has_tls(g, first->name);
	if (first->section == ROUTER && !router_only_redirects(r))
		take_service(g, t);
	t->is_port_outdated = first->section == ROUTER && !t->port;
	take_port(t, find(g, TOP, "", "port"), NULL);
	take_port(t, index, arena_printf(g->arena, "index:%s", value_of(index)));
	return rule;
}

/* ---- all routers ---- */

static bool spoils_all(const struct entry *e)
{
	return e->fault &&
	       (e->fault == ROUTER_UNKNOWN || e->section == TOP || e->section == FRONTEND);
}

/* Refuses the router for faults outside its own labels: a mix of Traefik 1 with later versions, an unknown or faulty
 * global label, or a restricting middleware that no router uses. */
static void take_common_faults(const struct reading *g, struct router *r, bool has_versions)
{
	if (has_versions && strcmp(r->name, ROUTER_OF_VERSION_1) == 0) {
		r->fault = ROUTER_OK;
		traefik_refuse(r, ROUTER_OUTDATED, NULL, "");
	}
	FOR_ENTRIES (e, g) {
		if (has_versions && !is_read(g, e))
			r->is_recent |= e->fault != ROUTER_OK;
		else if (spoils_all(e))
			traefik_refuse(r, e->fault, e->label->key, "true or false");
		if (e->section == MIDDLEWARE && !e->used && traefik_restricts(e->label->key, ""))
			traefik_refuse(r, ROUTER_UNUSED_GUARD, e->label->key, "");
	}
}

static bool add_route(
	struct arena *arena, struct router *r, const char *host, const char *path, size_t *left)
{
	size_t n = strlen(host) + strlen(path) + 1;

	if (n > *left || r->n_routes == TRAEFIK_ROUTES_MAX)
		return false;
	*left -= n;
	r->routes[r->n_routes++] = arena_printf(arena, "%s%s", host, path);
	return true;
}

static bool add_routes(struct arena *arena, struct router *r, const char *host,
	const struct traefik_route *t, size_t *left)
{
	return add_route(arena, r, host, t->path, left) &&
	       (!t->is_exact || r->fault ||
		       add_route(arena, r, host,
			       arena_printf(arena, "%s%s", t->path, ROUTER_PATH_END), left));
}

/* Sets the router's routes from its rule. A host pattern also gets a route for each matching name in `hosts`, which has
 * the hosts of all rules. If vipd could not read a part of the rule (`is_vague`), the pattern itself gets no route: the
 * routes of such a router are blocked, and "*" would block all sites. That is needed only if another router serves all
 * hosts. Returns false if the routes are too many, or exceed the byte budget *left. */
static bool set_routes(struct arena *arena, struct router *r, const struct traefik_rule *rule,
	const struct strset *hosts, bool serves_all, size_t *left)
{
	bool fits = true;

	r->routes = arena_array(arena, TRAEFIK_ROUTES_MAX, sizeof(*r->routes));
	for (const struct traefik_route *t = rule->routes; t && t < rule->routes + rule->n && fits;
		t++) {
		if (*t->host != '*' || !rule->is_vague ||
			(serves_all && (r->fault != ROUTER_CONDITION || *r->middlewares)))
			fits = add_routes(arena, r, t->host, t, left);
		for (size_t k = 0; *t->host == '*' && k < hosts->n && fits; k++)
			if (*hosts->strings[k] != '*' &&
				traefik_host_fits(t->host, hosts->strings[k]))
				fits = add_routes(arena, r, hosts->strings[k], t, left);
	}
	return fits;
}

static void refuse_all(struct traefik_routers *all, const char *label, const char *limit)
{
	for (size_t i = 0; i < all->n; i++)
		traefik_refuse(&all->list[i].router, ROUTER_TOO_LARGE, label, limit);
}

static bool begins_router(const struct reading *g, const struct entry *e)
{
	if (e->section == FRONTEND)
		return e == find(g, FRONTEND, "", "rule");
	for (const struct entry *before = g->entries; before < e; before++)
		if (is_of(before, e->section, e->name))
			return false;
	return (e->section == ROUTER || e->section == NOT_HTTP) && *e->name;
}

static struct traefik_routers read_routers(const struct reading *g)
{
	struct traefik_routers all = {
		.list = arena_array(g->arena, ROUTERS_MAX, sizeof(*all.list))};
	struct traefik_rule rules[ROUTERS_MAX];
	bool is_new = false, fits = true, serves_all = false;
	size_t left = ROUTES_BYTES_MAX;
	struct strset hosts;

	strset_init(&hosts, g->arena);
	FOR_ENTRIES (e, g) {
		if (!begins_router(g, e))
			continue;
		if (all.n == ROUTERS_MAX) {
			refuse_all(&all, e->label->key, "32 routers");
			break;
		}
		is_new |= e->section == ROUTER;
		rules[all.n] = read_router(g, &all.list[all.n], e);
		for (size_t k = 0; k < rules[all.n].n; k++)
			(void)strset_number(&hosts, rules[all.n].routes[k].host);
		serves_all |= rules[all.n].lacks_host && !all.list[all.n].router.fault &&
			      !rules[all.n].inexact;
		all.n++;
	}
	for (size_t i = 0; i < all.n; i++) {
		take_common_faults(g, &all.list[i].router, is_new);
		if (rules[i].is_conditional)
			traefik_refuse(
				&all.list[i].router, ROUTER_CONDITION, NULL, rules[i].inexact);
		fits &= set_routes(
			g->arena, &all.list[i].router, &rules[i], &hosts, serves_all, &left);
	}
	if (!fits)
		refuse_all(&all, NULL, "100 hosts and paths, and 4,000 bytes for all routers");
	strset_done(&hosts);
	return all;
}

/* ---- middlewares ---- */

/* Nodes exchange ASCII, so any other byte becomes a control character, which no definition may have. */
static const char *as_ascii(const struct reading *g, const char *text)
{
	char *copy = arena_strndup(g->arena, text, strnlen(text, DEFINITIONS_BYTES_MAX));

	for (char *c = copy; *c; c++)
		*c = (unsigned char)*c > '~' ? '\1' : *c;
	return copy;
}

static void put_text(const struct reading *g, json_object *to, const char *key, const char *value)
{
	json_object_object_add(to, as_ascii(g, key), json_object_new_string(as_ascii(g, value)));
}

static void add_to_definition(const struct reading *g, json_object *to, const struct entry *e)
{
	const char *value = value_of(e), *link;

	if (!middleware_kind_of(e->key)) {
		put_text(g, to, arena_strndup(g->arena, e->key, strcspn(e->key, ".")), "");
		return;
	}
	if (middleware_kind_of(e->key) == MIDDLEWARE_CHAIN) {
		char *list = *value ? (char *)as_ascii(g, value) : NULL;

		/* One more than the limit is enough to be refused. */
		value = "";
		for (size_t n = 0; n <= NAMES_MAX && (link = next_name(g, &list)); n++)
			value = add_name(g, value, link);
	}
	put_text(g, to, e->key, value);
}

static json_object *read_definitions(const struct reading *g)
{
	json_object *all = json_object_new_object();

	FOR_ENTRIES (e, g) {
		const char *name = as_ascii(g, e->name);

		if (e->section != MIDDLEWARE)
			continue;
		if (!json_object_object_get(all, name))
			json_object_object_add(all, name, json_object_new_object());
		if (e->fault || !is_defined(g, MIDDLEWARE, e->name))
			put_text(g, json_object_object_get(all, name), DEFINITION_SPOILT,
				e->label->key);
		else
			add_to_definition(g, json_object_object_get(all, name), e);
	}
	return all;
}

/* Leaves only the names of the middlewares, with the reason. */
static void spoil_definitions(const struct reading *g, const char *key, const char *value)
{
	json_object_object_foreach(g->definitions, name, labels)
	{
		json_object *spoilt = json_object_new_object();

		put_text(g, spoilt, key, value);
		json_object_object_add(g->definitions, name, spoilt);
	}
}

static const char *write_definitions(const struct reading *g, bool has_more_labels)
{
	static constexpr int flags = JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE;
	AUTO_JSON json_object *line = json_object_new_object();
	const struct entry *spoiler = NULL;

	if (!json_object_object_length(g->definitions) && !g->uses_middlewares)
		return NULL;
	if (g->in->service)
		put_text(g, line, "service", g->in->service);
	json_object_object_add(line, "middlewares", json_object_get(g->definitions));
	FOR_ENTRIES (e, g)
		spoiler = !spoiler && spoils_all(e) && is_read(g, e) ? e : spoiler;
	if (spoiler)
		spoil_definitions(g, DEFINITION_SPOILT, spoiler->label->key);
	if (has_more_labels ||
		strlen(json_object_to_json_string_ext(line, flags)) > DEFINITIONS_BYTES_MAX)
		spoil_definitions(
			g, DEFINITION_TOO_LARGE, "500 labels, and 8,000 bytes of middlewares");
	return arena_strdup(g->arena, json_object_to_json_string_ext(line, flags));
}

struct traefik_routers traefik_read(struct arena *arena, const struct traefik_input *in)
{
	struct reading g = {.arena = arena, .in = in};
	const struct task_label *beyond = NULL;
	struct traefik_routers all;
	bool defines = false;

	for (size_t i = 0; i < in->n_labels; i++) {
		const struct task_label *l = &in->labels[i];

		if (strcasecmp(l->key, PREFIX "enable") == 0 && middleware_truth(l->value) == 0)
			return (struct traefik_routers){0};
		defines |= traefik_is_of_router(l->key) || traefik_is_of_middleware(l->key);
	}
	if (!defines)
		return (struct traefik_routers){0};
	g.entries = arena_array(
		arena, in->n_labels < LABELS_MAX ? in->n_labels : LABELS_MAX, sizeof(*g.entries));
	for (const struct task_label *l = in->labels; l < in->labels + in->n_labels && !beyond; l++)
		if (traefik_is_label(l->key) && g.n == LABELS_MAX)
			beyond = l;
		else if (traefik_is_label(l->key))
			g.entries[g.n++] = take_apart(arena, l);
	FOR_ENTRIES (e, &g) {
		if (!e->fault &&
			strcmp(value_of(e), value_of(find(&g, e->section, e->name, e->key))) != 0)
			e->fault = ROUTER_TWICE;
		if (e->section == TOP && strcmp(e->key, "enable") == 0 &&
			middleware_truth(value_of(e)) < 0)
			e->fault = ROUTER_VALUE;
	}
	g.definitions = read_definitions(&g);
	all = read_routers(&g);
	for (size_t i = 0; i < all.n; i++)
		g.uses_middlewares |= *all.list[i].router.middlewares != '\0';
	if (beyond)
		refuse_all(&all, beyond->key, "500 labels");
	all.middlewares = write_definitions(&g, beyond);
	json_object_put(g.definitions);
	return all;
}

bool traefik_needs_port(const struct router *r)
{
	return !r->fault && !router_only_redirects(r);
}

bool traefik_has_pages(const struct router *r)
{
	return r->fault != ROUTER_NOT_HTTP && r->fault != ROUTER_NO_RULE;
}

bool traefik_has_routes(const struct traefik_routers *routers)
{
	for (size_t i = 0; i < routers->n; i++)
		if (traefik_has_pages(&routers->list[i].router))
			return true;
	return false;
}
