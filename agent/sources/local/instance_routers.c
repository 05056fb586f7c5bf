/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/local/instance_routers.h"

#include <ctype.h>
#include <inttypes.h>

#include "agent/base/arena.h"
#include "agent/base/checksum.h"
#include "agent/sources/local/instance_ports.h"
#include "agent/traefik/traefik.h"

#define HTTP_PORT 80

static const char *make_up_vip(const struct reading *r, const struct tagged *i, const char *wish)
{
	const char *all = arena_printf(r->arena, "%s %s", i->owner, wish);

	return arena_printf(r->arena, "%016" PRIx64 ".routes:%d",
		checksum_add(CHECKSUM_START, all, strlen(all)), HTTP_PORT);
}

struct instance_hosts instance_name_hosts(const struct reading *r, const struct tagged *i,
	const char *hosts, bool has_vip, uint16_t said)
{
	const char *routes = arena_printf(r->arena, OPTIONS_HOST_GROUP "%s", hosts);

	return (struct instance_hosts){has_vip ? NULL : make_up_vip(r, i, routes), said, routes};
}

/* ---- ports ---- */

/* Returns the port for a Traefik router whose labels name none, or 0 if that is ambiguous. Traefik takes a container's
 * lowest port, published or not; vipd takes port 80 or the only published one. If the two differ, nothing says which
 * the user meant. */
static uint16_t guess_port(const struct tagged *i)
{
	uint16_t own = instance_guess_port(i, HTTP_PORT, IPPROTO_TCP);

	if (i->has_all_ports)
		return own;
	if (!i->lowest_port)
		return i->shares_ports ? 0 : own;
	return !own || own == i->lowest_port ? i->lowest_port : 0;
}

/* Returns the instance's own port for the number in a label. For a service of Nomad or Consul, which has one port, the
 * label may also give that port's number on the host. */
static uint16_t find_named(const struct tagged *i, const char *text)
{
	uint16_t port = instance_parse_port(text);

	return !i->is_container && i->n_ports && i->ports->outer == port ? i->ports->inner : port;
}

/* Returns the instance's port to which a Traefik router leads: the one in its label, else `otherwise`, else a guess. If
 * that port cannot be used, it marks the router as refused and returns 0. */
static uint16_t find_port(const struct reading *r, const struct tagged *i, struct traefik_router *t,
	uint16_t otherwise)
{
	uint16_t default_port = otherwise ? otherwise : guess_port(i);
	uint16_t port = t->port ? find_named(i, t->port) : default_port;
	const char *number = port ? arena_printf(r->arena, "%u", port) : str_or(t->port, "0");
	struct outer_port outer = instance_find_outer(r, i, port, IPPROTO_TCP);
	enum router_fault fault = port && i->is_container ? ROUTER_NOT_PUBLISHED : ROUTER_NO_PORT;

	/* Traefik ignores the old label, so it only serves to confirm a guess. */
	if (t->port && t->is_port_outdated &&
		(i->lowest_port ? port != i->lowest_port : !i->is_container && outer.why)) {
		t->port = t->port_label = NULL;
		t->router.is_recent = true;
		return find_port(r, i, t, otherwise);
	}
	if (!outer.why)
		return port;
	if (outer.address)
		fault = ROUTER_PORT_ADDRESS;
	else if (!port && !t->port)
		fault = ROUTER_WHICH_PORT;
	traefik_refuse(&t->router, fault, t->port_label, str_or(outer.address, number));
	return 0;
}

/* ---- routers ---- */

/* Returns the service's name as Traefik spells it, such as "web-shop" for the service "web" of the Compose project
 * "shop". */
static const char *default_service(const struct reading *r, const struct tagged *i)
{
	char *name = arena_strdup(r->arena, i->service);

	for (char *c = name; *c; c++)
		*c = isalnum((unsigned char)*c) ? *c : '-';
	return name;
}

struct group {
	uint16_t port;
	bool is_of_vip;
	const char *routers, *routes;
	/* The routers' entry points, middlewares, TLS and priorities. Containers that differ in these must not share a
	 * VIP. */
	const char *conditions;
};

static void join(struct arena *arena, struct group *g, const struct traefik_router *t)
{
	const struct router *router = &t->router;

	g->routers = router_format(arena, g->routers, router);
	for (size_t k = 0; k < router->n_routes; k++)
		g->routes = arena_printf(arena, "%s %s", g->routes, router->routes[k]);
	if (*router->entry_points || *router->middlewares || router->tls)
		g->conditions = arena_printf(arena, "%s %s;%s;%d", g->conditions,
			router->entry_points, router->middlewares, router->tls);
	if (t->has_priority)
		g->conditions = arena_printf(arena, "%s %" PRId64, g->conditions, router->priority);
}

static bool fits(struct arena *arena, const struct traefik_routers *all)
{
	size_t n = 0;

	for (size_t k = 0; k < all->n; k++)
		n += strlen(router_format(arena, "", &all->list[k].router)) + 1;
	return n <= SERVICE_ROUTERS_MAX;
}

/* Refuses all routers of an instance whose routers are too large together: publishing only some could expose paths that
 * the others restrict. Then drops routes, and if needed routers, from the end until the rest fits. */
static void shorten(struct arena *arena, struct traefik_routers *all)
{
	for (size_t k = 0; k < all->n; k++)
		traefik_refuse(&all->list[k].router, ROUTER_TOO_LARGE, NULL,
			"4,000 bytes for all routers");
	for (size_t k = all->n; k-- > 0 && !fits(arena, all);)
		all->list[k].router.n_routes = 0;
	while (all->n > 1 && !fits(arena, all))
		all->n--;
}

struct instance_routers instance_read_routers(const struct reading *r, const struct tagged *i,
	uint16_t of_vip, uint16_t said, bool is_unusable)
{
	struct traefik_routers all = traefik_read(r->arena,
		&(struct traefik_input){i->n_tags, i->tags, i->provider, default_service(r, i)});
	struct instance_routers found = {.has_routes = traefik_has_routes(&all),
		.middlewares = all.middlewares,
		.list = arena_array(r->arena, all.n + 1, sizeof(*found.list))};
	struct group *groups = arena_array(r->arena, all.n + 1, sizeof(*groups));
	uint16_t *ports = arena_array(r->arena, all.n + 1, sizeof(*ports));

	for (size_t k = 0; k < all.n; k++)
		if (traefik_needs_port(&all.list[k].router) && is_unusable)
			traefik_refuse(&all.list[k].router, ROUTER_UNUSABLE, NULL, "");
		else if (traefik_needs_port(&all.list[k].router))
			ports[k] = find_port(r, i, &all.list[k], of_vip ? of_vip : said);
	if (!fits(r->arena, &all))
		shorten(r->arena, &all);
	for (size_t k = 0; k < all.n; k++) {
		const struct traefik_router *t = &all.list[k];
		bool is_of_vip =
			ports[k] == of_vip && (!t->port || !i->is_container || ports[k] == said);
		struct group *g = groups;

		/* List in `idle` each router that needs no backend, or that the load balancers may refuse. They then
		 * keep other routers from serving its paths, even if its own service is rejected. */
		if (!traefik_needs_port(&t->router) || !router_is_public(&t->router))
			found.idle = router_format(r->arena, str_or(found.idle, ""), &t->router);
		if (!traefik_needs_port(&t->router))
			continue;
		while (g < groups + found.n && g->port != ports[k])
			g++;
		if (g == groups + found.n)
			groups[found.n++] = (struct group){ports[k], false, "", TRAEFIK_GROUP, ""};
		g->is_of_vip |= is_of_vip;
		join(r->arena, g, t);
	}
	for (size_t k = 0; k < found.n; k++) {
		const struct group *g = &groups[k];
		const char *wish = arena_printf(r->arena, "%s%s", g->routes, g->conditions);

		if (found.n > 1)
			wish = arena_printf(r->arena, "%s %u", wish, g->port);
		found.list[k] = (struct instance_hosts){
			g->is_of_vip ? NULL : make_up_vip(r, i, wish), g->port, NULL, g->routers};
	}
	return found;
}
