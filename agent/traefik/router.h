/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A router of Traefik as vipd has read it (traefik.h), and whether a pool may publish it. Nodes tell each other a list of
 * them as words, of which those with a "/" are routes:
 *
 *	router=shop priority=24 tls on=websecure with=gzip@file shop.example.com/ www.example.com/
 *	router=admin priority=48 fault=restricts label=traefik.http.routers.admin.middlewares about=staff shop.example.com/admin
 *
 * A word of a later version closes its router. Pure.
 */
#include <stdbool.h>
#include <stdint.h>

#include "agent/table/reject.h"

/* What the labels of Traefik 1 describe has no name of its own. */
#define ROUTER_OF_VERSION_1 "(frontend)"

/* Why a router is left out. */
enum router_fault {
	ROUTER_OK,
	/* Its labels say so. */
	ROUTER_RULE,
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
	/* The ports of this instance do; another instance may serve it. */
	ROUTER_NO_PORT,
	ROUTER_WHICH_PORT,
	ROUTER_NOT_PUBLISHED,
	ROUTER_PORT_ADDRESS,
	/* A pool does. */
	ROUTER_ENTRY_POINT,
	ROUTER_TLS_ON_PLAIN,
	ROUTER_MIDDLEWARE,
	ROUTER_NO_HTTPS,
	_ROUTER_FAULT_N,
};

struct router {
	const char *name; /* "": the routes come from no router, or from a node of version 0.2.0 */
	int64_t priority;
	bool tls, redirects;      /* it is only for HTTPS; it sends plain HTTP there */
	const char *entry_points; /* "web,lan"; "": all */
	const char *middlewares;  /* those that vipd does not know to be harmless, likewise */
	enum router_fault fault;
	const char *label, *about; /* the cause of the fault: a key, and a name or value */
	/* "example.com/api". With a fault, all that it may match; a host can be a pattern of traefik_rule.h. */
	size_t n_routes;
	const char **routes;
};

/* It needs nothing of a pool, and serves both HTTP and HTTPS or only one of them. */
bool router_is_public(const struct router *r);
/* It answers every request with a redirect, and so needs no backend. */
bool router_only_redirects(const struct router *r);

/* Appends to `text`, which may be "". */
const char *router_format(struct arena *arena, const char *text, const struct router *r);
/* Reads the router at *text, and moves on. Survives any bytes. False: there are no more. */
bool router_next(struct arena *arena, const char **text, struct router *ret);

/* What a pool says about routers. */
struct router_policy {
	const char *entry_points,
		*middlewares; /* public ones; harmless ones. As in struct router */
	bool has_https;
	bool is_behind_tls; /* only a load balancer in front ends TLS, so HTTPS arrives at `web` */
};
#define ROUTER_POLICY_DEFAULT ((struct router_policy){"", "", true})

enum { ROUTER_HTTP = 1, ROUTER_HTTPS = 2 };

struct router_verdict {
	unsigned int schemes; /* on which it competes with other routers, even if it is left out */
	enum router_fault fault;
	bool is_weak; /* it is left out, and an equal router that is not wins */
};
struct router_verdict router_judge(const struct router *r, const struct router_policy *policy);

/* Nobody is kept from its pages, although the pool may have no frontend for them. */
static inline bool router_is_open(struct router_verdict v)
{
	return v.fault == ROUTER_OK || v.fault == ROUTER_NO_HTTPS;
}

/* Why a pool leaves it out, without task and framework. The value has its routes, or this if its hosts are not known. */
#define ROUTER_ANY_HOST "?"
struct rejection router_explain(
	struct arena *arena, const struct router *r, const struct router_policy *policy);
