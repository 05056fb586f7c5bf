/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Where HAProxy sends a request, by the rules of its frontend (haproxy/dispatch.c writes them). Pure. */
#include "agent/ingress/pool/pool.h"

/* What the frontend sees of a request. */
struct route_request {
	const char *host;          /* in lower case, without port; "": nothing */
	const char *host_and_port; /* the same as it is in the header */
	const char *path;          /* without the query; NULL: the frontend sees no path */
};

/* The first entry of the map whose conditions all hold; NULL: none. */
const struct pool_route *route_find(const struct pool_frontend *f, const struct route_request *r);
/* The same among the rules with a wildcard, which that one skips. */
const struct pool_route *route_find_wild(const struct pool_frontend *f, const struct route_request *r);
/* Whether any rule of the pool names the request's host, whatever its port and path. */
bool route_names_host(const struct pool *p, const struct route_request *r);
/* Whether the client is sent to HTTPS instead. */
bool route_redirects(const struct pool_frontend *f, const struct route_request *r);
