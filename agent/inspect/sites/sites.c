/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/sites/sites.h"

#include <time.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/ingress/address.h"
#include "agent/inspect/daemon.h"
#include "agent/inspect/sites/answers.h"
#include "agent/inspect/standing/why_input.h"

/* Within this time after a node's death, another node has taken over its pools and their addresses. */
#define MOVE_TIME (HEALTH_PAUSE + 2 * NSEC_PER_SEC)
/* If computing the health of all sites (the host names and ports that pools serve) takes more CPU time than CHEAP, the
 * result is cached for REST_FACTOR times as long as it took. */
#define CHEAP (5 * NSEC_PER_MSEC)
#define REST_FACTOR 100

struct watched_pool {
	struct pool_sites sites;
	/* The last time at which visitors could reach the pool on some node, or else when the pool was first seen. */
	nsec_t served_at;
};

struct watched_pools {
	struct arena *arena;
	size_t n;
	struct watched_pool *list;
};

struct sites {
	const struct daemon *d;
	bool pools_changed, reports_changed;
	/* `former` keeps the previous list while `pools` is rebuilt. */
	struct watched_pools pools, former;
	struct reports reports;
	nsec_t rest_until;
	struct arena *texts; /* This arena owns the strings of `standings`. */
	size_t n;
	struct site_standing *standings;
};

/* ---- what is known ---- */

static void watched_pools_done(struct watched_pools *l)
{
	arena_free(l->arena);
	free(l->list);
	*l = (struct watched_pools){0};
}

static void add_pool(void *userdata, const struct pool *p, uint64_t version)
{
	struct sites *s = userdata;
	struct watched_pool fresh = {.served_at = now_ns()};
	CLEANUP(left_out_done) struct left_out left_out = {0};

	/* A pool that should run on 0 nodes was switched off on purpose, so its sites are not watched. */
	if (p->count == 0)
		return;
	if (p->n_groups)
		left_out = left_out_get(s->d);
	fresh.sites = sites_list(
		s->pools.arena, p, s->d->intake.table, s->d->config->services_zone, &left_out);
	for (size_t i = 0; i < s->former.n; i++)
		if (strcmp(s->former.list[i].sites.pool, p->name) == 0)
			fresh.served_at = s->former.list[i].served_at;
	*ARRAY_ADD(s->pools.list, s->pools.n) = fresh;
}

static void read_changes(struct sites *s)
{
	if (s->pools_changed) {
		s->former = s->pools;
		s->pools = (struct watched_pools){arena_new_small()};
		pools_each(s->d->facts, add_pool, s);
		watched_pools_done(&s->former);
	}
	if (s->reports_changed) {
		reports_done(&s->reports);
		s->reports = pools_reports(s->d->facts);
	}
	s->pools_changed = s->reports_changed = false;
}

static const char *why_cannot_judge(const struct daemon *d)
{
	enum join_state join = cluster_join_state(d->cluster);

	if (join == JOIN_JOINING || join == JOIN_FAILED)
		return "this node has not joined";
	if (liveness_get_self(cluster_liveness(d->cluster)) != GOSSIP_SELF_WELL)
		return "this node reaches too few nodes";
	return NULL;
}

/* Returns each node's report about the pool. A report is skipped if its host may have rebooted since. */
static const struct site_node *list_nodes(
	const struct sites *s, struct arena *arena, const char *pool, size_t *ret_n)
{
	const struct liveness *l = cluster_liveness(s->d->cluster);
	const struct node_report *own = balancer_report(s->d->balancer);
	struct site_node *list = arena_array(arena, s->reports.n + 1, sizeof(*list));
	size_t n = 0;

	if (own)
		list[n++] = (struct site_node){"this node", NULL, report_pool(own, pool)};
	for (size_t i = 0; i < s->reports.n; i++) {
		const struct node_report *r = &s->reports.list[i];
		const struct overlay_node *node = liveness_get(l, r->node);

		if (!node || !liveness_word_holds(l, r->node, r->incarnation))
			continue;
		list[n] = (struct site_node){
			liveness_name(l, node->addresses, 0, arena_alloc(arena, HOST_STRLEN)),
			node->addresses, report_pool(r, pool)};
		list[n++].is_unattended = node->status == GOSSIP_STATUS_AGENTLESS &&
					  now_ns() > node->told + ADDRESS_LEASE_S * NSEC_PER_SEC;
	}
	*ret_n = n;
	return list;
}

/* ---- the standings ---- */

/* Returns whether the site is closed in its pool, while another pool has servers for the name. */
static bool is_served_elsewhere(const struct sites *s, const struct site *site)
{
	for (size_t i = 0; !site->targets && i < s->pools.n; i++) {
		const struct pool_sites *other = &s->pools.list[i].sites;

		for (size_t k = 0; k < other->n; k++)
			if (other->list[k].targets && str_equal(other->list[k].name, site->name))
				return true;
	}
	return false;
}

static void judge_pool(struct sites *s, struct watched_pool *p)
{
	const struct why_input vips = view_node(s->d, NULL);
	struct site_input in = {&p->sites, .vips = &vips, .why_unsure = why_cannot_judge(s->d),
		.now = time(NULL), .texts = s->texts};

	in.nodes = list_nodes(s, s->texts, p->sites.pool, &in.n_nodes);
	if (in.why_unsure || site_has_entrance(&in))
		p->served_at = now_ns();
	in.may_be_moving = now_ns() < p->served_at + MOVE_TIME;
	for (size_t i = 0; i < p->sites.n; i++)
		if (!is_served_elsewhere(s, &p->sites.list[i]))
			*ARRAY_ADD(s->standings, s->n) = site_judge(&in, &p->sites.list[i]);
}

static int compare_standings(const void *first, const void *second)
{
	const struct site_standing *a = first, *b = second;

	return COMPARE(b->verdict, a->verdict) ?: strcmp(a->site->name, b->site->name);
}

static nsec_t processor_time(void)
{
	struct timespec t;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
	return (nsec_t)t.tv_sec * NSEC_PER_SEC + (nsec_t)t.tv_nsec;
}

static void look(struct sites *s)
{
	nsec_t began = processor_time(), cost;

	free(STEAL(s->standings));
	s->n = 0;
	arena_reset(s->texts);
	read_changes(s);
	for (size_t i = 0; i < s->pools.n; i++)
		judge_pool(s, &s->pools.list[i]);
	if (s->n)
		qsort(s->standings, s->n, sizeof(*s->standings), compare_standings);
	cost = processor_time() - began;
	s->rest_until = cost > CHEAP ? now_ns() + cost * REST_FACTOR : 0;
}

const struct site_standing *sites_get(struct sites *s, size_t *ret_n)
{
	if (now_ns() >= s->rest_until)
		look(s);
	*ret_n = s->n;
	return s->standings;
}

const struct site_standing *sites_find(struct sites *s, const char *pool, const char *name)
{
	size_t n;
	const struct site_standing *list = sites_get(s, &n);

	for (size_t i = 0; i < n; i++)
		if (strcasecmp(list[i].site->name, name) == 0 &&
			(!pool || strcmp(list[i].pool, pool) == 0))
			return &list[i];
	return NULL;
}

json_object *sites_list_times(struct sites *s, const struct site_standing *site)
{
	const struct why_input vips = {.liveness = cluster_liveness(s->d->cluster)};
	struct arena *arena = arena_new_small();
	struct site_input in = {.vips = &vips};
	json_object *list;

	in.nodes = list_nodes(s, arena, site->pool, &in.n_nodes);
	list = site_list_times(&in, site->site);
	arena_free(arena);
	return list;
}

void sites_blame_failed_orders(struct sites *s, const char *pool, struct culprits *to)
{
	const struct liveness *l = cluster_liveness(s->d->cluster);
	size_t n_sites;

	sites_get(s, &n_sites); /* This call brings s->reports up to date. */
	if (report_pool(balancer_report(s->d->balancer), pool).certificates)
		to->has_this_node = true;
	for (size_t i = 0; i < s->reports.n; i++) {
		const struct node_report *r = &s->reports.list[i];
		const struct overlay_node *node = liveness_get(l, r->node);

		if (node && liveness_word_holds(l, r->node, r->incarnation) &&
			report_pool(r, pool).certificates)
			culprits_add(to, &s->d->node, node->addresses);
	}
}

/* ---- life ---- */

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct sites *s = userdata;

	if (strcmp(key, POOLS_REPORT) == 0)
		s->reports_changed = true;
	else
		s->pools_changed |= pools_is_key(key) || strcmp(key, LEFT_OUT_DOCUMENT) == 0;
}

void sites_table_changed(struct sites *s)
{
	if (s && s->pools.n)
		s->pools_changed = true;
}

struct sites *sites_new(const struct daemon *d)
{
	struct sites *s = xcalloc(1, sizeof(*s));

	*s = (struct sites){
		d, .pools_changed = true, .reports_changed = true, .texts = arena_new_small()};
	facts_listen(d->facts, on_fact, s);
	return s;
}

struct sites *sites_free(struct sites *s)
{
	if (!s)
		return NULL;
	watched_pools_done(&s->pools);
	reports_done(&s->reports);
	arena_free(s->texts);
	free(s->standings);
	free(s);
	return NULL;
}
