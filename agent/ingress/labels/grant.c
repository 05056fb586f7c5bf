/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tasks are put together to applications. Each port of an application is a claim at each pool that has its group. All
 * claims are looked at twice: first for what they had before, then for the rest.
 *
 * Of a deployment group only the oldest application claims, in the name of the group. The tasks of the others serve its claims.
 */
#include "agent/ingress/labels/grant.h"

#include <stdio.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/strset.h"
#include "agent/ingress/labels/deployment.h"
#include "agent/ingress/labels/labels.h"
#include "agent/ingress/labels/routing.h"
#include "agent/ingress/labels/wish.h"
#include "agent/ingress/pool/select.h"
#include "agent/table/names.h"
#include "agent/table/owners.h"
#include "agent/table/record.h"
#include "agent/traefik/definitions.h"

struct app {
	const char *name;       /* "FRAMEWORK-ID/my/app", or with the id of its deployment group */
	const char *id;         /* "/my/app" */
	const struct app *lead; /* of its deployment group; itself if it has none */
	bool *serves;           /* by claim of the lead: whether its tasks do; NULL: all */
	uint32_t owner;   /* number of "FRAMEWORK-ID/my" */
	size_t newest;    /* the task whose labels count */
	uint64_t began;   /* of its oldest task */
	size_t claim, n_claims;
	struct label_routers routers;
};

struct claim {
	const struct app *app;
	const struct pool *pool;
	struct label_port port;
	size_t place;
	const char *service;
	size_t n_routes; /* granted */
	const char **routes;
	size_t n_stepped;
	struct wish_route *stepped; /* the same with the steps of their routers */
	const char *certificate; /* of the pool, for its own port; NULL: none */
	int own_port; /* granted; 0: none */
	bool counted;
};

struct note {
	size_t task;
	struct task_label label;
	const char *why;
};

struct granting {
	size_t n_pools;
	const struct pool *const *pools;
	const struct running_task *tasks;
	const struct service_ports *ports;
	const struct publication *to;
	struct arena *arena;
	struct strset names, owners;
	size_t n_apps, n_claims;
	struct app *apps;
	struct claim *claims;
	struct strset services; /* of claims */
	struct strset before;   /* "SERVICE ROUTE" */
	struct strset taken;    /* "POOL ROUTE", "10000" */
	size_t n_taken;
	const struct app **takers; /* by number in `taken` */
	size_t n_settled;
	const char **settled; /* what was in `taken` before any new claim; sorted */
	size_t n_notes;
	struct note *notes;
	struct definitions *definitions;
	uint32_t *spent;      /* claims by owner */
	size_t task;          /* whose labels are read */
	const struct app *app; /* and its application */
};

/* ---- applications ---- */

/* "/shop/web" belongs to "/shop", and "/web" to itself. */
static size_t group_length(const char *id)
{
	const char *slash = strchr(id + 1, '/');

	return slash ? (size_t)(slash - id) : strlen(id);
}

static uint32_t app_of(struct granting *g, const struct running_task *t)
{
	AUTO_FREE char *id = NULL, *container = NULL;
	size_t n_framework = strlen(t->framework_id);
	const char *name;
	uint32_t k;

	marathon_app_of(t->id, &id, &container);
	name = arena_printf(
		g->arena, "%s%s%s%s", t->framework_id, id, *container ? "/" : "", container);
	k = strset_add(&g->names, name, strlen(name));
	if (k == g->n_apps)
		*ARRAY_ADD(g->apps, g->n_apps) = (struct app){.name = name,
			.id = name + n_framework,
			.newest = SIZE_MAX,
			.began = UINT64_MAX};
	return k;
}

/* "/my/app" or "/my/@group" in its name. */
static const char *published_id(const struct app *a)
{
	return str_or(strchr(a->name, '/'), "/");
}

static void set_owner(struct granting *g, struct app *a)
{
	size_t n_framework = strcspn(a->name, "/");

	a->owner = strset_add(&g->owners, a->name, n_framework + group_length(published_id(a)));
}

/* Whether they can share a host, and hand over what they have. */
static bool are_related(const struct app *a, const struct app *b)
{
	return a->owner == b->owner ||
	       (strncmp(a->name, b->name, strcspn(a->name, "/") + 1) == 0 &&
		       deployment_is_related(published_id(a), published_id(b)));
}

static void gather_apps(struct granting *g, size_t n_tasks, uint32_t *app_of_task)
{
	for (size_t i = 0; i < n_tasks; i++) {
		uint64_t began = marathon_task_began(g->tasks[i].id);
		uint32_t k = app_of_task[i] = app_of(g, &g->tasks[i]);
		struct app *a = &g->apps[k];

		if (a->newest == SIZE_MAX || began > marathon_task_began(g->tasks[a->newest].id))
			a->newest = i;
		if (began < a->began)
			a->began = began;
	}
}

/* ---- claims ---- */

/* Only so many refusals are kept, so those that do no harm are told last. */
static void refuse(void *userdata, const struct task_label *label, const char *why)
{
	struct granting *g = userdata;

	if (labels_is_harmless(why))
		*ARRAY_ADD(g->notes, g->n_notes) = (struct note){
			g->task, {arena_strdup(g->arena, label->key), label->value}, why};
	else
		g->to->refuses(g->to->userdata, g->task, label, why);
}

static void join_group(struct granting *g, struct app *a)
{
	const struct running_task *t = &g->tasks[a->newest];
	const char *name = labels_find(t, LABELS_DEPLOYMENT_GROUP);
	const char *id = name ? deployment_id(g->arena, a->id, name) : NULL;

	g->task = a->newest;
	if (id)
		a->name = arena_printf(g->arena, "%s%s", t->framework_id, id);
	else if (name)
		refuse(g, &(struct task_label){LABELS_DEPLOYMENT_GROUP, name},
			"is no name: use up to 100 letters, digits and -._/");
	set_owner(g, a);
}

/* As for Marathon-LB, an application without a date is the older one. Dates of ISO 8601 sort as text. */
static bool was_deployed_before(const struct granting *g, const struct app *a, const struct app *b)
{
	int order = strcmp(str_or(labels_find(&g->tasks[a->newest], LABELS_DEPLOYMENT_DATE), ""),
		str_or(labels_find(&g->tasks[b->newest], LABELS_DEPLOYMENT_DATE), ""));

	if (!order)
		order = a->began != b->began ? COMPARE(a->began, b->began) : strcmp(a->id, b->id);
	return order < 0;
}

static void find_leads(struct granting *g)
{
	const struct app **leads = arena_array(g->arena, g->n_apps, sizeof(const struct app *));
	struct strset names;

	strset_init(&names, g->arena);
	for (size_t i = 0; i < g->n_apps; i++) {
		struct app *a = &g->apps[i];
		uint32_t k;

		join_group(g, a);
		k = strset_add(&names, a->name, strlen(a->name));
		if (!leads[k] || was_deployed_before(g, a, leads[k]))
			leads[k] = a;
	}
	for (size_t i = 0; i < g->n_apps; i++) {
		struct app *a = &g->apps[i];

		a->lead = leads[strset_find(&names, a->name, strlen(a->name))];
	}
	strset_done(&names);
}

/* Other frameworks can give their tasks any id. */
static bool is_marathons(const struct granting *g, const struct app *a)
{
	return g->ports && strcmp(g->tasks[a->newest].framework, "marathon") == 0;
}

static struct port_check get_check(void *userdata, size_t index)
{
	const struct granting *g = userdata;

	if (!is_marathons(g, g->app) || !g->ports->check)
		return (struct port_check){0};
	return g->ports->check(g->ports->userdata, g->app->id, index);
}

static void read_labels(
	struct granting *g, struct app *a, struct label_port ports[static LABELS_PORTS_MAX])
{
	const struct labels_input in = {&g->tasks[a->newest], g->arena, refuse, get_check, g};

	g->task = a->newest;
	g->app = a;
	a->routers = labels_read(&in, ports);
	definitions_add(g->definitions, g->owners.strings[a->owner], a->id, a->routers.all.middlewares);
}

static bool takes_part(const struct pool *p, const struct label_port *port)
{
	for (size_t i = 0; i < p->n_groups; i++)
		if (labels_has_group(port->groups, p->groups[i]))
			return true;
	return false;
}

static void add_claim(struct granting *g, const struct app *a, const struct pool *p,
	const struct label_port *port, size_t place)
{
	struct claim *c = ARRAY_ADD(g->claims, g->n_claims);

	*c = (struct claim){.app = a,
		.pool = p,
		.port = *port,
		.place = place,
		.service =
			arena_printf(g->arena, "%s" GRANT_MARK "%s:%zu", p->name, a->name, place)};
	json_object_get(port->backend);
	strset_add(&g->services, c->service, strlen(c->service));
}

static void claim_done(struct claim *c)
{
	json_object_put(c->port.backend);
	free(c->routes);
	free(c->stepped);
}

static void refuse_group(struct granting *g, const struct label_port *port, size_t place)
{
	const char *key = arena_printf(g->arena, "HAPROXY_%zu_GROUP", place);

	if (!labels_find(&g->tasks[g->task], key))
		key = "HAPROXY_GROUP";
	refuse(g, &(struct task_label){key, port->groups},
		LABELS_NO_EFFECT "no pool has it in haproxyGroups");
}

static void add_claims(struct granting *g, struct app *a)
{
	struct label_port ports[LABELS_PORTS_MAX];
	const char *refused = NULL; /* groups; most ports have the same */

	read_labels(g, a, ports);
	a->claim = g->n_claims;
	for (size_t place = 0; place < LABELS_PORTS_MAX; place++) {
		size_t before = g->n_claims;

		if (!ports[place].groups || ports[place].disabled ||
			!labels_port_at(&g->tasks[a->newest], place))
			continue;
		for (size_t i = 0; i < g->n_pools; i++)
			if (takes_part(g->pools[i], &ports[place]))
				add_claim(g, a, g->pools[i], &ports[place], place);
		if (g->n_claims == before && ports[place].groups != refused) {
			refused = ports[place].groups;
			refuse_group(g, &ports[place], place);
		}
	}
	a->n_claims = g->n_claims - a->claim;
	labels_done(ports);
}

static void note_differences(struct granting *g, const struct app *a)
{
	const struct running_task *t = &g->tasks[a->newest], *lead = &g->tasks[a->lead->newest];

	for (const struct task_label *l = t->labels; l < t->labels + t->n_labels; l++)
		if (strncmp(l->key, "HAPROXY_DEPLOYMENT_", 19) != 0 &&
			strcmp(l->value, str_or(labels_find(lead, l->key), "")) != 0)
			refuse(g, l,
				arena_printf(g->arena,
					LABELS_NO_EFFECT "the labels of %s count until it is gone",
					a->lead->id));
}

/* The options of the lead count. So the tasks of another application serve only where that protects them as they want. */
static void follow_lead(struct granting *g, struct app *a)
{
	struct label_port ports[LABELS_PORTS_MAX];

	read_labels(g, a, ports);
	a->serves = arena_array(g->arena, a->lead->n_claims, sizeof(*a->serves));
	for (size_t i = 0; i < a->lead->n_claims; i++) {
		const struct claim *c = &g->claims[a->lead->claim + i];
		const struct label_port *own = &ports[c->place];

		if (!own->groups || own->disabled || !takes_part(c->pool, own))
			continue;
		if (labels_protect(&c->port, own))
			a->serves[i] = true;
		else
			refuse(g,
				&(struct task_label){LABELS_DEPLOYMENT_GROUP,
					labels_find(&g->tasks[a->newest], LABELS_DEPLOYMENT_GROUP)},
				arena_printf(g->arena,
					"port %zu waits until %s is gone, which restricts access "
					"in another way",
					c->place, a->lead->id));
	}
	note_differences(g, a);
	labels_done(ports);
}

/* ---- who had what ---- */

/* "": anything. */
static bool had(const struct granting *g, const char *service, const char *what)
{
	const char *text = arena_printf(g->arena, "%s %s", service, what);

	return strset_find(&g->before, text, strlen(text)) != STRSET_NONE;
}

static void note_before(struct granting *g, const char *service, const char *what)
{
	const char *text = arena_printf(g->arena, "%s %s", service, what);

	strset_add(&g->before, text, strlen(text));
}

/* The application of a service that has no tasks now: "lb.@F/my/app:0". */
static const struct app *absent_app(struct granting *g, const char *service)
{
	const char *name = strstr(service, GRANT_MARK), *end = strrchr(service, ':');
	struct app *a = arena_alloc(g->arena, sizeof(*a));

	name = name ? name + strlen(GRANT_MARK) : service;
	a->name = arena_strndup(g->arena, name, end > name ? (size_t)(end - name) : strlen(name));
	a->id = published_id(a);
	set_owner(g, a);
	return a;
}

static void take(struct granting *g, const struct app *a, const char *what)
{
	uint32_t k = strset_add(&g->taken, what, strlen(what));

	if (k == g->n_taken)
		(void)ARRAY_ADD(g->takers, g->n_taken);
	g->takers[k] = a;
}

/* Nobody else gets what an application had, before it has been gone for long. */
static void keep_absent(struct granting *g, const char *service, const char *text,
	const struct wish *w, uint64_t left)
{
	const struct app *a;
	char port[20];

	if (g->to->now >= left + OWNERS_KEPT ||
		strset_find(&g->services, service, strlen(service)) != STRSET_NONE)
		return;
	a = absent_app(g, service);
	for (size_t i = 0; i < w->n_routes; i++)
		take(g, a,
			arena_printf(g->arena, "%.*s %s", (int)strcspn(service, "."), service,
				w->routes[i]));
	snprintf(port, sizeof(port), "%d", w->port);
	if (w->port)
		take(g, a, port);
	g->to->keeps(g->to->userdata, service, text, left);
}

/* Leaves the routes that were granted. */
static void unmark_routes(struct granting *g, struct wish *w)
{
	size_t n = 0;

	for (size_t i = 0; i < w->n_routes; i++)
		if ((w->routes[n] = wish_unmark(g->arena, w->routes[i])))
			n++;
	w->n_routes = n;
}

static void read_service(struct granting *g, const char *name, const char *text, uint64_t left)
{
	const char *service = names_bare(name, g->arena);
	struct wish w;
	char port[20];

	if (had(g, service, ""))
		return; /* of another family */
	if (wish_read(&w, text)) {
		note_before(g, service, "");
		unmark_routes(g, &w);
		for (size_t k = 0; k < w.n_routes; k++)
			note_before(g, service, w.routes[k]);
		snprintf(port, sizeof(port), "%d", w.port);
		note_before(g, service, port);
		keep_absent(g, service, text, &w, left);
	}
	wish_done(&w);
}

static void read_before(struct granting *g, const struct vip_table *before)
{
	for (size_t i = 0; before && i < before->n_vips; i++)
		if (before->vips[i].wish && before->vips[i].name)
			read_service(g, before->vips[i].name, before->vips[i].wish, g->to->now);
	for (size_t i = 0; before && i < before->n_left; i++)
		if (before->left[i].wish && before->left[i].name)
			read_service(g, before->left[i].name, before->left[i].wish,
				before->left[i].left);
}

/* ---- who gets what ---- */

/* Who has what these `n` bytes say: "10000", or "POOL example.com/api". */
static const struct app *taker_of(const struct granting *g, const char *what, size_t n)
{
	uint32_t k = strset_find(&g->taken, what, n);

	return k == STRSET_NONE ? NULL : g->takers[k];
}

static int compare_texts(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void note_settled(struct granting *g)
{
	g->n_settled = g->taken.n;
	g->settled = arena_array(g->arena, g->n_settled + 1, sizeof(*g->settled));
	for (size_t i = 0; i < g->n_settled; i++)
		g->settled[i] = g->taken.strings[i];
	qsort(g->settled, g->n_settled, sizeof(*g->settled), compare_texts);
}

/* An application of another group that has the beginning of this route, or has had a route that begins with it. */
static const struct app *overlap_of(const struct granting *g, const struct app *a, const char *what)
{
	size_t i = array_lower_bound(
		g->settled, g->n_settled, sizeof(*g->settled), &what, compare_texts);
	const struct app *taker;

	for (size_t n = (size_t)(strchr(what, '/') - what) + 1; what[n]; n++)
		if ((taker = taker_of(g, what, n)) && !are_related(taker, a))
			return taker;
	for (; i < g->n_settled && strncmp(g->settled[i], what, strlen(what)) == 0; i++)
		if (!are_related(taker = taker_of(g, g->settled[i], strlen(g->settled[i])), a))
			return taker;
	return NULL;
}

/* Who keeps this application from a route of the pool; NULL: nobody. `old`: it had the route before. */
static const struct app *rival_of(
	const struct granting *g, const struct claim *c, const char *what, bool old)
{
	const struct app *taker = taker_of(g, what, strlen(what));

	if (taker && !taker->n_claims && are_related(taker, c->app))
		return NULL; /* it is gone, and its group may have it at once */
	return taker || old || c->pool->shared_hosts ? taker : overlap_of(g, c->app, what);
}

static void refuse_claim(struct granting *g, const struct claim *c, const char *key,
	const char *value, const char *why)
{
	char name[40];

	snprintf(name, sizeof(name), "HAPROXY_%zu_%s", c->place, key);
	g->task = c->app->newest;
	refuse(g, &(struct task_label){name, value}, why);
}

/* Whether it may have anything: each counts once. */
static bool has_room(struct granting *g, struct claim *c, size_t *n_of_pool)
{
	if (c->counted)
		return true;
	if (*n_of_pool >= GRANT_POOL_MAX || g->spent[c->app->owner] >= GRANT_GROUP_MAX)
		return false;
	++*n_of_pool;
	g->spent[c->app->owner]++;
	return c->counted = true;
}

/* Whether the operator's rules let the application have the host of this route. If not, it is told. */
static bool may_have(const struct granting *g, const struct app *a, const char *route)
{
	const char *host = arena_strndup(g->arena, route, strcspn(route, "/"));
	const char *rule = g->to->reserved_by(g->to->userdata, a->newest, host);

	if (rule)
		g->to->refuses(g->to->userdata, a->newest, &(struct task_label){REJECT_KEY_HOST, host},
			arena_printf(g->arena, REJECT_RESERVED " (%s)", rule));
	return !rule;
}

static void grant_route(struct granting *g, struct claim *c, const char *route, bool old)
{
	const char *key = arena_printf(g->arena, "%s %s", c->pool->name, route);
	const struct app *rival = rival_of(g, c, key, old);

	if (rival == c->app)
		return; /* said twice */
	if (!may_have(g, c->app, route))
		return;
	if (rival) {
		refuse_claim(g, c, "VHOST", route,
			arena_printf(g->arena, "belongs to %s%s", rival->id,
				taker_of(g, key, strlen(key)) == rival
					? ""
					: "; to share hosts, add to the pool: "
					  "\"haproxySharedHosts\": true"));
		return;
	}
	take(g, c->app, key);
	*ARRAY_ADD(c->routes, c->n_routes) = route;
}

/* A router of the application as a pool with this policy has it. */
static const struct router *router_of(
	const struct granting *g, const struct app *a, size_t router, const struct router_policy *policy)
{
	const struct router r = definitions_apply(g->definitions, g->owners.strings[a->owner], a->id,
		&a->routers.all.list[router].router, policy);

	return arena_copy(g->arena, &r, sizeof(r));
}

/* Whether the pool may publish a router of the claim's application by this claim. */
static bool is_served_by(const struct granting *g, const struct claim *c, size_t router)
{
	const struct router_policy *policy = &c->pool->routers;

	return c->port.routed && !c->port.tcp && c->app->routers.places[router] == c->place &&
	       router_is_open(router_judge(router_of(g, c->app, router, policy), policy));
}

static void grant_routers(struct granting *g, struct claim *c, bool old)
{
	for (size_t i = 0; i < c->app->routers.all.n; i++) {
		const struct router *r = is_served_by(g, c, i) ? router_of(g, c->app, i, &c->pool->routers) : NULL;

		for (size_t k = 0; r && k < r->n_routes; k++)
			if (had(g, c->service, r->routes[k]) == old)
				grant_route(g, c, r->routes[k], old);
	}
}

static void grant_routes(struct granting *g, struct claim *c, bool old)
{
	static const char *const whole[] = {"/"};
	const struct label_port *p = &c->port;
	const char *const *paths = p->n_paths ? p->paths : whole;
	size_t n_paths = p->n_paths ? p->n_paths : 1, n = p->n_hosts * n_paths;

	if (p->tcp)
		return;
	if (n > LABELS_ROUTES_MAX && !old)
		refuse_claim(g, c, "PATH", p->paths[0], "has too many paths for so many hosts");
	for (size_t i = 0; i < n && i < LABELS_ROUTES_MAX; i++) {
		const char *route =
			arena_printf(g->arena, "%s%s", p->hosts[i / n_paths], paths[i % n_paths]);

		if (had(g, c->service, route) == old)
			grant_route(g, c, route, old);
	}
}

/* What is wrong with a port of its own; NULL: nothing. One node may run all pools. */
static const char *wrong_port(const struct granting *g, const struct claim *c, int port)
{
	for (size_t i = 0; i < g->n_pools; i++)
		if (pool_has_frontend_at(g->pools[i]->haproxy, port) ||
			g->pools[i]->haproxy->stats->port == port)
			return "is a port of a pool itself";
	if (!pool_allows_port(c->pool, port))
		return arena_printf(g->arena,
			"is not allowed; to allow it, add to pool %s: \"haproxyPorts\": \"%d,%s\"",
			c->pool->name, port, c->pool->ports);
	return NULL;
}

/* Marathon does not say whether it has chosen a service port or was told it, so all are opened, as Marathon-LB does. The port of
 * a VIP is only a guess, which an application with a host name does not need. */
static int port_of(const struct granting *g, const struct claim *c)
{
	const struct running_task *t = &g->tasks[c->app->newest];
	int port = 0;

	if (c->port.port)
		return c->port.port;
	if (is_marathons(g, c->app))
		port = g->ports->get(g->ports->userdata, c->app->id, c->place);
	return port || (labels_has_hosts(&c->port) && !c->port.tcp) ? port
							 : labels_port_at(t, c->place)->vip_port;
}

static void grant_port(struct granting *g, struct claim *c, bool old)
{
	int port = port_of(g, c);
	const struct app *rival;
	const char *wrong;
	char text[20];

	snprintf(text, sizeof(text), "%d", port);
	if (!port && !old && c->port.certificate)
		refuse_claim(g, c, "SSL_CERT", c->port.certificate,
			LABELS_NO_EFFECT
			"it is for a port of its own; host names have the pool's certificates");
	if (!port && !old && c->port.address)
		refuse_claim(g, c, "BIND_ADDR", c->port.address,
			LABELS_NO_EFFECT "it is for a port of its own");
	if (!port || c->port.closed || (c->port.waits && c->pool->routers.waits) || had(g, c->service, text) != old)
		return;
	wrong = wrong_port(g, c, port);
	if (wrong) {
		refuse_claim(g, c, "PORT", text, wrong);
		return;
	}
	rival = taker_of(g, text, strlen(text));
	if (rival && rival != c->app && (rival->n_claims || !are_related(rival, c->app))) {
		refuse_claim(
			g, c, "PORT", text, arena_printf(g->arena, "belongs to %s", rival->id));
		return;
	}
	if (c->port.certificate &&
		!(c->certificate = pool_find_certificate(c->pool, c->port.certificate))) {
		refuse_claim(g, c, "SSL_CERT", c->port.certificate,
			arena_printf(g->arena,
				"is none of the certificates that pool %s lists; port %d stays "
				"closed",
				c->pool->name, port));
		return;
	}
	take(g, c->app, text);
	c->own_port = port;
}

static int older(const void *a, const void *b)
{
	const struct app *x = *(const struct app *const *)a, *y = *(const struct app *const *)b;

	return x->began != y->began ? COMPARE(x->began, y->began) : strcmp(x->name, y->name);
}

static void grant_all(struct granting *g, const struct pool *pool, bool old, size_t *n_of_pool)
{
	const struct app **order = arena_array(g->arena, g->n_apps, sizeof(*order));

	for (size_t i = 0; i < g->n_apps; i++)
		order[i] = &g->apps[i];
	qsort(order, g->n_apps, sizeof(*order), older);
	for (size_t i = 0; i < g->n_apps; i++)
		for (size_t k = 0; k < order[i]->n_claims; k++) {
			struct claim *c = &g->claims[order[i]->claim + k];

			if (c->pool != pool || (old && !had(g, c->service, "")))
				continue;
			if (!has_room(g, c, n_of_pool)) {
				refuse_claim(g, c, "GROUP", c->port.groups,
					"has no room: the pool or the group has too many "
					"applications");
				continue;
			}
			grant_routes(g, c, old);
			grant_routers(g, c, old);
			grant_port(g, c, old);
		}
}

/* A deployment group is no way to a host name that is reserved for its lead. */
static void check_follower(const struct granting *g, const struct app *a)
{
	for (size_t i = 0; a->serves && i < a->lead->n_claims; i++) {
		const struct claim *c = &g->claims[a->lead->claim + i];

		for (size_t k = 0; k < c->n_routes && a->serves[i]; k++)
			a->serves[i] = may_have(g, a, c->routes[k]);
	}
}

/* ---- routers of Traefik ---- */

struct routing_claims {
	size_t n;
	struct routing_claim *list;
};

/* NULL: the pool does not publish it. */
static const struct claim *find_server(
	const struct granting *g, const struct app *a, const struct pool *pool, size_t router)
{
	for (size_t i = a->claim; i < a->claim + a->n_claims; i++)
		if (g->claims[i].pool == pool && g->claims[i].counted && is_served_by(g, &g->claims[i], router))
			return &g->claims[i];
	return NULL;
}

/* Marathon-LB's labels of an application come before its routers. */
static bool counts_at(const struct granting *g, const struct app *a, const struct pool *pool)
{
	bool routed = false, has_hosts = false;

	for (size_t i = 0; i < a->n_claims; i++) {
		const struct claim *c = &g->claims[a->claim + i];

		routed |= c->pool == pool && c->port.routed;
		has_hosts |= c->pool == pool && c->port.n_hosts;
	}
	return routed || (!has_hosts && takes_part(pool, &(struct label_port){.groups = TRAEFIK_GROUP}));
}

/* Nobody closes the pages of another group. */
static bool may_close(const struct granting *g, const struct app *a, const char *key)
{
	for (size_t n = strlen(key); key[n - 1] != ' '; n--) {
		const struct app *taker = taker_of(g, key, n);

		if (taker)
			return are_related(taker, a);
	}
	return true;
}

static void add_routers(
	const struct granting *g, const struct app *a, const struct pool *pool, struct routing_claims *to)
{
	for (size_t i = 0; i < a->routers.all.n; i++) {
		const struct router *r = router_of(g, a, i, &pool->routers);
		const struct claim *c = find_server(g, a, pool, i);
		bool competes = router_only_redirects(r) || !router_is_open(router_judge(r, &pool->routers));

		for (size_t k = 0; k < r->n_routes; k++) {
			const char *key = arena_printf(g->arena, "%s %s", pool->name, r->routes[k]);

			if (competes ? may_close(g, a, key) && may_have(g, a, r->routes[k]) : c && taker_of(g, key, strlen(key)) == a)
				*ARRAY_ADD(to->list, to->n) = (struct routing_claim){
					r->routes[k], r, g->owners.strings[a->owner], c};
		}
	}
}

static void add_route(void *userdata, struct wish_route route, const void *target)
{
	struct granting *g = userdata;
	struct claim *c = &g->claims[(const struct claim *)target - g->claims];

	*ARRAY_ADD(c->routes, c->n_routes) = route.route;
	*ARRAY_ADD(c->stepped, c->n_stepped) = route;
}

/* Replaces what the claims at a pool were granted by what its load balancers need to follow the routers. */
static void follow_routers(struct granting *g, const struct pool *pool)
{
	struct routing_claims all = {0};

	for (size_t i = 0; i < g->n_apps; i++)
		if (g->apps[i].lead == &g->apps[i] && g->apps[i].routers.all.n &&
			counts_at(g, &g->apps[i], pool))
			add_routers(g, &g->apps[i], pool, &all);
	for (size_t i = 0, any = all.n; any && i < g->n_claims; i++) {
		struct claim *c = &g->claims[i];

		if (c->pool != pool)
			continue;
		for (size_t k = 0; k < c->n_routes && !c->port.routed; k++)
			*ARRAY_ADD(all.list, all.n) = (struct routing_claim){
				c->routes[k], NULL, g->owners.strings[c->app->owner], c};
		free(STEAL(c->routes));
		c->n_routes = 0;
	}
	routing_resolve(g->arena, all.list, all.n, &pool->routers, add_route, g);
	free(all.list);
}

/* Those that no pool of their port publishes. */
static void tell_routers(struct granting *g, const struct app *a)
{
	for (size_t i = 0; i < a->routers.all.n; i++) {
		const struct router *r = &a->routers.all.list[i].router;
		const struct router_policy *policy = &ROUTER_POLICY_DEFAULT;

		for (size_t k = a->claim, n = 0; k < a->claim + a->n_claims; k++)
			if ((g->claims[k].place == a->routers.places[i] || router_only_redirects(r)) &&
				(!n++ || router_judge(router_of(g, a, i, policy), policy).fault))
				policy = &g->claims[k].pool->routers;
		r = router_of(g, a, i, policy);
		if (router_judge(r, policy).fault) {
			struct rejection why = router_explain(g->arena, r, policy, NULL);

			g->to->leaves_out(g->to->userdata, a->newest, &why);
		}
	}
}

/* ---- what comes of it ---- */

/* Names that would make the wish too long stay at HTTP: otherwise the application would not be published at all. */
static void add_upgrades(struct granting *g, struct claim *c)
{
	AUTO_FREE char *text = wish_write(c->routes, c->n_routes, c->own_port, c->port.address, c->certificate,
		c->port.tcp, c->port.backend);
	size_t length = strlen(text);

	for (size_t i = 0, n = c->n_routes; i < n; i++) {
		const char *route = c->routes[i], *end = route + strcspn(route, ":/"), *upgrade;

		if (strcmp(end, "/") != 0)
			continue;
		upgrade = arena_printf(g->arena, "%.*s" WISH_UPGRADE, (int)(end - route), route);
		length += strlen(upgrade) + strlen(",\"\"");
		if (length <= RECORD_WISH_MAX)
			*ARRAY_ADD(c->routes, c->n_routes) = upgrade;
	}
}

static void tell_wish(struct granting *g, struct claim *c)
{
	AUTO_FREE char *text = NULL;

	if (!c->n_routes && !c->own_port) {
		c->service = NULL;
		return;
	}
	for (size_t i = 0, n = c->port.any_case ? c->n_routes : 0; i < n; i++) {
		const char *route = c->routes[i], *path = strchr(route, '/');

		if (!wish_is_marked(route))
			*ARRAY_ADD(c->routes, c->n_routes) = arena_printf(g->arena,
				"%.*s" WISH_ANY_CASE "%s", (int)(path - route), route, path);
	}
	wish_add_routers(&c->port.backend, c->stepped, c->n_stepped);
	if (c->port.upgrades)
		add_upgrades(g, c);
	if (c->n_routes) /* what it had before comes in another order than what is new */
		qsort(c->routes, c->n_routes, sizeof(*c->routes), compare_texts);
	text = wish_write(c->routes, c->n_routes, c->own_port, c->own_port ? c->port.address : NULL,
		c->certificate, c->port.tcp, c->port.backend);
	if (strlen(text) > RECORD_WISH_MAX) {
		refuse_claim(g, c, "VHOST", "", "has too many hosts, paths and options together");
		c->service = NULL;
		return;
	}
	g->to->wants(g->to->userdata, c->service, text);
}

/* An application that has a group, and says no more. */
static void tell_silent(struct granting *g, const struct app *a)
{
	const struct claim *c;

	if (!a->n_claims)
		return;
	c = &g->claims[a->claim];
	for (size_t i = 0; i < a->n_claims; i++)
		if (labels_has_hosts(&c[i].port) || port_of(g, &c[i]))
			return;
	g->task = a->newest;
	if (c->place == 0)
		refuse(g, &(struct task_label){"HAPROXY_GROUP", c->port.groups},
			"has no effect: no label names a host or a port");
}

static void tell_task(const struct granting *g, size_t task, const struct app *a)
{
	for (size_t i = 0; i < a->lead->n_claims; i++) {
		const struct claim *c = &g->claims[a->lead->claim + i];
		const struct running_port *p = labels_port_at(&g->tasks[task], c->place);
		struct ip_addr address;
		uint16_t port;

		if (c->service && p && (!a->serves || a->serves[i]) &&
			select_port(&g->tasks[task], p, &address, &port))
			g->to->serves(g->to->userdata, task, c->service, &address, port);
	}
}

void grant(const struct pool *const *pools, size_t n_pools, const struct running_task *tasks,
	size_t n_tasks, const struct service_ports *ports, const struct vip_table *before,
	const struct publication *to)
{
	struct granting g = {.n_pools = n_pools,
		.pools = pools,
		.tasks = tasks,
		.ports = ports,
		.to = to,
		.definitions = definitions_new(),
		.arena = arena_new()};
	uint32_t *app_of_task = arena_array(g.arena, n_tasks, sizeof(*app_of_task));
	size_t *n_of_pool = arena_array(g.arena, n_pools, sizeof(*n_of_pool));

	strset_init(&g.names, g.arena);
	strset_init(&g.owners, g.arena);
	strset_init(&g.services, g.arena);
	strset_init(&g.before, g.arena);
	strset_init(&g.taken, g.arena);
	gather_apps(&g, n_tasks, app_of_task);
	find_leads(&g);
	g.spent = arena_array(g.arena, g.owners.n, sizeof(*g.spent));
	for (size_t i = 0; i < g.n_apps; i++)
		if (g.apps[i].lead == &g.apps[i])
			add_claims(&g, &g.apps[i]);
	for (size_t i = 0; i < g.n_apps; i++)
		if (g.apps[i].lead != &g.apps[i])
			follow_lead(&g, &g.apps[i]);
	read_before(&g, before);
	for (size_t i = 0; i < n_pools; i++)
		grant_all(&g, pools[i], true, &n_of_pool[i]);
	note_settled(&g);
	for (size_t i = 0; i < n_pools; i++)
		grant_all(&g, pools[i], false, &n_of_pool[i]);
	for (size_t i = 0; i < g.n_apps; i++)
		check_follower(&g, &g.apps[i]);
	for (size_t i = 0; i < n_pools; i++)
		follow_routers(&g, pools[i]);
	for (size_t i = 0; i < g.n_apps; i++)
		if (g.apps[i].lead == &g.apps[i])
			tell_routers(&g, &g.apps[i]);
	for (size_t i = 0; i < g.n_claims; i++)
		tell_wish(&g, &g.claims[i]);
	for (size_t i = 0; i < g.n_apps; i++)
		tell_silent(&g, &g.apps[i]);
	for (size_t i = 0; i < g.n_notes; i++)
		to->refuses(to->userdata, g.notes[i].task, &g.notes[i].label, g.notes[i].why);
	for (size_t i = 0; i < n_tasks; i++)
		tell_task(&g, i, &g.apps[app_of_task[i]]);
	for (size_t i = 0; i < g.n_claims; i++)
		claim_done(&g.claims[i]);
	strset_done(&g.names);
	strset_done(&g.owners);
	strset_done(&g.services);
	strset_done(&g.before);
	strset_done(&g.taken);
	definitions_free(g.definitions);
	free(g.apps);
	free(g.claims);
	free(g.notes);
	free(g.takers);
	arena_free(g.arena);
}
