/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/why/why_routers.h"

#include "agent/base/arena.h"
#include "agent/base/util.h"
#include "agent/ingress/labels/wish.h"
#include "agent/table/task_id.h"
#include "agent/traefik/router.h"
#include "agent/traefik/traefik_rule.h"

/* `vipctl why` shows at most this many Traefik routers that vipd has rejected. Each replica of a service can add
 * one. */
#define SHOWN_MAX 10

void why_add_router(struct findings *steps, enum severity severity, const struct rejection *r)
{
	findings_add(steps, severity, NULL, r->fix, "%s %s, %s: %s", task_id_noun(r->task), r->task,
		r->key, r->detail);
}

/* Returns whether the request `route`, written as "HOST/PATH", matches one of `routes`. These are separated by
 * spaces, and each is a host pattern with a path prefix. */
static bool covers(const char *routes, const char *route)
{
	AUTO_FREE char *words = xstrdup(routes), *host = xstrndup(route, strcspn(route, "/"));
	char *rest = words, *path;
	const char *pattern;

	while ((path = strsep(&rest, " ")))
		if ((pattern = strsep(&path, "/")) && path && traefik_host_fits(pattern, host) &&
			strncmp(route + strlen(host) + 1, path, strlen(path)) == 0)
			return true;
	return false;
}

/* Adds a line to the output of `vipctl why` for each rejected Traefik router that matches `route`. If `route` is NULL,
 * it takes the routers whose hosts are unknown. Returns the number of lines. */
static size_t add_routers(struct findings *steps, const struct left_out *l, const char *route)
{
	size_t n = 0;

	for (const struct rejection *r = l->list; r && r < l->list + l->n && n < SHOWN_MAX; r++)
		if (r->reason == REJECT_ROUTER &&
			(route ? covers(r->value, route)
			       : strcmp(r->value, ROUTER_ANY_HOST) == 0)) {
			why_add_router(steps, route ? SEVERITY_ERROR : SEVERITY_NOTE, r);
			n++;
		}
	return n;
}

/* Adds a line to the output of `vipctl why`, and returns true, if an application or service has asked for this host
 * name, but an allow rule reserves the name for others. */
static bool add_reserved(struct findings *steps, const struct left_out *l, const char *host)
{
	AUTO_FREE char *of_tags = xasprintf("%s " REJECT_RESERVED, host);

	for (const struct rejection *r = l->list; r && r < l->list + l->n; r++) {
		const char *words = strstr(r->detail, REJECT_RESERVED);

		if (words && (str_equal(r->value, host) || str_starts_with(r->detail, of_tags))) {
			findings_add(steps, SEVERITY_ERROR, NULL,
				"use another name, or add an allow rule for it to vipd.conf on all "
				"nodes",
				"%s %s asks for %s, which %s", task_id_noun(r->task), r->task, host,
				words);
			return true;
		}
	}
	return false;
}

bool why_check_routers(
	struct findings *steps, const struct left_out *l, const struct router_question *q)
{
	struct arena *arena = arena_new();
	const char *host =
		arena_strndup(arena, q->host, strlen(q->host) - str_ends_with(q->host, "."));
	const char *key = wish_key_for(arena, host, q->tls, q->path);
	size_t n = add_routers(
		steps, l, arena_printf(arena, "%s%s", host, key ? strchr(key, '/') : q->path));

	n += add_reserved(steps, l, host);
	if (q->host_has_routers && !key)
		findings_add(steps, SEVERITY_ERROR, NULL, "ask for the path in its plain form",
			"the path has \".\", \"..\" or a wrong \"%%\", so it could lead past a "
			"router of %s",
			q->host);
	else if (q->by_other_scheme && q->tls)
		findings_add(steps, SEVERITY_ERROR, NULL,
			"use http://, or add a router with the entry point websecure",
			"the routers serve this only by plain HTTP");
	else if (q->by_other_scheme)
		findings_add(steps, SEVERITY_ERROR, NULL,
			"use https://; redirectToHttps on the pool's frontend sends clients there",
			"the routers serve this only by HTTPS");
	else if (q->host_has_routers && !n)
		findings_add(steps, SEVERITY_ERROR, NULL, "add a router for this path",
			"no router of %s that is published matches this path", q->host);
	if (!n && !q->host_has_routers)
		(void)add_routers(steps, l, NULL);
	arena_free(arena);
	return n || q->host_has_routers;
}
