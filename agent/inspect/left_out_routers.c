/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/left_out_routers.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/ingress/vips.h"
#include "agent/inspect/daemon.h"
#include "agent/traefik/definitions.h"
#include "agent/traefik/traefik.h"

/* Rejected Traefik routers are logged after this delay, so that one scan covers many changes of the VIP table. */
#define LOOK_AFTER (200 * NSEC_PER_MSEC)

struct finder {
	const struct daemon *d;
	struct left_out *to;
	size_t n_pools;
	const struct pool *const *pools;
	struct definitions *definitions;
	/* These routers were listed already. A router repeats for each replica and address family of a service. */
	struct strset seen;
	size_t n;
	struct rejection *found;
};

/* Returns the policy by which to judge a Traefik router: that of the first pool that accepts the router, or else of
 * the last pool that serves Traefik routers at all. Without such a pool, returns the default policy. *r becomes the
 * router as that pool has it. */
static struct router_policy policy_for(
	const struct finder *f, const char *owner, const char *task, struct router *r)
{
	struct router_policy policy = ROUTER_POLICY_DEFAULT;
	const struct router told = *r;

	for (size_t i = 0; i < f->n_pools; i++) {
		if (!pool_has_traefik(f->pools[i]) && !pool_misspells_traefik(f->pools[i]))
			continue;
		policy = f->pools[i]->routers;
		if (!pool_has_traefik(f->pools[i]))
			policy.waits = ROUTERS_ALL_WAIT;
		*r = definitions_apply(f->definitions, owner, task, &told, &policy);
		if (!router_judge(r, &policy).fault)
			return policy;
	}
	*r = definitions_apply(f->definitions, owner, task, &told, &policy);
	return policy;
}

/* Returns whether the router `text` was seen before on the same host, which follows the "@" in `task`. Remembers it
 * for the next call. */
static bool was_seen(struct finder *f, const char *task, const char *text)
{
	size_t before = f->seen.n;

	(void)strset_number(
		&f->seen, arena_printf(f->to->arena, "%s %s", strchrnul(task, '@'), text));
	return f->seen.n == before;
}

static void look_at(struct finder *f, const char *owner, const char *task, const char *text)
{
	struct arena *arena = f->to->arena;
	const char *address = strrchr(task, '@');
	struct router r;

	while (router_next(arena, &text, &r)) {
		struct router_policy policy = policy_for(f, owner, task, &r);
		struct rejection *why;

		if (!router_judge(&r, &policy).fault ||
			was_seen(f, task, router_format(arena, "", &r)))
			continue;
		why = ARRAY_ADD(f->found, f->n);
		*why = router_explain(arena, &r, &policy, address ? address + 1 : NULL);
		why->task = task;
		why->framework = f->d->config->services_zone;
	}
}

void left_out_add_routers(const struct daemon *d, const struct pool *only, struct left_out *to)
{
	const struct vip_table *t = d->intake.table;
	struct finder f = {.d = d, .to = to, .n_pools = 1, .pools = &only};

	if (!t)
		return;
	to->arena = arena_new();
	strset_init(&f.seen, to->arena);
	if (!only)
		f.pools = selection_pools(d->selection, &f.n_pools);
	f.definitions = vips_read_definitions(t);
	for (size_t i = 0; i < t->n_idle; i++)
		look_at(&f, t->idle[i].framework_id, t->idle[i].task, t->idle[i].text);
	for (const struct vip *v = t->vips; v && v < t->vips + t->n_vips; v++)
		for (size_t k = 0; k < v->n_backends; k++) {
			const char *routes = options_or_none(v->backends[k].options)->routes;

			if (routes && strncmp(routes, TRAEFIK_GROUP, strlen(TRAEFIK_GROUP)) == 0)
				look_at(&f, v->backends[k].framework_id, v->backends[k].task,
					routes + strlen(TRAEFIK_GROUP));
		}
	to->list = xrealloc(to->list, to->n + f.n + 1, sizeof(*to->list));
	for (size_t i = 0; i < f.n; i++)
		to->list[to->n++] = f.found[i];
	to->n_by_reason[REJECT_ROUTER] += f.n;
	to->n_all += f.n;
	strset_done(&f.seen);
	definitions_free(f.definitions);
	free(f.found);
}

/* ---- the log ---- */

struct router_log {
	const struct daemon *d;
	sd_event_source *timer;
	/* These rejections were found by the last scan, and are not logged again. The set owns its arena. */
	struct strset told;
};

static bool concerns_this_node(const struct daemon *d, const struct rejection *r)
{
	const char *at = strrchr(r->task, '@');
	const struct node_report *report = balancer_report(d->balancer);
	struct ip_addr a;

	return !at || ip_addr_parse(at + 1, &a) < 0 || node_owns(&d->node, &a) ||
	       (report && json_object_object_length(report->pools));
}

static void forget(struct strset *told)
{
	struct arena *arena = told->arena;

	strset_done(told);
	arena_free(arena);
}

static int on_look(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct router_log *l = userdata;
	struct left_out all =
		l->d->intake.table ? left_out_of_table(l->d->intake.table) : (struct left_out){0};
	struct strset now;

	left_out_add_routers(l->d, NULL, &all);
	strset_init(&now, arena_new());
	for (const struct rejection *r = all.list; r && r < all.list + all.n; r++) {
		const char *what;
		size_t before = now.n;

		if (r->reason != REJECT_ROUTER || !concerns_this_node(l->d, r))
			continue;
		what = arena_printf(now.arena, "%s %s %s", r->key, r->value, r->detail);
		(void)strset_number(&now, what);
		if (now.n > before && strset_find(&l->told, what, strlen(what)) == STRSET_NONE)
			log_warning("ingress: %s, %s: %s; %s", r->task, r->key, r->detail, r->fix);
	}
	forget(&l->told);
	l->told = now;
	left_out_done(&all);
	return 0;
}

/* Schedules a scan that logs newly rejected routers. The scan visits all VIPs, so the delay grows with their number. */
void router_log_look(struct router_log *l)
{
	size_t n_vips = l && l->d->intake.table ? l->d->intake.table->n_vips : 0;

	if (l && !timer_is_on(l->timer))
		timer_at(l->timer, now_ns() + LOOK_AFTER + n_vips * NSEC_PER_MSEC);
}

struct router_log *router_log_new(const struct daemon *d)
{
	struct router_log *l = xcalloc(1, sizeof(*l));

	*l = (struct router_log){.d = d, .timer = loop_timer(d->loop, on_look, l)};
	strset_init(&l->told, arena_new());
	return l;
}

struct router_log *router_log_free(struct router_log *l)
{
	if (l) {
		sd_event_source_disable_unref(l->timer);
		forget(&l->told);
	}
	free(l);
	return NULL;
}
