/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/sites/closures.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/ingress/labels/grant.h"
#include "agent/ingress/labels/wish.h"
#include "agent/ingress/pool/route.h"
#include "agent/ingress/pool/select.h"
#include "agent/ingress/vips.h"
#include "agent/table/owners.h"
#include "agent/table/task_id.h"
#include "agent/traefik/traefik.h"
#include "agent/traefik/traefik_rule.h"

#define FIX_KEPT                                                                                   \
	"start the old application again, or wait. Applications in one top-level folder, such as " \
	"/shop/old and /shop/new, hand a name over at once"

struct search {
	struct arena *arena;
	const struct pool *pool;
	const struct host_routes *routes;
	struct closures found;
};

/* Adds the closure, unless a rule of the pool itself serves the host. */
static void add(struct search *s, struct closure c)
{
	const struct route_request request = {c.host, c.host, "/"};
	const struct pool_haproxy *h = s->pool->haproxy;

	for (size_t i = 0; i < h->n_frontends; i++)
		if (route_find(&h->frontends[i], &request) ||
			route_find_wild(&h->frontends[i], &request))
			return;
	*ARRAY_ADD(s->found.list, s->found.n) = c;
}

/* ---- routers ---- */

static void add_router(
	struct search *s, const struct rejection *r, const char *host, bool is_mistake)
{
	add(s, (struct closure){arena_strdup(s->arena, host),
		       arena_printf(s->arena, "%s %s, %s: %s", task_id_noun(r->task), r->task,
			       r->key, r->detail),
		       arena_strdup(s->arena, str_or(r->fix, "correct the label")),
		       .is_of_router = true, .is_mistake = is_mistake});
}

static bool lacks_route(
	const struct search *s, const struct rejection *r, const char *host, const char *path)
{
	const char *route = arena_printf(s->arena, "%s/%s", host, path);

	return (r->lacking & ROUTER_HTTP && vips_close(s->routes, route, false)) ||
	       (r->lacking & ROUTER_HTTPS && vips_close(s->routes, route, true));
}

/* A router closes the hosts that it names. It is also the cause for each host that it matches, and that another router
 * wants in vain. */
static void look_at_router(struct search *s, const struct rejection *r)
{
	AUTO_FREE char *routes = xstrdup(r->value);
	const struct strset *wanted = &s->routes->wanted;
	char *rest = routes, *path;

	while ((path = strsep(&rest, " "))) {
		const char *pattern = strsep(&path, "/");

		if (!path)
			continue;
		if (r->lacking) {
			add_router(s, r, pattern, lacks_route(s, r, pattern, path));
			continue;
		}
		if (*pattern != '*' &&
			(r->closes || strset_find(wanted, pattern, strlen(pattern)) != STRSET_NONE))
			add_router(s, r, pattern, false);
		for (size_t i = 0; *pattern == '*' && r->closes && i < wanted->n; i++)
			if (traefik_host_fits(pattern, wanted->strings[i]))
				add_router(s, r, wanted->strings[i], false);
	}
}

/* ---- services with vipd.host ---- */

static void look_at_service(struct search *s, const struct rejection *r)
{
	for (const char *at = r->routes; (at = options_next_route(at));)
		add(s, (struct closure){arena_strndup(s->arena, at, strcspn(at, "/ ")),
			       arena_printf(s->arena, "service %s: %s", r->task, r->detail),
			       arena_strdup(s->arena, str_or(r->fix, "correct the label"))});
}

/* ---- services that have crashed ---- */

/* Their middlewares are no longer known, so only their entry points say whether the pool has served them. */
static void look_at_crashed(struct search *s, const struct idle_routers *i, unsigned int kinds)
{
	const char *text = strchrnul(i->crashed, ' ');
	struct router r;

	if (!(kinds &
		    (str_starts_with(i->crashed, TRAEFIK_GROUP) ? VIPS_OF_TRAEFIK : VIPS_OF_HOST)))
		return;
	while (router_next(s->arena, &text, &r)) {
		r.middlewares = "";
		for (size_t k = 0; k < r.n_routes && !router_judge(&r, &s->pool->routers).fault;
			k++)
			add(s, (struct closure){arena_strndup(s->arena, r.routes[k],
							strcspn(r.routes[k], "/")),
				       arena_printf(s->arena, "service %s has crashed", i->task),
				       "read its log, and start it again; or remove it"});
	}
}

/* ---- applications that have gone ---- */

static bool overlaps(const struct search *s, const struct wish *w, const char *route)
{
	for (size_t i = 0; i < w->n_routes; i++) {
		const char *kept = wish_unmark(s->arena, w->routes[i]);

		if (kept && (str_starts_with(kept, route) || str_starts_with(route, kept)))
			return true;
	}
	return false;
}

static void add_waiting(struct search *s, const struct vip_owner *gone, const struct rejection *r)
{
	const char *id = str_or(strchr(gone->name, '/'), gone->name);
	AUTO_FREE char *app = NULL, *container = NULL;

	marathon_app_of(r->task, &app, &container);
	add(s, (struct closure){arena_strndup(s->arena, r->value, strcspn(r->value, "/")),
		       arena_printf(s->arena, "%s waits for the name, which the removed %.*s keeps",
			       app, (int)strcspn(id, ":"), id),
		       FIX_KEPT, (int64_t)(gone->left + OWNERS_KEPT)});
}

/* A name that nobody waits for has gone on purpose. */
static void look_at_gone(struct search *s, const struct vip_owner *gone, const struct left_out *l)
{
	struct wish w;

	if (wish_read(&w, gone->wish))
		for (const struct rejection *r = l->list; r < l->list + l->n; r++)
			if (r->reason == REJECT_UNPUBLISHED && str_ends_with(r->key, "_VHOST") &&
				strchr(r->value, '/') && overlaps(s, &w, r->value))
				add_waiting(s, gone, r);
	wish_done(&w);
}

struct closures closures_find(struct arena *arena, const struct pool *p,
	const struct vip_table *table, const struct left_out *left_out,
	const struct host_routes *routes)
{
	const struct vip_table *services = table && left_out->n ? table->pools : NULL;
	AUTO_FREE char *prefix = xasprintf("%s" GRANT_MARK, p->name);
	unsigned int kinds = vips_are_published_by(p);
	struct search s = {arena, p, routes};

	for (size_t i = 0; services && i < services->n_left; i++)
		if (services->left[i].wish && services->left[i].name &&
			str_starts_with(services->left[i].name, prefix))
			look_at_gone(&s, &services->left[i], left_out);
	for (size_t i = 0; kinds & VIPS_OF_TRAEFIK && i < left_out->n; i++)
		if (left_out->list[i].reason == REJECT_ROUTER)
			look_at_router(&s, &left_out->list[i]);
	for (size_t i = 0; kinds & VIPS_OF_HOST && table && i < table->n_rejections; i++)
		look_at_service(&s, &table->rejections[i]);
	for (size_t i = 0; table && i < table->n_idle; i++)
		if (table->idle[i].crashed)
			look_at_crashed(&s, &table->idle[i], kinds);
	return s.found;
}

const char *closure_say(struct arena *arena, const struct closure *c, int64_t now)
{
	int minutes = c->until > now ? (int)((c->until - now + 59) / 60) : 1;

	return c->until ? arena_printf(arena, "%s for %d more min", c->text, minutes) : c->text;
}
