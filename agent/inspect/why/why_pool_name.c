/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Answers `vipctl why` for the name of a pool, or of an application to which a pool sends requests. */
#include "agent/base/arena.h"
#include "agent/inspect/put.h"
#include "agent/inspect/sites/sites.h"
#include "agent/inspect/why/query.h"
#include "agent/inspect/why/why_steps.h"
#include "agent/inspect/why/why_walk.h"

/* `vipctl why` shows at most this many backends of a pool, and as many sites. */
#define SHOWN_MAX 20

/* Returns whether the pool's backend `b` leads to what the user asks about. The query may be the id of a Marathon
 * application, even one without tasks, or a prefix of a task's id. */
static bool selects(const struct walk *w, const struct place *p, const struct pool_backend *b)
{
	const char *id = w->in->query + (*w->in->query == '/');
	struct query q;

	query_parse(w->in->query, &q);
	for (size_t i = 0; i < b->n_services; i++) {
		const char *app = b->services[i].marathon ? b->services[i].marathon->app : NULL;
		const struct vip *tasks = b->services[i].vip ? NULL : walk_tasks_of(w, p, b, i);

		if (app && strcmp(app + (*app == '/'), id) == 0)
			return true;
		for (size_t k = 0; tasks && k < tasks->n_backends; k++)
			if (query_begins_task(&q, tasks->backends[k].task))
				return true;
	}
	return false;
}

/* Returns the port of the first frontend that leads to the backend, or -1 if none does. */
static int port_of(const struct pool_haproxy *h, const struct pool_backend *b)
{
	for (size_t i = 0; i < h->n_frontends; i++)
		if (pool_leads_to(&h->frontends[i], b->name))
			return h->frontends[i].port;
	return -1;
}

/* Adds lines to the output of `vipctl why` for the pool's backends that match the user's query, or with `all` for every
 * backend in use. Returns their number, including those beyond SHOWN_MAX. */
static size_t check_backends(struct walk *w, const struct place *p, bool all)
{
	const struct pool_haproxy *h = p->pool->haproxy;
	size_t n = 0;

	for (size_t i = 0; i < h->n_backends; i++) {
		const struct pool_backend *b = &h->backends[i];
		int port = b->n_services && (all || selects(w, p, b)) ? port_of(h, b) : -1;

		if (port < 0 || n++ >= SHOWN_MAX)
			continue;
		w->steps.check = "rule";
		w->steps.title = NULL;
		findings_add(&w->steps, SEVERITY_OK, NULL, NULL, "pool %s has backend %s%s",
			p->pool->name, b->name,
			port ? arena_printf(w->arena, " at port %d", port) : "");
		walk_check_servers(w, p, b);
	}
	if (n > SHOWN_MAX)
		findings_add(&w->steps, SEVERITY_NOTE, NULL,
			"vipctl pool status NAME names all faults",
			"%zu more backends are not shown", n - SHOWN_MAX);
	return n;
}

static void check_sites(struct walk *w, const char *pool)
{
	size_t n = 0, n_shown = 0;
	const struct site_standing *list = w->in->sites ? sites_get(w->in->sites, &n) : NULL;

	for (size_t i = 0; i < n; i++)
		if (strcmp(list[i].pool, pool) == 0 && n_shown++ < SHOWN_MAX)
			walk_show_site(w, &list[i]);
}

/* Returns the JSON explanation for one pool, or NULL if the query names neither the pool nor an application in it. */
static json_object *trace(struct walk *w, const struct place *p)
{
	bool is_pool = strcmp(p->pool->name, w->in->query) == 0;
	json_object *o;

	findings_init(&w->steps);
	walk_check_pool(w, p);
	if (!check_backends(w, p, is_pool) && !is_pool) {
		findings_done(&w->steps);
		return NULL;
	}
	if (is_pool)
		check_sites(w, p->pool->name);
	o = json_object_new_object();
	put_string(o, "object", w->in->query);
	put_string(o, "kind", is_pool ? "pool" : "application");
	put_string(o, "pool", p->pool->name);
	why_put_steps(o, &w->steps);
	return o;
}

void why_trace_pool_name(const struct why_input *in, json_object *list)
{
	struct walk w = walk_begin(in);

	for (size_t i = 0; i < in->pools.n; i++) {
		const struct listed_pool *listed = &in->pools.pools[i];
		const struct place p = {listed->pool, listed};
		json_object *o = trace(&w, &p);

		if (o)
			json_object_array_add(list, o);
	}
	walk_end(&w);
}
