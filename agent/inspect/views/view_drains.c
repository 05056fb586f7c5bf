/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * GET /v1/drains: what operators have drained, with the connections that are left.
 * POST /v1/drain?q=WHAT&for=SECONDS&cut_after=SECONDS&force=1&by=WHO and /v1/undrain?q=WHAT&by=WHO. WHAT is an address
 * of a node, or ADDRESS:PORT of a backend; without it, this node.
 */
#include <stdio.h>

#include "agent/base/array.h"
#include "agent/inspect/put.h"
#include "agent/inspect/views/view.h"
#include "agent/table/destination.h"
#include "agent/table/task_id.h"

#define FOR_MAX (10ULL * 365 * 86400) /* s */

void view_put_drained(json_object *o, const struct drained *d, const struct liveness *l,
	const struct ip_addr *node)
{
	json_object *v = d ? json_object_new_object() : NULL;
	uint64_t now = wall_us();

	json_object_object_add(o, "drained", v);
	if (!d)
		return;
	put_string(v, "by", d->by);
	put_wall_age(v, "since", liveness_own_time(l, node, d->since));
	put_seconds(v, "left", d->until ? (double)(d->until > now ? d->until - now : 0) / 1e6 : -1);
	put_seconds(v, "cut_in", d->cut ? (double)(d->cut > now ? d->cut - now : 0) / 1e6 : -1);
	put_bool(v, "forced", d->forced);
	put_bool(v, "by_proxy", drained_is_by_proxy(d));
}

/* --- the list -------------------------------------------------------------- */

struct collection {
	const struct daemon *daemon;
	const struct drained *drained; /* whose backends */
	json_object *list;
	uint64_t n_connections;
	size_t n_paths;
	const struct blocked_path *paths;
};

/* Whether no backend could take its place, in either family, so that new connections go there all the same. */
static bool is_used(const struct daemon *d, const struct vip *vip, const struct vip_backend *b)
{
	const struct families *families = &d->forwarding.families;
	const struct wanted *wanted = reconcile_wanted(d->forwarding.reconcile);
	const struct service *svc = wanted ? kernel_state_find(wanted->state, &vip->key) : NULL;
	const struct destination *dest = destination_in(svc, &d->node, b);

	return dest && dest->weight > 0 &&
	       !addresses_have(families->hidden, families->n_hidden, &vip->key.address);
}

/* Lists the VIP's backends that should take over, and to which some HAProxy cannot connect. */
static json_object *list_unreached(const struct collection *c, const struct vip *vip)
{
	json_object *list = json_object_new_array();

	for (size_t i = 0; i < c->n_paths && vip->key.protocol != IPPROTO_UDP; i++) {
		const struct blocked_path *p = &c->paths[i];
		const struct vip_backend *b = vip_find_backend(vip, &p->address, p->port);
		json_object *o;

		if (!b || readiness_drained(checker_readiness(c->daemon->checker), b))
			continue;
		o = json_object_new_object();
		put_address(o, "balancer", &p->balancer);
		put_address(o, "node", &p->host);
		put_int(o, "port", p->port);
		json_object_array_add(list, o);
	}
	return list;
}

static void collect(void *userdata, const struct vip *vip, const struct vip_backend *b)
{
	struct collection *c = userdata;
	const struct daemon *d = c->daemon;
	AUTO_FREE char *text = NULL;
	uint64_t n;
	json_object *o;

	if (readiness_drained(checker_readiness(d->checker), b) != c->drained)
		return;
	o = json_object_new_object();
	text = view_vip_text(vip);
	n = remaining_count(d->remaining, &vip->key, b);
	c->n_connections += n;
	put_string(o, "vip", text);
	put_protocol(o, "protocol", vip->key.protocol);
	put_address(o, "address", &b->address);
	put_int(o, "port", b->port);
	put_string(o, "task", b->task);
	put_int(o, "connections", n);
	put_bool(o, "used", is_used(d, vip, b));
	put_bool(o, "has_primary", options_or_none(b->options)->primary);
	json_object_object_add(o, "unreached", list_unreached(c, vip));
	json_object_array_add(c->list, o);
}

static struct ip_addr address_of(const struct daemon *d, uint64_t node)
{
	const struct overlay_node *n = liveness_get(cluster_liveness(d->cluster), node);

	if (node == MAINTENANCE_SELF)
		return d->node.address.family ? d->node.address : d->node.address6;
	return n && n->n_addresses ? n->addresses[0] : (struct ip_addr){0};
}

static const struct node_report *report_of(
	const struct daemon *d, const struct reports *all, uint64_t node)
{
	const struct node_report *r =
		node == MAINTENANCE_SELF ? balancer_report(d->balancer) : NULL;

	for (size_t i = 0; i < all->n && !r; i++)
		if (all->list[i].node == node)
			r = &all->list[i];
	return r;
}

/* Adds the pools that are about to leave a drained node, and those that have left and still have connections there.
 * `r` is the node's report, or NULL if the drain does not concern its pools. */
static void put_pools(
	json_object *o, const struct daemon *d, const struct node_report *r, uint64_t node)
{
	AUTO_FREE char *names = r ? remaining_pools(d->remaining, node) : NULL;
	json_object *lingering = json_object_new_array();

	for (char *rest = names, *name; (name = strsep(&rest, " "));)
		if (*name && !report_pool(r, name).json)
			json_object_array_add(lingering, json_object_new_string(name));
	json_object_object_add(o, "leaving_pools", r ? report_leaving(r) : json_object_new_array());
	json_object_object_add(o, "lingering_pools", lingering);
}

/* Returns the hosts whose vipd does not answer. Their kernels go on as before, and their connections are not counted. */
static json_object *silent_nodes(const struct daemon *d)
{
	const struct liveness *l = cluster_liveness(d->cluster);
	json_object *list = json_object_new_array();
	char buf[IP_ADDR_STRLEN];

	for (const struct overlay_node *n = NULL; (n = liveness_next(l, n));)
		if (n->n_addresses && liveness_only_host_answers(n->status) && !liveness_is_replaced(l, n))
			json_object_array_add(list,
				json_object_new_string(ip_addr_format(&n->addresses[0], buf)));
	return list;
}

/* Hosts that may only pause. They keep their connections, and cannot count them. */
static json_object *silent_hosts(const struct daemon *d)
{
	size_t n;
	const struct node_health *h = liveness_healths(cluster_liveness(d->cluster), &n);
	json_object *list = json_object_new_array();
	char buf[IP_ADDR_STRLEN];

	for (size_t i = 0; i < n; i++)
		if (!h[i].reported_up && h[i].health != HEALTH_CONFIRMED &&
			now_ns() < h[i].since + d->config->dead_confirm)
			json_object_array_add(
				list, json_object_new_string(ip_addr_format(&h[i].agent, buf)));
	return list;
}

static json_object *drained_view(
	const struct daemon *d, const struct ip_addr *node, const struct drained *drained)
{
	struct collection c = {d, drained, json_object_new_array(), 0};
	json_object *o = json_object_new_object();
	char buf[ENDPOINT_STRLEN];

	put_address(o, "node", node);
	put_string(o, "backend",
		drained->address.family ? endpoint_format(&drained->address, drained->port, buf)
					: NULL);
	view_put_drained(o, drained, cluster_liveness(d->cluster), node);
	c.paths = census_blocked_paths(d->census, &c.n_paths);
	readiness_each_drained(checker_readiness(d->checker), collect, &c);
	put_int(o, "connections", c.n_connections);
	put_bool(o, "counted", remaining_is_counted(d->remaining, drained));
	json_object_object_add(o, "backends", c.list);
	json_object_object_add(o, "not_answering", silent_nodes(d));
	json_object_object_add(o, "silent", silent_hosts(d));
	return o;
}

/* Not one that has nothing to act on: its node has taken it over or is forgotten, or its task has ended. */
static void add_order(const struct daemon *d, const struct drained *order, json_object *list)
{
	const struct liveness *l = cluster_liveness(d->cluster);
	const struct overlay_node *n = liveness_get(l, order->proxy.node);
	json_object *o = drained_view(d, &order->proxy.agent, order);
	bool silent_node = !order->address.family && n && n->status != GOSSIP_STATUS_UP;

	if (!silent_node && !(order->lasting && n && n->status != GOSSIP_STATUS_UP) &&
		json_object_array_length(json_object_object_get(o, "backends")) == 0) {
		json_object_put(o);
		return;
	}
	put_pools(o, d, NULL, 0);
	json_object_array_add(list, o);
}

void view_drains(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	const struct maintenance *m = maintainer_maintenance(d->maintainer);
	json_object *list = json_object_new_array();
	struct reports reports = pools_reports(d->facts);
	uint64_t node;

	for (size_t i = 0; maintenance_node(m, i, &node); i++) {
		struct drained_list l = maintenance_get(m, node);
		struct ip_addr address = address_of(d, node);

		for (size_t k = 0; node == MAINTENANCE_ORDERS && k < l.n; k++)
			add_order(d, &l.list[k], list);
		for (size_t k = 0; node != MAINTENANCE_ORDERS && k < l.n; k++) {
			json_object *o;

			if (l.list[k].lingers)
				continue;
			o = drained_view(d, &address, &l.list[k]);
			put_pools(o, d,
				l.list[k].address.family ? NULL : report_of(d, &reports, node), node);
			json_object_array_add(list, o);
		}
	}
	reports_done(&reports);
	reply->body = put_to_text(list);
}

/* --- draining and undraining ------------------------------------------------ */

struct order {
	struct control_promise *promise;
	struct ip_addr node;
	struct drained what;
	struct daemon *daemon;
	struct state_file *file; /* of the drains, if the node is this one */
	uint64_t n_documents;    /* state_file_count() of the cluster's documents before */
};

static void on_done(void *userdata, const char *error, const char *unsaved)
{
	struct order *order = userdata;
	const struct drained *what = &order->what;
	struct state_file *documents = facts_file(order->daemon->facts);
	json_object *o = json_object_new_object();
	char buf[ENDPOINT_STRLEN];

	put_address(o, "node", &order->node);
	put_string(o, "backend",
		what->address.family ? endpoint_format(&what->address, what->port, buf) : NULL);
	if (error)
		control_fulfil(order->promise, 503, put_error(error));
	else if (unsaved)
		view_answer_unsaved(order->promise, json_object_get(o), &order->node, unsaved);
	else
		view_answer_when_saved(order->daemon, order->promise, json_object_get(o),
			order->file,
			state_file_count(documents) > order->n_documents ? documents : NULL);
	json_object_put(o);
	free(order);
}

/* A backend with this address and port, behind whatever VIP or service of a pool. */
static const struct vip_backend *find_backend(
	const struct vip_table *t, const struct ip_addr *address, uint16_t port)
{
	for (size_t i = 0; t && i < t->n_vips; i++)
		for (size_t k = 0; k < t->vips[i].n_backends; k++) {
			const struct vip_backend *b = &t->vips[i].backends[k];

			if (b->port == port && ip_addr_equal(&b->address, address))
				return b;
		}
	return NULL;
}

static bool is_primary(const struct vip_table *t, const struct vip_backend *like)
{
	for (size_t i = 0; i < t->n_vips; i++) {
		const struct vip_backend *b = vip_find_backend(&t->vips[i], &like->address, like->port);

		if (b && options_or_none(b->options)->primary)
			return true;
	}
	return false;
}

/* The drain of a primary outlasts its offer, and can be ended meanwhile. */
static bool find_lasting(const struct daemon *d, struct maintainer_request *r)
{
	const struct maintenance *m = maintainer_maintenance(d->maintainer);
	uint64_t node;

	for (size_t i = 0; r->undo && maintenance_node(m, i, &node); i++) {
		const struct drained *found = drained_list_find(maintenance_get(m, node), &r->what);

		if (found && found->lasting) {
			r->agent = node == MAINTENANCE_ORDERS ? found->proxy.agent : address_of(d, node);
			return true;
		}
	}
	return false;
}

/* What is meant. NULL, or an error; caller frees. */
static char *find_target(const struct daemon *d, const char *q, struct maintainer_request *r)
{
	const struct vip_backend *b;
	AUTO_FREE char *own = NULL;
	char address[IP_ADDR_STRLEN];

	if (*q == ':' && !strchr(q + 1, ':')) /* a port of this node */
		q = own = xasprintf(d->node.address.family ? "%s%s" : "[%s]%s",
			ip_addr_format(node_main_address(&d->node), address), q);
	if (!*q || ip_addr_parse(q, &r->agent) == 0)
		return NULL;
	if (endpoint_parse(q, &r->what.address, &r->what.port) < 0)
		return xasprintf(
			"%s is neither the address of a node nor ADDRESS:PORT of a backend", q);
	b = find_backend(d->intake.table, &r->what.address, r->what.port);
	if (!b && d->intake.table)
		b = find_backend(d->intake.table->pools, &r->what.address, r->what.port);
	if (!b && find_lasting(d, r))
		return NULL;
	if (!b)
		return xasprintf("no VIP has the backend %s; vipctl backends lists them", q);
	r->agent = b->agent;
	r->what.task = listener_task(b->task);
	r->what.all_services = task_id_is_service(b->task);
	r->what.lasting = r->what.all_services && is_primary(d->intake.table, b);
	return NULL;
}

/* It is shown to people and is one word in a file. */
static void set_by(struct drained *what, const char *by)
{
	snprintf(what->by, sizeof(what->by), "%s", by && *by ? by : "?");
	for (char *c = what->by; *c; c++)
		if (*c <= ' ' || *c > '~')
			*c = '?';
}

static void change(struct daemon *d, const struct control_request *request,
	struct control_reply *reply, bool undo)
{
	struct maintainer_request r = {.undo = undo, .what.since = wall_us()};
	const char *force = control_argument(request, "force");
	AUTO_FREE char *error = find_target(d, str_or(control_argument(request, "q"), ""), &r);
	struct order *order;
	uint64_t seconds, cut_after = 0;

	if (!control_number(request, "for", 0, &seconds) || seconds > FOR_MAX)
		error = error ? error : xstrdup("for is a number of seconds, at most ten years");
	else if (!control_number(request, "cut_after", 0, &cut_after) || cut_after > FOR_MAX ||
		 (seconds && cut_after >= seconds))
		error = error ? error
			      : xstrdup("cut_after is a number of seconds, at most ten years, and "
					"less than for");
	if (error) {
		reply->status = 400;
		reply->body = put_error(error);
		return;
	}
	set_by(&r.what, control_argument(request, "by"));
	r.what.forced = force && strcmp(force, "1") == 0;
	r.what.until = seconds ? r.what.since + seconds * 1000000 : 0;
	r.what.lasting &= !seconds;
	r.what.cut = control_argument(request, "cut_after") ? r.what.since + cut_after * 1000000 : 0;
	order = xcalloc(1, sizeof(*order));
	*order = (struct order){control_promise(request),
		r.agent.family ? r.agent : address_of(d, MAINTENANCE_SELF), r.what, d};
	order->n_documents = state_file_count(facts_file(d->facts));
	if (!r.agent.family || node_owns(&d->node, &r.agent))
		order->file = maintainer_file(d->maintainer);
	reply->promised = true;
	maintainer_request(d->maintainer, &r, on_done, order);
}

void view_drain(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	change(d, request, reply, false);
}

void view_undrain(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	change(d, request, reply, true);
}
