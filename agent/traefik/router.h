/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A router of Traefik as vipd has read it (traefik.h), and whether a pool may publish it. Nodes tell each other a list of
 * them as words, of which those with a "/" are routes:
 *
 *	router=shop priority=24 tls on=websecure with=gzip@file shop.example.com/ www.example.com/
 *	router=admin priority=48 fault=restricts label=traefik.http.routers.admin.middlewares about=staff shop.example.com/admin
 *
 * A router that a pool may not publish is "left out". That also happens if it has a word that only a later release
 * knows. The word "recent" marks a router that 0.11.0 has left out, and so its nodes still do. Pure.
 *
 * A pool is one of vipd's HAProxy load balancers. It publishes a router by serving its routes to outside clients.
 */
#include <stdbool.h>
#include <stdint.h>

#include "agent/table/reject.h"

/* The labels of Traefik 1 give their router no name, so vipd uses this one. */
#define ROUTER_OF_VERSION_1 "(frontend)"

/* Traefik's service that only answers with the status 418. A router that names it has this as its last middleware. */
#define ROUTER_NO_SERVICE "noop@internal"
/* The host of a route that is for all names. */
#define ROUTER_ALL_HOSTS "*"
/* A route for exactly one path ends with this, and so does each request's path when it is looked up. No path has two
 * slashes in a row then. Before such a route stands the same one without this ending, which counts instead if the router
 * is left out (router_settle()). */
#define ROUTER_PATH_END "%//"

/* Why a router is left out. */
enum router_fault {
	ROUTER_OK,
	/* The faults from here on are in the router's labels. */
	ROUTER_RULE,
	/* The only fault is a condition in the rule, such as a header (traefik_rule.h). */
	ROUTER_CONDITION,
	ROUTER_NO_RULE,
	ROUTER_UNKNOWN,
	ROUTER_UNSUPPORTED,
	ROUTER_VALUE,
	ROUTER_TWICE,
	ROUTER_RESTRICTS,
	ROUTER_UNUSED_GUARD,
	ROUTER_SERVICE,
	ROUTER_SERVICES,
	ROUTER_NOT_HTTP,
	ROUTER_OUTDATED,
	ROUTER_TOO_LARGE,
	ROUTER_NEWER,
	/* The faults from here on are in the ports of one task or container. Another one may still serve the router. */
	ROUTER_NO_PORT,
	ROUTER_WHICH_PORT,
	ROUTER_NOT_PUBLISHED,
	ROUTER_PORT_ADDRESS,
	ROUTER_UNUSABLE,
	/* The faults from here on depend on the pool's struct router_policy, or on other services. */
	ROUTER_ENTRY_POINT,
	ROUTER_TLS_ON_PLAIN,
	ROUTER_MIDDLEWARE,
	ROUTER_NO_HTTPS,
	ROUTER_REDIRECTS_AWAY,
	ROUTER_UNDEFINED,
	ROUTER_DISPUTED,
	ROUTER_EXPRESSION,
	ROUTER_DEFAULT_BACKEND,
	ROUTER_WAITS,
	_ROUTER_FAULT_N,
};

/* A fault with its `label` and `about`, as in struct router. */
struct router_flaw {
	enum router_fault fault;
	const char *label, *about;
};

struct router {
	/* The name is empty if the routes come from no router. */
	const char *name;
	int64_t priority;
	/* With `tls`, the router is only for HTTPS. With `redirects`, it redirects plain HTTP to HTTPS. */
	bool tls, redirects;
	/* The router's entry points, such as "web,lan". An empty list means all. */
	const char *entry_points;
	/* The router's middlewares that vipd does not know to be harmless, separated by commas. */
	const char *middlewares;
	enum router_fault fault;
	/* The key of the label that causes the fault, and the name or value that is wrong in it. */
	const char *label, *about;
	/* The router's routes, such as "example.com/api". With a fault, they cover all that the router may match, and a
	 * host can be a pattern (traefik_rule.h). */
	size_t n_routes;
	const char **routes;
	bool is_recent; /* 0.11.0 has left it out. */
	/* definitions_apply() sets these two. `steps` is a JSON array with the definitions (middleware.h) that the router's
	 * requests pass, or NULL. `flaw` says why `middlewares` still has names. */
	const char *steps;
	struct router_flaw flaw;
};

#define ROUTER_NAMED(text) \
	((struct router){  \
		.name = (text), .entry_points = "", .middlewares = "", .label = "", .about = ""})

/* Returns whether every pool with HTTPS publishes the router, without knowing any middleware. */
bool router_is_public(const struct router *r);
/* Returns whether the router answers every request with a redirect, and so needs no backend. */
bool router_only_redirects(const struct router *r);

/* Returns `text`, which may be empty, with the router's words appended. */
const char *router_format(struct arena *arena, const char *text, const struct router *r);
/* Reads the router at *text, and advances *text. Any input is safe. Returns false if there are no more routers. */
bool router_next(struct arena *arena, const char **text, struct router *ret);

/* The settings of a pool that decide which routers it publishes. */
struct router_policy {
	/* The entry points that the pool takes for public, and the middlewares that it takes for harmless. Commas
	 * separate the names. */
	const char *entry_points, *middlewares;
	bool has_https;
	/* Only a load balancer in front of the pool ends TLS, so HTTPS requests arrive at the entry point `web`. */
	bool is_behind_tls;
	/* A frontend takes the PROXY protocol, so a load balancer in front may have ended TLS. */
	bool takes_proxy_protocol;
	bool has_default_backend; /* So no host name is left for a router that names none. */
	/* Nobody has updated the pool since 0.11.0. It leaves out the routers that this release has left out, because a team
	 * may rely on that. These are all of the group "traefik" if the pool spells that in another way. */
	enum { ROUTERS_NONE_WAIT, ROUTERS_RECENT_WAIT, ROUTERS_ALL_WAIT } waits;
	/* The hosts of the pool's own rules, such as "a.org,*.b.org"; NULL if there are none. Those of `hostReg` are missing.
	 * So a router without a host gets the paths that such a rule leaves, if another router of its owner names the host. */
	const char *hosts;
};
#define ROUTER_POLICY_DEFAULT ((struct router_policy){"", "", true})

enum { ROUTER_HTTP = 1, ROUTER_HTTPS = 2 };

struct router_verdict {
	/* The bits ROUTER_HTTP and ROUTER_HTTPS say for which requests the router competes with others, even if it is
	 * left out. */
	unsigned int schemes;
	enum router_fault fault;
	/* The router is left out, and loses against a published router of equal priority. */
	bool is_weak;
	/* The router is left out, and loses against any other, whatever their priorities. */
	bool yields;
};
struct router_verdict router_judge(const struct router *r, const struct router_policy *policy);
/* Returns whether a rule of the pool names the host. */
bool router_pool_has_host(const struct router_policy *policy, const char *host);
/* Returns whether the pool does without this middleware. */
bool router_ignores(const struct router_policy *policy, const char *middleware);
/* Leaves those of the router's routes that count in a pool with this policy. */
void router_settle(struct arena *arena, struct router *r, const struct router_policy *policy);

/* Returns whether everybody may see the router's pages, even if the pool lacks the HTTPS frontend to serve them. */
static inline bool router_is_open(struct router_verdict v)
{
	return v.fault == ROUTER_OK || v.fault == ROUTER_NO_HTTPS ||
	       v.fault == ROUTER_REDIRECTS_AWAY;
}

/* Stands for the routes of a router whose hosts are not known. */
#define ROUTER_ANY_HOST "?"
/* Returns why a pool leaves the router out. The caller fills in the task and the framework. The rejection's `value` has
 * the router's routes, or ROUTER_ANY_HOST. `address` is that of the router's node, or NULL. */
struct rejection router_explain(struct arena *arena, const struct router *r,
	const struct router_policy *policy, const char *address);
