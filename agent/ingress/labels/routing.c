/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/labels/routing.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/strset.h"
#include "agent/base/util.h"
#include "agent/ingress/labels/wish.h"
#include "agent/traefik/traefik_rule.h"

/* At most this many routes with a wildcard host count in a pool, because each is compared with every host. The further
 * wildcard routes are not applied to the hosts of other routes. */
#define PATTERNS_MAX 200

enum { PLAIN, TLS, N_SCHEMES };

struct outcome {
	enum wish_action action;
	/* This serves the requests if `action` is WISH_SERVES, and is NULL otherwise. */
	const void *target;
	const char *steps; /* Those of the router that serves them, or NULL. */
};

/* A path prefix that some route of a host names. For HTTP and for HTTPS, `best` is the route that wins the requests for
 * this path, and `outcomes` says what happens to them. */
struct point {
	const char *path;
	/* The parent is the point whose path is the longest proper prefix of `path`. It is NULL for "/". */
	const struct point *parent;
	const struct routing_claim *best[N_SCHEMES];
	struct outcome outcomes[N_SCHEMES];
};

struct host {
	struct arena *arena;
	routing_found_t found;
	void *userdata;
	const char *name;
	size_t n_claims, n_points;
	struct routing_claim *claims;
	struct point *points;
	const struct routing_claim
		*for_all; /* A claim that serves the names that nobody has, or NULL. */
};

static const char *path_of(const struct routing_claim *c)
{
	return strchr(c->route, '/');
}

static bool is_open(const struct routing_claim *c)
{
	return c && router_is_open(c->verdict);
}

static bool serves(const struct routing_claim *c)
{
	return is_open(c) && c->target && c->verdict.schemes;
}

/* ---- choosing the winning claim for each path ---- */

/* Returns the priority of the claim's Traefik router. A claim without a router gets Traefik's default, the length of
 * the equivalent rule: Host(`HOST`) && PathPrefix(`PATH`). */
static int64_t priority_of(const struct routing_claim *c)
{
	size_t n = strlen(c->route) + strlen("Host(``)");

	if (c->router)
		return c->router->priority;
	return (int64_t)(path_of(c)[1] ? n + strlen(" && PathPrefix(``)") : n - 1);
}

/* Returns the rank that decides between two routers of equal priority, which Traefik leaves undefined; the higher one
 * wins. To be safe, a router that vipd rejects, and whose requests are therefore refused, beats an accepted one, unless
 * its verdict has `is_weak`. */
static int rank_of(const struct routing_claim *c)
{
	if (is_open(c))
		return 1;
	return c->verdict.is_weak ? 0 : 2;
}

/* Returns whether the claim `c` wins the requests that both claims match. `c` must come later in the sorted list, so
 * its path is the same as that of `other`, or longer. */
static bool beats(const struct routing_claim *c, const struct routing_claim *other)
{
	bool longer = strlen(c->route) > strlen(other->route);

	if ((c->by_pattern || other->by_pattern) && strcmp(c->owner, other->owner) != 0)
		return !c->by_pattern;
	if (c->by_pattern != other->by_pattern && (c->by_pattern ? c : other)->verdict.is_weak)
		return !c->by_pattern;
	if (c->verdict.yields != other->verdict.yields)
		return other->verdict.yields;
	if (strcmp(c->owner, other->owner) != 0 || (!c->router && !other->router))
		return longer || (is_open(c) && !is_open(other));
	if (priority_of(c) != priority_of(other))
		return priority_of(c) > priority_of(other);
	if (rank_of(c) != rank_of(other))
		return rank_of(c) > rank_of(other);
	return longer;
}

static struct outcome served_by(const struct routing_claim *c)
{
	return (struct outcome){WISH_SERVES, c->target, c->router ? c->router->steps : NULL};
}

static bool is_closed_by(const struct routing_claim *c, const struct routing_claim *other)
{
	return other && !is_open(other) && strcmp(other->owner, c->owner) == 0;
}

static void decide(struct point *p)
{
	const struct routing_claim *plain = p->best[PLAIN], *tls = p->best[TLS];
	const struct outcome closed = {WISH_CLOSES};
	bool redirects = plain && plain->router && plain->router->redirects;

	/* If a router is for both HTTP and HTTPS, and its owner's rejected router wins this path for HTTP, refuse
	 * HTTPS, too. Traefik might not have used the former for HTTPS: without `tls`, that depends on the entry
	 * point. */
	if (!serves(tls) || (tls->verdict.schemes & ROUTER_HTTP && is_closed_by(tls, plain)))
		p->outcomes[TLS] = closed;
	else
		p->outcomes[TLS] = served_by(tls);
	/* If the same owner's router for HTTPS was rejected, for example because it needs a login, refuse HTTP, too.
	 * The path is hardly meant to be open by HTTP: Traefik's entry point may have redirected all HTTP. */
	p->outcomes[PLAIN] = closed;
	if (!is_open(plain) || is_closed_by(plain, tls))
		return;
	if (redirects)
		p->outcomes[PLAIN] = (struct outcome){WISH_REDIRECTS};
	else if (serves(plain))
		p->outcomes[PLAIN] = served_by(plain);
}

static struct point *add_point(struct host *h, const char *path)
{
	const struct point *parent = &h->points[h->n_points - 1];
	struct point *p = &h->points[h->n_points++];

	while (strncmp(path, parent->path, strlen(parent->path)) != 0)
		parent = parent->parent;
	*p = *parent;
	p->path = path;
	p->parent = parent;
	return p;
}

static void find_points(struct host *h)
{
	struct point *p = h->points = arena_array(h->arena, h->n_claims + 1, sizeof(*p));

	p->path = "/";
	h->n_points = 1;
	for (const struct routing_claim *c = h->claims; c < h->claims + h->n_claims; c++) {
		if (strcmp(path_of(c), p->path) != 0)
			p = add_point(h, path_of(c));
		for (unsigned int s = PLAIN; s < N_SCHEMES; s++)
			if (c->verdict.schemes & (s == TLS ? ROUTER_HTTPS : ROUTER_HTTP) &&
				(!p->best[s] || beats(c, p->best[s])))
				p->best[s] = c;
	}
	for (p = h->points; p < h->points + h->n_points; p++)
		decide(p);
}

/* ---- routes ---- */

static bool are_equal(struct outcome a, struct outcome b)
{
	return a.action == b.action && a.target == b.target && str_equal(a.steps, b.steps);
}

static void emit(const struct host *h, const char *route, const char *steps, const void *target)
{
	h->found(h->userdata, (struct wish_route){route, steps}, target);
}

/* Returns whether the host has a route that only those with a scheme can express. */
static bool needs_schemes(const struct host *h)
{
	for (const struct routing_claim *c = h->claims; c < h->claims + h->n_claims; c++)
		if (!is_open(c) || c->by_pattern ||
			(c->router &&
				(c->router->steps || str_ends_with(c->route, ROUTER_PATH_END))))
			return true;
	return false;
}

/* Passes the host's routes that name no scheme (HTTP or HTTPS) to the callback. A host without Traefik routers needs no
 * others. These routes cannot block a path, and HAProxy follows them while its map, which changes entry by entry, lacks
 * the host's "/" for HTTP. So the routes of routers are left out if any of them needs a scheme. */
static void emit_routes_without_scheme(const struct host *h)
{
	bool guarded = needs_schemes(h);

	for (const struct point *p = h->points; p < h->points + h->n_points; p++) {
		const struct routing_claim *c = p->best[serves(p->best[TLS]) ? TLS : PLAIN];

		if (serves(c) && (!c->router || !guarded) && strcmp(path_of(c), p->path) == 0 &&
			(p->outcomes[TLS].target == c->target ||
				p->outcomes[PLAIN].target == c->target))
			emit(h, c->route, NULL, c->target);
	}
}

/* Each route is stored with a target, such as a VIP, even if it only blocks a path. Returns that target for `p`: the
 * one that serves this path or the nearest path above it, or else `any`. So a path stays blocked for as long as the
 * route around it exists. */
static const void *find_enclosing_target(
	const struct point *p, unsigned int scheme, const void *any)
{
	while (p && !p->outcomes[scheme].target)
		p = p->parent;
	return p ? p->outcomes[scheme].target : any;
}

/* Returns false if there are none, because nothing is served. */
static bool emit_routes_by_scheme(const struct host *h)
{
	const void *any = NULL;

	for (const struct point *p = h->points; p < h->points + h->n_points && !any; p++)
		any = p->outcomes[TLS].target ? p->outcomes[TLS].target : p->outcomes[PLAIN].target;
	for (const struct point *p = h->points; any && p < h->points + h->n_points; p++)
		for (unsigned int s = PLAIN; s < N_SCHEMES; s++) {
			struct outcome o = p->outcomes[s];

			if (!p->parent || !are_equal(o, p->parent->outcomes[s]))
				emit(h, wish_mark(h->arena, o.action, h->name, s == TLS, p->path),
					o.steps, find_enclosing_target(p, s, any));
		}
	return any;
}

static bool only_reserves(const struct routing_claim *c)
{
	return !c->router && !c->target;
}

/* Returns whether the owner of a router without a host is the only one that has this name. */
static bool is_for_all(const struct host *h)
{
	for (size_t i = 0; h->for_all && i < h->n_claims; i++)
		if (!h->claims[i].by_pattern && strcmp(h->claims[i].owner, h->for_all->owner) != 0)
			return false;
	return h->for_all;
}

/* Drops the claims that apply to neither HTTP nor HTTPS, and those whose owner serves nothing at this host. Returns
 * whether any remaining claim comes from a Traefik router. */
static bool filter_claims(struct host *h)
{
	struct strset owners;
	bool has_routers = false;
	size_t n = 0;

	strset_init(&owners, h->arena);
	for (size_t i = 0; i < h->n_claims; i++)
		if (serves(&h->claims[i]) && !h->claims[i].by_pattern)
			(void)strset_number(&owners, h->claims[i].owner);
	if (is_for_all(h))
		(void)strset_number(&owners, h->for_all->owner);
	for (size_t i = 0; i < h->n_claims; i++) {
		const struct routing_claim *c = &h->claims[i];

		if (!c->verdict.schemes || only_reserves(c) ||
			strset_find(&owners, c->owner, strlen(c->owner)) == STRSET_NONE)
			continue;
		has_routers |= c->router != NULL;
		h->claims[n++] = *c;
	}
	strset_done(&owners);
	h->n_claims = n;
	return has_routers;
}

static void emit_upgrade(const struct host *h)
{
	const struct routing_claim *c = h->points->best[PLAIN];

	if (c && c->upgrades && c->target && h->points->outcomes[TLS].target == c->target)
		emit(h, arena_printf(h->arena, "%s" WISH_UPGRADE, h->name), NULL, c->target);
}

static void resolve_host(struct host *h)
{
	bool has_routers = filter_claims(h);

	find_points(h);
	emit_routes_without_scheme(h);
	emit_upgrade(h);
	if (has_routers &&
		(h->n_points > 1 ||
			!are_equal(h->points->outcomes[PLAIN], h->points->outcomes[TLS]) ||
			needs_schemes(h)) &&
		emit_routes_by_scheme(h))
		return;
	if (h->for_all && strcmp(h->name, ROUTER_ALL_HOSTS) != 0)
		emit(h,
			wish_with_action(h->arena, WISH_CLOSES,
				arena_printf(h->arena, "%s" WISH_OWN, h->name)),
			NULL, h->for_all->target);
}

static int compare_claims(const void *pa, const void *pb)
{
	const struct routing_claim *a = pa, *b = pb;
	int r = strcmp(a->route, b->route);

	return r ? r : COMPARE(a->order, b->order);
}

/* Adds the claims with a wildcard host that match this host. Rejected routers with `is_weak`, such as those for an
 * unknown entry point of Traefik, count only against a router without a host, because they would block too much: a
 * dashboard for the LAN claims /api of all hosts. Among the names that nobody has, each pattern may match. */
static void add_patterns(struct host *h, const struct routing_claim *patterns, size_t n)
{
	struct routing_claim *all = NULL;

	for (const struct routing_claim *c = patterns; c < patterns + n; c++) {
		AUTO_FREE char *pattern = xstrndup(c->route, strcspn(c->route, "/"));
		bool is_idle = c->verdict.is_weak ? !h->for_all || c->verdict.yields
						  : !h->for_all && is_open(c);

		if (is_idle || (*h->name != '*' && !traefik_host_fits(pattern, h->name)))
			continue;
		if (!all) {
			all = arena_array(h->arena, h->n_claims + n, sizeof(*all));
			for (size_t i = 0; i < h->n_claims; i++)
				all[i] = h->claims[i];
			h->claims = all;
		}
		all[h->n_claims] = *c;
		all[h->n_claims].by_pattern = true;
		all[h->n_claims++].route = arena_printf(h->arena, "%s%s", h->name, path_of(c));
	}
	if (all)
		qsort(all, h->n_claims, sizeof(*all), compare_claims);
}

static bool are_alike(const struct routing_claim *a, const struct routing_claim *b)
{
	return strcmp(a->route, b->route) == 0 && strcmp(a->owner, b->owner) == 0 && a->router &&
	       b->router && strcmp(a->router->name, b->router->name) == 0 &&
	       priority_of(a) == priority_of(b) && a->verdict.fault == b->verdict.fault &&
	       a->verdict.schemes == b->verdict.schemes && a->verdict.is_weak == b->verdict.is_weak;
}

/* Each replica of a service repeats its claims. Moves the first of each to the front, and returns their number. */
static size_t drop_repeats(struct routing_claim *claims, size_t n)
{
	size_t n_kept = 0;

	for (size_t i = 0; i < n && n_kept <= PATTERNS_MAX; i++) {
		size_t k = 0;

		while (k < n_kept && !are_alike(&claims[k], &claims[i]))
			k++;
		if (k == n_kept && !only_reserves(&claims[i]))
			claims[n_kept++] = claims[i];
	}
	return n_kept;
}

void routing_resolve(struct arena *arena, struct routing_claim *claims, size_t n,
	const struct router_policy *policy, routing_found_t found, void *userdata)
{
	const struct routing_claim *for_all = NULL;
	size_t n_patterns = 0, n_counted;

	for (size_t i = 0; i < n; i++) {
		claims[i].order = i;
		if (claims[i].router)
			claims[i].verdict = router_judge(claims[i].router, policy);
		else
			claims[i].verdict = (struct router_verdict){ROUTER_HTTP | ROUTER_HTTPS};
	}
	if (n)
		qsort(claims, n, sizeof(*claims), compare_claims);
	/* Sorting has put the claims with a wildcard host first. */
	while (n_patterns < n && *claims[n_patterns].route == '*')
		n_patterns++;
	n_counted = drop_repeats(claims, n_patterns);
	/* A router that is left out may be among those that do not count. */
	for (size_t i = 0; i < n_counted && n_counted <= PATTERNS_MAX && !for_all; i++)
		for_all = serves(&claims[i]) ? &claims[i] : NULL;
	n_counted = n_counted < PATTERNS_MAX ? n_counted : PATTERNS_MAX;
	for (size_t i = n_patterns, end = i; i < n; i = end) {
		size_t n_name = strcspn(claims[i].route, "/");
		struct host h = {arena, found, userdata,
			arena_strndup(arena, claims[i].route, n_name), .claims = &claims[i]};
		bool is_wanted = false;

		h.for_all = for_all && !router_pool_has_host(policy, h.name) ? for_all : NULL;
		for (; end < n && strncmp(claims[end].route, claims[i].route, n_name + 1) == 0;
			end++)
			is_wanted |= !only_reserves(&claims[end]);
		h.n_claims = end - i;
		if (!is_wanted && (!h.for_all || is_for_all(&h)))
			continue;
		add_patterns(&h, claims, n_counted);
		resolve_host(&h);
	}
	if (for_all) {
		struct host h = {arena, found, userdata, ROUTER_ALL_HOSTS, .for_all = for_all};

		add_patterns(&h, claims, n_counted);
		resolve_host(&h);
	}
}
