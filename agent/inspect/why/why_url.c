/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A URL that clients outside the cluster use: follows the request through its pool as HAProxy does, from the port to the
 * tasks. Several pools can have the same port on different nodes. Only those that fit best are meant.
 */
#include <ctype.h>
#include <stdio.h>
#include <time.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/items.h"
#include "agent/base/url.h"
#include "agent/ingress/haproxy/haproxy_config.h"
#include "agent/ingress/labels/deployment.h"
#include "agent/ingress/labels/grant.h"
#include "agent/ingress/labels/wish.h"
#include "agent/ingress/pool/password.h"
#include "agent/ingress/pool/pattern.h"
#include "agent/ingress/pool/raw.h"
#include "agent/ingress/pool/report.h"
#include "agent/ingress/pool/route.h"
#include "agent/ingress/vips.h"
#include "agent/inspect/put.h"
#include "agent/inspect/sites/sites.h"
#include "agent/inspect/why/why_pool.h"
#include "agent/inspect/why/why_routers.h"
#include "agent/inspect/why/why_steps.h"
#include "agent/inspect/why/why_walk.h"
#include "agent/readiness/roles.h"
#include "agent/table/names.h"
#include "agent/table/task_id.h"

/* Of one service, the tasks that are named. */
#define TASKS_MAX 20

/* ---- the URL ---- */

struct request {
	bool tls;
	int port;
	struct ip_addr address; /* AF_UNSPEC: the host is a name */
	const char *host, *host_and_port, *path;
};

static char *lower(char *text)
{
	for (char *c = text; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	return text;
}

static bool read_url(const char *text, struct arena *arena, struct request *r)
{
	AUTO_FREE char *host = url_host(text);
	CLEANUP(url_done) struct url url;

	if (!url_parse(text, &url))
		return false;
	*r = (struct request){url.tls, url.port, .host = arena_strdup(arena, lower(url.host)),
		.path = arena_strdup(arena, url.path)};
	r->host_and_port =
		url.has_default_port ? r->host : arena_printf(arena, "%s:%d", r->host, r->port);
	(void)ip_addr_parse(host, &r->address);
	return true;
}

char *why_url_endpoint(const char *url)
{
	CLEANUP(url_done) struct url u;

	return url_parse(url, &u) ? xasprintf("%s:%d", lower(u.host), u.port) : NULL;
}

int why_url_port(const char *url)
{
	CLEANUP(url_done) struct url u;

	return url_parse(url, &u) ? u.port : 0;
}

/* What this frontend sees of it. In TLS clients name no host that is an address. */
static struct route_request seen_by(const struct pool_frontend *f, const struct request *r)
{
	bool named = r->tls && r->address.family == AF_UNSPEC;

	if (pool_is_http((enum pool_protocol)f->protocol))
		return (struct route_request){r->host, r->host_and_port, r->path};
	return (struct route_request){named ? r->host : "", named ? r->host : "", NULL};
}

/* ---- applications that publish themselves ---- */

/* What the pool's map says of a request. */
struct published {
	const struct vip *vip; /* NULL: nothing */
	enum wish_action action;
	size_t length; /* of the route */
	bool upgrades; /* its name comes from vipd.host */
};

static void match_route(struct published *best, const struct vip *vip, const char *route, const char *key)
{
	size_t n = strlen(wish_key(route));

	if (key && n > best->length && strncmp(key, wish_key(route), n) == 0)
		*best = (struct published){vip, wish_action_of(route), n};
}

/* The application that the pool sends this request to, by its host and path or by the port. */
static struct published find_published(
	const struct vip_table *table, const struct pool *p, const char *key, int port)
{
	const struct vip_table *services = table ? table->pools : NULL;
	AUTO_FREE char *prefix = xasprintf("%s" GRANT_MARK, p->name);
	struct published found = {0};

	for (size_t i = 0; services && i < services->n_vips; i++) {
		const struct vip *v = &services->vips[i];
		struct wish w;

		if (!v->wish || strncmp(v->name, prefix, strlen(prefix)) != 0)
			continue;
		if (wish_read(&w, v->wish)) {
			for (size_t k = 0; k < w.n_routes; k++)
				match_route(&found, v, w.routes[k], key);
			if (port && w.port == port && !found.vip)
				found.vip = v;
		}
		wish_done(&w);
	}
	return found;
}

/* The same among applications and VIPs. */
static struct published look_up(
	const struct vip_table *table, const struct pool *p, const struct host_routes *vips, const char *key)
{
	struct published found = {0};

	for (size_t i = 0; i < vips->n; i++)
		match_route(&found, vips->list[i].vip, vips->list[i].route, key);
	return found.vip || (key && strset_find(&vips->of_files, key, strcspn(key, ":/")) != STRSET_NONE)
		       ? found
		       : find_published(table, p, key, 0);
}

/* ---- pools ---- */

/* Scripts know the checks by their names; people see the title. */
static void begin_check(struct walk *w, const char *check)
{
	w->steps.check = check;
	w->steps.title = w->in->without_mesos && strcmp(check, "task") == 0 ? "service" : NULL;
}

#define step(w, severity, fix, ...) findings_add(&(w)->steps, severity, NULL, fix, __VA_ARGS__)

static const struct pool_frontend *frontend_of(const struct place *p)
{
	return &p->pool->haproxy->frontends[p->frontend];
}

/* The node can have chosen the port. It says so under the name that the frontend has with this port. */
static bool has_port(const struct place *p, int port)
{
	struct pool_frontend f = *frontend_of(p);
	AUTO_FREE char *name = NULL;

	if (f.port)
		return f.port == port;
	f.port = port;
	name = pool_frontend_name(&f);
	FOR_INSTANCES (instance, p->listed) {
		json_object *ports = instance->report.ports;

		if (json_object_get_int(json_object_object_get(ports, name)) == port)
			return true;
	}
	return false;
}

static bool any_is_at(const struct place *p, const struct ip_addr *address)
{
	FOR_INSTANCES (instance, p->listed)
		if (listed_instance_is_at(instance, address))
			return true;
	return false;
}

static const char *bare_host(const struct walk *w, const struct request *r)
{
	return arena_strndup(w->arena, r->host, strlen(r->host) - str_ends_with(r->host, "."));
}

/* The host by which the pool looks the request up: its own, or "*" if nobody has that. */
static const char *site_of(
	const struct walk *w, const struct pool *pool, const struct host_routes *vips, const struct request *r)
{
	const struct vip_table *table = w->in->table;
	const char *host = bare_host(w, r);

	if (!pool_serves_all_hosts(pool) ||
		!look_up(table, pool, vips, ROUTER_ALL_HOSTS ":HTTP/").vip ||
		look_up(table, pool, vips, arena_printf(w->arena, "%s:HTTP/", host)).vip ||
		look_up(table, pool, vips, arena_printf(w->arena, "%s" WISH_OWN, host)).vip ||
		route_names_host(pool, &(struct route_request){r->host, r->host_and_port}))
		return host;
	return ROUTER_ALL_HOSTS;
}

static struct published look_up_request(
	const struct walk *w, const struct place *p, const struct host_routes *vips, const struct request *r)
{
	const struct vip_table *table = w->in->table;
	const struct pool *pool = p->pool;
	const char *host = site_of(w, pool, vips, r);
	struct published exact, loose = {0}, marked;

	marked = look_up(table, pool, vips, wish_key_for(w->arena, host, false, "/"));
	if (marked.vip) {
		exact = look_up(table, pool, vips, wish_key_for(w->arena, host, r->tls, r->path));
		if (exact.action == WISH_REDIRECTS && !pool->routers.has_https && pool_takes_proxy_protocol(frontend_of(p)))
			exact = look_up(table, pool, vips, wish_key_for(w->arena, host, true, r->path));
		return exact.vip ? exact : (struct published){marked.vip, WISH_CLOSES};
	}
	exact = look_up(table, pool, vips, arena_printf(w->arena, "%s%s", host, r->path));
	if (exact.vip == look_up(table, pool, vips, arena_printf(w->arena, "%s/", host)).vip)
		loose = look_up(table, pool, vips,
			lower(arena_printf(w->arena, "%s" WISH_ANY_CASE "%s", host, r->path)));
	return loose.vip ? loose : exact;
}

/* Who has published this host and path, if the pool's own rules do not match. */
static struct published publisher_of(const struct walk *w, const struct place *p, const struct request *r)
{
	const struct pool_frontend *f = frontend_of(p);
	const struct route_request seen = seen_by(f, r);
	const struct vip_table *table = w->in->table;
	CLEANUP(vips_routes_done)
	struct host_routes vips = vips_routes(table, vips_are_published_by(p->pool), &p->pool->routers);
	struct published found = {0};

	if (!pool_is_http((enum pool_protocol)f->protocol) || route_find(f, &seen))
		return found;
	found = look_up_request(w, p, &vips, r);
	if (found.vip && pool_find_upgrade(p->pool, f) && !pool_takes_proxy_protocol(f))
		found.upgrades = found.vip ==
				 look_up(table, p->pool, &vips, arena_printf(w->arena, "%s" WISH_UPGRADE, bare_host(w, r))).vip;
	return found;
}

static bool is_own(const struct pool *p, const struct ip_addr *address)
{
	return address->family &&
	       (ip_addr_equal(address, &p->address) || ip_addr_equal(address, &p->address6));
}

static void judge(const struct walk *w, struct place *p, const struct request *r)
{
	const struct pool_frontend *f = frontend_of(p);
	const struct route_request seen = seen_by(f, r);

	if (any_is_at(p, &r->address) || is_own(p->pool, &r->address))
		p->fit = FIT_ADDRESS;
	else if (route_find(f, &seen) || route_find_wild(f, &seen) || publisher_of(w, p, r).vip)
		p->fit = FIT_RULE;
	else if (f->link->default_backend || f->redirect)
		p->fit = FIT_DEFAULT;
}

/* Caller frees. */
static struct place *find_places(const struct walk *w, const struct request *r, size_t *ret_n)
{
	struct place *list = NULL;
	size_t n = 0;

	for (size_t i = 0; i < w->in->pools.n; i++) {
		const struct listed_pool *listed = &w->in->pools.pools[i];

		for (size_t k = 0; k < listed->pool->haproxy->n_frontends; k++) {
			struct place p = {listed->pool, listed, k, FIT_PORT};

			if (!has_port(&p, r->port))
				continue;
			judge(w, &p, r);
			if (n && p.fit > list[0].fit)
				n = 0;
			if (!n || p.fit == list[0].fit)
				*ARRAY_ADD(list, n) = p;
		}
	}
	*ret_n = n;
	return list;
}

/* ---- nodes ---- */

static bool runs(const struct listed_instance *instance)
{
	return instance->report.state == POOL_STATE_RUNS && !instance->report.error;
}

static bool serves(const struct listed_instance *instance)
{
	return runs(instance) && instance->port_test != PORT_TEST_REFUSED && instance->port_test != PORT_TEST_TIMED_OUT;
}

static const char *host_of(struct walk *w, const struct listed_instance *instance)
{
	return why_instance_host(w->in->liveness, instance, arena_alloc(w->arena, HOST_STRLEN));
}

static void check_node(struct walk *w, const struct listed_instance *instance, enum severity otherwise)
{
	const char *address = host_of(w, instance), *error = instance->report.error;

	if (error)
		step(w, otherwise, NULL, "%s: %s", address, error);
	else if (serves(instance))
		step(w, SEVERITY_OK, NULL, "%s runs it%s", address,
			instance->port_test == PORT_TEST_ACCEPTED ? " and accepts connections" : "");
	else if (runs(instance))
		step(w, otherwise,
			"check that node's load, the network to it, and HAProxy's log: "
			"journalctl -u vipd-ingress",
			"%s runs it, but %s", address,
			instance->port_test == PORT_TEST_REFUSED ? "refuses connections" : "does not answer");
	else
		step(w, SEVERITY_NOTE, NULL, "%s is about to %s it", address,
			instance->report.state == POOL_STATE_STARTS ? "start" : "end");
}

/* Some node must have an address of the pool. `otherwise`: how bad it is if none has. */
static void check_own_address(struct walk *w, const struct place *p, const char *address,
	size_t index, enum severity otherwise)
{
	const char *beyond = NULL;
	size_t n_holders = 0;

	FOR_INSTANCES (instance, p->listed) {
		n_holders += instance->report.addresses[index].holds.family != AF_UNSPEC;
		beyond = beyond ?: instance->report.holder_beyond;
	}
	if (beyond && !n_holders && index == 0) {
		step(w, otherwise, SITE_FIX_BEYOND, "%s has the address %s, but is cut off", beyond, address);
		return;
	}
	FOR_INSTANCES (instance, p->listed) {
		const char *node = host_of(w, instance),
			   *error = instance->report.addresses[index].error;
		bool holds = instance->report.addresses[index].holds.family != AF_UNSPEC;

		if (holds && error)
			step(w, otherwise, "read the log on that node: journalctl -u vipd",
				"%s has the address %s, but %s", node, address, error);
		else if (holds && instance->silent)
			step(w, SEVERITY_NOTE, NULL, "%s had the address %s before it fell silent", node, address);
		else if (holds)
			step(w, SEVERITY_OK, NULL, "%s has the address %s", node, address);
		else if (error)
			step(w, n_holders ? SEVERITY_NOTE : otherwise, NULL,
				"%s cannot take the address %s: %s", node, address, error);
	}
	if (!n_holders)
		step(w, otherwise, NULL, "no node %shas the address %s", beyond ? "that is reached " : "", address);
}

/* No report says whether a node has `close_public`. */
static void check_internal(struct walk *w, const struct place *p, const struct request *r)
{
	if (!node_is_usable(&r->address) || node_is_private(&r->address) || is_own(p->pool, &r->address) ||
		!pool_is_internal(p->pool, frontend_of(p)))
		return;
	FOR_INSTANCES (instance, p->listed)
		if (!node_is_private(&instance->address))
			return;
	step(w, SEVERITY_WARNING, "use a node's private address, or name the clients in the frontend's allow",
		"a pool with the role * refuses clients at public addresses, unless its node has close_public = no");
}

/* The URL has an address of the pool, or a name that may lead to any, or a node that must run the pool. */
static void check_address(struct walk *w, const struct place *p, const struct request *r)
{
	const struct ip_addr *own[] = {&p->pool->address, &p->pool->address6};
	const char *texts[] = {p->pool->address_text, p->pool->address6_text};

	for (size_t i = 0; i < ARRAY_SIZE(own); i++)
		if (own[i]->family && (!r->address.family || ip_addr_equal(&r->address, own[i])))
			check_own_address(w, p, texts[i], i,
				r->address.family ? SEVERITY_ERROR : SEVERITY_WARNING);
	if (is_own(p->pool, &r->address))
		return;
	if (r->address.family == AF_UNSPEC || any_is_at(p, &r->address) || !w->in->liveness ||
		!liveness_find(w->in->liveness, &r->address))
		return;
	step(w, SEVERITY_ERROR, "use the address of a node that runs it: vipctl pool endpoints",
		"%s is a node that does not run pool %s", r->host, p->pool->name);
}

static void check_nodes(struct walk *w, const struct place *p, const struct request *r)
{
	size_t n = p->listed->n_instances, n_serving = 0, n_running = 0;
	AUTO_FREE char *needs = pool_role_needs(p->pool->role);
	AUTO_FREE char *fix = xasprintf("a node needs %s", needs);

	begin_check(w, "node");
	w->current = p->listed;
	w->node = r->address;
	FOR_INSTANCES (instance, p->listed) {
		n_serving += serves(instance);
		n_running += runs(instance);
	}
	FOR_INSTANCES (instance, p->listed)
		check_node(w, instance, n_serving ? SEVERITY_WARNING : SEVERITY_ERROR);
	if (!n_running)
		step(w, SEVERITY_ERROR, n ? NULL : fix, "no node runs pool %s", p->pool->name);
	check_address(w, p, r);
}

void walk_check_pool(struct walk *w, const struct place *p)
{
	check_nodes(w, p, &(struct request){0});
}

/* ---- tasks ---- */

static const struct vip *find_service(const struct vip_table *tasks, const char *name)
{
	size_t n = strlen(name);

	for (size_t i = 0; tasks && i < tasks->n_vips; i++) {
		const char *known = tasks->vips[i].name;

		if (known && names_bare_length(known) == n && strncmp(known, name, n) == 0)
			return &tasks->vips[i];
	}
	return NULL;
}

/* The address of a load balancer whose own checks of this task fail; NULL: there is none. */
static const char *failing_at(struct walk *w, const char *endpoint)
{
	FOR_INSTANCES (instance, w->current) {
		/* Without the CA's file all checks fail, and a later step says so. */
		if (pool_report_lack(&instance->report, w->authority))
			continue;
		FOR_ITEMS (server, instance->report.faults.failing)
			if (str_equal(json_object_get_string(server), endpoint))
				return host_of(w, instance);
	}
	return NULL;
}

static void check_task(struct walk *w, struct standing *s, size_t i)
{
	const struct vip_backend *b = &s->vip->backends[i];
	const struct backend_words words = standing_backend_words(s, i);
	char endpoint[ENDPOINT_STRLEN];
	const char *noun = task_id_noun(b->task);
	const char *balancer = failing_at(w, endpoint_format(&b->address, b->port, endpoint));

	if (words.text)
		step(w, words.problem ? SEVERITY_NOTE : SEVERITY_OK, NULL, "%s, %s %s: %s", endpoint,
			noun, b->task, words.text);
	else if (balancer)
		step(w, SEVERITY_WARNING, "check the backend's load, and the network between the two nodes",
			"%s, %s %s: HAProxy on %s cannot reach it", endpoint, noun, b->task,
			balancer);
	else
		step(w, SEVERITY_OK, NULL, "%s, %s %s", endpoint, noun, b->task);
	if (words.problem)
		why_mark_detail(&w->steps);
}

/* Takes NULL. */
static bool may_work(const struct walk *w, const struct vip *service)
{
	AUTO_STANDING struct standing *s = service ? standing_new_for_pool(w->in, service) : NULL;

	return s && s->coarse != VERDICT_DOWN;
}

/* `has_others`: the pool's backend has other servers that may work. */
static void check_tasks(struct walk *w, const struct vip *service, bool has_others)
{
	AUTO_STANDING struct standing *s = standing_new_for_pool(w->in, service);
	const struct vip_words words = standing_words(s);

	for (size_t i = 0; i < service->n_backends && i < TASKS_MAX; i++)
		check_task(w, s, i);
	if (service->n_backends > TASKS_MAX)
		step(w, SEVERITY_NOTE, NULL, "and %zu more", service->n_backends - TASKS_MAX);
	if (s->verdict != VERDICT_OK)
		step(w, s->coarse == VERDICT_DOWN && !has_others ? SEVERITY_ERROR : SEVERITY_WARNING,
			words.fix, "its service is %s: %s", verdict_text(s->verdict), words.text);
}

const struct vip *walk_tasks_of(
	const struct walk *w, const struct place *p, const struct pool_backend *b, size_t service)
{
	AUTO_FREE char *name = haproxy_group_name(p->pool, b, service);

	if (b->services[service].vip)
		return vips_find(w->in->table, w->in->zone, b->services[service].vip);
	return find_service(w->in->table ? w->in->table->pools : NULL, name);
}

static void check_target(struct walk *w, const struct pool_endpoint *e)
{
	const char *balancer = failing_at(w, arena_printf(w->arena, "%s:%d", e->address, e->port));

	if (balancer)
		step(w, SEVERITY_WARNING, NULL, "%s, port %d: HAProxy on %s cannot reach it",
			e->address, e->port, balancer);
	else if (!e->check->enabled)
		step(w, SEVERITY_NOTE, NULL,
			"%s, port %d: a fixed address, which HAProxy does not check",
			e->address, e->port);
	else
		step(w, SEVERITY_OK, NULL, "%s, port %d: a fixed address", e->address,
			e->port);
}

static void check_slow_servers(struct walk *w, const struct place *p, const struct pool_backend *b)
{
	AUTO_FREE char *name = haproxy_group_name(p->pool, b, 0);
	const struct slot_group *site = w->in->slowed ? slots_find(w->in->slowed, name) : NULL;
	char endpoint[ENDPOINT_STRLEN];

	for (size_t i = 0; site && i < site->n; i++) {
		const struct slot *s = &site->slots[i];

		if (s->slow_factor > 0 && !s->has_errors)
			step(w, SEVERITY_NOTE, NULL,
				"%s gets fewer requests from this node because it is slow: it has %d %% of its weight",
				endpoint_format(&s->address, s->port, endpoint), (int)(100 * s->slow_factor));
	}
}

static void check_affinity(struct walk *w, const struct place *p, const struct pool_backend *b)
{
	const struct vip *vip = b->is_exposed ? walk_tasks_of(w, p, b, 0) : NULL;

	if (vip && vip_options_of(vip).affinity && !(b->rewrite->sticky && b->rewrite->sticky->enabled))
		step(w, SEVERITY_NOTE, "to keep each with one server, expose the site with --sticky",
			"the affinity of %s does not apply to the site's visitors", b->services[0].vip);
}

static void check_password(struct walk *w, const struct pool_backend *b)
{
	const char *flaw = b->auth ? password_find_flaw(b->auth->password) : NULL;

	if (flaw)
		step(w, SEVERITY_WARNING, PASSWORD_FIX, "the password of backend %s %s", b->name, flaw);
}

void walk_check_servers(struct walk *w, const struct place *p, const struct pool_backend *b)
{
	size_t n_usable = 0, n = 0;
	bool names_tasks = false;

	w->authority = b->authority;
	begin_check(w, "task");
	for (size_t i = 0; i < b->n_services; i++) {
		const struct pool_endpoint *e = b->services[i].endpoint;
		const struct vip *tasks = walk_tasks_of(w, p, b, i);

		if (e->type == POOL_ADDRESS)
			check_target(w, e);
		if (b->services[i].vip && !tasks)
			step(w, SEVERITY_WARNING, "vipctl vips lists them",
				"there is no TCP VIP %s", b->services[i].vip);
		n_usable += e->type == POOL_ADDRESS || may_work(w, tasks);
		n += tasks ? tasks->n_backends : 0;
		names_tasks |= !b->services[i].vip;
	}
	for (size_t i = 0; i < b->n_services; i++)
		if (walk_tasks_of(w, p, b, i))
			check_tasks(w, walk_tasks_of(w, p, b, i), n_usable > 0);
	check_slow_servers(w, p, b);
	check_affinity(w, p, b);
	check_password(w, b);
	if (!n && !n_usable && (w->in->without_mesos || !names_tasks))
		step(w, SEVERITY_ERROR,
			"check that a host offers the service, and that the pool names its VIP; "
			"vipctl vips lists all VIPs",
			"no service matches backend %s", b->name);
	else if (!n && !n_usable)
		step(w, SEVERITY_ERROR,
			"check that the tasks run, and that the names of the service, its task and "
			"its port in the pool are right",
			"no running task matches backend %s", b->name);
	else
		why_check_balancers(
			&w->steps, &(struct pool_question){w->in->liveness, w->current, b->name, false, w->node, b->authority});
	w->authority = NULL;
}

/* Labels of the service's tasks that vipd has not followed. */
static void check_labels(struct walk *w, const struct vip *service)
{
	for (size_t i = 0; i < w->in->left_out.n; i++) {
		const struct rejection *r = &w->in->left_out.list[i];

		if (r->reason != REJECT_ROUTER && why_is_label_of(r, service))
			step(w, SEVERITY_WARNING, NULL, "label %s = %s %s", r->key, r->value,
				r->detail);
	}
}

static void check_published(struct walk *w, const struct vip *service, bool own_port)
{
	const char *name = why_published_name(service);

	begin_check(w, "rule");
	step(w, SEVERITY_OK, NULL, "%s %.*s has published it by its labels",
		strchr(name, DEPLOYMENT_MARK) ? "deployment group" : "application",
		(int)strcspn(name, ":"), name);
	check_labels(w, service);
	begin_check(w, "task");
	check_tasks(w, service, false);
	why_check_balancers(&w->steps,
		&(struct pool_question){w->in->liveness, w->current,
			arena_strndup(w->arena, name, names_bare_length(name)), own_port, w->node});
}

static void check_hosted(struct walk *w, const struct vip *vip)
{
	AUTO_FREE char *name = vips_published_name(vip);

	begin_check(w, "rule");
	step(w, SEVERITY_OK, NULL, "a service of %s has this name %s", name + 1,
		notes_or_none(vip->backends[0].notes)->origin.owner ? "by its tags or labels"
								    : "as its option host");
	begin_check(w, "task");
	check_tasks(w, vip, false);
	why_check_balancers(&w->steps, &(struct pool_question){w->in->liveness, w->current, name, false, w->node});
}

static bool wants_https(const struct vip *service)
{
	struct wish w;
	bool wants = wish_read(&w, service->wish) && strstr(w.backend, "\"redirectToHttps\":true");

	wish_done(&w);
	return wants;
}

/* False: client and port do not speak the same language. */
static bool check_own_port(struct walk *w, const struct vip *service, const struct request *r)
{
	struct wish wish;
	bool fits = !wish_read(&wish, service->wish) ||
		    (wish.certificate ? r->tls : !r->tls || wish.tcp);

	wish_done(&wish);
	begin_check(w, "frontend");
	if (!fits && r->tls)
		step(w, SEVERITY_ERROR, "use http://, or the label SSL_CERT",
			"this port speaks HTTP, not HTTPS");
	else if (!fits)
		step(w, SEVERITY_ERROR, "use https://", "this port speaks only TLS");
	return fits;
}

/* A port that an application has opened for itself. False: none has it. */
static bool follow_port(struct walk *w, const struct request *r)
{
	for (size_t i = 0; i < w->in->pools.n; i++) {
		const struct listed_pool *listed = &w->in->pools.pools[i];
		const struct vip *v = find_published(w->in->table, listed->pool, NULL, r->port).vip;

		if (!v)
			continue;
		check_nodes(w, &(struct place){listed->pool, listed}, r);
		if (check_own_port(w, v, r))
			check_published(w, v, true);
		return true;
	}
	return false;
}

/* ---- rules ---- */

/* "hostEq example.com, pathBeg /a"; caller frees. */
static char *route_text(const struct pool_route *e)
{
	const struct {
		const char *key, *value;
	} conditions[] = {{"hostEq", e->host_eq},
		{"hostReg", e->host_reg ? pattern_text(e->host_reg) : NULL},
		{"pathBeg", e->path_beg}, {"pathEnd", e->path_end},
		{"pathReg", e->path_reg ? pattern_text(e->path_reg) : NULL}};
	char *text;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	for (size_t i = 0; i < ARRAY_SIZE(conditions); i++)
		if (conditions[i].value)
			fprintf(out, "%s%s %s", ftell(out) ? ", " : "", conditions[i].key,
				conditions[i].value);
	fclose(out);
	return text;
}

/* The name of the backend; NULL: there is none. */
static const char *check_rules(struct walk *w, const struct place *p, const struct request *r)
{
	const struct pool_frontend *f = frontend_of(p);
	const struct route_request seen = seen_by(f, r);
	const struct pool_route *e = route_find(f, &seen) ?: route_find_wild(f, &seen);
	AUTO_FREE char *text = e ? route_text(e) : NULL;
	AUTO_FREE char *fix = xasprintf(
		"add an entry to haproxy.frontends[%zu].linkBackend.map, or a defaultBackend",
		p->frontend);

	if (f->n_lines)
		step(w, SEVERITY_NOTE, NULL,
			"the frontend has miscStrs, which can change what follows");
	if (e)
		step(w, SEVERITY_OK, NULL, "map[%zu] matches (%s) and leads to backend %s",
			(size_t)(e - f->link->routes), text, e->backend);
	else if (f->link->default_backend)
		step(w, SEVERITY_OK, NULL, "%s, so defaultBackend is used: %s",
			f->link->n_routes ? "no entry of the map matches" : "there is no map",
			f->link->default_backend);
	else
		step(w, SEVERITY_ERROR, fix, "no rule matches %s%s%s", *seen.host ? "host " : "",
			*seen.host ? seen.host : "a connection without a host name",
			seen.path ? " with this path" : "");
	return e ? e->backend : f->link->default_backend;
}

/* ---- the way ---- */

/* False: client and frontend do not speak the same language. */
static bool check_frontend(struct walk *w, const struct place *p, const struct request *r)
{
	const struct pool_frontend *f = frontend_of(p);
	AUTO_FREE char *name = pool_frontend_name(f);

	begin_check(w, "frontend");
	step(w, SEVERITY_OK, NULL, "pool %s has port %d: frontend %s", p->pool->name, r->port,
		name);
	if (r->tls && f->protocol == POOL_HTTP)
		step(w, SEVERITY_ERROR, "use http://, or give the frontend the protocol HTTPS",
			"this port speaks HTTP, not HTTPS");
	else if (!r->tls && pool_ends_tls(f))
		step(w, SEVERITY_ERROR, "use https://", "this port speaks only TLS");
	else
		return true;
	return false;
}

/* Of a frontend's list it is not known here which one the client gets. */
static void check_own_certificates(struct walk *w, const struct place *p, const struct request *r, const char *own)
{
	if (!own && !frontend_of(p)->n_certificates)
		return;
	FOR_INSTANCES (instance, p->listed) {
		json_object *unfit = instance->report.faults.unfit;

		if (!unfit || pool_report_file_fits(&instance->report, r->host))
			continue;
		json_object_object_foreach(unfit, object, why)
		{
			bool is_meant = own ? str_ends_with(object, strchr(own, '/'))
					    : strcmp(object, r->host) == 0;

			if (is_meant || (!own && *object == '/'))
				step(w, is_meant ? SEVERITY_ERROR : SEVERITY_WARNING,
					"put a valid certificate with its key there", "on %s, %s: %s",
					instance->address_text, object,
					json_object_get_string(why));
		}
	}
}

static void check_certificate(struct walk *w, const struct place *p, const struct request *r)
{
	const struct pool_frontend *f = frontend_of(p);
	const char *of_host = arena_printf(w->arena, "%s: ", r->host), *error = NULL;
	const char *own = pool_site_certificate(p->pool, r->host);
	const struct route_request seen = seen_by(f, r);
	bool self_signed = false;

	FOR_INSTANCES (instance, p->listed) {
		const char *said = str_or(instance->report.certificates, "");

		self_signed |= runs(instance) && instance->report.no_authority;
		error = strncmp(said, of_host, strlen(of_host)) == 0 ? said : error;
	}
	begin_check(w, "https");
	/* HAProxy gives a wildcard's certificate to a name that has none. */
	if (!own && (self_signed || !(route_find(f, &seen) || publisher_of(w, p, r).vip)))
		own = pool_site_certificate(p->pool, arena_printf(w->arena, "*%s", strchrnul(r->host, '.')));
	check_own_certificates(w, p, r, own);
	if (f->n_certificates > 1 || !pool_has_own_certificate(f) || own)
		return;
	if (self_signed)
		step(w, SEVERITY_WARNING,
			"run vipctl join --accept-terms on the pool's nodes, or name a certificate of your own in the pool",
			"the certificate is self-signed, so browsers refuse it");
	else if (error)
		step(w, SEVERITY_WARNING, "vipctl doctor has the fix",
			"clients get an old or a self-signed certificate: %s", error);
}

static void step_no_frontend(struct walk *w, const struct request *r)
{
	begin_check(w, "frontend");
	step(w, SEVERITY_ERROR,
		"vipctl pool list shows the ports of all pools; for another port, change or create "
		"a pool",
		"no pool has a frontend with port %d", r->port);
}

static void follow(struct walk *w, const struct place *p, const struct request *r);

static void follow_redirect(struct walk *w, const struct request *r)
{
	struct request next = *r;
	AUTO_FREE struct place *list = NULL;
	size_t n;

	next.tls = true;
	next.port = 443;
	next.host_and_port = r->host;
	begin_check(w, "redirect");
	step(w, SEVERITY_OK, NULL, "the client is sent to https://%s%s", next.host, next.path);
	list = find_places(w, &next, &n);
	if (n)
		follow(w, &list[0], &next);
	else
		step_no_frontend(w, &next);
}

/* For a name from vipd.host. False: no node sends its clients to HTTPS. */
static bool check_upgrade(struct walk *w, const struct place *p, const struct request *r)
{
	size_t n_redirecting = 0;

	begin_check(w, "redirect");
	FOR_INSTANCES (instance, p->listed) {
		json_object *site = json_object_object_get(instance->report.sites, bare_host(w, r));

		if (site_certificate_read(site).redirects)
			n_redirecting++;
		else if (runs(instance))
			step(w, SEVERITY_NOTE, NULL, "%s sends clients to HTTPS only once the name has a trusted certificate",
				host_of(w, instance));
	}
	return n_redirecting > 0;
}

/* A redirect that only labels have asked for. */
static void follow_spared_redirect(struct walk *w, const struct request *r)
{
	begin_check(w, "redirect");
	step(w, SEVERITY_NOTE, NULL, "a request with X-Forwarded-Proto: https is served without this redirect");
	follow_redirect(w, r);
}

/* Routers keep the request from what labels publish. False: none does. */
static bool check_routers(
	struct walk *w, const struct place *p, const struct request *r, bool is_closed)
{
	const struct pool_frontend *f = frontend_of(p);
	const struct route_request seen = seen_by(f, r);
	struct request other = *r;
	struct published instead;

	if (route_find(f, &seen) || !pool_is_http((enum pool_protocol)f->protocol))
		return false;
	other.tls = !r->tls;
	instead = publisher_of(w, p, &other);
	return why_check_routers(&w->steps, &w->in->left_out,
		&(struct router_question){r->host, r->path, r->tls, is_closed,
			instead.vip && instead.action == WISH_SERVES});
}

/* Returns whether the request has no backend because an application that has gone keeps the host name, or because the
 * service with that name is left out. */
static bool check_closure(struct walk *w, const struct place *p, const struct request *r)
{
	const struct site_standing *s = w->in->sites ? sites_find(w->in->sites, p->pool->name, bare_host(w, r)) : NULL;
	const struct closure *c = s ? s->site->closure : NULL;
	const struct route_request seen = seen_by(frontend_of(p), r);

	if (!c || c->is_of_router || route_find(frontend_of(p), &seen))
		return false;
	step(w, SEVERITY_ERROR, c->fix, "%s", closure_say(w->arena, c, time(NULL)));
	return true;
}

static bool speaks_http2(const struct pool_backend *b)
{
	const char *options = b && b->n_services ? b->services[0].endpoint->options : NULL;

	return options && (strstr(options, "proto h2") || strstr(options, "check-alpn h2"));
}

/* Adds the addresses that the instance's host itself has. */
static void add_host_addresses(const struct walk *w, const struct listed_instance *instance, json_object *list)
{
	const struct overlay_node *n;
	char text[IP_ADDR_STRLEN];
	const struct ip_addr a = instance->address;

	if (!a.family)
		return;
	put_append(list, ip_addr_format(&a, text));
	n = w->in->liveness ? liveness_find(w->in->liveness, &a) : NULL;
	for (size_t i = 0; n && i < n->n_addresses; i++)
		put_append(list, ip_addr_format(&n->addresses[i], text));
	for (size_t i = 0; w->in->node && node_owns(w->in->node, &a) && i < w->in->node->n_own; i++)
		put_append(list, ip_addr_format(&w->in->node->own[i], text));
}

/* Where a site's name may lead; the best address comes first. */
static json_object *addresses_of(const struct walk *w, const struct place *p)
{
	json_object *list = json_object_new_array();
	char text[IP_ADDR_STRLEN];

	if (p->pool->address.family)
		put_append(list, ip_addr_format(&p->pool->address, text));
	if (p->pool->address6.family)
		put_append(list, ip_addr_format(&p->pool->address6, text));
	FOR_INSTANCES (instance, p->listed) {
		if (instance->external.family)
			put_append(list, ip_addr_format(&instance->external, text));
		add_host_addresses(w, instance, list);
	}
	return list;
}

static const char *first_certificate(const struct pool_frontend *f)
{
	return f->n_certificates ? f->certificates[0] : "$AUTOCERT";
}

/* A report has one certificate for each name. HAProxy may show another one if the pool leaves it a choice. */
static bool is_certificate_certain(const struct place *p, const struct listed_instance *instance)
{
	const struct pool_haproxy *h = p->pool->haproxy;
	const char *first = first_certificate(frontend_of(p));

	for (const struct pool_frontend *f = h->frontends; f < h->frontends + h->n_frontends; f++)
		if (pool_ends_tls(f) && (f->n_certificates > 1 || !str_equal(first_certificate(f), first)))
			return false;
	if (pool_has_own_certificate(frontend_of(p)))
		return true;
	for (size_t i = 0; i < h->n_backends; i++)
		if (h->backends[i].own_certificate)
			return false;
	/* HAProxy reads a frontend's file in place, so it may have loaded an unfit one. */
	return !instance->report.faults.unfit;
}

/* Whether the frontend on this instance should answer at an address of its host. */
static bool listens_at(const struct place *p, const struct listed_instance *instance, const char *address)
{
	struct ip_addr a;

	if (ip_addr_parse(address, &a) < 0 || !pool_addresses_clash(frontend_of(p)->address, address))
		return false;
	return !is_own(p->pool, &a) || listed_instance_holds(instance, &a);
}

/* Adds {"node", "site", "sha256"} under each address at which this instance ends TLS for the host name. A node's external
 * address may be that of a load balancer with its own certificate, so it counts only if the host has it. */
static void expect_certificate(struct walk *w, const struct place *p, const struct listed_instance *instance,
	const char *host, json_object *to)
{
	AUTO_JSON json_object *addresses = json_object_new_array(), *expected = json_object_new_object();
	json_object *sites = instance->report.sites;
	const char *site = host, *fingerprint;
	char text[IP_ADDR_STRLEN];

	if (!json_object_object_get(sites, site))
		site = arena_printf(w->arena, "*%s", strchrnul(host, '.'));
	fingerprint = site_certificate_read(json_object_object_get(sites, site)).sha256;
	if (!fingerprint || !runs(instance) || instance->silent ||
		!is_certificate_certain(p, instance))
		return;
	put_string(expected, "node", host_of(w, instance));
	put_string(expected, "site", site);
	put_string(expected, "sha256", fingerprint);
	add_host_addresses(w, instance, addresses);
	for (size_t i = 0; i < POOL_N_ADDRESSES; i++)
		if (instance->report.addresses[i].holds.family)
			put_append(addresses, ip_addr_format(&instance->report.addresses[i].holds, text));
	FOR_ITEMS (address, addresses)
		if (listens_at(p, instance, json_object_get_string(address)))
			json_object_object_add(to, json_object_get_string(address), json_object_get(expected));
}

static json_object *expected_certificates(struct walk *w, const struct place *p, const char *host)
{
	json_object *by_address = json_object_new_object();

	FOR_INSTANCES (instance, p->listed)
		expect_certificate(w, p, instance, host, by_address);
	return by_address;
}

/* Whether the URL's visitors arrive at this node. */
static bool is_visited(const struct listed_instance *instance, const struct request *r)
{
	if (r->address.family)
		return ip_addr_equal(&instance->address, &r->address);
	return instance->report.addresses[0].holds.family != AF_UNSPEC;
}

/* The daemon does not wait for applications. `b` may be NULL. */
static void propose_request(struct walk *w, const struct place *p, const struct request *r,
	const struct pool_backend *b)
{
	const struct pool_frontend *f = frontend_of(p);
	bool anywhere = pool_address_is_any(f->address);
	const struct listed_instance *instance = NULL;
	char at[2][IP_ADDR_STRLEN];

	for (size_t i = p->listed->n_instances; i-- > 0;) {
		const struct listed_instance *one = &p->listed->instances[i];

		if (serves(one) && !(instance && is_visited(instance, r)))
			instance = one;
	}
	/* With raw options the port may expect a client's certificate, or the PROXY protocol. */
	if (!instance || !pool_is_http((enum pool_protocol)f->protocol) || f->bind_options)
		return;
	w->request = json_object_new_object();
	put_string(w->request, "url",
		arena_printf(w->arena, "http%s://%s%s", r->tls ? "s" : "", r->host_and_port, r->path));
	if (b && b->n_lines && raw_only_at(b->lines[0], at))
		put_string(w->request, "address", at[0]);
	else
		put_string(w->request, "address",
			anywhere ? instance->address_text : f->address);
	put_int(w->request, "port", r->port);
	put_bool(w->request, "grpc", speaks_http2(b));
	if (r->address.family)
		return;
	put_string(w->request, "host", r->host);
	json_object_object_add(w->request, "addresses", addresses_of(w, p));
	if (r->tls)
		json_object_object_add(w->request, "certificates", expected_certificates(w, p, r->host));
}

static void follow(struct walk *w, const struct place *p, const struct request *r)
{
	const struct pool_frontend *f = frontend_of(p);
	const struct route_request seen = seen_by(f, r);
	const struct published found = publisher_of(w, p, r);
	const struct vip *published = found.action == WISH_SERVES ? found.vip : NULL;
	const struct pool_backend *b;
	const char *name;

	if (!check_frontend(w, p, r))
		return;
	check_nodes(w, p, r);
	check_internal(w, p, r);
	if (r->tls && pool_ends_tls(f))
		check_certificate(w, p, r);
	if (!route_redirects(f, &seen) &&
		(found.action == WISH_REDIRECTS ? !p->pool->routers.has_https : found.upgrades && check_upgrade(w, p, r))) {
		follow_spared_redirect(w, r);
		return;
	}
	if (route_redirects(f, &seen) || found.action == WISH_REDIRECTS) {
		follow_redirect(w, r); /* at most once: only frontends of protocol HTTP redirect */
		return;
	}
	if (published) {
		if (published->wish && !r->tls && wants_https(published)) {
			follow_redirect(w, r);
			return;
		}
		if (published->wish)
			check_published(w, published, false);
		else
			check_hosted(w, published);
		propose_request(w, p, r, NULL);
		return;
	}
	begin_check(w, "rule");
	if (check_closure(w, p, r))
		return;
	if (check_routers(w, p, r, found.vip) && !f->link->default_backend && !route_find_wild(f, &seen))
		return;
	name = check_rules(w, p, r);
	b = name ? pool_find_backend(p->pool->haproxy, name) : NULL;
	if (b && b->moved_to) {
		step(w, SEVERITY_OK, NULL, "the client is sent to https://%s%s", b->moved_to, r->path);
		propose_request(w, p, r, b);
	} else if (b && b->redirect_to_https && !r->tls && f->protocol == POOL_HTTP) {
		follow_redirect(w, r);
	} else if (b) {
		walk_check_servers(w, p, b);
		propose_request(w, p, r, b);
	}
}

void walk_show_site(struct walk *w, const struct site_standing *s)
{
	begin_check(w, "site");
	if (s->verdict == VERDICT_OK)
		step(w, SEVERITY_OK, NULL, "%s is ok", s->site->name);
	else
		step(w, s->verdict >= VERDICT_FAILING ? SEVERITY_ERROR : SEVERITY_WARNING, s->fix,
			"%s is %s: %s", s->site->name, verdict_text(s->verdict), s->text);
}

/* `why` must not end better than `status` begins. A request that stays at HTTP needs no certificate, so it is left out. */
static void check_site(struct walk *w, const struct place *p, const struct request *r)
{
	const struct site_standing *s = w->in->sites ? sites_find(w->in->sites, p->pool->name, r->host) : NULL;

	if (s && (r->tls || !s->site->ends_tls) && w->steps.worst < SEVERITY_ERROR && s->verdict >= VERDICT_FAILING)
		walk_show_site(w, s);
}

/* `p` is NULL if there is no such place, and `r` if the URL is malformed. */
static json_object *trace(struct walk *w, const struct place *p, const struct request *r)
{
	json_object *o = json_object_new_object();

	findings_init(&w->steps);
	if (p) {
		follow(w, p, r);
		check_site(w, p, r);
	} else if (r) {
		if (!follow_port(w, r)) {
			step_no_frontend(w, r);
			begin_check(w, "rule");
			(void)why_check_routers(&w->steps, &w->in->left_out,
				&(struct router_question){r->host, r->path, r->tls});
		}
	} else {
		begin_check(w, "url");
		step(w, SEVERITY_ERROR, "write http://HOST:PORT/PATH", "this is no valid URL");
	}
	put_string(o, "object", w->in->query);
	put_string(o, "kind", "url");
	put_string(o, "pool", p ? p->pool->name : NULL);
	if (w->request)
		json_object_object_add(o, "request", STEAL(w->request));
	why_put_steps(o, &w->steps);
	return o;
}

struct walk walk_begin(const struct why_input *in)
{
	return (struct walk){.in = in, .arena = arena_new()};
}

void walk_end(struct walk *w)
{
	arena_free(w->arena);
}

json_object *why_trace_url(const struct why_input *in)
{
	struct walk w = walk_begin(in);
	json_object *list = json_object_new_array();
	AUTO_FREE struct place *places = NULL;
	struct request r;
	size_t n = 0;
	bool valid = read_url(in->query, w.arena, &r);

	if (valid)
		places = find_places(&w, &r, &n);
	if (!n)
		json_object_array_add(list, trace(&w, NULL, valid ? &r : NULL));
	for (size_t i = 0; i < n; i++)
		json_object_array_add(list, trace(&w, &places[i], &r));
	walk_end(&w);
	return list;
}
