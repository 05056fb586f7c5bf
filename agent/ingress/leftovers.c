/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/leftovers.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/strset.h"
#include "agent/ingress/haproxy/haproxy_config.h"
#include "agent/ingress/labels/grant.h"
#include "agent/ingress/labels/wish.h"
#include "agent/ingress/vips.h"

/* The servers that the previous vipd has left in HAProxy for one service of a pool, or for one application. */
struct leftover {
	/* This text identifies how a service selects its servers (selector_of()). It is NULL for an application. */
	const char *selector;
	const char *vip; /* The VIP whose backends the service uses, or NULL. */
	/* The name of the group of servers in the pool's latest version; NULL if that version has no such group. */
	const char *name;
	/* vipd has the complete current list from the servers' source, such as Mesos, so these old servers no longer
	 * count. */
	bool settled;
	struct slot_group *group;
};

struct old_pool {
	struct pool *pool;
	struct slots *served;
	size_t n;
	struct leftover *list;
	struct arena *arena;
	char *latest; /* The pool's latest JSON definition, to which the names in `list` refer. */
};

struct pool_leftovers {
	size_t n;
	struct old_pool *pools;
};

/* ---- following new versions of a pool ---- */

static json_object *element_of(json_object *o, const char *key, size_t i)
{
	return json_object_array_get_idx(json_object_object_get(o, key), i);
}

/* Returns a text that is equal for two services if they select the same servers. It ignores how the servers are checked
 * or weighted. */
static const char *selector_of(
	struct arena *arena, const struct pool *p, size_t backend, size_t service)
{
	json_object *haproxy = json_object_object_get(p->document->json, "haproxy");
	json_object *o = element_of(element_of(haproxy, "backends", backend), "services", service);
	const struct pool_service *s = &p->haproxy->backends[backend].services[service];
	const struct pool_endpoint *e = s->endpoint;

	if (s->vip)
		return arena_strdup(arena, s->vip);
	return arena_printf(arena, "%s %s %d %s %d %d",
		json_object_to_json_string(json_object_object_get(o, "marathon")),
		json_object_to_json_string(json_object_object_get(o, "mesos")), e->type,
		str_or(e->port_name, ""), e->port, e->all_ports);
}

/* Returns an entry for each service of the pool, with `group` still NULL. The caller frees the array. */
static struct leftover *list_services(struct arena *arena, const struct pool *p, size_t *ret_n)
{
	struct leftover *list = NULL;
	size_t n = 0;

	for (size_t i = 0; i < p->haproxy->n_backends; i++) {
		const struct pool_backend *b = &p->haproxy->backends[i];

		for (size_t k = 0; k < b->n_services; k++) {
			AUTO_FREE char *name = haproxy_group_name(p, b, k);
			const char *selector = selector_of(arena, p, i, k);

			*ARRAY_ADD(list, n) = (struct leftover){.selector = selector,
				.vip = b->services[k].vip ? selector : NULL,
				.name = arena_strdup(arena, name)};
		}
	}
	*ret_n = n;
	return list;
}

static bool has_groups_of(const struct pool *p, const struct pool *old)
{
	for (size_t i = 0; i < old->n_groups; i++) {
		size_t k = 0;

		while (k < p->n_groups && strcmp(p->groups[k], old->groups[i]) != 0)
			k++;
		if (k == p->n_groups)
			return false;
	}
	return true;
}

/* Finds a service that selects the same servers as `x`, and returns its name, or NULL. The name is taken out of
 * `services`, so that each service matches only once. With `same_place`, the service must also have the name that `x`
 * had in HAProxy. */
static const char *take_name(
	struct leftover *services, size_t n, const struct leftover *x, bool same_place)
{
	for (size_t i = 0; i < n; i++)
		if (services[i].name && strcmp(services[i].selector, x->selector) == 0 &&
			(!same_place || strcmp(services[i].name, x->group->name) == 0))
			return STEAL(services[i].name);
	return NULL;
}

static struct old_pool *find_pool(const struct pool_leftovers *l, const char *name)
{
	for (size_t i = 0; l && i < l->n; i++)
		if (strcmp(l->pools[i].pool->name, name) == 0)
			return &l->pools[i];
	return NULL;
}

void pool_leftovers_update(struct pool_leftovers *l, const struct pool *pool)
{
	struct old_pool *old = find_pool(l, pool->name);
	const char *text = old ? pool_to_json(pool) : NULL;
	AUTO_FREE struct leftover *services = NULL;
	size_t n;

	if (!old || strcmp(text, old->latest) == 0)
		return;
	free(old->latest);
	old->latest = xstrdup(text);
	services = list_services(old->arena, pool, &n);
	for (struct leftover *x = old->list; x && x < old->list + old->n; x++)
		if (x->selector)
			x->name = take_name(services, n, x, true);
		else
			x->name = has_groups_of(pool, old->pool) ? x->group->name : NULL;
	for (struct leftover *x = old->list; x && x < old->list + old->n; x++)
		if (x->selector && !x->name)
			x->name = take_name(services, n, x, false);
}

/* ---- creating and freeing ---- */

struct pool_leftovers *pool_leftovers_new(void)
{
	return xcalloc(1, sizeof(struct pool_leftovers));
}

void pool_leftovers_adopt(struct pool_leftovers *l, struct pool *pool, struct slots *served)
{
	struct old_pool old = {.pool = pool,
		.served = served,
		.arena = arena_new(),
		.latest = xstrdup(pool_to_json(pool))};
	size_t n;
	AUTO_FREE struct leftover *services = list_services(old.arena, pool, &n);

	for (size_t i = 0; i < n; i++) {
		services[i].group = slots_find(served, services[i].name);
		if (services[i].group)
			*ARRAY_ADD(old.list, old.n) = services[i];
	}
	for (size_t i = 0; i < served->n; i++)
		if (served->groups[i].wish)
			*ARRAY_ADD(old.list, old.n) = (struct leftover){
				.name = served->groups[i].name, .group = &served->groups[i]};
	*ARRAY_ADD(l->pools, l->n) = old;
}

static void old_pool_done(struct old_pool *old)
{
	pool_free(old->pool);
	slots_free(old->served);
	arena_free(old->arena);
	free(old->list);
	free(old->latest);
}

void pool_leftovers_forget(struct pool_leftovers *l, const char *pool)
{
	struct old_pool *old = find_pool(l, pool);

	if (!old)
		return;
	old_pool_done(old);
	*old = l->pools[--l->n];
}

struct pool_leftovers *pool_leftovers_free(struct pool_leftovers *l)
{
	if (!l)
		return NULL;
	for (size_t i = 0; i < l->n; i++)
		old_pool_done(&l->pools[i]);
	free(l->pools);
	free(l);
	return NULL;
}

/* ---- servers ---- */

/* Returns where the servers of `x` can come from: Mesos' tasks (TABLE_TASKS), the services that nodes offer
 * (TABLE_SERVICES), or both. */
static unsigned int sources_of(const struct leftover *x, const struct pool_leftovers_input *in)
{
	const struct vip *vip = x->vip ? vips_find(in->table, in->zone, x->vip) : NULL;

	/* The group of a Mesos application is called "POOL.@FRAMEWORK-ID/APP". That of a service which a node offers
	 * has no framework's id: "POOL.@/NAME". */
	if (!x->selector)
		return strstr(x->group->name, GRANT_MARK "/") ? TABLE_SERVICES : TABLE_TASKS;
	if (!x->vip)
		return TABLE_TASKS;
	if (!vip || !vip->n_backends)
		return TABLE_SERVICES | TABLE_TASKS;
	return vip_backend_is_service(&vip->backends[0], in->zone) ? TABLE_SERVICES : TABLE_TASKS;
}

/* `x` has servers that the previous vipd has left in HAProxy. Drops those about which the current VIP table can decide;
 * `want` has the table's servers. A server that the table lacks stays, because the table may be incomplete, unless it
 * would be one of this node's own services. Sets `settled` once the servers' sources are complete. */
static void settle(
	struct leftover *x, const struct pool_leftovers_input *in, const struct slot_group *want)
{
	unsigned int parts = sources_of(x, in);
	bool knows_own = in->table && parts == TABLE_SERVICES && !(in->table->lacks & parts);
	struct slot_group *g = x->group;
	size_t n = 0;

	x->settled |= in->table && !(in->table->incomplete & parts);
	for (size_t i = 0; i < g->n; i++) {
		const struct slot *task = want ? slot_group_find(want, &g->slots[i]) : NULL;
		bool is_known = knows_own && node_owns(in->node, &g->slots[i].address);

		if (task ? task->hearsay : !is_known)
			g->slots[n++] = g->slots[i];
	}
	g->n = n;
}

/* Returns `server`, switched off if its host is down or drained and another server can do the work (`others`). If the
 * host's death is confirmed, its connections are then cut, too. A forced drain switches the server off even without
 * `others`. */
static struct slot apply_host_state(
	const struct pool_leftovers_input *in, struct slot server, bool others)
{
	const struct vip_backend any = {.address = server.address,
		.agent = server.address,
		.port = server.port,
		.task = ""};
	const struct node_health *host = liveness_health(in->liveness, &server.address);
	const struct drained *drain = readiness_drained(in->readiness, &any);
	enum health health = host ? host->health : HEALTH_UP;

	server.cut |= others && health == HEALTH_CONFIRMED;
	if (server.cut || (drain && drain->forced) || (others && (drain || health != HEALTH_UP)))
		server.state = SLOT_OFF;
	return server;
}

static void put(struct slots *tasks, struct slot_group *want, const struct slot *server)
{
	struct slot *task = slot_group_find(want, server);

	if (task)
		*task = *server;
	else
		slot_group_add(want, server);
	if (server->cut)
		slot_group_add(&tasks->dead, server);
}

/* Adds HAProxy's old servers `left` to `want`, a group in which only one server, the primary, may be on. HAProxy's
 * primary beats one that vipd only remembers from before its start. But once a node reports a primary, the old servers
 * are cut off for good. */
static void add_primary(const struct pool_leftovers_input *in, struct slot_group *left,
	struct slot_group *want, struct slots *tasks)
{
	struct slot *primary = slot_group_primary(want);
	bool replaced = primary && !primary->remembered, found = false;

	for (size_t i = 0; i < left->n; i++) {
		struct slot server;

		left->slots[i].cut |= replaced;
		server = apply_host_state(in, left->slots[i], false);
		if (found)
			server.state = SLOT_OFF;
		found |= left->slots[i].state == SLOT_READY;
		if (found && !replaced && (primary = slot_group_primary(want)))
			primary->state = SLOT_OFF;
		put(tasks, want, &server);
	}
}

static void add_balanced(const struct pool_leftovers_input *in, const struct slot_group *left,
	struct slot_group *want, struct slots *tasks)
{
	bool works = false, others = false;

	for (size_t i = 0; i < left->n; i++)
		works |= apply_host_state(in, left->slots[i], true).state == SLOT_READY;
	for (struct slot *task = want->slots; task && task < want->slots + want->n; task++) {
		if (works && task->stopgap)
			task->state = SLOT_OFF;
		others |= task->state == SLOT_READY && !task->stopgap;
	}
	for (size_t i = 0; i < left->n; i++) {
		const struct slot server = apply_host_state(in, left->slots[i], works || others);

		put(tasks, want, &server);
	}
}

/* ---- host names ---- */

/* Returns the array "routes" of an application's settings (wish.h), or NULL if there is no such array. */
static json_object *routes_of(json_object *wish)
{
	json_object *routes = json_object_object_get(wish, "routes");

	return json_object_is_type(routes, json_type_array) ? routes : NULL;
}

static const char *key_at(json_object *routes, size_t i)
{
	return wish_key(str_or(json_object_get_string(json_object_array_get_idx(routes, i)), ""));
}

static void note_hosts(struct strset *hosts, const char *text)
{
	json_object *wish = json_tokener_parse(text), *routes = routes_of(wish);

	for (size_t i = 0; routes && i < json_object_array_length(routes); i++)
		(void)strset_add(hosts, key_at(routes, i), strcspn(key_at(routes, i), ":/"));
	json_object_put(wish);
}

/* Merges two JSON texts with an application's routes and options (wish.h). The result is `old`, which HAProxy has, plus
 * the routes from `of_table` whose host is not in `hosts`. If `old` is NULL, the options come from `of_table`. The
 * caller frees the result. */
static char *merge_wishes(const char *old, const char *of_table, const struct strset *hosts)
{
	json_object *wish = json_tokener_parse(old ? old : of_table);
	json_object *other = json_tokener_parse(of_table), *more = routes_of(other);
	json_object *routes =
		old && routes_of(wish) ? json_object_get(routes_of(wish)) : json_object_new_array();
	char *text;

	for (size_t i = 0; more && i < json_object_array_length(more); i++)
		if (strset_find(hosts, key_at(more, i), strcspn(key_at(more, i), ":/")) ==
			STRSET_NONE)
			json_object_array_add(
				routes, json_object_get(json_object_array_get_idx(more, i)));
	if (json_object_is_type(wish, json_type_object))
		json_object_object_add(wish, "routes", json_object_get(routes));
	text = xstrdup(json_object_to_json_string_ext(wish, JSON_C_TO_STRING_PLAIN));
	json_object_put(routes);
	json_object_put(other);
	json_object_put(wish);
	return text;
}

/* `kept` has the applications that keep the routes and options which the previous vipd gave to HAProxy. This puts those
 * into `tasks`, and takes their host names away from the pool's other applications. */
static void keep_wishes(const char *pool, const struct slots *kept, struct slots *tasks)
{
	AUTO_FREE char *prefix = xasprintf("%s" GRANT_MARK, pool);
	struct arena *arena = arena_new();
	struct strset hosts;

	strset_init(&hosts, arena);
	for (size_t i = 0; i < kept->n; i++)
		note_hosts(&hosts, kept->groups[i].wish);
	for (struct slot_group *g = tasks->groups; g < tasks->groups + tasks->n; g++) {
		const struct slot_group *old = slots_find(kept, g->name);
		AUTO_FREE char *of_table = NULL;

		if (!old && (!g->wish || strncmp(g->name, prefix, strlen(prefix)) != 0))
			continue;
		of_table = g->wish;
		g->wish = merge_wishes(old ? old->wish : NULL, str_or(of_table, "{}"), &hosts);
	}
	strset_done(&hosts);
	arena_free(arena);
}

/* ---- merging the leftovers with the table's servers ---- */

static void add_pool(
	struct old_pool *old, const struct pool_leftovers_input *in, struct slots *tasks)
{
	struct slots *kept = slots_new();

	for (size_t i = 0; i < old->n; i++) {
		struct leftover *x = &old->list[i];
		struct slot_group *want;

		if (!x->name || x->settled)
			continue;
		settle(x, in, slots_find(tasks, x->name));
		if (x->settled)
			continue;
		want = slots_add_group(tasks, x->name);
		if (want->primary)
			add_primary(in, x->group, want, tasks);
		else
			add_balanced(in, x->group, want, tasks);
		if (x->group->wish)
			slots_add_group(kept, x->name)->wish = xstrdup(x->group->wish);
	}
	if (kept->n)
		keep_wishes(old->pool->name, kept, tasks);
	slots_free(kept);
}

struct pool_leftovers *pool_leftovers_add(
	struct pool_leftovers *l, const struct pool_leftovers_input *in, struct slots *tasks)
{
	if (!l || (in->table && !in->table->incomplete))
		return pool_leftovers_free(l);
	for (size_t i = 0; i < l->n; i++)
		add_pool(&l->pools[i], in, tasks);
	return l;
}
