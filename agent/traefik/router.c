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
#define PORT_LABEL "traefik.http.services.NAME.loadbalancer.server.port"

static const struct {
	const char *word;
	/* This text follows "this label" in the message. "%s" stands for the name or value that is wrong. */
	const char *why;
	const char *fix;
} faults[_ROUTER_FAULT_N] = {
	[ROUTER_OK] = {"", "", ""},
	[ROUTER_RULE] = {"rule", "has %s, which vipd cannot follow",
		"use only Host(`NAME`) and PathPrefix(`/PATH`), with && and ||, " ON_TRAEFIK},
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
		"names %s, which restricts access; vipd runs no middleware",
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
	[ROUTER_ENTRY_POINT] = {"entry-point", "names %s, which may not be public",
		"if it is public, add it to the pool's traefikEntryPoints"},
	[ROUTER_TLS_ON_PLAIN] = {"tls",
		"names only %s, which is for plain HTTP, but the router has tls",
		"add the entry point websecure, or remove the router's labels for tls"},
	[ROUTER_MIDDLEWARE] = {"middleware",
		"names %s, which may restrict access or change requests; vipd runs no middleware",
		"look up its kind. Only if it has no password or list of networks, and neither "
		"redirects nor rewrites, add it to the pool's traefikIgnoredMiddlewares"},
	[ROUTER_NO_HTTPS] = {"no-https", "allows only HTTPS, and the pool has no frontend for that",
		"give the pool a frontend with the protocol HTTPS, or trustedProxies"},
	[ROUTER_REDIRECTS_AWAY] = {"redirects-away",
		"redirects to HTTPS, and the pool has no frontend for that; only requests with "
		"X-Forwarded-Proto: https are served",
		"give the pool a frontend with the protocol HTTPS, or trustedProxies"},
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
		else if (has_name("websecure,https", name, n))
			schemes |= ROUTER_HTTPS;
	return schemes;
}

struct router_verdict router_judge(const struct router *r, const struct router_policy *policy)
{
	unsigned int reached = schemes_of(r, policy);
	/* A port fault concerns only one task or container; another replica may still serve the router. */
	bool lacks_port = r->fault >= ROUTER_NO_PORT;
	bool is_faulty = r->fault && !lacks_port,
	     is_guarded = is_faulty || find_middleware(r, policy);
	/* An entry point with an unknown name may be public. So a router there that may restrict access still claims
	 * its routes for HTTP and HTTPS, and a more general router cannot serve them unprotected. */
	unsigned int schemes = !reached && is_guarded ? BOTH : reached;
	struct router_verdict v = {r->tls ? schemes & ROUTER_HTTPS : schemes, r->fault,
		!reached || (lacks_port && !is_guarded)};

	/* Traefik gives requests without the condition to the other routers, so this one protects nothing. But a router
	 * for HTTPS alone may, if the entry point redirects all HTTP. So that one counts where no other has HTTPS. */
	if (r->fault == ROUTER_CONDITION && !find_middleware(r, policy))
		return (struct router_verdict){
			reached && v.schemes == ROUTER_HTTPS ? ROUTER_HTTPS : 0, r->fault, true,
			true};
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

bool router_is_public(const struct router *r)
{
	return router_judge(r, &ROUTER_POLICY_DEFAULT).fault == ROUTER_OK;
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

struct rejection router_explain(
	struct arena *arena, const struct router *r, const struct router_policy *policy)
{
	const struct router_verdict v = router_judge(r, policy);
	enum router_fault fault = v.fault;
	const char *label = r->label, *about = r->about, *why = faults[fault].why;
	const char *gap = strstr(why, "%s"), *routes = "";

	if (fault == ROUTER_MIDDLEWARE) {
		label = label_of(arena, r, "middlewares");
		about = find_middleware(r, policy);
		about = arena_strndup(arena, about, strcspn(about, ","));
	} else if (fault == ROUTER_REDIRECTS_AWAY) {
		label = label_of(arena, r, "middlewares");
	} else if (fault >= ROUTER_ENTRY_POINT) {
		label = label_of(
			arena, r, fault == ROUTER_NO_HTTPS && r->tls ? "tls" : "entrypoints");
		about = r->entry_points;
	} else if (!*label) {
		label = label_of(arena, r, "rule");
	}
	if (gap)
		why = arena_printf(arena, "%.*s%.60s%s", (int)(gap - why), why, about, gap + 2);
	for (size_t i = 0; i < r->n_routes; i++)
		routes = arena_printf(arena, "%s%s%s", routes, i ? " " : "", r->routes[i]);
	return (struct rejection){.reason = REJECT_ROUTER,
		.key = printable(arena, label),
		.value = r->n_routes || (fault != ROUTER_RULE && fault != ROUTER_CONDITION)
				 ? routes
				 : ROUTER_ANY_HOST,
		.detail = printable(
			arena, arena_printf(arena, "router %.60s is left out: this label %s",
				       r->name, why)),
		.fix = faults[fault].fix,
		.closes = v.yields ? schemes_of(r, policy) != 0
				   : v.schemes && !v.is_weak && !router_is_open(v)};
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

	own = arena_printf(arena, "%s priority=%" PRId64 "%s%s", own, r->priority,
		r->tls ? " tls" : "", r->redirects ? " redirects" : "");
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
		r->tls |= strcmp(key, "tls") == 0;
		r->redirects |= strcmp(key, "redirects") == 0;
		return strcmp(key, "tls") == 0 || strcmp(key, "redirects") == 0;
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
	*ret = (struct router){.name = "",
		.entry_points = "",
		.middlewares = "",
		.label = "",
		.about = "",
		.routes = arena_array(arena, n_words, sizeof(char *))};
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
