/* SPDX-License-Identifier: GPL-2.0-or-later */
/* From the source of the tasks to the table: the document, labels that are left out, names. */
#include <stdio.h>

#include "agent/base/arena.h"
#include "agent/base/items.h"
#include "agent/ingress/labels/labels.h"
#include "agent/ingress/labels/wish.h"
#include "agent/ingress/pool/report.h"
#include "agent/inspect/problems/problems.h"
#include "agent/inspect/why/query.h"
#include "agent/inspect/why/why_pool.h"
#include "agent/inspect/why/why_routers.h"
#include "agent/inspect/why/why_steps.h"
#include "agent/table/names.h"
#include "agent/table/task_id.h"

/* Tasks that are left out and may have to do with what is asked. */
#define LEFT_OUT_SHOWN 3

static const char *publisher_text(const struct trace *t, char buf[static IP_ADDR_STRLEN])
{
	return t->in->publisher.family ? ip_addr_format(&t->in->publisher, buf) : "a master's vipd";
}

const char *why_fix_of(const struct why_input *in, const char *id)
{
	for (size_t i = 0; in->problems && i < json_object_array_length(in->problems); i++)
		if (strcmp(get_text(json_object_array_get_idx(in->problems, i), "id", ""), id) == 0)
			return get_text(json_object_array_get_idx(in->problems, i), "fix", "");
	return NULL;
}

/* They hit VIPs whose backends are well. */
void why_check_shortages(struct trace *t)
{
	FOR_ITEMS (p, t->in->problems)
		if (problems_find_kind(get_text(p, "id", ""))->flags & PROBLEM_HITS_VIPS)
			why_step(t, SEVERITY_WARNING, get_text(p, "fix", ""), "%s", get_text(p, "text", ""));
}

static void check_mesos(struct trace *t)
{
	const struct feed_stats *s = t->in->source;
	const char *url = str_or(s->url, "the source"), *fix = why_fix_of(t->in, "source-lost");
	char buf[IP_ADDR_STRLEN];

	if (t->in->followed)
		why_step(t, SEVERITY_OK, NULL, "published by %s, confirmed %.1f s ago",
			publisher_text(t, buf), why_seconds_since(t, t->in->confirmed));
	else if (s->error && t->in->confirmed)
		why_step(t, SEVERITY_ERROR,
			str_or(fix, "check the masters and the network to them"),
			"the source fails since %.1f s: %s", why_seconds_since(t, t->in->confirmed),
			s->error);
	else if (s->error)
		why_step(t, SEVERITY_ERROR, str_or(s->fix, "check `masters` or `source` in the configuration"),
			"vipd has got no document since it started: %s", s->error);
	else if (!t->in->confirmed)
		why_step(t, t->object->vip ? SEVERITY_NOTE : SEVERITY_ERROR,
			"ask again in a moment", "vipd has received no document yet");
	else if (fix)
		why_step(t, SEVERITY_ERROR, fix, "no leading master has answered for %.1f s",
			why_seconds_since(t, t->in->confirmed));
	else
		why_step(t, SEVERITY_OK, NULL, "%s %s %.1f s ago", url,
			t->in->from_file ? "was read" : "answered",
			why_seconds_since(t, t->in->confirmed));
	if (t->in->emptying_held)
		why_step(t, SEVERITY_NOTE, NULL,
			"the last document had no VIPs; vipd waits for the next one to confirm "
			"that");
}

/* Whether a service is behind what is traced. */
static bool has_service(const struct trace *t)
{
	const struct object *o = t->object;

	for (size_t i = 0; o->vip && i < o->vip->n_backends; i++) {
		const struct vip_backend *b = &o->vip->backends[i];

		if ((!o->backend || o->backend == b) && !b->refused &&
			vip_backend_is_service(b, t->in->zone))
			return true;
	}
	return false;
}

/* Of something that is not in the table, any source and any file may be the cause. */
static void add_doubts(struct trace *t, bool of_services)
{
	size_t n_mistakes = 0;

	FOR_ITEMS (p, t->in->problems) {
		bool is_mistake = strcmp(get_text(p, "id", ""), "service-file") == 0;
		bool matters = !t->object->vip || (strcmp(get_text(p, "object", ""), "mesos") != 0) == of_services;

		if (json_object_get_boolean(json_object_object_get(p, "of_source")) && matters &&
			(!is_mistake || n_mistakes++ < LEFT_OUT_SHOWN))
			why_step(t, SEVERITY_WARNING, get_text(p, "fix", ""), "%s", get_text(p, "text", ""));
	}
}

void why_check_source(struct trace *t)
{
	bool of_services = !t->in->source || has_service(t);

	if (!of_services)
		check_mesos(t);
	else if (t->in->table)
		why_step(t, SEVERITY_OK, NULL, "services that nodes offer themselves");
	add_doubts(t, of_services);
	if (!t->in->table && !findings_count(&t->steps, SEVERITY_ERROR, NULL))
		why_step(t, SEVERITY_ERROR,
			"ask again in a moment; vipctl status says what is missing",
			"vipd has no table yet");
	t->stopped = !t->in->table;
}

static const char *rejection_fix(const struct rejection *r)
{
	if (r->fix)
		return r->fix;
	switch (r->reason) {
	case REJECT_LABEL:
		return "give the label a value like /name:port or address:port, and deploy again";
	case REJECT_PORT:
		return "check the port with the label: its number, protocol and mapping";
	case REJECT_NO_ADDRESS:
		return "have the agent register with an address, or a name that resolves on this "
		       "node";
	case REJECT_NO_FRAMEWORK:
	case REJECT_NO_AGENT:
		return "the master does not know its framework or agent any more; wait until the "
		       "task ends or they return";
	case REJECT_TOO_LARGE:
		return "use fewer labels and ports for one task";
	case REJECT_BUDGET:
		return "use fewer VIPs, or raise the budget in vipd.conf on the masters";
	case REJECT_UNPUBLISHED:
	case REJECT_ROUTER:
		return "change the label, or ask the operators of the pool";
	case REJECT_MALFORMED:
	case _REJECT_N:
		break;
	}
	return "check how the framework defines this task";
}

static void add_rejection(struct trace *t, enum severity s, const struct rejection *r)
{
	if (r->reason == REJECT_ROUTER) {
		why_add_router(&t->steps, s, r);
		return;
	}
	if (task_id_is_service(r->task) &&
		(strcmp(r->key, REJECT_KEY_TAG) == 0 || strcmp(r->key, REJECT_KEY_PROJECT) == 0)) {
		why_step(t, s, str_or(r->fix, "correct its tags or container labels, or the allow rule"),
			"service %s, for %s: %s", r->task, r->value, r->detail);
		return;
	}
	if (t->in->without_mesos && !*r->task) { /* a name that got no address */
		why_step(t, s, "give it another name, or widen named_range", "%s is left out: %s",
			r->value, r->detail);
		return;
	}
	if (task_id_is_service(r->task)) {
		why_step(t, s,
			r->reason == REJECT_BUDGET
				? "use fewer VIPs, or raise the budget in vipd.conf"
				: "correct the line vip in its file on that host",
			"service %s, vip = %s is left out: %s", r->task, r->value, r->detail);
		return;
	}
	why_step(t, s, rejection_fix(r), "task %s%s%s%s%s of %s is left out (%s): %s",
		*r->task ? r->task : "without id", *r->key ? ", label " : "", r->key,
		*r->key ? " = " : "", *r->key ? r->value : "",
		*r->framework ? r->framework : "no framework", reject_text(r->reason), r->detail);
}

/* True if a task that was behind this VIP, or this very one, has this id. */
static bool was_behind(const struct trace *t, const struct gone_item *g, const char *task)
{
	if (g->task)
		return strcmp(g->task, task) == 0;
	for (size_t i = 0; i < gone_count(t->in->gone); i++) {
		const struct gone_item *other = gone_get(t->in->gone, i);

		if (other->task && strcmp(other->task, task) == 0 &&
			service_key_cmp(&other->service, &g->service) == 0)
			return true;
	}
	return false;
}

/* Tasks that are left out whole, such as for their agent: of these only the id is known, not what
 * labels they have. `of`: only those that were behind this; NULL: any. Returns their number. */
static size_t add_left_out(struct trace *t, enum severity s, const struct gone_item *of)
{
	size_t n = 0;

	for (size_t i = 0; i < t->in->left_out.n && n < LEFT_OUT_SHOWN; i++) {
		const struct rejection *r = &t->in->left_out.list[i];

		if (*r->key || !*r->task || (of && !was_behind(t, of, r->task)))
			continue;
		add_rejection(t, s, r);
		n++;
	}
	return n;
}

static void add_gone(struct trace *t, const struct gone_item *g)
{
	char text[ENDPOINT_STRLEN];
	const char *name = g->name ?: endpoint_format(&g->service.address, g->service.port, text);

	if (add_left_out(t, SEVERITY_ERROR, g))
		return;
	if (!t->in->source || task_id_is_service(g->task)) {
		why_step(t, SEVERITY_ERROR,
			"if it should exist, check the service files, jobs or containers of its "
			"host, and vipctl members",
			"%s %s was removed %.1f s ago: it was withdrawn, or its host is gone",
			g->task ? "service" : "the VIP", str_or(g->task, name),
			why_seconds_since(t, g->when));
		return;
	}
	why_step(t, SEVERITY_ERROR,
		"if it should exist, check in the framework why its task ended or lost its label",
		"%s%s was removed %.1f s ago: its task%s ended, or lost %s label",
		g->task ? "task " : "the VIP ", str_or(g->task, name),
		why_seconds_since(t, g->when), g->task ? "" : "s", g->task ? "its" : "their");
}

/* Labels that would belong to this VIP, too. */
static void note_rejections(struct trace *t)
{
	const struct vip *vip = t->object->vip;

	if (!vip->name)
		return;
	for (size_t i = 0; i < t->in->left_out.n; i++)
		if (why_is_rejection_of(&t->in->left_out.list[i], vip->name))
			add_rejection(t, SEVERITY_NOTE, &t->in->left_out.list[i]);
}

/* True if the name has other ports. */
static bool add_other_ports(struct trace *t, struct query q)
{
	AUTO_FREE char *ports = NULL;
	uint16_t asked = q.port, last = 0;

	q.port = 0;
	for (size_t i = 0; asked && i < t->in->table->n_vips; i++) {
		const struct vip *vip = &t->in->table->vips[i];
		AUTO_FREE char *before = NULL;

		if (vip->key.port <= last || !query_is_vip(&q, vip))
			continue;
		before = ports;
		last = vip->key.port;
		ports = xasprintf("%s%s%u", str_or(before, ""), before ? ", " : "", last);
	}
	if (ports)
		why_step(t, SEVERITY_ERROR, NULL, "%s has no port %u. It has %s", q.host, asked, ports);
	return ports;
}

/* True if a service file of this node that vipd has not taken, or a section, is named after it. */
static bool add_untaken_file(struct trace *t, const struct query *q)
{
	const struct mistakes *m = t->in->services ? services_mistakes(t->in->services) : NULL;
	int n = (int)strcspn(q->host, ".");
	AUTO_FREE char *file = xasprintf("/%.*s.", n, q->host), *bare = xasprintf("/%.*s:", n, q->host);
	AUTO_FREE char *section = xasprintf("[%.*s]", n, q->host);

	for (size_t i = 0; m && n && i < m->n + m->n_remarks; i++) {
		const char *text = i < m->n ? m->list[i].text : m->remarks[i - m->n];

		if (strstr(text, file) || strstr(text, bare) || strstr(text, section)) {
			why_step(t, SEVERITY_ERROR, "correct that; vipd then reads the file by itself",
				"no VIP has this name: %s", text);
			return true;
		}
	}
	return false;
}

static void add_unknown(struct trace *t)
{
	char buf[IP_ADDR_STRLEN];
	AUTO_FREE char *fix = xasprintf("run vipctl why on %s", publisher_text(t, buf));
	struct query q;

	query_parse(t->in->query, &q);
	if (add_other_ports(t, q) || add_untaken_file(t, &q))
		return;
	if (!t->in->source)
		why_step(t, SEVERITY_ERROR,
			"on the service's host, run vipd --check-config for its service files, or "
			"vipctl status for Nomad, Consul and Docker; vipctl vips lists all VIPs",
			"no VIP, backend or service has this name");
	else if (t->in->left_out.known)
		why_step(t, SEVERITY_ERROR,
			"check that the task runs, and that one of its discovery ports has a label "
			"like VIP_0 = /name:port; vipctl vips lists all VIPs",
			"no VIP, backend or task with a VIP label has this name; %zu tasks run",
			t->in->left_out.n_tasks);
	else
		why_step(t, SEVERITY_ERROR, fix,
			"no VIP or backend has this name; only %s, which publishes the table, "
			"knows which labels have errors",
			publisher_text(t, buf));
}

static void check_task(struct trace *t, const struct vip_backend *b)
{
	AUTO_FREE char *origin = origin_format(&notes_or_none(b->notes)->origin);
	char host[HOST_STRLEN];

	liveness_name(t->in->liveness, &b->agent, 0, host);
	if (origin)
		why_step(t, SEVERITY_OK, NULL, "service %s on host %s: %s", b->task, host, origin);
	else if (task_id_is_service(b->task))
		why_step(t, SEVERITY_OK, NULL, "service %s on host %s", b->task, host);
	else
		why_step(t, SEVERITY_OK, NULL, "task %s of %s on agent %s", b->task, b->framework,
			host);
	if (b->kept == KEPT_UNREACHABLE)
		why_step(t, SEVERITY_NOTE,
			"see whether mesos-agent runs on that host; if the host was removed for "
			"good, mark the agent as gone in Mesos",
			"the master does not reach this agent any more; the task stays while the "
			"host is alive");
	if (b->kept == KEPT_RECOVERED)
		why_step(t, SEVERITY_NOTE,
			"the agent registers again within the master's agent_reregister_timeout, "
			"or is given up",
			"the agent has not registered with the new master yet, so the master does "
			"not list the task; vipd keeps its backends");
}

/* "shop.example.com/ and port 10000", at most so many routes. */
#define ROUTES_SHOWN 5
static char *places_of(const struct wish *w)
{
	struct arena *arena = arena_new();
	struct strset routes;
	char *text;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	strset_init(&routes, arena);
	for (size_t i = 0; i < w->n_routes; i++)
		if (!wish_is_any_case(w->routes[i]))
			(void)strset_number(&routes, wish_unmark(arena, w->routes[i]));
	for (size_t i = 0; i < routes.n && i < ROUTES_SHOWN; i++)
		fprintf(out, "%s%.*s", i ? ", " : "",
			(int)(strlen(routes.strings[i]) -
				(str_ends_with(routes.strings[i], ROUTER_PATH_END) ? strlen(ROUTER_PATH_END) : 0)),
			routes.strings[i]);
	if (routes.n > ROUTES_SHOWN)
		fprintf(out, " and %zu more", routes.n - ROUTES_SHOWN);
	strset_done(&routes);
	arena_free(arena);
	if (w->port)
		fprintf(out, "%sport %d", w->n_routes ? ", and " : "", w->port);
	fclose(out);
	return text;
}

/* What the load balancers of the service's pool say about this application: "/my/app:0". */
static void add_balancers(struct trace *t, const struct vip *service, const char *application)
{
	AUTO_FREE char *name = xstrndup(service->name, strcspn(service->name, "."));

	for (size_t i = 0; i < t->in->pools.n; i++) {
		const struct listed_pool *p = &t->in->pools.pools[i];
		bool runs = false;

		if (strcmp(p->pool->name, name) != 0)
			continue;
		FOR_INSTANCES (instance, p)
			runs |= instance->report.state == POOL_STATE_RUNS;
		if (!runs)
			why_step(t, SEVERITY_ERROR, "see vipctl pool status NAME",
				"no node runs pool %s", name);
		why_check_balancers(
			&t->steps, &(struct pool_question){t->in->liveness, p, application, true});
	}
}

/* Labels of the service's tasks that vipd has not followed. */
static void add_labels(struct trace *t, const struct vip *service)
{
	for (size_t i = 0; i < t->in->left_out.n; i++) {
		const struct rejection *r = &t->in->left_out.list[i];

		if (r->reason == REJECT_ROUTER && why_is_label_of(r, service))
			why_add_router(&t->steps, SEVERITY_WARNING, r);
		else if (why_is_label_of(r, service))
			why_step(t,
				labels_is_harmless(r->detail) ? SEVERITY_WARNING : SEVERITY_ERROR,
				rejection_fix(r), "label %s = %s %s", r->key, r->value, r->detail);
	}
}

static void add_published(struct trace *t, const struct vip *service)
{
	const char *name = why_published_name(service);
	AUTO_FREE char *application = xstrndup(name, names_bare_length(name)), *places = NULL;
	struct wish w;

	(void)wish_read(&w, service->wish);
	places = places_of(&w);
	wish_done(&w);
	why_step(t, SEVERITY_OK, NULL, "pool %.*s publishes it at %s",
		(int)strcspn(service->name, "."), service->name, places);
	why_check_backends(t);
	t->steps.title = "pool";
	add_balancers(t, service, application);
	add_labels(t, service);
}

void why_check_document(struct trace *t)
{
	const struct object *o = t->object;
	size_t n = t->in->left_out.n_tasks;

	if (!t->in->source)
		t->steps.title = "services";
	switch (o->kind) {
	case OBJECT_VIP:
		if (!t->in->left_out.known || !t->in->source)
			why_step(t, SEVERITY_OK, NULL, "backends behind this VIP: %zu",
				o->vip->n_backends);
		else
			why_step(t, SEVERITY_OK, NULL,
				"backends behind this VIP: %zu; running tasks: %zu",
				o->vip->n_backends, n);
		note_rejections(t);
		return;
	case OBJECT_BACKEND:
		check_task(t, o->backend);
		return;
	case OBJECT_DRAIN:
		if (o->gone)
			add_gone(t, o->gone);
		else
			why_step(t, SEVERITY_ERROR, NULL, "nothing offers this backend any more");
		return;
	case OBJECT_REJECTED:
		add_rejection(t, SEVERITY_ERROR, o->rejection);
		break;
	case OBJECT_PUBLISHED:
		add_published(t, o->vip);
		break;
	case OBJECT_GONE:
		add_gone(t, o->gone);
		break;
	case OBJECT_UNKNOWN:
		add_unknown(t);
		add_left_out(t, SEVERITY_NOTE, NULL);
		break;
	}
	t->stopped = true;
}

/* "redis.marathon" of "redis.marathon.l4lb.thisdcos.directory". */
static void check_home(struct trace *t, const struct vip *vip)
{
	const struct address_range *given =
		vip->key.address.family == AF_INET6 ? &t->in->range6 : &t->in->range4;
	struct address_range range =
		given->min.family ? *given : names_default_range(vip->key.address.family);
	AUTO_FREE char *name = xstrndup(vip->name, names_bare_length(vip->name));
	struct ip_addr home = names_home(name, &range);
	char a[IP_ADDR_STRLEN], b[IP_ADDR_STRLEN];

	if (ip_addr_cmp(&home, &vip->key.address) == 0)
		why_step(t, SEVERITY_OK, NULL, "%s has the address %s%s", vip->name,
			ip_addr_format(&home, a), t->in->source ? ", as in dcos-l4lb" : "");
	else
		why_step(t, SEVERITY_OK, NULL,
			"%s has the address %s, because its usual address %s belongs to another "
			"VIP",
			vip->name, ip_addr_format(&vip->key.address, a), ip_addr_format(&home, b));
}

void why_check_table(struct trace *t)
{
	const struct object *o = t->object;
	char buf[ENDPOINT_STRLEN];

	if (o->kind == OBJECT_BACKEND)
		why_step(t, SEVERITY_OK, NULL, "behind %s%s%s",
			endpoint_format(&o->vip->key.address, o->vip->key.port, buf),
			o->vip->name ? ", " : "", str_or(o->vip->name, ""));
	else if (o->vip->name)
		check_home(t, o->vip);
	else
		why_step(t, SEVERITY_OK, NULL, "an IP VIP: the %s says %s",
			t->in->source && !has_service(t) ? "label" : "service",
			endpoint_format(&o->vip->key.address, o->vip->key.port, buf));
}
