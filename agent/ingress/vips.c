/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/vips.h"

#include <stdio.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/items.h"
#include "agent/base/util.h"
#include "agent/ingress/haproxy/haproxy_config.h"
#include "agent/ingress/labels/labels.h"
#include "agent/ingress/labels/routing.h"
#include "agent/ingress/labels/wish.h"
#include "agent/table/names.h"
#include "agent/table/vip_label.h"
#include "agent/traefik/definitions.h"
#include "agent/traefik/traefik.h"

/* Returns the VIP with this port and protocol that is called NAME.SUFFIX, or just NAME if `suffix` is NULL. IPv4 is preferred.
 * Returns NULL if there is none. */
static const struct vip *find_named(const struct vip_table *t, const char *name, const char *suffix,
	uint16_t port, uint8_t protocol)
{
	AUTO_FREE char *whole = xasprintf("%s%s%s", name, suffix ? "." : "", str_or(suffix, ""));
	const struct vip *found = NULL;

	for (const struct vip *v = t->vips; v < t->vips + t->n_vips; v++)
		if (v->key.port == port && v->key.protocol == protocol && v->name &&
			strcmp(v->name, whole) == 0 && (!found || v->key.address.family == AF_INET))
			found = v;
	return found;
}

static const struct vip *find(
	const struct vip_table *table, const char *zone, const char *text, uint8_t protocol)
{
	char name[NAMES_MAX + 1];
	struct vip_label label;
	const struct vip *v;
	const char *error;

	if (!table || !table->n_vips || vip_label_parse(text, &label, &error) < 0)
		return NULL;
	if (label.address.family)
		return vip_table_find(table, &(struct service_key){.address = label.address,
						     .port = label.port,
						     .protocol = protocol});
	if (names_mangle(text, label.n_name, name, sizeof(name)) <= 0)
		return NULL;
	v = find_named(table, name, NULL, label.port, protocol);
	if (!v && zone)
		v = find_named(table, name, zone, label.port, protocol);
	return v ? v : find_named(table, name, NAMES_SUFFIX, label.port, protocol);
}

const struct vip *vips_find(const struct vip_table *table, const char *zone, const char *text)
{
	return find(table, zone, text, IPPROTO_TCP);
}

bool vips_have_udp(const struct vip_table *table, const char *zone, const char *text)
{
	return find(table, zone, text, IPPROTO_UDP) != NULL;
}

char *vips_of_pool(const struct pool *p)
{
	char *text;
	size_t n;
	FILE *out;

	if (!pool_selects_vips(p))
		return NULL;
	out = xopen_memstream(&text, &n);
	for (size_t i = 0; i < p->haproxy->n_backends; i++) {
		const struct pool_backend *b = &p->haproxy->backends[i];

		for (size_t k = 0; k < b->n_services; k++) {
			AUTO_FREE char *group = haproxy_group_name(p, b, k);

			if (b->services[k].vip)
				fprintf(out, "%s %s\n", group, b->services[k].vip);
		}
	}
	fclose(out);
	return text;
}

/* ---- host names ---- */

struct gathering {
	const struct vip_table *table;
	struct host_routes *to;
	size_t n;
	struct routing_claim *claims;
	/* The host names that Mesos applications have. The set is filled at its first use; until then its arena is
	 * NULL. */
	struct strset of_tasks;
};

static bool has_host(const struct strset *hosts, const char *route)
{
	const char *key = wish_key(route);

	return strset_find(hosts, key, strcspn(key, ":/")) != STRSET_NONE;
}

/* `wish` may be NULL. */
static void add_hosts(struct strset *to, const char *wish)
{
	struct wish w;

	if (!wish)
		return;
	if (wish_read(&w, wish))
		for (size_t k = 0; k < w.n_routes; k++)
			(void)strset_add(
				to, wish_key(w.routes[k]), strcspn(wish_key(w.routes[k]), ":/"));
	wish_done(&w);
}

static bool is_of_tasks(struct gathering *g, const char *route)
{
	const struct vip_table *pools = g->of_tasks.arena ? NULL : g->table->pools;

	if (!g->of_tasks.arena)
		strset_init(&g->of_tasks, g->to->arena);
	for (size_t i = 0; pools && i < pools->n_vips; i++)
		add_hosts(&g->of_tasks, pools->vips[i].wish);
	return has_host(&g->of_tasks, route);
}

/* Adds each route of the Traefik routers in `text` to the competing routes in g->claims, unless a service's
 * configuration file or a Mesos application has the route's host name. `vip` serves the routes, or is NULL if nothing
 * does. `upgrades` says that the routes come from the tag vipd.host. */
static void claim(struct gathering *g, const char *text, const char *owner, const char *task,
	const struct vip *vip, bool upgrades)
{
	struct router r;

	while (router_next(g->to->arena, &text, &r)) {
		const struct router *kept;

		r = definitions_apply(g->to->definitions, owner, task, &r, &g->to->policy);
		kept = *r.name ? arena_copy(g->to->arena, &r, sizeof(r)) : NULL;
		for (size_t i = 0; i < r.n_routes; i++)
			if (!has_host(&g->to->of_files, r.routes[i]) &&
				!is_of_tasks(g, r.routes[i]))
				*ARRAY_ADD(g->claims, g->n) = (struct routing_claim){
					r.routes[i], kept, owner, vip, upgrades};
	}
}

static void add_route(void *userdata, struct wish_route r, const void *vip)
{
	struct host_routes *to = userdata;

	*ARRAY_ADD(to->list, to->n) = (struct host_route){r.route, vip, r.steps};
}

/* Returns the options of the VIP's backend `k` if they ask for a host name that a pool can publish, and otherwise
 * NULL. */
static const struct backend_options *options_of(const struct vip *v, size_t k)
{
	const struct backend_options *o = v->backends[k].options;

	if (!o || v->backends[k].refused || v->key.protocol != IPPROTO_TCP)
		return NULL;
	return o->host || o->routes ? o : NULL;
}

static void take_files(struct gathering *g, const struct vip *v)
{
	for (size_t k = 0; k < v->n_backends; k++) {
		const struct backend_options *o = options_of(v, k);

		if (!o || !o->host || has_host(&g->to->of_files, o->host))
			continue;
		(void)strset_number(&g->to->of_files, o->host);
		add_route(
			g->to, (struct wish_route){arena_printf(g->to->arena, "%s/", o->host)}, v);
		add_route(g->to,
			(struct wish_route){arena_printf(g->to->arena, "%s" WISH_UPGRADE, o->host)},
			v);
	}
}

static void take_tags(struct gathering *g, const struct vip *v, unsigned int kinds)
{
	/* Most backends of a VIP have the same routes, so a repetition of the last ones is skipped. */
	const char *last = "";

	for (size_t k = 0; k < v->n_backends; k++) {
		const char *routes = options_or_none(options_of(v, k))->routes;
		bool traefik = routes && strncmp(routes, TRAEFIK_GROUP, strlen(TRAEFIK_GROUP)) == 0;

		if (routes && strcmp(routes, last) != 0 &&
			kinds & (traefik ? VIPS_OF_TRAEFIK : VIPS_OF_HOST)) {
			last = routes;
			claim(g, strchrnul(routes, ' '), v->backends[k].framework_id,
				v->backends[k].task, v, !traefik);
		}
	}
}

static void reserve(struct gathering *g, const char *host, const char *owner)
{
	*ARRAY_ADD(g->claims, g->n) = (struct routing_claim){
		arena_printf(g->to->arena, "%.*s/", (int)strcspn(host, "/"), host), NULL, owner};
}

/* Keeps routers without a host from the names of service files and of Mesos, and from those of vipd.host in other pools. */
static void reserve_others(struct gathering *g, const struct host_route *vips, size_t n)
{
	const struct vip_table *pools = g->table->pools;

	(void)is_of_tasks(g, "/");
	for (size_t i = 0; pools && i < pools->n_left; i++)
		add_hosts(&g->of_tasks, pools->left[i].wish);
	for (size_t i = 0; i < g->of_tasks.n; i++)
		reserve(g, g->of_tasks.strings[i], "");
	/* An application whose routers are all left out has no wish. */
	for (size_t i = 0; i < g->table->n_rejections; i++) {
		const struct rejection *r = &g->table->rejections[i];

		for (const char *at = r->value; r->reason == REJECT_ROUTER && strchr(at, '/');
			at = strchrnul(at, ' ')) {
			at += *at == ' ';
			reserve(g, at, "");
		}
	}
	for (const struct host_route *r = vips; r < vips + n; r++)
		for (size_t k = 0; k < r->vip->n_backends; k++) {
			const struct backend_options *o = options_or_none(options_of(r->vip, k));

			if (o->host)
				reserve(g, o->host, "");
			for (const char *at = o->routes;
				o->routes && !str_starts_with(o->routes, TRAEFIK_GROUP) &&
				(at = options_next_route(at));)
				reserve(g, at, r->vip->backends[k].framework_id);
		}
}

static bool has_router_for_all(const struct gathering *g)
{
	for (size_t i = 0; i < g->n; i++)
		if (g->claims[i].target && *g->claims[i].route == '*')
			return true;
	return false;
}

static int compare_vips(const struct vip *a, const struct vip *b)
{
	int r = strcmp(str_or(a->name, ""), str_or(b->name, ""));

	r = r ? r : COMPARE(a->key.address.family, b->key.address.family);
	return r ? r : service_key_cmp(&a->key, &b->key);
}

static int compare_routes(const void *pa, const void *pb)
{
	const struct host_route *a = pa, *b = pb;

	return a->vip != b->vip ? compare_vips(a->vip, b->vip) : strcmp(a->route, b->route);
}

static bool has_weight(const struct vip *v)
{
	for (size_t k = 0; k < v->n_backends; k++)
		if (v->backends[k].weight)
			return true;
	return false;
}

static bool has_routes(const struct vip *v)
{
	for (size_t k = 0; k < v->n_backends; k++)
		if (options_of(v, k))
			return true;
	return false;
}

/* Returns whether `text` has a Traefik router for HTTP that the pool may publish (if `open`), or one that it may not
 * publish (otherwise). */
static bool has_router(const struct host_routes *routes, const char *owner, const char *task,
	const char *text, bool open)
{
	struct router r;

	while (router_next(routes->arena, &text, &r)) {
		r = definitions_apply(routes->definitions, owner, task, &r, &routes->policy);
		if (traefik_has_pages(&r) &&
			router_is_open(router_judge(&r, &routes->policy)) == open)
			return true;
	}
	return false;
}

bool vips_withholds(const void *routes, const struct vip_backend *b)
{
	const struct host_routes *r = routes;

	return strset_find(&r->guarded, b->task, strlen(b->task)) != STRSET_NONE &&
	       !has_router(r, b->framework_id, b->task,
		       strchrnul(str_or(options_or_none(b->options)->routes, ""), ' '), true);
}

struct definitions *vips_read_definitions(const struct vip_table *table)
{
	struct definitions *all = definitions_new();

	for (const struct idle_routers *i = table->idle; i && i < table->idle + table->n_idle; i++)
		definitions_add(all, i->framework_id, i->task, i->middlewares);
	return all;
}

struct host_routes vips_routes(
	const struct vip_table *table, unsigned int kinds, const struct router_policy *policy)
{
	struct host_routes r = {.arena = arena_new(), .policy = *policy};
	struct gathering g = {.table = table, .to = &r};
	AUTO_FREE struct host_route *vips = NULL;
	size_t n = 0;

	strset_init(&r.of_files, r.arena);
	strset_init(&r.guarded, r.arena);
	strset_init(&r.wanted, r.arena);
	for (size_t i = 0; kinds && table && i < table->n_vips; i++)
		if (has_routes(&table->vips[i]))
			*ARRAY_ADD(vips, n) = (struct host_route){"", &table->vips[i]};
	if (!n)
		return r;
	r.definitions = vips_read_definitions(table);
	qsort(vips, n, sizeof(*vips), compare_routes);
	for (size_t i = 0; i < n && kinds & VIPS_OF_HOST; i++)
		take_files(&g, vips[i].vip);
	/* Two releases with other labels have two VIPs. Of equal routers the first wins, and that should be one that works. */
	for (int pass = 0; pass < 2; pass++)
		for (size_t i = 0; i < n; i++)
			if (has_weight(vips[i].vip) == (pass == 0))
				take_tags(&g, vips[i].vip, kinds);
	for (size_t i = 0; i < table->n_idle && kinds & VIPS_OF_TRAEFIK; i++)
		claim(&g, table->idle[i].text, table->idle[i].framework_id, table->idle[i].task,
			NULL, false);
	if (has_router_for_all(&g))
		reserve_others(&g, vips, n);
	for (size_t i = 0; i < table->n_idle; i++)
		if (has_router(&r, table->idle[i].framework_id, table->idle[i].task,
			    table->idle[i].text, false))
			(void)strset_number(&r.guarded, table->idle[i].task);
	for (size_t i = 0; i < g.n; i++)
		if (g.claims[i].target && g.claims[i].router &&
			router_is_open(router_judge(g.claims[i].router, policy)))
			(void)strset_add(
				&r.wanted, g.claims[i].route, strcspn(g.claims[i].route, "/"));
	routing_resolve(r.arena, g.claims, g.n, policy, add_route, &r);
	if (r.n)
		qsort(r.list, r.n, sizeof(*r.list), compare_routes);
	strset_done(&g.of_tasks);
	free(g.claims);
	return r;
}

void vips_routes_done(struct host_routes *r)
{
	strset_done(&r->of_files);
	strset_done(&r->guarded);
	strset_done(&r->wanted);
	definitions_free(r->definitions);
	arena_free(r->arena);
	free(r->list);
}

bool vips_close(const struct host_routes *r, const char *route, bool tls)
{
	const char *host = arena_strndup(r->arena, route, strcspn(route, "/"));
	const char *key = wish_mark(r->arena, WISH_SERVES, host, tls, route + strlen(host));
	const char *best = "";

	for (size_t i = 0; i < r->n; i++)
		if (str_starts_with(key, wish_key(r->list[i].route)) &&
			strlen(wish_key(r->list[i].route)) > strlen(wish_key(best)))
			best = r->list[i].route;
	return wish_action_of(best) == WISH_CLOSES;
}

size_t vips_count_routed(size_t n, const struct vip_table_diff *diff)
{
	for (size_t i = 0; i < diff->n_changes; i++) {
		const struct vip_change *c = &diff->changes[i];

		n += c->fresh && has_routes(c->fresh);
		n -= c->old && has_routes(c->old);
	}
	return n;
}

bool vips_have_same_idle(const struct vip_table *a, const struct vip_table *b)
{
	for (size_t i = 0; a->n_idle == b->n_idle && i < a->n_idle; i++)
		if (strcmp(a->idle[i].text, b->idle[i].text) != 0 ||
			strcmp(a->idle[i].framework_id, b->idle[i].framework_id) != 0 ||
			!str_equal(a->idle[i].middlewares, b->idle[i].middlewares))
			return false;
	return a->n_idle == b->n_idle;
}

unsigned int vips_are_published_by(const struct pool *p)
{
	unsigned int kinds = pool_has_traefik(p) ? VIPS_OF_TRAEFIK : 0;

	for (size_t i = 0; i < p->n_groups; i++)
		if (labels_has_group(LABELS_HOST_GROUP, p->groups[i]))
			kinds |= VIPS_OF_HOST;
	return kinds;
}

char *vips_published_name(const struct vip *vip)
{
	char address[IP_ADDR_STRLEN];

	return xasprintf("/%s:%u", str_or(vip->name, ip_addr_format(&vip->key.address, address)),
		vip->key.port);
}

char *vips_wish(const struct host_routes *r, size_t *at)
{
	const struct vip *vip = r->list[*at].vip;
	AUTO_FREE const char **routes = NULL;
	AUTO_FREE struct wish_route *with_steps = NULL;
	AUTO_JSON json_object *backend = NULL;
	size_t n = 0, n_with_steps = 0;

	for (; *at < r->n && r->list[*at].vip == vip; ++*at) {
		*ARRAY_ADD(routes, n) = r->list[*at].route;
		*ARRAY_ADD(with_steps, n_with_steps) =
			(struct wish_route){r->list[*at].route, r->list[*at].steps};
	}
	wish_add_routers(&backend, with_steps, n);
	return wish_write(routes, n, 0, NULL, NULL, false, backend);
}

char *vips_trim_wish(const struct host_routes *r, const char *wish)
{
	json_object *o = json_tokener_parse(wish), *routes = json_object_object_get(o, "routes");
	size_t before =
		json_object_is_type(routes, json_type_array) ? json_object_array_length(routes) : 0;
	char *trimmed = NULL;

	for (size_t i = before; i-- > 0;) {
		const char *route =
			str_or(json_object_get_string(json_object_array_get_idx(routes, i)), "");

		if (has_host(&r->of_files, route))
			json_object_array_del_idx(routes, i, 1);
	}
	if (before && json_object_array_length(routes) < before)
		trimmed = xstrdup(json_object_to_json_string_ext(o, JSON_C_TO_STRING_PLAIN));
	json_object_put(o);
	return trimmed;
}
