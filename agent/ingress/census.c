/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/census.h"

#include "agent/base/array.h"

struct census {
	struct cluster *cluster;
	struct facts *facts;
	const struct balancer *balancer;
	bool stale;
	size_t n;
	struct pool_count *list;
};

/* What a node reports about a pool; NULL: nothing. */
static const char *text_of(json_object *report, const char *pool, const char *key)
{
	json_object *instance =
		json_object_object_get(json_object_object_get(report, "pools"), pool);

	return json_object_get_string(json_object_object_get(instance, key));
}

static bool runs(json_object *report, const char *pool)
{
	return strcmp(str_or(text_of(report, pool, "state"), ""), "runs") == 0;
}

static void add_pool(void *userdata, const struct pool *p, uint64_t version)
{
	struct census *c = userdata;

	*ARRAY_ADD(c->list, c->n) =
		(struct pool_count){.name = xstrdup(p->name), .count = p->count};
}

static void add_report(void *userdata, uint64_t id, json_object *report)
{
	struct census *c = userdata;
	const struct overlay_node *node = liveness_get(cluster_liveness(c->cluster), id);

	if (id == cluster_id(c->cluster) || !node || node->status == GOSSIP_STATUS_DOWN)
		return;
	for (size_t i = 0; i < c->n; i++) {
		struct pool_count *p = &c->list[i];
		const char *certificates = text_of(report, p->name, "certificates");

		p->n_others += runs(report, p->name);
		if (certificates && !p->certificates)
			p->certificates = xstrdup(certificates);
	}
}

static void clear(struct census *c)
{
	for (size_t i = 0; i < c->n; i++) {
		free(c->list[i].name);
		free(c->list[i].certificates);
	}
	free(c->list);
	c->list = NULL;
	c->n = 0;
}

static int by_name(const void *a, const void *b)
{
	return strcmp(((const struct pool_count *)a)->name, ((const struct pool_count *)b)->name);
}

const struct pool_count *census_get(struct census *c, size_t *ret_n)
{
	if (c->stale) {
		clear(c);
		pools_each(c->facts, add_pool, c);
		pools_each_report(c->facts, add_report, c);
		if (c->n)
			qsort(c->list, c->n, sizeof(*c->list), by_name);
		c->stale = false;
	}
	for (size_t i = 0; i < c->n; i++)
		c->list[i].n_running =
			c->list[i].n_others + runs(balancer_report(c->balancer), c->list[i].name);
	*ret_n = c->n;
	return c->list;
}

const char *census_certificates(const struct census *c, const struct pool_count *pool)
{
	return str_or(text_of(balancer_report(c->balancer), pool->name, "certificates"),
		pool->certificates);
}

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct census *c = userdata;

	c->stale |= pools_is_key(key);
}

static void on_status(
	void *userdata, const struct overlay_node *node, enum gossip_status before, nsec_t since)
{
	((struct census *)userdata)->stale = true;
}

struct census *census_new(
	struct cluster *cluster, struct facts *facts, const struct balancer *balancer)
{
	struct census *c = xcalloc(1, sizeof(*c));
	const struct cluster_listener listener = {.status = on_status, .userdata = c};

	*c = (struct census){
		.cluster = cluster, .facts = facts, .balancer = balancer, .stale = true};
	cluster_listen(cluster, &listener);
	facts_listen(facts, on_fact, c);
	return c;
}

struct census *census_free(struct census *c)
{
	if (c)
		clear(c);
	free(c);
	return NULL;
}
