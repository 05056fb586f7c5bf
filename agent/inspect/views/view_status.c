/* SPDX-License-Identifier: GPL-2.0-or-later */
/* GET /v1/status: one object, with a part for each room of the daemon. */
#include <inttypes.h>
#include <stdio.h>

#include "agent/base/version.h"
#include "agent/inspect/views/figures.h"
#include "agent/inspect/problems/others.h"
#include "agent/inspect/put.h"
#include "agent/inspect/problems/summary.h"
#include "agent/inspect/twins.h"
#include "agent/inspect/sites/sites.h"
#include "agent/inspect/views/view.h"
#include "agent/inspect/views/view_sources.h"

static json_object *view_source(const struct daemon *d)
{
	static const char *const kinds[] = {
		[SOURCE_MESOS] = "mesos", [SOURCE_FILE] = "file", [SOURCE_NONE] = "services"};
	const struct feed_stats *s = feed_stats(d->intake.mesos.feed);
	json_object *o = json_object_new_object();
	size_t n_own, n_services = services_count(d->intake.services, &n_own);

	put_string(o, "kind", kinds[d->config->source_kind]);
	put_int(o, "services", n_services);
	put_int(o, "own_services", n_own);
	put_string(o, "url", d->intake.mesos.feed ? s->url : "");
	put_string(o, "error", s->error);
	put_string(o, "lost", s->lost);
	figures_source(d, (struct figures){.json = o});
	return o;
}

static void put_version(json_object *o, const char *key, const struct version *v)
{
	char text[64];

	snprintf(text, sizeof(text), "%" PRIu64 ".%016" PRIx64 ".%" PRIu64, v->term, v->node,
		v->seq);
	put_string(o, key, v->term ? text : NULL);
}

/* What comes by the overlay; null without one. */
static json_object *view_publisher(struct daemon *d)
{
	struct publish_status s;
	struct ip_addr address;
	json_object *o;

	if (!publisher_status(d->intake.mesos.publisher, &s))
		return NULL;
	address = cluster_master_address(d->cluster, s.announced.node);
	o = json_object_new_object();
	put_string(o, "mode", publish_mode_text(s.mode));
	put_address(o, "address", &address);
	put_string(o, "own_master", publisher_own_master(d->intake.mesos.publisher));
	put_version(o, "version", &s.have);
	put_version(o, "announced", &s.announced);
	figures_publisher(d, (struct figures){.json = o});
	return o;
}

/* Null where another node reads the service ports, or none does. */
static json_object *marathon_view(const struct daemon *d)
{
	struct marathon_status s;
	json_object *o;

	marathon_status(d->marathon, &s);
	if (!s.follows)
		return NULL;
	o = json_object_new_object();
	put_string(o, "url", s.url);
	put_string(o, "error", s.error);
	figures_marathon(d, (struct figures){.json = o});
	return o;
}

/* Null where no agent is asked. */
static json_object *mesos_agent_view(const struct daemon *d)
{
	const char *error, *url = own_tasks_get_agent(d->own_tasks, &error);
	json_object *o = url ? json_object_new_object() : NULL;

	if (o) {
		put_string(o, "url", url);
		put_string(o, "error", error);
	}
	return o;
}

static json_object *rejections_view(const struct left_out *l)
{
	json_object *list = json_object_new_array();

	for (size_t i = 0; i < l->n; i++) {
		const struct rejection *r = &l->list[i];
		json_object *o = json_object_new_object();

		put_string(o, "reason", reject_text(r->reason));
		put_string(o, "task", r->task);
		put_string(o, "framework", r->framework);
		put_string(o, "key", r->key);
		put_string(o, "value", r->value);
		put_string(o, "detail", r->detail);
		put_string(o, "fix", r->fix);
		json_object_array_add(list, o);
	}
	return list;
}

static json_object *by_reason(const struct left_out *l)
{
	json_object *o = json_object_new_object();

	for (size_t i = 0; i < _REJECT_N; i++)
		if (l->n_by_reason[i])
			put_int(o, reject_text((enum reject_reason)i), l->n_by_reason[i]);
	return o;
}

static json_object *table_summary(const struct daemon *d, const struct vip_tally *vips)
{
	struct left_out l = left_out_get(d);
	json_object *o = json_object_new_object();
	json_object *distinct = json_object_new_object();
	struct twins_count once = vips->distinct;
	size_t ports[_PORT_STATE_N];

	figures_table(d, (struct figures){.json = o});
	put_int(distinct, "vips", once.n_vips);
	put_int(distinct, "backends", once.n_backends);
	put_int(distinct, "backends_not_listening", once.n_not_listening);
	put_int(distinct, "backends_queue_full", once.n_queue_full);
	json_object_object_add(o, "distinct", distinct);
	readiness_count(checker_readiness(d->checker), ports);
	put_int(o, "backends_not_listening", ports[PORT_NOT_YET] + ports[PORT_STOPPED]);
	put_int(o, "backends_queue_full", ports[PORT_FULL]);
	put_bool(o, "left_out_known", l.known);
	put_int(o, "tasks", l.n_tasks);
	put_int(o, "tasks_with_vips", l.n_with_vips);
	put_int(o, "rejected", l.n_all);
	json_object_object_add(o, "rejected_by_reason", by_reason(&l));
	json_object_object_add(o, "rejections", rejections_view(&l));
	left_out_done(&l);
	return o;
}

void view_tasks(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	const struct vip_tally *vips = survey_get(d->survey, request, reply);

	if (vips)
		reply->body = put_to_text(table_summary(d, vips));
}

static json_object *node_view(const struct daemon *d)
{
	json_object *o = json_object_new_object();
	AUTO_FREE char *trouble = node_link_trouble(&d->node);

	put_address(o, "address", &d->node.address);
	put_address(o, "address6", &d->node.address6);
	put_string(o, "link", *d->node.link ? d->node.link : NULL);
	put_string(o, "link_trouble", trouble);
	put_int(o, "mtu", d->node.mtu);
	put_address(o, "toward", &d->node.toward);
	put_address(o, "toward_source", &d->node.toward_source);
	put_string(o, "device", d->config->device);
	return o;
}

static json_object *kernel_view(const struct daemon *d)
{
	const char *failing = reconcile_stats(d->forwarding.reconcile)->failing;
	json_object *o = json_object_new_object();

	figures_kernel(d, (struct figures){.json = o});
	put_string(o, "failing_step", *failing ? failing : NULL);
	return o;
}

static json_object *latency_view(const struct daemon *d)
{
	struct events_latency latency;
	json_object *o = json_object_new_object();

	events_latency(watch_events(d->watch), &latency);
	put_int(o, "changes", latency.n);
	put_duration(o, "p50", latency.p50);
	put_duration(o, "p99", latency.p99);
	put_duration(o, "max", latency.max);
	return o;
}

static json_object *firewall_view(const struct daemon *d)
{
	const struct ruleset *f = d->forwarding.ruleset;
	unsigned int masqueraded = f && !d->forwarding.paused ? ruleset_stats(f)->masqueraded : 0;
	json_object *o = json_object_new_object();

	put_bool(o, "wanted", f != NULL);
	put_string(o, "error", f ? ruleset_stats(f)->error : NULL);
	put_string(o, "by", !f ? NULL : ruleset_uses_nftables(f) ? "nftables" : "iptables");
	put_bool(o, "protecting", f && ruleset_protects(f));
	put_bool(o, "masquerade", masqueraded & NETCONF_IPV4);
	put_bool(o, "masquerade6", masqueraded & NETCONF_IPV6);
	figures_firewall(d, (struct figures){.json = o});
	return o;
}

static const char *self_name(enum gossip_self self)
{
	switch (self) {
	case GOSSIP_SELF_WELL:
		return "well";
	case GOSSIP_SELF_MINORITY:
		return "minority";
	case GOSSIP_SELF_CUT_OFF:
		return "cut off";
	}
	return "?";
}

/* As two hexadecimal digits each; the first one sends. */
static json_object *key_ids(const struct daemon *d)
{
	json_object *list = json_object_new_array();
	size_t n;
	const uint8_t *ids = cluster_key_ids(d->cluster, &n);
	char text[3];

	for (size_t i = 0; i < n; i++) {
		snprintf(text, sizeof(text), "%02x", ids[i]);
		json_object_array_add(list, json_object_new_string(text));
	}
	return list;
}

static json_object *join_view(struct cluster *c)
{
	enum join_state state = cluster_join_state(c);
	json_object *o = json_object_new_object();
	struct join_cause cause = {0};

	if (state == JOIN_FAILED)
		cause = cluster_join_cause(c);
	put_string(o, "state", join_state_text(state));
	put_string(o, "cause", cause.name);
	put_string(o, "text", cause.text);
	free(cause.text);
	return o;
}

static json_object *overlay_view(const struct daemon *d)
{
	json_object *o = json_object_new_object();

	put_string(o, "off_because", cluster_off(d->cluster));
	json_object_object_add(o, "join", join_view(d->cluster));
	json_object_object_add(o, "keys", key_ids(d));
	if (cluster_has_conflict(d->cluster))
		put_age(o, "id_conflict", cluster_conflict(d->cluster));
	put_string(o, "self", self_name(liveness_get_self(cluster_liveness(d->cluster))));
	figures_overlay(d, (struct figures){.json = o});
	return o;
}

static json_object *listeners_view(const struct daemon *d)
{
	json_object *list = json_object_new_array();
	size_t n;
	AUTO_FREE struct dns_listener_view *views = dns_listeners(d->dns, &n);

	for (size_t i = 0; i < n; i++) {
		json_object *o = json_object_new_object();

		put_address(o, "address", &views[i].endpoint.address);
		put_int(o, "port", views[i].endpoint.port);
		put_string(o, "error", views[i].error);
		json_object_array_add(list, o);
	}
	return list;
}

static json_object *dns_counts_view(const struct dns_counts *c)
{
	json_object *o = json_object_new_object(), *answers = json_object_new_object();

	for (unsigned int i = 0; i < DNS_N_RCODES; i++)
		if (dns_rcode_text(i))
			put_int(answers, dns_rcode_text(i), c->n_answers[i]);
	put_int(o, "queries", c->n_queries);
	put_int(o, "ignored", c->n_ignored);
	put_int(o, "truncated", c->n_truncated);
	json_object_object_add(o, "answers", answers);
	return o;
}

static json_object *dns_view(const struct daemon *d)
{
	const struct dns_stats s = dns_stats(d->dns);
	json_object *o = json_object_new_object();

	json_object_object_add(o, "listen", listeners_view(d));
	put_bool(o, "caught", !d->not_caught);
	put_string(o, "not_caught", d->not_caught);
	json_object_object_add(o, "udp", dns_counts_view(&s.udp));
	json_object_object_add(o, "tcp", dns_counts_view(&s.tcp));
	figures_dns(d, (struct figures){.json = o});
	return o;
}

/* Namespaces and files that are named in the status; the others are counted. */
#define TROUBLES_SHOWN 5

static void add_trouble(json_object *list, const char *name, const char *problem)
{
	json_object *o = json_object_new_object();

	put_string(o, "name", name);
	put_string(o, "problem", problem);
	json_object_array_add(list, o);
}

/* Adds the first few that fail, and returns how many files do. */
static size_t add_troubles(const struct daemon *d, json_object *list)
{
	struct namespace_view *views;
	size_t n = namespaces_list(d->forwarding.namespaces, &views), n_files, n_bad = 0;
	const struct registry_file *files =
		registry_files(namespaces_registry(d->forwarding.namespaces), &n_files);

	for (size_t i = 0; i < n_files; i++) {
		if (files[i].problem && json_object_array_length(list) < TROUBLES_SHOWN)
			add_trouble(list, files[i].name, files[i].problem);
		n_bad += files[i].problem != NULL;
	}
	for (size_t i = 0; i < n && json_object_array_length(list) < TROUBLES_SHOWN; i++)
		if (views[i].state == NAMESPACE_FAILING)
			add_trouble(list, views[i].name, views[i].problem);
	namespace_views_free(views, n);
	return n_bad;
}

static json_object *namespaces_summary(const struct daemon *d)
{
	json_object *o = json_object_new_object(), *troubles = json_object_new_array();
	struct namespaces_stats s = {0};

	put_bool(o, "wanted", d->forwarding.namespaces != NULL);
	put_string(o, "directory", d->config->cni_dir);
	if (d->forwarding.namespaces) {
		s = namespaces_stats(d->forwarding.namespaces);
		put_int(o, "bad_files", add_troubles(d, troubles));
		put_int(o, "ignored_files",
			registry_n_ignored(namespaces_registry(d->forwarding.namespaces)));
	}
	for (size_t i = 0; i < _NAMESPACE_STATE_N; i++)
		put_int(o, namespace_state_text((enum namespace_state)i), s.n_by_state[i]);
	figures_namespaces(d, (struct figures){.json = o});
	json_object_object_add(o, "troubles", troubles);
	return o;
}

static json_object *http_view(const struct daemon *d)
{
	const struct endpoint *e = &d->config->http_listen;
	struct control_stats s = control_stats(d->http);
	json_object *o = json_object_new_object();
	char text[ENDPOINT_STRLEN];

	put_string(o, "listen", e->port ? endpoint_format(&e->address, e->port, text) : NULL);
	put_string(o, "error", d->http_error ? strerror(-d->http_error) : NULL);
	put_int(o, "clients", s.n_clients);
	put_int(o, "streams", s.n_streams);
	put_int(o, "requests", s.n_requests);
	put_int(o, "refused", s.n_refused);
	put_int(o, "overtime", s.n_overtime);
	put_int(o, "deferred", s.n_deferred);
	return o;
}

/* Of pools that run here, with what HAProxy counts. */
static json_object *pool_backends(const struct daemon *d, const char *pool)
{
	json_object *array = json_object_new_array();
	size_t n;
	const struct backend_statistics *list = statistics_get(d->haproxy, &n);

	for (size_t i = 0; i < n; i++) {
		json_object *o;

		if (strcmp(list[i].pool, pool) != 0)
			continue;
		o = json_object_new_object();
		put_string(o, "name", list[i].backend);
		put_int(o, "sessions", list[i].n_sessions);
		put_int(o, "requests", list[i].n_requests);
		put_int(o, "errors", list[i].n_errors);
		put_int(o, "5xx", list[i].n_5xx);
		put_int(o, "servers", list[i].n_servers);
		json_object_array_add(array, o);
	}
	return array;
}

/* Why this node does not run it, or not as its document says; NULL: no reason. */
static const char *pool_problem(const struct daemon *d, const char *pool)
{
	return report_pool(balancer_report(d->balancer), pool).error;
}

static json_object *pools_view(const struct daemon *d)
{
	json_object *array = json_object_new_array();
	size_t n;
	const struct pool_count *list = census_get(d->census, &n);

	for (size_t i = 0; i < n && i < STATISTICS_MAX; i++) {
		json_object *o = json_object_new_object();
		AUTO_FREE char *outage = census_outage(d->census, &list[i]);

		put_string(o, "name", list[i].name);
		put_int(o, "nodes", list[i].n_running);
		put_int(o, "wanted", list[i].count == POOL_COUNT_ALL ? 0 : (uint64_t)list[i].count);
		put_string(o, "problem", str_or(pool_problem(d, list[i].name), outage));
		put_string(o, "certificates", census_certificates(d->census, &list[i]));
		json_object_object_add(o, "backends", pool_backends(d, list[i].name));
		json_object_object_add(o, "server_errors", census_server_errors(d->census, &list[i]));
		json_object_array_add(array, o);
	}
	return array;
}

static json_object *backends_of(const struct site *site)
{
	json_object *list = json_object_new_array();

	for (const struct site_target *t = site->targets; t; t = t->next)
		put_append(list, t->backend);
	return list;
}

/* The worst so many sites are listed. */
#define SITES_LISTED 200

static json_object *sites_view(const struct daemon *d)
{
	json_object *all = json_object_new_object(), *array = json_object_new_array();
	size_t n, by_verdict[_VERDICT_N] = {0};
	const struct site_standing *list = sites_get(d->sites, &n);

	for (size_t i = 0; i < n; i++)
		by_verdict[list[i].verdict]++;
	for (size_t i = 0; i < n && i < SITES_LISTED; i++) {
		json_object *o = json_object_new_object();

		put_string(o, "site", list[i].site->name);
		put_string(o, "pool", list[i].pool);
		put_string(o, "standing", verdict_text(list[i].verdict));
		put_string(o, "text", list[i].text);
		put_string(o, "fix", list[i].fix);
		put_string(o, "errors", list[i].errors);
		json_object_object_add(o, "backends", backends_of(list[i].site));
		json_object_object_add(o, "times", sites_list_times(d->sites, &list[i]));
		json_object_array_add(array, o);
	}
	put_int(all, "count", n);
	for (enum verdict v = VERDICT_OK; v <= VERDICT_DOWN; v++)
		put_int(all, verdict_text(v), by_verdict[v]);
	json_object_object_add(all, "list", array);
	return all;
}

static char *status_text(struct daemon *d, const struct vip_tally *vips, bool trusted)
{
	json_object *o = json_object_new_object();
	AUTO_PROBLEMS struct problems problems = problems_find_with(d, vips);
	CLEANUP(others_done) struct others others = others_find(d);

	if (trusted)
		problems_show_quotes(&problems);
	summary_put(o, d, &problems);
	json_object_object_add(o, "cluster", others_to_json(&others));
	put_string(o, "version", version_text);
	put_int(o, "pid", (uint64_t)getpid());
	put_age(o, "uptime", d->started);
	json_object_object_add(o, "node", node_view(d));
	json_object_object_add(o, "source", view_source(d));
	json_object_object_add(o, "publisher", view_publisher(d));
	view_put_sources(o, d, trusted);
	json_object_object_add(o, "marathon", marathon_view(d));
	json_object_object_add(o, "mesos_agent", mesos_agent_view(d));
	json_object_object_add(o, "table", table_summary(d, vips));
	json_object_object_add(o, "kernel", kernel_view(d));
	json_object_object_add(o, "firewall", firewall_view(d));
	json_object_object_add(o, "overlay", overlay_view(d));
	json_object_object_add(o, "pools", pools_view(d));
	json_object_object_add(o, "sites", sites_view(d));
	json_object_object_add(o, "namespaces", namespaces_summary(d));
	json_object_object_add(o, "http", http_view(d));
	json_object_object_add(o, "dns", dns_view(d));
	json_object_object_add(o, "document_to_kernel", latency_view(d));
	return put_to_text(o);
}

void view_status(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	const struct vip_tally *vips = survey_get(d->survey, request, reply);

	if (vips)
		reply->body = status_text(d, vips, !request->looking);
}
