/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/site_guards.h"

#include "agent/ingress/haproxy/guard.h"
#include "agent/ingress/haproxy/haproxy.h"
#include "agent/ingress/haproxy/naming.h"
#include "agent/ingress/haproxy/runtime.h"
#include "agent/ingress/haproxy/site_shares.h"
#include "agent/ingress/haproxy/spares.h"
#include "agent/ingress/haproxy/statistics.h"

/* The guard's rule is made for this interval. */
#define BUSY_INTERVAL NSEC_PER_SEC
/* While no site has requests, a reading only has to notice the first ones. */
#define IDLE_INTERVAL (5 * NSEC_PER_SEC)
/* A reading takes HAProxy 30 µs for each site. With more sites than these, only errors make applications' readings frequent. */
#define FEW_SITES 300

struct site_guards {
	/* Each site has a group with its tasks. So has each application, with its wish. */
	struct slots *sites;
	/* The groups that HAProxy has for these applications. Each one's `wish` is the name in `sites`. */
	struct slots *places;
	/* servers[i][k] belongs to slot k of group i. */
	struct guard_server **servers;
	const char *socket; /* The socket is NULL while nothing is to be read. */
	nsec_t read_at;
};

struct site_guards *site_guards_new(void)
{
	struct site_guards *g = xcalloc(1, sizeof(*g));

	g->sites = slots_new();
	g->places = slots_new();
	return g;
}

static void free_sites(const struct site_guards *g)
{
	for (size_t i = 0; i < g->sites->n; i++)
		free(g->servers[i]);
	free(g->servers);
	slots_free(g->sites);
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

/* With another way to balance, a new weight may move all clients. */
static bool is_guarded(const struct slot_group *site)
{
	const char *balance = site->wish ? strstr(site->wish, "\"balance\":") : NULL;
	size_t n = 0;

	for (size_t i = 0; i < site->n; i++)
		n += site->slots[i].state == SLOT_READY;
	return n > 1 && (!balance || str_starts_with(balance, "\"balance\":\"roundrobin\""));
}

static void set_factors(struct slot_group *site, const struct guard_server *servers)
{
	for (size_t i = 0; i < site->n; i++) {
		double factor = guard_factor(&servers[i]);

		site->slots[i].slow_factor = factor < 1 ? (float)factor : 0;
		site->slots[i].has_errors = servers[i].errors.is_lowered;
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

static void add_applications(struct slots *to, const struct slots *tasks)
{
	for (const struct slot_group *app = tasks->groups; app && app < tasks->groups + tasks->n;
		app++)
		if (app->wish && (is_guarded(app) || slot_group_has_shares(app))) {
			slots_copy_group(to, app);
			slots_find(to, app->name)->wish = xstrdup(app->wish);
		}
}

/* A server begins anew if it was not ready for a moment, or if the user has changed its weight. */
static struct guard_server *carry_over(const struct site_guards *old, const struct slot_group *site)
{
	struct guard_server *servers = xcalloc(site->n, sizeof(*servers));
	bool goes_on = is_guarded(site);

	for (size_t i = 0; i < site->n; i++) {
		const struct slot *task = &site->slots[i];
		const struct guard_server *known = find_server(old, site->name, task);

		servers[i].share = task->share ?: 1;
		if (known && goes_on && task->state == SLOT_READY &&
			known->share == servers[i].share)
			servers[i] = *known;
		else if (known)
			servers[i].errors = guard_errors_forget(&known->errors);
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
	add_applications(g->sites, tasks);
	g->servers = xcalloc(g->sites->n, sizeof(struct guard_server *));
	for (size_t i = 0; i < g->sites->n; i++) {
		struct slot_group *site = &g->sites->groups[i];

		g->servers[i] = carry_over(&old, site);
		set_factors(site, g->servers[i]);
		set_factors(slots_find(tasks, site->name), g->servers[i]);
	}
	free_sites(&old);
}

/* The name of an application begins with that of its pool, so each pool's are next to each other. */
static void find_places(struct site_guards *g, const char *folder)
{
	AUTO_FREE char *pool = NULL;

	slots_free(g->places);
	g->places = slots_new();
	for (size_t i = 0; i < g->sites->n; i++) {
		const struct slot_group *app = &g->sites->groups[i];
		AUTO_FREE char *own = xstrndup(app->name, strcspn(app->name, "."));
		struct spares *spares;

		if (!app->wish || str_equal(own, pool))
			continue;
		free(pool);
		pool = STEAL(own);
		spares = haproxy_read_spares(folder, pool);
		for (size_t k = 0; k < spares->n; k++)
			if (spares->list[k].service &&
				slots_find(g->sites, spares->list[k].service)) {
				AUTO_FREE char *name = naming_app_group(pool, k);

				slots_add_group(g->places, name)->wish =
					xstrdup(spares->list[k].service);
			}
		spares_free(spares);
	}
}

void site_guards_end_job(
	struct site_guards *g, const struct haproxy_settings *settings, bool answers)
{
	g->socket = NULL;
	if (!answers || !g->sites->n)
		return;
	site_shares_save(settings->folder, g->sites);
	find_places(g, settings->folder);
	for (size_t i = 0; i < g->sites->n; i++)
		if (is_guarded(&g->sites->groups[i]))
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
		const struct slot_group *place = group ? slots_find(g->places, group) : NULL;
		struct guard_server *server =
			group ? find_server(g, place ? place->wish : group, &slot) : NULL;

		if (server) {
			server->is_up = true;
			server->reading = reading;
		}
	}
}

static const char *name_in_haproxy(const struct site_guards *g, const struct slot_group *site)
{
	for (size_t i = 0; site->wish && i < g->places->n; i++)
		if (strcmp(g->places->groups[i].wish, site->name) == 0)
			return g->places->groups[i].name;
	return site->name;
}

/* Returns whether HAProxy has answered. If it has not, the next thorough job sets the weights. */
static bool tell_weights(const struct site_guards *g, const struct slot_group *site)
{
	struct slot_group wanted = *site;
	const char *name = wanted.name = (char *)name_in_haproxy(g, site);
	AUTO_FREE char *backend = xstrndup(name, strcspn(name, "/"));
	struct slots *have = runtime_read_slots(g->socket, backend);
	AUTO_FREE char *commands =
		have ? slots_plan_weights(have, &(struct slots){1, &wanted}) : NULL;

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
		enum guard_need need = is_guarded(site)
					       ? guard_judge(g->servers[i], site->n, !site->wish)
					       : GUARD_IDLE;

		is_active |=
			need == GUARD_URGENT || (need && (!site->wish || g->sites->n <= FEW_SITES));
		set_factors(site, g->servers[i]);
		if (answers && (had_slow_task || slot_group_has_slow_task(site)))
			answers = tell_weights(g, site);
	}
	g->read_at = now_ns() + (is_active ? BUSY_INTERVAL : IDLE_INTERVAL);
}

/* Nobody would notice any more that a server is repaired, or that the others fail. */
void site_guards_free(struct site_guards *g)
{
	for (size_t i = 0; i < g->sites->n && g->socket; i++) {
		struct slot_group *site = &g->sites->groups[i];

		if (!slot_group_has_slow_task(site))
			continue;
		for (size_t k = 0; k < site->n; k++)
			g->servers[i][k].errors = (struct guard_errors){};
		set_factors(site, g->servers[i]);
		if (!tell_weights(g, site))
			break;
	}
	free_sites(g);
	slots_free(g->places);
	free(g);
}
