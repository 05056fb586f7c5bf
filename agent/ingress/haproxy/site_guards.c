/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/site_guards.h"

#include "agent/ingress/haproxy/guard.h"
#include "agent/ingress/haproxy/runtime.h"
#include "agent/ingress/haproxy/site_shares.h"
#include "agent/ingress/haproxy/statistics.h"

/* The guard's rule is made for this interval. */
#define BUSY_INTERVAL NSEC_PER_SEC
/* While no site has requests, a reading only has to notice the first ones. */
#define IDLE_INTERVAL (5 * NSEC_PER_SEC)

struct site_guards {
	struct slots *sites; /* Each site has a group with its tasks. */
	/* servers[i][k] belongs to slot k of group i. */
	struct guard_server **servers;
	const char *socket; /* The socket is NULL while nothing is to be read. */
	nsec_t read_at;
};

struct site_guards *site_guards_new(void)
{
	struct site_guards *g = xcalloc(1, sizeof(*g));

	g->sites = slots_new();
	return g;
}

static void free_sites(const struct site_guards *g)
{
	for (size_t i = 0; i < g->sites->n; i++)
		free(g->servers[i]);
	free(g->servers);
	slots_free(g->sites);
}

void site_guards_free(struct site_guards *g)
{
	free_sites(g);
	free(g);
}

/* Returns NULL unless the site has this task, and the task is ready. */
static struct guard_server *find_server(
	const struct site_guards *g, const char *group, const struct slot *like)
{
	const struct slot_group *site = slots_find(g->sites, group);
	const struct slot *task = site ? slot_group_find(site, like) : NULL;

	if (!task || task->state != SLOT_READY)
		return NULL;
	return &g->servers[site - g->sites->groups][task - site->slots];
}

static bool has_several_servers(const struct slot_group *site)
{
	size_t n = 0;

	for (size_t i = 0; i < site->n; i++)
		n += site->slots[i].state == SLOT_READY;
	return n > 1;
}

static void set_factors(struct slot_group *site, const struct guard_server *servers)
{
	for (size_t i = 0; i < site->n; i++) {
		double factor = guard_factor(&servers[i]);

		site->slots[i].slow_factor = factor < 1 ? (float)factor : 0;
	}
}

/* ---- jobs ---- */

static void add_sites(struct slots *to, const struct pool *p, const struct slots *tasks)
{
	for (size_t i = 0; i < p->haproxy->n_backends; i++) {
		const struct pool_backend *b = &p->haproxy->backends[i];
		AUTO_FREE char *name = b->is_exposed ? haproxy_group_name(p, b, 0) : NULL;
		const struct slot_group *site = name ? slots_find(tasks, name) : NULL;

		if (site)
			slots_copy_group(to, site);
	}
}

/* A server begins anew if it was not ready for a moment, or if the user has changed its weight. */
static struct guard_server *carry_over(const struct site_guards *old, const struct slot_group *site)
{
	struct guard_server *servers = xcalloc(site->n, sizeof(*servers));
	bool is_guarded = has_several_servers(site);

	for (size_t i = 0; is_guarded && i < site->n; i++) {
		const struct slot *task = &site->slots[i];
		const struct guard_server *known = find_server(old, site->name, task);

		servers[i].share = task->share ?: 1;
		if (known && task->state == SLOT_READY && known->share == servers[i].share)
			servers[i] = *known;
	}
	return servers;
}

void site_guards_follow(
	struct site_guards *g, const struct pool *const *pools, size_t n_pools, struct slots *tasks)
{
	const struct site_guards old = *g;

	g->sites = slots_new();
	for (size_t i = 0; i < n_pools; i++)
		add_sites(g->sites, pools[i], tasks);
	g->servers = xcalloc(g->sites->n, sizeof(struct guard_server *));
	for (size_t i = 0; i < g->sites->n; i++) {
		struct slot_group *site = &g->sites->groups[i];

		g->servers[i] = carry_over(&old, site);
		set_factors(site, g->servers[i]);
		set_factors(slots_find(tasks, site->name), g->servers[i]);
	}
	free_sites(&old);
}

void site_guards_end_job(
	struct site_guards *g, const struct haproxy_settings *settings, bool answers)
{
	g->socket = NULL;
	if (!answers || !g->sites->n)
		return;
	site_shares_save(settings->folder, g->sites);
	for (size_t i = 0; i < g->sites->n; i++)
		if (has_several_servers(&g->sites->groups[i]))
			g->socket = settings->socket;
}

/* ---- readings ---- */

nsec_t site_guards_due(const struct site_guards *g)
{
	return g->socket ? g->read_at : UINT64_MAX;
}

static void take_answer(struct site_guards *g, char *answer)
{
	char *line;

	for (size_t i = 0; i < g->sites->n; i++)
		for (size_t k = 0; k < g->sites->groups[i].n; k++)
			g->servers[i][k].is_up = false;
	while ((line = strsep(&answer, "\n"))) {
		struct slot slot;
		struct guard_reading reading;
		AUTO_FREE char *group = statistics_parse_server(line, &slot, &reading);
		struct guard_server *server = group ? find_server(g, group, &slot) : NULL;

		if (server) {
			server->is_up = true;
			server->reading = reading;
		}
	}
}

/* Returns whether HAProxy has answered. If it has not, the next thorough job sets the weights. */
static bool tell_weights(const struct site_guards *g, const struct slot_group *site)
{
	AUTO_FREE char *backend = xstrndup(site->name, strcspn(site->name, "/"));
	struct slots *have = runtime_read_slots(g->socket, backend);
	AUTO_FREE char *commands = have ? slots_plan_weights(have, g->sites) : NULL;

	slots_free(have);
	return commands && runtime_tell(g->socket, commands) == 0;
}

void site_guards_read(struct site_guards *g)
{
	AUTO_FREE char *answer = runtime_ask_briefly(g->socket, STATISTICS_OF_SERVERS);
	bool is_active = false, answers = true;

	/* Only a whole answer ends with an empty line. The guards keep their factors until the next one. */
	if (!answer || !str_ends_with(answer, "\n\n")) {
		g->read_at = now_ns() + IDLE_INTERVAL;
		return;
	}
	take_answer(g, answer);
	for (size_t i = 0; i < g->sites->n; i++) {
		struct slot_group *site = &g->sites->groups[i];
		bool had_slow_task = slot_group_has_slow_task(site);

		if (!has_several_servers(site))
			continue;
		is_active |= guard_judge(g->servers[i], site->n);
		set_factors(site, g->servers[i]);
		if (answers && (had_slow_task || slot_group_has_slow_task(site)))
			answers = tell_weights(g, site);
	}
	g->read_at = now_ns() + (is_active ? BUSY_INTERVAL : IDLE_INTERVAL);
}
