/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/pool_list.h"

#include "agent/base/array.h"
#include "agent/ingress/pool/pools.h"
#include "agent/inspect/daemon.h"

struct listed_pool *pool_list_add(struct pool_list *l, struct pool *pool, uint64_t version)
{
	struct listed_pool *p = ARRAY_ADD(l->pools, l->n);

	*p = (struct listed_pool){.pool = pool, .version = version};
	return p;
}

struct listed_instance *listed_pool_add(
	struct listed_pool *p, json_object *report, const char *address, const char *external)
{
	struct listed_instance *instance;
	json_object *copy = NULL;

	if (!report || json_object_deep_copy(report, &copy, NULL) < 0)
		return NULL;
	instance = ARRAY_ADD(p->instances, p->n_instances);
	*instance = (struct listed_instance){.report = pool_report_read(copy),
		.address_text = xstrdup(address),
		.external_text = xstrdup(external)};
	(void)ip_addr_parse(address, &instance->address);
	(void)ip_addr_parse(external, &instance->external);
	return instance;
}

static void listed_pool_done(struct listed_pool *p)
{
	FOR_INSTANCES (instance, p) {
		json_object_put(instance->report.json);
		free(instance->address_text);
		free(instance->external_text);
	}
	free(p->instances);
	for (size_t i = 0; i < p->n_lost; i++)
		free(p->lost[i]);
	free(p->lost);
	pool_free(p->pool);
}

void pool_list_done(struct pool_list *l)
{
	for (size_t i = 0; i < l->n; i++)
		listed_pool_done(&l->pools[i]);
	free(l->pools);
	*l = (struct pool_list){0};
}

bool listed_instance_is_at(const struct listed_instance *instance, const struct ip_addr *address)
{
	return address->family && (ip_addr_equal(&instance->address, address) ||
					  ip_addr_equal(&instance->external, address));
}

bool listed_instance_holds(const struct listed_instance *instance, const struct ip_addr *address)
{
	for (size_t i = 0; address->family && i < POOL_N_ADDRESSES; i++)
		if (ip_addr_equal(&instance->report.addresses[i].holds, address))
			return true;
	return false;
}

/* ---- reading the daemon's state ---- */

static void add_pool(void *userdata, struct pool *pool, uint64_t version)
{
	pool_list_add(userdata, pool, version);
}

/* Adds an instance to each pool that the reporting node has, and counts the node for each pool that it can run. */
static void add_node(struct pool_list *l, const struct node_report *node, bool up, bool silent)
{
	for (size_t i = 0; i < l->n; i++) {
		struct listed_pool *p = &l->pools[i];
		json_object *report = report_pool(node, p->pool->name).json;
		struct listed_instance *instance =
			listed_pool_add(p, report, node->address, node->external);

		if (instance)
			instance->silent = silent;
		if (up && !node->drained && strcmp(p->pool->role, node->role) == 0)
			p->n_nodes++;
	}
}

static void add_other_nodes(struct pool_list *l, const struct daemon *d)
{
	const struct liveness *nodes = cluster_liveness(d->cluster);
	struct reports reports = pools_reports(d->facts);

	for (size_t i = 0; i < reports.n; i++) {
		const struct node_report *r = &reports.list[i];
		bool up;

		if (r->node == cluster_id(d->cluster) ||
			!liveness_word_holds(nodes, r->node, r->incarnation))
			continue;
		up = liveness_get(nodes, r->node)->status == GOSSIP_STATUS_UP;
		add_node(l, r, up, !up || liveness_get_self(nodes) == GOSSIP_SELF_CUT_OFF);
	}
	reports_done(&reports);
}

static void add_lost(void *userdata, const char *address, const char *name, uint64_t version)
{
	struct pool_list *l = userdata;

	for (size_t i = 0; i < l->n; i++) {
		struct listed_pool *p = &l->pools[i];

		if (strcmp(p->pool->name, name) == 0 && p->version == version)
			*ARRAY_ADD(p->lost, p->n_lost) = xstrdup(address);
	}
}

static int by_name(const void *a, const void *b)
{
	const struct listed_pool *x = a, *y = b;

	return strcmp(x->pool->name, y->pool->name);
}

static int by_address(const void *a, const void *b)
{
	const struct listed_instance *x = a, *y = b;

	return ip_addr_cmp(&x->address, &y->address);
}

struct pool_list pool_list_get(const struct daemon *d)
{
	const struct node_report *own = balancer_report(d->balancer);
	struct pool_list l = {0};

	pools_take_each(d->facts, add_pool, &l);
	if (!l.n)
		return l;
	qsort(l.pools, l.n, sizeof(*l.pools), by_name);
	if (own)
		add_node(&l, own, true, false);
	add_other_nodes(&l, d);
	updates_each_lost(d->facts, add_lost, &l);
	for (struct listed_pool *p = l.pools; p < l.pools + l.n; p++)
		if (p->n_instances)
			qsort(p->instances, p->n_instances, sizeof(*p->instances), by_address);
	return l;
}
