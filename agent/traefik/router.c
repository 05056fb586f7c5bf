/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/traefik/router.h"

#include <inttypes.h>

#include "agent/base/arena.h"
#include "agent/base/util.h"

/* A name or value in a router's serialized form has at most this many bytes. A longer one is cut and gets a "?", so
 * that it matches no valid name. */
#define WORD_MAX 200

#define BOTH (ROUTER_HTTP | ROUTER_HTTPS)
#define ON_TRAEFIK "or leave this router to Traefik"
#define IGNORE "add it to the pool's traefikIgnoredMiddlewares"
#define PORT_LABEL "traefik.http.services.NAME.loadbalancer.server.port"

static const struct {
	const char *word;
	/* This text follows "this label" in the message. "%s" stands for the name or value that is wrong. */
	const char *why;
	const char *fix;
} faults[_ROUTER_FAULT_N] = {
	[ROUTER_OK] = {"", "", ""},
	[ROUTER_RULE] = {"rule", "has %s, which vipd cannot follow",
		"use only Host, Path and PathPrefix, with && and ||, " ON_TRAEFIK},
	[ROUTER_CONDITION] = {"condition", "has %s, which vipd cannot follow",
		"give these clients a host name or a path of their own, " ON_TRAEFIK},
	[ROUTER_NO_RULE] = {"no-rule", "is missing",
		"add a rule such as Host(`shop.example.com`); vipd has no default rule"},
	[ROUTER_UNKNOWN] = {"unknown", "is not known to vipd, and may restrict access",
		"correct its spelling, or remove it"},
	[ROUTER_UNSUPPORTED] = {"unsupported",
		"restricts access or changes where requests go, and vipd cannot do that",
		"remove the label, " ON_TRAEFIK},
	[ROUTER_VALUE] = {"value", "has a value that is not %s", "correct the value"},
	[ROUTER_TWICE] = {"twice", "is there twice, with different values", "remove one of them"},
	[ROUTER_RESTRICTS] = {"restricts",
		"names %s, which restricts access, and vipd cannot do that",
		"serve it by a pool's own backend with auth or allow, " ON_TRAEFIK},
	[ROUTER_UNUSED_GUARD] = {"unused",
		"restricts access, and none of these routers uses it, so an entry point may",
		"define the middleware elsewhere if it is not for these routers"},
	[ROUTER_SERVICE] = {"service", "names %s, which these labels do not define",
		"define the service beside the router, with " PORT_LABEL},
	[ROUTER_SERVICES] = {"services", "is missing, and the labels define several services",
		"name one of them in this label"},
	[ROUTER_NOT_HTTP] = {"not-http", "is for TCP or UDP, and vipd reads only routers for HTTP",
		"give the port a VIP, and publish that with vipctl expose"},
	[ROUTER_OUTDATED] = {"outdated", "is of Traefik 1, and there are labels of a later version",
		"remove the old labels, and name the port in " PORT_LABEL},
	[ROUTER_TOO_LARGE] = {"large", "is beyond the limit of %s", "use fewer or shorter labels"},
	[ROUTER_NEWER] = {"newer", "needs a newer vipd than this node has",
		"upgrade vipd on the nodes of the pool"},
	[ROUTER_NO_PORT] = {"no-port", "leads to port %s, which is not the service's",
		"correct the port, or move the router to the service that has it"},
	[ROUTER_WHICH_PORT] = {"which-port",
		"names no port, and it is not clear which one is meant",
		"name the port in " PORT_LABEL},
	[ROUTER_NOT_PUBLISHED] = {"not-published",
		"leads to TCP port %s, which the container does not publish",
		"name the port as the container knows it, and publish it with -p or `ports`"},
	[ROUTER_PORT_ADDRESS] = {"address", "leads to a port that is open only at %s",
		"open the port at all addresses, or at vipd's node_address"},
	[ROUTER_UNUSABLE] = {"unusable", "is of a service that has a wrong label of vipd",
		"correct that label; vipctl doctor names it"},
	[ROUTER_ENTRY_POINT] = {"entry-point", "names %s, which may not be public",
		"if it is public, add it to the pool's traefikEntryPoints"},
	[ROUTER_TLS_ON_PLAIN] = {"tls",
		"names only %s, which is for plain HTTP, but the router has tls",
		"add the entry point websecure, or remove the router's labels for tls"},
	[ROUTER_MIDDLEWARE] = {"middleware",
		"names %s, which may restrict access or change requests, and vipd does not run it",
		"if the pages are safe and work without it, " IGNORE},
	[ROUTER_NO_HTTPS] = {"no-https", "allows only HTTPS, and the pool has no frontend for that",
		"give the pool a frontend with the protocol HTTPS, or trustedProxies"},
	[ROUTER_REDIRECTS_AWAY] = {"redirects-away",
		"redirects to HTTPS, and the pool has no frontend for that; only requests with "
		"X-Forwarded-Proto: https are served",
		"give the pool a frontend with the protocol HTTPS, or trustedProxies"},
	[ROUTER_UNDEFINED] = {"undefined",
		"names %s, which may restrict access; no running service defines it by labels",
		"start the service that defines it, or define it by this one's labels, without "
		"@file. If the pages are "
		"safe without it, " IGNORE},
	[ROUTER_DISPUTED] = {"disputed", "is defined by several services in different ways",
		"give these middlewares different names"},
	[ROUTER_EXPRESSION] = {"expression", "has %s",
		"begin the expression with ^, and write [^/]+ for a part of the URL"},
	[ROUTER_DEFAULT_BACKEND] = {"default-backend",
		"names no host, and the pool's defaultBackend already gets all other host names",
		"add Host(`NAME`) to the rule, or remove the defaultBackend"},
	[ROUTER_WAITS] = {"waits",
		"waits for an update of the pool, because vipd 0.11.0 has left the router out",
		"if everybody may see its pages: vipctl pool show POOL | vipctl pool update -"},
};

/* ---- lists of names ---- */

/* Points *ret_name to the first name of the comma-separated *list, and advances *list. Returns the name's length, or
 * -1 at the end of the list. */
static int next_name(const char **list, const char **ret_name)
{
	size_t n = strcspn(*list, ",");

	if (!**list)
		return -1;
	*ret_name = *list;
	*list += n + ((*list)[n] == ',');
	return (int)n;
}

static bool has_name(const char *list, const char *name, int n)
{
	const char *other;

	for (int n_other; (n_other = next_name(&list, &other)) >= 0;)
		if (n_other == n && memcmp(other, name, (size_t)n) == 0)
			return true;
	return false;
}

/* Returns whether a load balancer's policy lists the Traefik middleware `name`, of length `n`, as safe to ignore. The
 * policy may write it with the suffix of a label provider, as in "gzip@docker". */
static bool is_ignored(const struct router_policy *policy, const char *name, int n)
{
	static const char providers[] = "docker,nomad,consulcatalog,marathon";
	const char *list = policy->middlewares, *other;

	for (int n_other; (n_other = next_name(&list, &other)) >= 0;)
		if (n_other >= n && memcmp(other, name, (size_t)n) == 0 &&
			(n_other == n || (other[n] == '@' && has_name(providers, other + n + 1,
								     n_other - n - 1))))
			return true;
	return false;
}

bool router_pool_has_host(const struct router_policy *policy, const char *host)
{
	AUTO_FREE char *wild = xasprintf("*%s", strchrnul(host, '.'));

	return policy->hosts && (has_name(policy->hosts, host, (int)strlen(host)) ||
					has_name(policy->hosts, wild, (int)strlen(wild)));
}

bool router_ignores(const struct router_policy *policy, const char *middleware)
{
	return is_ignored(policy, middleware, (int)strlen(middleware));
}

/* Returns a Traefik router's first middleware that `policy` does not list as safe to ignore, or NULL if there is none.
 * The result points into a list, so the name ends at the next comma. */
static const char *find_middleware(const struct router *r, const struct router_policy *policy)
{
	const char *list = r->middlewares, *name;

	for (int n; (n = next_name(&list, &name)) >= 0;)
		if (!is_ignored(policy, name, n))
			return name;
	return NULL;
}

/* ---- a pool's verdict ---- */

static unsigned int schemes_of(const struct router *r, const struct router_policy *policy)
{
	const char *list = r->entry_points, *name;
	unsigned int schemes = *list ? 0 : BOTH;

	for (int n; (n = next_name(&list, &name)) >= 0;)
		if (has_name(policy->entry_points, name, n))
			schemes |= BOTH;
		else if (has_name("web,http", name, n))
			schemes |= policy->is_behind_tls && !router_only_redirects(r) ? BOTH
										      : ROUTER_HTTP;
		else if (has_name("websecure,https", name, n) ||
			 (!policy->waits &&
				 has_name("web-secure,web-secured,web_secure,web-tls", name, n)))
			schemes |= ROUTER_HTTPS;
	return schemes;
}

/* Such a fault concerns only one task or container; another replica may still serve the router. */
static bool is_of_port(enum router_fault fault)
{
	return fault >= ROUTER_NO_PORT && fault < ROUTER_ENTRY_POINT;
}

/* Returns the router's verdict, with `fault` in place of its own. */
static struct router_verdict judge(
	const struct router *r, enum router_fault fault, const struct router_policy *policy)
{
	unsigned int reached = schemes_of(r, policy);
	bool lacks_port = is_of_port(fault);
	bool is_faulty = fault && !lacks_port, is_guarded = is_faulty || find_middleware(r, policy);
	/* An entry point with an unknown name may be public. So a router there that may restrict access still claims
	 * its routes for HTTP and HTTPS, and a more general router cannot serve them unprotected. */
	unsigned int schemes = !reached && is_guarded ? BOTH : reached;
	struct router_verdict v = {r->tls ? schemes & ROUTER_HTTPS : schemes, fault,
		!reached || (lacks_port && !is_guarded)};

	/* Traefik gives requests without the condition to the other routers, so this one protects nothing. But a router
	 * for HTTPS alone may, if the entry point redirects all HTTP. So that one counts where no other has HTTPS. */
	if (fault == ROUTER_CONDITION && !find_middleware(r, policy))
		return (struct router_verdict){
			reached && v.schemes == ROUTER_HTTPS ? ROUTER_HTTPS : 0, fault, true, true};
	if (is_faulty)
		return v;
	if (!reached || !v.schemes)
		v.fault = reached ? ROUTER_TLS_ON_PLAIN : ROUTER_ENTRY_POINT;
	else if (is_guarded)
		v.fault = ROUTER_MIDDLEWARE;
	else if (!v.fault && v.schemes == ROUTER_HTTPS && !policy->has_https)
		v.fault = ROUTER_NO_HTTPS;
	else if (!v.fault && r->redirects && !policy->has_https && !policy->takes_proxy_protocol)
		v.fault = ROUTER_REDIRECTS_AWAY;
	return v;
}

static bool is_for_all_hosts(const struct router *r)
{
	for (size_t i = 0; i < r->n_routes; i++)
		if (str_starts_with(r->routes[i], ROUTER_ALL_HOSTS "/"))
			return true;
	return false;
}

struct router_verdict router_judge(const struct router *r, const struct router_policy *policy)
{
	struct router_verdict v = judge(r, r->fault, policy), waiting;
	struct router_policy updated = *policy;

	if (router_is_open(v) && policy->has_default_backend && is_for_all_hosts(r) &&
		!router_only_redirects(r))
		v = judge(r, ROUTER_DEFAULT_BACKEND, policy);
	updated.waits = ROUTERS_NONE_WAIT;
	if (policy->waits && !router_is_open(v) && router_is_open(router_judge(r, &updated)))
		v.fault = ROUTER_WAITS;
	if (policy->waits != ROUTERS_ALL_WAIT && !(policy->waits && r->is_recent))
		return v;
	/* It closes what it has closed in 0.11.0. */
	waiting = judge(r, ROUTER_WAITS, policy);
	waiting.fault = router_is_open(v) ? ROUTER_WAITS : v.fault;
	return waiting;
}

void router_settle(struct arena *arena, struct router *r, const struct router_policy *policy)
{
	const char **all = r->routes;
	size_t n = r->n_routes;
	bool is_open;

	/* Traefik ignores the old router. */
	if (r->fault == ROUTER_OUTDATED && strcmp(r->name, ROUTER_OF_VERSION_1) == 0 &&
		!policy->waits)
		*r = ROUTER_NAMED(r->name);
	if (!r->is_recent)
		return;
	/* Only another service's labels have shown that it needs no port. */
	if (is_of_port(r->fault) && router_only_redirects(r))
		r->fault = ROUTER_OK;
	is_open = router_is_open(router_judge(r, policy));
	r->routes = arena_array(arena, n, sizeof(*all));
	r->n_routes = 0;
	for (size_t i = 0; i < n; i++)
		if (is_open ? i + 1 == n || !str_ends_with(all[i + 1], ROUTER_PATH_END)
			    : !str_ends_with(all[i], ROUTER_PATH_END))
			r->routes[r->n_routes++] = all[i];
}

bool router_is_public(const struct router *r)
{
	return !r->is_recent && router_judge(r, &ROUTER_POLICY_DEFAULT).fault == ROUTER_OK;
}

bool router_only_redirects(const struct router *r)
{
	return r->redirects && !r->tls &&
	       (strcmp(r->entry_points, "web") == 0 || strcmp(r->entry_points, "http") == 0);
}

/* ---- messages for people ---- */

static const char *label_of(struct arena *arena, const struct router *r, const char *key)
{
	if (strcmp(r->name, ROUTER_OF_VERSION_1) == 0)
		return arena_printf(arena, "traefik.frontend.%s", key);
	return arena_printf(arena, "traefik.http.routers.%s.%s", r->name, key);
}

static const char *printable(struct arena *arena, const char *text)
{
	char *copy = arena_printf(arena, "%.*s", WORD_MAX, text);

	for (char *c = copy; *c; c++)
		*c = *c < ' ' || *c > '~' ? '?' : *c;
	return copy;
}

/* Returns the fault of the verdict, with the label and the name or value that cause it. */
static struct router_flaw find_flaw(struct arena *arena, const struct router *r,
	enum router_fault fault, const struct router_policy *policy)
{
	struct router_flaw f = {fault, r->label, r->about};
	const char *key = "rule";

	if (fault == ROUTER_MIDDLEWARE) {
		const char *name = find_middleware(r, policy);

		f = r->flaw.fault ? r->flaw
				  : (struct router_flaw){fault, "",
					    arena_strndup(arena, name, strcspn(name, ","))};
		key = "middlewares";
	} else if (fault >= ROUTER_ENTRY_POINT) {
		f = (struct router_flaw){fault, "", r->entry_points};
		if (fault == ROUTER_REDIRECTS_AWAY)
			key = "middlewares";
		else if (fault < ROUTER_REDIRECTS_AWAY)
			key = fault == ROUTER_NO_HTTPS && r->tls ? "tls" : "entrypoints";
	}
	f.label = *f.label ? f.label : label_of(arena, r, key);
	return f;
}

static const char *fix_of(struct arena *arena, struct router_flaw f, const char *address)
{
	if (f.fault == ROUTER_NOT_PUBLISHED && address && !strchr(address, ':'))
		return printable(arena,
			arena_printf(arena,
				"add this line to the service in Compose: ports: [\"%s::%s\"]; "
				"or use docker run -p %s::%s",
				address, f.about, address, f.about));
	if (f.fault == ROUTER_PORT_ADDRESS && address && !strchr(address, ':'))
		return printable(
			arena, arena_printf(arena, "in `ports` or -p, write %s in place of %s",
				       address, f.about));
	return faults[f.fault].fix;
}

struct rejection router_explain(struct arena *arena, const struct router *r,
	const struct router_policy *policy, const char *address)
{
	const struct router_verdict v = router_judge(r, policy);
	const struct router_flaw f = find_flaw(arena, r, v.fault, policy);
	const char *why = faults[f.fault].why, *gap = strstr(why, "%s"), *routes = "";
	/* The labels are fine, and visitors fail for a lack that nobody has meant. */
	unsigned int lacking = is_of_port(v.fault) || v.fault == ROUTER_NO_HTTPS ? v.schemes : 0;

	if (gap)
		why = arena_printf(arena, "%.*s%.60s%s", (int)(gap - why), why, f.about, gap + 2);
	for (size_t i = 0; i < r->n_routes; i++)
		routes = arena_printf(arena, "%s%s%s", routes, i ? " " : "", r->routes[i]);
	return (struct rejection){.reason = REJECT_ROUTER,
		.key = printable(arena, f.label),
		.value = r->n_routes || (v.fault != ROUTER_RULE && v.fault != ROUTER_CONDITION)
				 ? routes
				 : ROUTER_ANY_HOST,
		.detail = printable(
			arena, arena_printf(arena, "router %.60s is left out: this label %s",
				       r->name, why)),
		.fix = fix_of(arena, f, address),
		.closes = v.yields ? schemes_of(r, policy) != 0
				   : lacking || (v.schemes && !v.is_weak && !router_is_open(v)),
		.lacking = lacking,
		.waits = v.fault == ROUTER_WAITS};
}

/* ---- the text that nodes exchange ---- */

/* Returns `text` with " key=value" appended, or unchanged if the value is empty. The value comes from a user's
 * labels, so it is truncated, and characters that would break the format are replaced. */
static const char *add_word(
	struct arena *arena, const char *text, const char *key, const char *value)
{
	char *word =
		arena_printf(arena, "%.*s%s", WORD_MAX, value, strlen(value) > WORD_MAX ? "?" : "");

	for (char *c = word; *c; c++)
		if (*c <= ' ' || *c > '~' || *c == '/')
			*c = *c == ' ' ? '~' : '?';
	return *word ? arena_printf(arena, "%s%s%s=%s", text, *text ? " " : "", key, word) : text;
}

const char *router_format(struct arena *arena, const char *text, const struct router *r)
{
	const char *own = add_word(arena, "", "router", r->name);

	own = arena_printf(arena, "%s priority=%" PRId64 "%s%s%s", own, r->priority,
		r->tls ? " tls" : "", r->redirects ? " redirects" : "",
		r->is_recent ? " recent" : "");
	own = add_word(arena, own, "on", r->entry_points);
	own = add_word(arena, own, "with", r->middlewares);
	own = add_word(arena, own, "fault", faults[r->fault].word);
	own = add_word(arena, own, "label", r->label);
	own = add_word(arena, own, "about", r->about);
	for (size_t i = 0; i < r->n_routes; i++)
		own = arena_printf(arena, "%s %s", own, r->routes[i]);
	return arena_printf(arena, "%s%s%s", text, *text ? " " : "", own);
}

static enum router_fault find_fault(const char *word)
{
	for (enum router_fault f = ROUTER_RULE; f < ROUTER_ENTRY_POINT; f++)
		if (strcmp(word, faults[f].word) == 0)
			return f;
	return ROUTER_NEWER;
}

/* Stores one word of a serialized router, a flag or "key=value", in `r`. Returns false if the key is unknown. */
static bool take_word(struct router *r, char *word)
{
	char *value = word;
	const char *key = strsep(&value, "=");

	if (!value) {
		bool *flag = strcmp(key, "tls") == 0         ? &r->tls
			     : strcmp(key, "redirects") == 0 ? &r->redirects
			     : strcmp(key, "recent") == 0    ? &r->is_recent
							     : NULL;

		return flag && (*flag = true);
	}
	if (strcmp(key, "router") == 0)
		r->name = *value ? value : "?";
	else if (strcmp(key, "priority") == 0)
		r->priority = strtoll(value, NULL, 10);
	else if (strcmp(key, "on") == 0)
		r->entry_points = value;
	else if (strcmp(key, "with") == 0)
		r->middlewares = value;
	else if (strcmp(key, "fault") == 0)
		r->fault = find_fault(value);
	else if (strcmp(key, "label") == 0)
		r->label = value;
	else if (strcmp(key, "about") == 0)
		r->about = value;
	else
		return false;
	for (char *c = value; strcmp(key, "about") == 0 && (c = strchr(c, '~'));)
		*c = ' ';
	return true;
}

bool router_next(struct arena *arena, const char **text, struct router *ret)
{
	const char *begin = *text + strspn(*text, " "), *end = strstr(begin, " router=");
	size_t n = end ? (size_t)(end - begin) : strlen(begin), n_words = 1;
	char *words = arena_strndup(arena, begin, n), *save = NULL;
	bool known = true;

	for (size_t i = 0; i < n; i++)
		n_words += words[i] == ' ';
	*ret = ROUTER_NAMED("");
	ret->routes = arena_array(arena, n_words, sizeof(char *));
	for (char *word = strtok_r(words, " ", &save); word; word = strtok_r(NULL, " ", &save))
		if (strchr(word, '/'))
			ret->routes[ret->n_routes++] = word;
		else
			known &= take_word(ret, word);
	if (!known)
		ret->fault = ROUTER_NEWER;
	*text = begin + n;
	return n > 0;
}
