/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/balancer_tasks.h"

#include <sys/param.h>

#include "agent/base/log.h"
#include "agent/ingress/labels/grant.h"
#include "agent/ingress/tasks.h"
#include "agent/ingress/vips.h"
#include "agent/table/names.h"

/* The tasks for a new service of a pool come a moment after its document, because a master must be asked for them.
 * A table does not say which documents it was made for, so a service without tasks waits for all of this time. It is
 * less than vipctl waits for a change. If a master needs longer, the service answers 503 meanwhile. */
#define TASKS_WAIT (3 * NSEC_PER_SEC)

/* Returns whether this node has the pool to which a service belongs. The service "lb.web/service1" belongs to the pool
 * "lb". */
static bool is_mine(const struct balancer *b, const char *service)
{
	size_t n = strcspn(service, ".");

	for (size_t i = 0; i < b->n; i++)
		if (strlen(b->instances[i].name) == n &&
			strncmp(b->instances[i].name, service, n) == 0)
			return true;
	return false;
}

/* Adds the backends of each VIP that the pool names to `to`. `i->vips` has a line "GROUP VIP" for each, where GROUP
 * names a group of servers. */
static void add_vips(const struct balancer *b, const struct pool_instance *i,
	const struct tasks_input *in, struct slots *to)
{
	AUTO_FREE char *lines = xstrdup(str_or(i->vips, ""));
	char *rest = lines, *group;

	while ((group = strsep(&rest, " ")) && rest) {
		const struct vip *v =
			vips_find(b->table, b->config->services_zone, strsep(&rest, "\n"));

		if (v)
			(void)tasks_add_as(in, v, group, to);
	}
}

/* Adds a group of servers with its routes to `to` for each VIP that the pool publishes under a host name. A host name
 * that a service's configuration file asks for is taken away from the applications already in `to`. Returns whether
 * there is such a VIP. */
static bool add_hosts(const struct pool_instance *i, const struct tasks_input *in,
	const struct vip_table *table, struct slots *to)
{
	CLEANUP(vips_routes_done)
	struct host_routes r = vips_routes(table, i->publishes, &i->routers);
	AUTO_FREE char *prefix = xasprintf("%s" GRANT_MARK, i->name);
	const struct tasks_input guarded = {in->liveness, in->readiness, vips_withholds, &r};

	for (size_t k = 0; r.of_files.n && k < to->n; k++) {
		struct slot_group *g = &to->groups[k];
		char *trimmed = NULL;

		if (g->wish && str_starts_with(g->name, prefix))
			trimmed = vips_trim_wish(&r, g->wish);
		if (trimmed)
			instance_set(&g->wish, trimmed);
	}
	for (size_t k = 0; k < r.n;) {
		const struct vip *vip = r.list[k].vip;
		AUTO_FREE char *name = vips_published_name(vip), *wish = vips_wish(&r, &k);
		AUTO_FREE char *group = xasprintf("%s%s", prefix, name);

		if (slots_find(to, group))
			continue;
		(void)tasks_add_as(&guarded, vip, group, to);
		slots_find(to, group)->wish = STEAL(wish);
	}
	return r.n > 0;
}

static bool has_hosts(const struct balancer *b)
{
	for (size_t i = 0; i < b->n; i++)
		if (b->instances[i].publishes)
			return b->n_routed > 0;
	return false;
}

struct slots *balancer_find_tasks(struct balancer *b)
{
	const struct vip_table *t =
		b->table && !(b->table->lacks & TABLE_TASKS) ? b->table->pools : NULL;
	const struct tasks_input in = {cluster_liveness(b->cluster), checker_readiness(b->checker)};
	const struct pool_leftovers_input known = {
		b->table, b->config->services_zone, b->node, in.liveness, in.readiness};
	struct slots *tasks = slots_new();
	const char *crowded = NULL;

	for (size_t i = 0; t && i < t->n_vips; i++)
		if (t->vips[i].name && is_mine(b, t->vips[i].name) &&
			!tasks_add(&in, &t->vips[i], tasks))
			crowded = t->vips[i].name;
	if (crowded && !b->warned_of_crowding)
		log_warning("ingress: service %s has too many backends; HAProxy gets %d of them",
			crowded, TASKS_MAX);
	b->warned_of_crowding = crowded != NULL;
	b->follows_vips = false;
	for (size_t i = 0; i < b->n; i++) {
		add_vips(b, &b->instances[i], &in, tasks);
		b->follows_vips |= b->instances[i].vips != NULL;
		b->follows_vips |= add_hosts(&b->instances[i], &in, b->table, tasks);
	}
	b->leftovers = pool_leftovers_add(b->leftovers, &known, tasks);
	return tasks;
}

bool balancer_is_affected(const struct balancer *b, const struct table_change *change)
{
	const struct vip_table *old = change->before, *new = change->table;
	bool vips_differ;

	if (!old || b->leftovers)
		return true;
	if (old->lacks != new->lacks || old->incomplete != new->incomplete ||
		(old->lacks & TABLE_TASKS))
		return true;
	vips_differ = !vip_table_diff_is_empty(change->diff) || !vips_have_same_idle(old, new);
	if (vips_differ && (b->follows_vips || has_hosts(b)))
		return true;
	if (old->pools == new->pools)
		return false;
	return !old->pools || !new->pools || !vip_table_equal(old->pools, new->pools);
}

static bool has_tasks_for(const struct vip_table *services, const char *group)
{
	for (size_t i = 0; services && i < services->n_vips; i++) {
		const char *name = str_or(services->vips[i].name, "");

		if (names_bare_length(name) == strlen(group) && str_starts_with(name, group))
			return true;
	}
	return false;
}

static bool has_applications_for(const struct vip_table *services, const struct pool *p)
{
	AUTO_FREE char *prefix = xasprintf("%s" GRANT_MARK, p->name);

	for (size_t i = 0; services && i < services->n_vips; i++)
		if (str_starts_with(str_or(services->vips[i].name, ""), prefix))
			return true;
	return false;
}

static bool selects_tasks_at(const struct pool_backend *b, size_t service)
{
	return b && service < b->n_services && pool_service_selects_tasks(&b->services[service]);
}

/* Returns whether `p` adds services that select tasks to the version in force, and the table has none of them. One is
 * enough, because they all come with the same table. In a pool that starts, applications with labels count as such
 * services. A pool that runs answers 404 for their names with either version. */
static bool lacks_new_services(
	const struct vip_table *table, const struct pool_instance *i, const struct pool *p)
{
	AUTO_FREE char *error = NULL;
	struct pool *old = i->text ? pool_parse(i->text, strlen(i->text), &error) : NULL;
	const struct vip_table *services = table ? table->pools : NULL;
	bool adds = !old && p->n_groups, has_any = adds && has_applications_for(services, p);

	for (size_t k = 0; k < p->haproxy->n_backends && !has_any; k++) {
		const struct pool_backend *b = &p->haproxy->backends[k];
		const struct pool_backend *was =
			old ? pool_find_backend(old->haproxy, b->name) : NULL;

		for (size_t n = 0; n < b->n_services; n++) {
			AUTO_FREE char *group = NULL;

			if (!selects_tasks_at(b, n) || selects_tasks_at(was, n))
				continue;
			group = haproxy_group_name(p, b, n);
			adds = true;
			has_any |= has_tasks_for(services, group);
		}
	}
	pool_free(old);
	return adds && !has_any;
}

/* Returns whether the pool has servers that need no master: those of a VIP, or at a fixed address. */
static bool has_other_servers(const struct pool *p)
{
	for (size_t k = 0; k < p->haproxy->n_backends; k++)
		for (size_t n = 0; n < p->haproxy->backends[k].n_services; n++)
			if (!selects_tasks_at(&p->haproxy->backends[k], n))
				return true;
	return false;
}

nsec_t balancer_awaits_tasks_until(
	const struct balancer *b, const struct pool_instance *i, const struct pool *p)
{
	/* The first time spares a failover the wait. The second keeps changes of other pools from prolonging it. */
	nsec_t until = MIN(b->pools_changed_at, i->awaits_tasks_since ?: UINT64_MAX) + TASKS_WAIT;

	if (b->config->source_kind == SOURCE_NONE || !pool_selects_tasks(p))
		return 0;
	if (!i->text && (!b->table || b->table->lacks & TABLE_TASKS) && !has_other_servers(p))
		return b->started + SETTLE_MAX;
	return now_ns() < until && lacks_new_services(b->table, i, p) ? until : 0;
}
