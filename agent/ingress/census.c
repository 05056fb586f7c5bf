/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/census.h"

#include "agent/base/array.h"
#include "agent/base/items.h"
#include "agent/ingress/instance.h"

struct census {
	struct cluster *cluster;
	struct facts *facts;
	const struct balancer *balancer;
	bool stale;
	size_t n;
	struct pool_count *list;
	/* The first `n_others_paths` paths are those of other nodes. */
	size_t n_paths, n_others_paths;
	struct blocked_path *paths;
};

static void add_pool(void *userdata, const struct pool *p, uint64_t version)
{
	struct census *c = userdata;

	*ARRAY_ADD(c->list, c->n) = (struct pool_count){.name = xstrdup(p->name),
		.count = p->count,
		.server_errors = json_object_new_array(),
		.role = xstrdup(p->role),
		.address = p->address,
		.address6 = p->address6};
}

/* A node keeps its pools for some seconds after HAProxy has ended, but their clients fail at once. */
static bool runs(struct pool_report said)
{
	return said.state == POOL_STATE_RUNS && !str_equal(said.error, INSTANCE_ABSENT);
}

static char *failure_of(const struct pool_report *said, const char *node)
{
	if (!said->error ||
		(said->state != POOL_STATE_FAILED && !str_equal(said->error, INSTANCE_ABSENT)))
		return NULL;
	return xasprintf("on %s: %.*s", node, (int)strcspn(said->error, "\n"), said->error);
}

static bool holds(const struct pool_report *said, const struct pool_count *p)
{
	return said->addresses[!p->address.family].holds.family;
}

bool census_holds(const struct census *c, const struct pool_count *pool)
{
	const struct pool_report own = report_pool(balancer_report(c->balancer), pool->name);

	return holds(&own, pool);
}

/* Several pools of a node can have the same server. That node's paths are the last ones. */
static bool has_path(const struct census *c, const struct blocked_path *p)
{
	for (size_t i = c->n_paths; i-- > 0 && ip_addr_equal(&c->paths[i].balancer, &p->balancer);)
		if (c->paths[i].port == p->port && ip_addr_equal(&c->paths[i].address, &p->address))
			return true;
	return false;
}

static void add_paths(struct census *c, const struct node_report *report, const char *pool)
{
	json_object *servers = report_pool(report, pool).faults.unreached;
	struct blocked_path p;

	if (!servers || ip_addr_parse(report->address, &p.balancer) < 0)
		return;
	json_object_object_foreach(servers, server, host)
	{
		if (endpoint_parse(server, &p.address, &p.port) == 0 &&
			ip_addr_parse(json_object_get_string(host), &p.host) == 0 && !has_path(c, &p))
			*ARRAY_ADD(c->paths, c->n_paths) = p;
	}
}

static void say_server_errors(json_object *to, const struct pool_report *said, const char *node)
{
	FOR_ITEMS (item, said->server_errors) {
		const struct server_errors e = server_errors_read(item);
		AUTO_FREE char *text = server_errors_say(&e, node);

		json_object_array_add(to, json_object_new_string(text));
	}
}

json_object *census_server_errors(const struct census *c, const struct pool_count *pool)
{
	const struct pool_report own = report_pool(balancer_report(c->balancer), pool->name);
	json_object *list = json_object_new_array();

	say_server_errors(list, &own, "this node");
	FOR_ITEMS (text, pool->server_errors)
		json_object_array_add(list, json_object_get(text));
	return list;
}

static void add_report(struct census *c, const struct node_report *report)
{
	const struct liveness *l = cluster_liveness(c->cluster);
	const struct overlay_node *n = liveness_get(l, report->node);
	char host[HOST_STRLEN];

	if (!n)
		return;
	liveness_name(l, n->addresses, 0, host);
	for (size_t i = 0; i < c->n && (report->drained || n->status == GOSSIP_STATUS_DOWN); i++)
		if (!c->list[i].absence && str_equal(report->role, c->list[i].role) && liveness_stands_for_host(l, n))
			c->list[i].absence =
				xasprintf("%s is %s", host, report->drained ? "drained" : "down");
	if (!liveness_word_holds(l, n->id, report->incarnation))
		return;
	for (size_t i = 0; i < c->n; i++) {
		struct pool_count *p = &c->list[i];
		const struct pool_report said = report_pool(report, p->name);

		p->n_others += runs(said);
		if (!p->outage)
			p->outage = pool_report_outage(&said, host);
		if (!p->failure)
			p->failure = failure_of(&said, host);
		if (n->status == GOSSIP_STATUS_UP && holds(&said, p))
			p->holder = n->addresses[0];
		if (n->status == GOSSIP_STATUS_UP)
			add_paths(c, report, p->name);
		if (n->status == GOSSIP_STATUS_UP)
			say_server_errors(p->server_errors, &said, host);
		if (said.certificates && !p->certificates)
			p->certificates = xstrdup(said.certificates);
	}
}

static void clear(struct census *c)
{
	for (size_t i = 0; i < c->n; i++) {
		free(c->list[i].name);
		free(c->list[i].certificates);
		free(c->list[i].outage);
		free(c->list[i].failure);
		free(c->list[i].absence);
		free(c->list[i].role);
		json_object_put(c->list[i].server_errors);
	}
	free(c->list);
	c->list = NULL;
	c->n = 0;
	free(STEAL(c->paths));
	c->n_paths = 0;
}

static int by_name(const void *a, const void *b)
{
	return strcmp(((const struct pool_count *)a)->name, ((const struct pool_count *)b)->name);
}

const struct pool_count *census_get(struct census *c, size_t *ret_n)
{
	if (c->stale) {
		struct reports reports = pools_reports(c->facts);

		clear(c);
		pools_each(c->facts, add_pool, c);
		for (size_t i = 0; i < reports.n; i++)
			add_report(c, &reports.list[i]);
		reports_done(&reports);
		c->n_others_paths = c->n_paths;
		if (c->n)
			qsort(c->list, c->n, sizeof(*c->list), by_name);
		c->stale = false;
	}
	for (size_t i = 0; i < c->n; i++)
		c->list[i].n_running =
			c->list[i].n_others +
			runs(report_pool(balancer_report(c->balancer), c->list[i].name));
	*ret_n = c->n;
	return c->list;
}

const struct blocked_path *census_blocked_paths(struct census *c, size_t *ret_n)
{
	size_t n;
	const struct pool_count *pools = census_get(c, &n);

	c->n_paths = c->n_others_paths;
	for (size_t i = 0; i < n; i++)
		add_paths(c, balancer_report(c->balancer), pools[i].name);
	*ret_n = c->n_paths;
	return c->paths;
}

const char *census_certificates(const struct census *c, const struct pool_count *pool)
{
	return str_or(report_pool(balancer_report(c->balancer), pool->name).certificates,
		pool->certificates);
}

char *census_failure(const struct census *c, const struct pool_count *pool)
{
	const struct node_report *report = balancer_report(c->balancer);
	const struct pool_report own = report_pool(report, pool->name);
	char *failure = failure_of(&own, "this node");
	AUTO_FREE char *needs = pool_role_needs(pool->role);

	if (failure)
		return failure;
	if (pool->failure || pool->absence)
		return xstrdup(pool->failure ?: pool->absence);
	if (report && report->drained && str_equal(report->role, pool->role))
		return xstrdup("this node is drained");
	return xasprintf("a node needs %s", needs);
}

char *census_outage(const struct census *c, const struct pool_count *pool)
{
	const struct pool_report own = report_pool(balancer_report(c->balancer), pool->name);
	char *outage = pool_report_outage(&own, "this node");

	return outage || !pool->outage ? outage : xstrdup(pool->outage);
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
