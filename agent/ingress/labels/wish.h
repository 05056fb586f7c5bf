/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * How clients are to reach an application that publishes itself, as it travels with the table (vip.wish). A JSON object,
 * in which all may be missing:
 *
 *	{"routes": ["example.com/", "example.com/api"], "port": 10000, "address": "0.0.0.0", "tcp": true,
 *	 "certificate": "$SECRETS/shop.pem", "backend": {"balance": "leastconn"}}
 *
 * A route is a host and the beginning of a path. `port` is opened for this application alone. With `certificate`, which the pool
 * must list, it speaks TLS. `backend` has options of a pool's backend.
 */
#include <string.h>

#include "agent/ingress/pool/document.h"

/* "example.com:/api" stands beside "example.com/api" if the path can be in any case. */
#define WISH_ANY_CASE ":"
static inline bool wish_is_any_case(const char *route)
{
	return strncmp(route + strcspn(route, WISH_ANY_CASE "/"), WISH_ANY_CASE "/", 2) == 0;
}

/*
 * A host with routers of Traefik (routing.h) has routes that are marked with a scheme, and may say what else to do:
 * "example.com:HTTPS/api", "closed,example.com:HTTPS/api/admin", "redirect,example.com:HTTP/". It has one for "/" with each
 * scheme, and its other routes do not count. No Host header can pose as a marked route, because it is
 * compared in lower case.
 */
enum wish_action { WISH_SERVES, WISH_CLOSES, WISH_REDIRECTS };
const char *wish_mark(
	struct arena *arena, enum wish_action action, const char *host, bool tls, const char *path);
enum wish_action wish_action_of(const char *route);
/* The route without its action, as HAProxy's map has it. */
const char *wish_key(const char *route);
/* The other way round. */
const char *wish_with_action(struct arena *arena, enum wish_action action, const char *key);
bool wish_is_marked(const char *route);
/* Whether a marked route is for this scheme. */
bool wish_has_scheme(const char *route, bool tls);
/* The route without its scheme, if it serves requests; otherwise NULL. */
const char *wish_unmark(struct arena *arena, const char *route);
/* What is wrong with a route, which becomes part of a command and of a line in a file; NULL: nothing. */
const char *wish_check_route(const char *route);
/* What HAProxy looks for among marked routes; NULL: the path has "." or "..", which could lead out of a route. */
const char *wish_key_for(struct arena *arena, const char *host, bool tls, const char *path);

/*
 * A name from vipd.host *upgrades*: once it has a trusted certificate, plain HTTP is redirected. Its wish has the further route
 * "example.com:HTTP+TLS/", which no request matches. A node puts that into its map only while it has the certificate.
 */
#define WISH_UPGRADE ":HTTP+TLS/"
static inline bool wish_is_upgrade(const char *route)
{
	return strcmp(route + strcspn(route, ":/"), WISH_UPGRADE) == 0;
}

/*
 * The marked routes of the host "*" are for the names that nobody has. While there are any, each host that is known and
 * has no marked routes has the closed route "example.com:HTTP-OWN/", which no request matches.
 */
#define WISH_OWN ":HTTP-OWN/"

/*
 * If routers have middlewares, `backend` has this key, which is not for a pool's document:
 *
 *	"routers": {"routes": {"example.com:HTTP/": 0, "example.com:HTTP/api": -1}, "steps": [[{"addprefix.prefix": "/v2"}]]}
 *
 * Each route has the place of its router's steps (traefik/router.h), or -1. A route comes after those that it begins with.
 */
#define WISH_ROUTERS "routers"
struct wish_route {
	const char *route, *steps; /* `steps` may be NULL */
};
/* If a route has steps, this sorts the routes, and replaces *backend, which may be NULL, by a copy with that key. */
void wish_add_routers(json_object **backend, struct wish_route *routes, size_t n);

struct wish {
	size_t n_routes;
	const char **routes;
	int port; /* 0: none */
	const char *address;
	const char *certificate; /* NULL: none */
	bool tcp;
	const char *backend; /* JSON: equal texts are equal options */
	struct json_document document;
};

/* False: it is none. wish_done() is due in any case. */
bool wish_read(struct wish *w, const char *text);
void wish_done(struct wish *w);
/* Caller frees. */
char *wish_write(const char *const *routes, size_t n_routes, int port, const char *address,
	const char *certificate, bool tcp, json_object *backend);
