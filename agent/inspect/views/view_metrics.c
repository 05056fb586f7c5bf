/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * GET /metrics, for Prometheus: all figures (figures.c), and the metrics with labels. Labels have few values: states,
 * reasons, causes, neighbours (at most GOSSIP_LINKS_MAX). Only those of VIPs and backends have many, and
 * `metrics_max` limits them.
 */
#include <stdio.h>
#include <sys/resource.h>

#include "agent/base/items.h"
#include "agent/base/version.h"
#include "agent/ingress/acme/certificate.h"
#include "agent/inspect/views/figures.h"
#include "agent/inspect/metrics.h"
#include "agent/inspect/sites/sites.h"
#include "agent/inspect/views/view.h"
#include "agent/inspect/views/view_sources.h"

static double seconds(nsec_t d)
{
	return (double)d / 1e9;
}

static double age(nsec_t when)
{
	return when ? seconds(now_ns() - when) : -1;
}

/* --- the process ----------------------------------------------------------- */

/* Resident memory now, in bytes; 0 if it is not known. */
static double resident_bytes(void)
{
	FILE *f = fopen("/proc/self/statm", "re");
	unsigned long pages = 0;

	if (f && fscanf(f, "%*u %lu", &pages) != 1)
		pages = 0;
	if (f)
		fclose(f);
	return (double)pages * (double)sysconf(_SC_PAGESIZE);
}

static void process_metrics(FILE *f, const struct daemon *d)
{
	struct rusage u = {0};

	metrics_head(f, "vipd_build_info", "gauge", "Always 1; the version is the label.");
	metrics_sample(f, "vipd_build_info", 1, "version", version_text, NULL);
	metrics_gauge(f, "vipd_uptime_seconds", age(d->started), "Time since this vipd started.");
	getrusage(RUSAGE_SELF, &u);
	metrics_counter(f, "vipd_cpu_seconds_total",
		(double)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) +
			(double)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1e6,
		"Processor time used, of all threads.");
	metrics_gauge(f, "vipd_resident_memory_bytes", resident_bytes(), "Resident memory.");
}

/* --- the table -------------------------------------------------------------- */

/* Nothing without an overlay. */
static void publisher_metrics(FILE *f, const struct daemon *d)
{
	static const char mode[] = "vipd_publisher_mode";
	struct publish_status s;

	if (!publisher_status(d->intake.mesos.publisher, &s))
		return;
	metrics_head(f, mode, "gauge", "1 for the mode of this node.");
	for (int m = 0; m <= PUBLISH_LEADING; m++)
		metrics_sample(f, mode, s.mode == (enum publish_mode)m, "mode",
			publish_mode_text((enum publish_mode)m), NULL);
}

static void rejected_metrics(FILE *f, const struct vip_table *t)
{
	static const char name[] = "vipd_table_rejected";

	metrics_head(f, name, "gauge",
		"Tasks and labels of the last document that were left out, by reason.");
	for (size_t i = 0; i < _REJECT_N; i++)
		metrics_sample(f, name, t ? (double)t->n_rejected[i] : 0, "reason",
			reject_text((enum reject_reason)i), NULL);
}

static void refused_metrics(FILE *f, const struct daemon *d)
{
	static const char name[] = "vipd_table_refused";
	static const char *const words[_REFUSAL_N] = {
		[REFUSAL_UNUSABLE] = "unusable address",
		[REFUSAL_OWN_ADDRESS] = "address of a node",
		[REFUSAL_SUBNET] = "in a connected network",
		[REFUSAL_OTHER_FRAMEWORK] = "claimed by another framework",
		[REFUSAL_RESERVED] = "kept for its former owner",
		[REFUSAL_NAMED_RANGE] = "in the range of named VIPs",
		[REFUSAL_BACKEND] = "address of a backend",
		[REFUSAL_NOT_ALLOWED] = "kept for others by a rule",
		[REFUSAL_NAME_SERVER] = "address of a name server",
	};
	size_t counts[_REFUSAL_N] = {0};

	for (size_t i = 0; d->forwarding.desired && i < d->forwarding.desired->n_refused; i++)
		counts[d->forwarding.desired->refused[i].reason]++;
	metrics_head(f, name, "gauge", "VIPs that are refused on this node, by reason.");
	for (size_t i = REFUSAL_NONE + 1; i < _REFUSAL_N; i++)
		metrics_sample(f, name, (double)counts[i], "reason", words[i], NULL);
}

static void listening_metrics(FILE *f, const struct daemon *d)
{
	static const char name[] = "vipd_table_backends_listening";
	size_t counts[_PORT_STATE_N];

	readiness_count(checker_readiness(d->checker), counts);
	metrics_head(f, name, "gauge", "Backends, by whether they listen; vipctl vip shows which.");
	for (size_t i = 0; i < _PORT_STATE_N; i++)
		metrics_sample(f, name, (double)counts[i], "state",
			port_state_text((enum port_state)i), NULL);
}

static void failing_metrics(FILE *f, const struct vip_tally *vips)
{
	static const char name[] = "vipd_table_backends_failing";

	metrics_head(f, name, "gauge",
		"Backends that listen and fail, by reason; vipctl vips shows which.");
	metrics_sample(f, name, (double)vips->failures.n_stuck, "reason", "stuck", NULL);
	metrics_sample(f, name, (double)vips->failures.n_unanswered, "reason", "unanswered", NULL);
	metrics_sample(f, name, (double)vips->failures.n_resetting, "reason", "resets", NULL);
	metrics_sample(f, name, (double)vips->failures.n_unreachable, "reason", "unreachable", NULL);
}

static void table_metrics(FILE *f, const struct daemon *d, const struct vip_tally *vips)
{
	static const char name[] = "vipd_vips", standings[] = "vipd_vips_by_standing";

	metrics_head(f, name, "gauge",
		"VIPs by verdict: ok, degraded (some backends cannot be used), down, or unused "
		"(its name leads to the other address family).");
	for (enum verdict v = 0; v < _VERDICT_N; v++)
		if (v != VERDICT_UNSURE && v != VERDICT_FAILING)
			metrics_sample(f, name, (double)vips->each_by_coarse[v], "verdict", verdict_text(v), NULL);
	metrics_head(f, standings, "gauge", "VIPs by the word that vipctl vips shows, which may also be unsure or failing.");
	for (enum verdict v = 0; v < _VERDICT_N; v++)
		metrics_sample(f, standings, (double)vips->each_by_verdict[v], "standing", verdict_text(v), NULL);
	listening_metrics(f, d);
	failing_metrics(f, vips);
	rejected_metrics(f, d->intake.table);
	refused_metrics(f, d);
}

/* --- what happened --------------------------------------------------------- */

static void event_metrics(FILE *f, const struct daemon *d)
{
	const struct events *e = watch_events(d->watch);
	static const char latency[] = "vipd_cause_to_kernel_seconds";
	static const char events[] = "vipd_events_total";

	metrics_head(f, events, "counter", "Events, by kind; vipctl watch shows them.");
	for (size_t i = 0; i < _EVENT_KIND_N; i++)
		metrics_sample(f, events, (double)events_count(e, (enum event_kind)i), "kind",
			event_kind_text((enum event_kind)i), NULL);
	metrics_head(f, latency, "histogram",
		"Of each change: from its cause (a document's last byte, the overlay's verdict, an "
		"audit's end) to the kernel's acknowledgement.");
	for (size_t i = CAUSE_NONE + 1; i < _EVENT_CAUSE_N; i++)
		metrics_histogram(f, latency, events_histogram(e, (enum event_cause)i), "cause",
			event_cause_text((enum event_cause)i));
}

/* --- the overlay ----------------------------------------------------------- */

static void member_metrics(FILE *f, const struct daemon *d)
{
	static const enum gossip_status statuses[] = {GOSSIP_STATUS_UP, GOSSIP_STATUS_STALLED,
		GOSSIP_STATUS_AGENTLESS, GOSSIP_STATUS_DOWN};
	const struct liveness *l = cluster_liveness(d->cluster);

	metrics_head(
		f, "vipd_overlay_members", "gauge", "Other nodes, by what this one holds of them.");
	for (size_t i = 0; i < ARRAY_SIZE(statuses); i++)
		metrics_sample(f, "vipd_overlay_members", (double)liveness_count(l, statuses[i]),
			"status", gossip_status_name(statuses[i]), NULL);
}

static void transport_metrics(FILE *f, const struct overlay_transport_stats *t)
{
	static const char dropped[] = "vipd_overlay_dropped_packets_total";

	metrics_head(f, dropped, "counter", "Datagrams that were rejected, by reason.");
	metrics_sample(f, dropped, (double)t->forged, "reason", "forged", NULL);
	metrics_sample(f, dropped, (double)t->replayed, "reason", "replayed", NULL);
	metrics_sample(f, dropped, (double)t->malformed, "reason", "malformed", NULL);
	metrics_sample(f, dropped, (double)t->unknown_key, "reason", "unknown key", NULL);
}

static void gossip_metrics(FILE *f, const struct gossip_stats *g)
{
	static const char severed[] = "vipd_overlay_links_severed_total";

	metrics_head(f, severed, "counter", "Links that were closed, by reason.");
	metrics_sample(f, severed, (double)g->severed_silent, "reason", "silent", NULL);
	metrics_sample(f, severed, (double)g->severed_stalled, "reason", "stalled", NULL);
	metrics_sample(f, severed, (double)g->severed_agentless, "reason", "agentless", NULL);
}

static void message_metrics(FILE *f, const struct gossip_stats *g)
{
	static const char messages[] = "vipd_overlay_sent_messages_total";
	static const char bytes[] = "vipd_overlay_sent_message_bytes_total";

	metrics_head(f, messages, "counter", "Messages sent to other nodes, by type.");
	for (unsigned int i = 0; i < GOSSIP_MESSAGE_KINDS; i++)
		if (gossip_message_name(i))
			metrics_sample(f, messages, (double)g->sent[i].messages, "type",
				gossip_message_name(i), NULL);
	metrics_head(f, bytes, "counter", "Their bytes, without heads and encryption.");
	for (unsigned int i = 0; i < GOSSIP_MESSAGE_KINDS; i++)
		if (gossip_message_name(i))
			metrics_sample(f, bytes, (double)g->sent[i].bytes, "type",
				gossip_message_name(i), NULL);
}

static void neighbour_metrics(FILE *f, const struct overlay_snapshot *s)
{
	static const struct {
		const char *name, *help;
	} metrics[] = {
		{"vipd_overlay_round_trip_seconds",
			"Median of the last round trips to a neighbour."},
		{"vipd_overlay_round_trip_max_seconds",
			"Longest of the last round trips to a neighbour."},
		{"vipd_overlay_ping_timeout_seconds", "Timeout of a ping to a neighbour."},
		{"vipd_overlay_loss_ratio", "Share of the pings to a neighbour that are lost."},
	};

	for (size_t i = 0; i < ARRAY_SIZE(metrics); i++) {
		metrics_head(f, metrics[i].name, "gauge", metrics[i].help);
		for (size_t k = 0; k < s->n_neighbours; k++) {
			const struct gossip_neighbour *n = &s->neighbours[k];
			const double values[] = {seconds(n->rtt_median), seconds(n->rtt_max),
				seconds(n->timeout), n->loss_permille / 1000.0};
			struct ip_addr a = view_member_address(s, n->id);
			char text[IP_ADDR_STRLEN];

			if (a.family)
				metrics_sample(f, metrics[i].name, values[i], "neighbour",
					ip_addr_format(&a, text), NULL);
		}
	}
}

static void overlay_metrics(FILE *f, const struct daemon *d)
{
	struct overlay_snapshot *s;

	member_metrics(f, d);
	s = cluster_off(d->cluster) ? NULL : cluster_snapshot(d->cluster);
	if (!s)
		return;
	figures_transport(&s->transport, (struct figures){.metrics = f});
	figures_gossip(&s->stats, (struct figures){.metrics = f});
	transport_metrics(f, &s->transport);
	gossip_metrics(f, &s->stats);
	message_metrics(f, &s->stats);
	neighbour_metrics(f, s);
	overlay_snapshot_free(s);
}

/* --- pools ------------------------------------------------------------------ */

static void site_metrics(FILE *f, const struct daemon *d, const char *name, const char *pool)
{
	json_object *sites = report_pool(balancer_report(d->balancer), pool).sites;

	if (!sites)
		return;
	json_object_object_foreach(sites, site, c)
	{
		const struct site_certificate served = site_certificate_read(c);

		if (served.issuer)
			metrics_sample(f, name, (double)served.expires,
				"pool", pool, "site", site, "self_signed",
				strcmp(served.issuer, CERTIFICATE_SELF_SIGNED) == 0 ? "yes" : "no", NULL);
	}
}

static void site_standings(FILE *f, const struct daemon *d)
{
	static const char name[] = "vipd_site_standing";
	size_t n;
	const struct site_standing *list = sites_get(d->sites, &n);

	metrics_head(f, name, "gauge", "1 for the site's verdict: ok, degraded, unsure, failing or down.");
	for (size_t i = 0; i < n && i < d->config->metrics_max; i++)
		metrics_sample(f, name, 1, "pool", list[i].pool, "site", list[i].site->name, "standing",
			verdict_text(list[i].verdict), NULL);
}

static void server_error_metrics(FILE *f, const struct daemon *d, const struct pool_count *pools, size_t n)
{
	static const char name[] = "vipd_pool_server_recent_5xx";

	metrics_head(f, name, "gauge", "A server's answers with a status of 5xx in the last 5 minutes.");
	for (size_t i = 0; i < n && i < d->config->metrics_max; i++)
		FOR_ITEMS (item, report_pool(balancer_report(d->balancer), pools[i].name).server_errors) {
			const struct server_errors e = server_errors_read(item);

			metrics_sample(f, name, (double)e.n_errors, "pool", pools[i].name, "backend", e.backend,
				"host", e.host, "server", e.server, NULL);
		}
}

static void server_time_metrics(FILE *f, const struct daemon *d)
{
	static const char name[] = "vipd_pool_server_answer_seconds";
	size_t n, n_samples = 0;
	const struct backend_statistics *list = statistics_get(d->haproxy, &n);
	char endpoint[ENDPOINT_STRLEN], host[HOST_STRLEN];

	metrics_head(f, name, "gauge", "A server's mean time to the headers of its last 1024 answers.");
	for (const struct backend_statistics *b = list; b && b < list + n; b++)
		for (const struct server_statistics *s = b->listed; s && s < b->listed + b->n_listed; s++)
			if (s->answers.sum.n_all && n_samples++ < d->config->metrics_max)
				metrics_sample(f, name, s->answers.ms / 1e3, "pool", b->pool, "backend", b->backend, "host",
					liveness_name(cluster_liveness(d->cluster), &s->address, 0, host), "server",
					endpoint_format(&s->address, s->port, endpoint), NULL);
}

static void pool_metrics(FILE *f, const struct daemon *d)
{
	static const char nodes[] = "vipd_pool_nodes";
	static const char failing[] = "vipd_pool_certificates_failing";
	static const char expiry[] = "vipd_pool_certificate_expiry_timestamp_seconds";
	static const struct {
		const char *name, *type, *help;
	} metrics[] = {
		{"vipd_pool_sessions", "gauge", "Requests or connections under way."},
		{"vipd_pool_requests_total", "counter", "Requests, or connections if it is TCP."},
		{"vipd_pool_errors_total", "counter",
			"Requests that no server has taken or answered."},
		{"vipd_pool_servers_up", "gauge", "Servers that can take requests."},
	};
	size_t n_pools, n;
	const struct pool_count *pools = census_get(d->census, &n_pools);
	const struct backend_statistics *list = statistics_get(d->haproxy, &n);

	site_standings(f, d);
	server_error_metrics(f, d, pools, n_pools);
	server_time_metrics(f, d);
	metrics_head(f, nodes, "gauge", "Nodes that run the pool, as this node knows.");
	for (size_t i = 0; i < n_pools && i < d->config->metrics_max; i++)
		if (pools[i].count)
			metrics_sample(
				f, nodes, (double)pools[i].n_running, "pool", pools[i].name, NULL);
	metrics_head(f, failing, "gauge", "1 if a host name of the pool gets no new certificate.");
	for (size_t i = 0; i < n_pools && i < d->config->metrics_max; i++)
		metrics_sample(f, failing, census_certificates(d->census, &pools[i]) != NULL,
			"pool", pools[i].name, NULL);
	metrics_head(f, expiry, "gauge", "When the site's certificate on this node expires.");
	for (size_t i = 0; i < n_pools && i < d->config->metrics_max; i++)
		site_metrics(f, d, expiry, pools[i].name);
	for (size_t m = 0; m < ARRAY_SIZE(metrics); m++) {
		metrics_head(f, metrics[m].name, metrics[m].type, metrics[m].help);
		for (size_t i = 0; i < n && i < d->config->metrics_max; i++) {
			const uint64_t values[] = {list[i].n_sessions, list[i].n_requests,
				list[i].n_errors, list[i].n_servers};

			metrics_sample(f, metrics[m].name, (double)values[m], "pool", list[i].pool,
				"backend", list[i].backend, NULL);
		}
	}
}

static void reload_metrics(FILE *f, const struct daemon *d)
{
	static const char name[] = "vipd_haproxy_reloads_total";
	static const char *const reasons[] = {[RELOAD_POOL] = "pool",
		[RELOAD_APPLICATION] = "application",
		[RELOAD_TASKS] = "tasks"};

	metrics_head(f, name, "counter", "Reloads of HAProxy, by what has changed.");
	for (size_t i = 0; i < _RELOAD_N && balancer_report(d->balancer); i++)
		metrics_sample(f, name,
			(double)balancer_reloads(d->balancer, (enum reload_reason)i), "reason",
			reasons[i], NULL);
}

/* --- namespaces and doors -------------------------------------------------- */

static void namespace_metrics(FILE *f, const struct daemon *d)
{
	static const char name[] = "vipd_namespaces";
	struct namespaces_stats s;

	if (!d->forwarding.namespaces)
		return;
	s = namespaces_stats(d->forwarding.namespaces);
	metrics_head(f, name, "gauge", "Containers' network namespaces, by state.");
	for (size_t i = 0; i < _NAMESPACE_STATE_N; i++)
		metrics_sample(f, name, (double)s.n_by_state[i], "state",
			namespace_state_text((enum namespace_state)i), NULL);
}

static void door_metrics(FILE *f, const struct daemon *d)
{
	const struct control_stats s[] = {control_stats(d->control), control_stats(d->http)};
	const struct {
		const char *name, *type, *help;
		uint64_t socket, port;
	} metrics[] = {
		{"vipd_http_clients", "gauge", "Connections, by door.", s[0].n_clients,
			s[1].n_clients},
		{"vipd_http_requests_total", "counter", "Requests, by door.", s[0].n_requests,
			s[1].n_requests},
		{"vipd_http_refused_total", "counter",
			"Requests refused for a body or a foreign Host.", s[0].n_refused,
			s[1].n_refused},
		{"vipd_http_overtime_total", "counter",
			"Clients disconnected because they were slow, or to make room for others.",
			s[0].n_overtime, s[1].n_overtime},
	};

	for (size_t i = 0; i < ARRAY_SIZE(metrics); i++) {
		metrics_head(f, metrics[i].name, metrics[i].type, metrics[i].help);
		metrics_sample(
			f, metrics[i].name, (double)metrics[i].socket, "door", "socket", NULL);
		metrics_sample(f, metrics[i].name, (double)metrics[i].port, "door", "port", NULL);
	}
}

/* --- names ----------------------------------------------------------------- */

static void dns_answer_metrics(FILE *f, const struct dns_stats *s)
{
	static const char name[] = "vipd_dns_answers_total";
	const struct dns_counts *counts[] = {&s->udp, &s->tcp};
	static const char *const transports[] = {"udp", "tcp"};

	metrics_head(f, name, "counter", "Answers, by transport and response code.");
	for (size_t i = 0; i < ARRAY_SIZE(counts); i++)
		for (unsigned int code = 0; code < DNS_N_RCODES; code++)
			if (dns_rcode_text(code))
				metrics_sample(f, name, (double)counts[i]->n_answers[code],
					"transport", transports[i], "code", dns_rcode_text(code),
					NULL);
}

static void dns_metrics(FILE *f, const struct daemon *d)
{
	struct dns_stats s = dns_stats(d->dns);

	metrics_head(f, "vipd_dns_queries_total", "counter", "Messages taken, by transport.");
	metrics_sample(
		f, "vipd_dns_queries_total", (double)s.udp.n_queries, "transport", "udp", NULL);
	metrics_sample(
		f, "vipd_dns_queries_total", (double)s.tcp.n_queries, "transport", "tcp", NULL);
	dns_answer_metrics(f, &s);
}

/* --- VIPs ------------------------------------------------------------------ */

/* One VIP, or one backend of it (`backend` is "" for the VIP itself). */
struct series {
	char *vip;
	const char *protocol;
	char backend[ENDPOINT_STRLEN];
	uint64_t n_active, n_inactive;
	const struct traffic *total;
};

struct series_list {
	size_t n, allocated, n_left_out; /* the latter: VIPs */
	struct series *list;
};

static void add_series(struct series_list *l, const struct series *s)
{
	if (l->n == l->allocated) {
		l->allocated = l->allocated ? 2 * l->allocated : 64;
		l->list = xrealloc(l->list, l->allocated, sizeof(*l->list));
	}
	l->list[l->n++] = *s;
}

static void add_vip(struct series_list *l, const struct vip *vip, const struct service_traffic *t)
{
	const char *protocol = vip->key.protocol == IPPROTO_UDP ? "udp" : "tcp";
	struct series sum = {.protocol = protocol, .total = &t->total};

	for (size_t i = 0; i < t->n_destinations; i++) {
		const struct destination_traffic *dest = &t->destinations[i];
		struct series s = {
			.vip = view_vip_text(vip),
			.protocol = protocol,
			.n_active = dest->n_active,
			.n_inactive = dest->n_inactive,
			.total = &dest->total,
		};

		endpoint_format(&dest->address, dest->port, s.backend);
		add_series(l, &s);
		sum.n_active += dest->n_active;
		sum.n_inactive += dest->n_inactive;
	}
	sum.vip = view_vip_text(vip);
	add_series(l, &sum);
}

/* In the table's order, so that who is shown does not depend on who is busy: a series that comes and
 * goes is worse than one that is missing. */
static void choose_series(
	struct series_list *l, const struct daemon *d, const struct traffic_table *traffic)
{
	for (size_t i = 0; d->intake.table && i < d->intake.table->n_vips; i++) {
		const struct vip *vip = &d->intake.table->vips[i];
		const struct service_traffic *t = traffic_table_find(traffic, &vip->key);

		if (t && l->n + t->n_destinations < d->config->metrics_max)
			add_vip(l, vip, t);
		else if (t)
			l->n_left_out++;
	}
}

static const struct {
	const char *name, *type, *help;
} per_series[] = {
	{"active_connections", "gauge", "Established connections"},
	{"inactive_connections", "gauge", "Connections that begin or end, and UDP flows"},
	{"connections_total", "counter", "Connections"},
	{"received_packets_total", "counter", "Packets from clients"},
	{"sent_packets_total", "counter", "Packets to clients"},
	{"received_bytes_total", "counter", "Bytes from clients"},
	{"sent_bytes_total", "counter", "Bytes to clients"},
};

/* Of per_series[which]. */
static double value_of(const struct series *s, size_t which)
{
	const struct traffic *t = s->total;
	const uint64_t values[ARRAY_SIZE(per_series)] = {s->n_active, s->n_inactive, t->connections,
		t->packets_in, t->packets_out, t->bytes_in, t->bytes_out};

	return (double)values[which];
}

/* One metric of all VIPs (or of all backends). */
static void series_metric(FILE *f, const struct series_list *l, size_t which, bool backends)
{
	AUTO_FREE char *name =
		xasprintf("vipd_%s_%s", backends ? "backend" : "vip", per_series[which].name);
	AUTO_FREE char *help = xasprintf("%s through %s, from this node.", per_series[which].help,
		backends ? "a VIP to a backend" : "a VIP");

	metrics_head(f, name, per_series[which].type, help);
	for (size_t i = 0; i < l->n; i++) {
		const struct series *s = &l->list[i];

		if (!*s->backend == !backends)
			metrics_sample(f, name, value_of(s, which), "vip", s->vip, "protocol",
				s->protocol, backends ? "backend" : NULL, s->backend, NULL);
	}
}

static void vip_metrics(FILE *f, const struct daemon *d, const struct meter_view *m)
{
	struct series_list l = {0};

	choose_series(&l, d, m->now);
	for (size_t i = 0; i < ARRAY_SIZE(per_series); i++) {
		series_metric(f, &l, i, false);
		series_metric(f, &l, i, true);
	}
	metrics_gauge(f, "vipd_vips_left_out", (double)l.n_left_out,
		"VIPs without metrics of their own, because metrics_max is reached.");
	for (size_t i = 0; i < l.n; i++)
		free(l.list[i].vip);
	free(l.list);
}

static void meter_metrics(FILE *f, const struct daemon *d, const struct meter_view *m)
{
	struct meter_stats s = meter_stats(d->meter);

	metrics_counter(f, "vipd_meter_readings_total", (double)s.n_readings,
		"Readings of the kernel's counters.");
	metrics_counter(
		f, "vipd_meter_failures_total", (double)s.n_failures, "Readings that failed.");
	metrics_gauge(f, "vipd_meter_duration_seconds", seconds(s.last_duration),
		"How long the last reading took.");
	metrics_gauge(f, "vipd_meter_age_seconds", m->now ? age(m->at) : -1,
		"How old the counters of the VIPs in this answer are; -1: there are none.");
}

/* --- the answer ------------------------------------------------------------ */

static void (*const parts[])(const struct daemon *d, struct figures to) = {
	figures_source,
	figures_publisher,
	figures_marathon,
	figures_facts,
	figures_table,
	figures_kernel,
	figures_firewall,
	figures_overlay,
	figures_namespaces,
	figures_dns,
};

/* Those with labels. */
static void (*const families[])(FILE *f, const struct daemon *d) = {
	process_metrics,
	view_source_metrics,
	publisher_metrics,
	event_metrics,
	overlay_metrics,
	pool_metrics,
	reload_metrics,
	namespace_metrics,
	door_metrics,
	dns_metrics,
};

static char *metrics_text(
	const struct daemon *d, const struct vip_tally *vips, const struct meter_view *m)
{
	char *text = NULL;
	size_t n = 0;
	FILE *f = xopen_memstream(&text, &n);

	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		parts[i](d, (struct figures){.metrics = f});
	for (size_t i = 0; i < ARRAY_SIZE(families); i++)
		families[i](f, d);
	view_problem_metrics(f, d, vips);
	table_metrics(f, d, vips);
	meter_metrics(f, d, m);
	vip_metrics(f, d, m);
	fclose(f);
	return text;
}

void view_metrics(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	const struct vip_tally *vips;
	struct meter_view m;

	if (!meter_look(d->meter, &m)) {
		view_wait_for_meter(d, request, reply);
		return;
	}
	vips = survey_get(d->survey, request, reply);
	if (!vips)
		return;
	reply->type = METRICS_TYPE;
	reply->body = metrics_text(d, vips, &m);
}
