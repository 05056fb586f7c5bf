/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/route.h"

#include <ctype.h>

#include "agent/base/util.h"
#include "agent/ingress/pool/pattern.h"

/* Frontends that see no path have no conditions for it. */
static bool path_matches(const struct pool_route *e, const char *path)
{
	return !path || ((!e->path_beg || str_starts_with(path, e->path_beg)) &&
				(!e->path_end || str_ends_with(path, e->path_end)) &&
				(!e->path_reg || pattern_matches(e->path_reg, path)));
}

/* Decoded, and with single slashes. Caller frees. */
static char *plain_path(const char *path)
{
	char *plain = xstrdup(path), *end = plain;

	for (; *path; path++) {
		bool encoded = *path == '%' && isxdigit((unsigned char)path[1]) &&
			       isxdigit((unsigned char)path[2]);

		*end = encoded ? (char)strtoul((char[]){path[1], path[2], '\0'}, NULL, 16) : *path;
		path += encoded ? 2 : 0;
		end += *end != '/' || end == plain || end[-1] != '/';
	}
	*end = '\0';
	return plain;
}

static bool host_matches(const struct pool_route *e, const struct route_request *r)
{
	bool wild = pool_route_is_wild(e);
	const char *host = wild ? strchrnul(r->host, '.') : r->host;
	size_t n = strlen(host) - str_ends_with(host, ".");

	return (!e->host_eq || (strncmp(host, e->host_eq + wild, n) == 0 && !e->host_eq[wild + n])) &&
	       (!e->host_reg || pattern_matches(e->host_reg, r->host_and_port));
}

bool route_names_host(const struct pool *p, const struct route_request *r)
{
	const struct pool_haproxy *h = p->haproxy;

	for (const struct pool_frontend *f = h->frontends; f < h->frontends + h->n_frontends; f++)
		for (const struct pool_route *e = f->link->routes; e && e < f->link->routes + f->link->n_routes; e++)
			if ((e->host_eq || e->host_reg) && host_matches(e, r))
				return true;
	return false;
}

static const struct pool_route *find(const struct pool_frontend *f, const struct route_request *r, bool wild)
{
	AUTO_FREE char *plain = f->of_sites && r->path ? plain_path(r->path) : NULL;

	for (size_t i = 0; i < f->link->n_routes; i++) {
		const struct pool_route *e = &f->link->routes[i];

		if (pool_route_is_wild(e) == wild && host_matches(e, r) && path_matches(e, plain ? plain : r->path))
			return e;
	}
	return NULL;
}

const struct pool_route *route_find(const struct pool_frontend *f, const struct route_request *r)
{
	return find(f, r, false);
}

const struct pool_route *route_find_wild(const struct pool_frontend *f, const struct route_request *r)
{
	return find(f, r, true);
}

bool route_redirects(const struct pool_frontend *f, const struct route_request *r)
{
	const struct pool_redirect *redirect = f->redirect;

	for (size_t i = 0; redirect && i < redirect->n_exceptions; i++) {
		const struct pool_exception *e = &redirect->exceptions[i];

		if ((!e->host || strcmp(r->host, e->host) == 0) &&
			(!e->path_beg || str_starts_with(r->path, e->path_beg)))
			return false;
	}
	return redirect != NULL;
}
