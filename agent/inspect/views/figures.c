/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/views/figures.h"

#include "agent/inspect/metrics.h"
#include "agent/inspect/put.h"
#include "agent/kernel/cut/tickler.h"

static void put_json(json_object *o, const struct figure *f)
{
	switch (f->unit) {
	case FIGURE_NUMBER:
		put_int(o, f->key, f->value);
		break;
	case FIGURE_BOOL:
		put_bool(o, f->key, f->value);
		break;
	case FIGURE_SINCE:
		put_age(o, f->key, f->value);
		break;
	case FIGURE_DURATION:
		put_duration(o, f->key, f->value);
		break;
	}
}

static void put_metric(FILE *out, const struct figure *f)
{
	size_t n = strlen(f->metric);
	bool grows = n > 6 && strcmp(f->metric + n - 6, "_total") == 0;
	double value = (double)f->value;

	if (f->unit == FIGURE_SINCE)
		value = f->value ? (double)(now_ns() - f->value) / 1e9 : -1;
	else if (f->unit == FIGURE_DURATION)
		value /= 1e9;
	(grows ? metrics_counter : metrics_gauge)(out, f->metric, value, f->help);
}

void figures_put(struct figures to, const struct figure *list, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (to.json && list[i].key)
			put_json(to.json, &list[i]);
		if (to.metrics && list[i].metric)
			put_metric(to.metrics, &list[i]);
	}
}

/* --- where the table comes from -------------------------------------------- */

void figures_source(const struct daemon *d, struct figures to)
{
	const struct feed_stats *s = feed_stats(d->intake.mesos.feed);
	bool follows = publisher_mode(d->intake.mesos.publisher) == PUBLISH_FOLLOWING;
	/* Without masters there is no request that could fail. */
	bool is_told = follows || !d->intake.mesos.feed;
	const nsec_t proved =
		d->intake.mesos.feed ? mesos_source_proved(&d->intake.mesos) : now_ns();
	bool answers = !s->error && proved && !mesos_source_is_overdue(&d->intake.mesos);

	const struct figure list[] = {
		{"ok", "vipd_source_up", is_told || answers,
			"1 if the source has answered the last request in time, or a publisher is "
			"followed.",
			FIGURE_BOOL},
		{"age", "vipd_source_age_seconds", proved,
			"Time since the table was confirmed by the source or publisher; -1: never.",
			FIGURE_SINCE},
		{"polls", "vipd_source_polls_total", s->n_polls, "Requests to the source."},
		{"failures", "vipd_source_failures_total", s->n_failures,
			"Requests that returned no document."},
		{"documents", "vipd_source_documents_total", s->n_documents,
			"Complete, valid documents."},
		{"bytes", "vipd_source_received_bytes_total", s->n_bytes,
			"Bytes of documents, decompressed."},
		{"last_duration", "vipd_source_poll_duration_seconds", s->last_duration,
			"Duration of the last request.", FIGURE_DURATION},
		{"unchanged", NULL, s->n_unchanged},
		{"document_bytes", NULL, s->document},
		{"subscribed", NULL, s->subscribed, NULL, FIGURE_BOOL},
		{"subscriptions", NULL, s->n_subscriptions},
		{"subscriptions_lost", NULL, s->n_subscriptions_lost},
		{"heard", NULL, s->last_heard, NULL, FIGURE_SINCE},
	};

	figures_put(to, list, ARRAY_SIZE(list));
}

void figures_publisher(const struct daemon *d, struct figures to)
{
	struct publish_status s;

	if (!publisher_status(d->intake.mesos.publisher, &s))
		return;
	const struct figure list[] = {
		{"confirmed", "vipd_publisher_confirmed_age_seconds", s.confirmed,
			"Time since this node last had the newest table; -1: never.", FIGURE_SINCE},
		{"announcements", "vipd_publisher_announcements_total", s.announcements,
			"Announcements received or sent."},
		{"deltas_applied", "vipd_publisher_deltas_applied_total", s.deltas_applied,
			"Changes received from the publisher and applied."},
		{"fetches", "vipd_publisher_fetches_total", s.fetches,
			"Tables requested from a neighbour."},
		{"served", "vipd_publisher_served_total", s.served,
			"Pages of the table sent to neighbours."},
		{"bytes_out", "vipd_publisher_sent_bytes_total", s.bytes_out,
			"Bytes of all messages about the table."},
		{"fallbacks", "vipd_publisher_fallbacks_total", s.fallbacks,
			"Times that this node found no publisher and polled the masters itself."},
		{NULL, "vipd_publisher_rejected_total", s.malformed + s.disbelieved + s.refused,
			"Messages that were malformed, not trusted, or over a limit."},
		{"deltas", NULL, s.deltas},
		{"pages", NULL, s.pages},
		{"term", NULL, s.term},
		{"records", NULL, s.n_records},
		{"heard", NULL, s.heard, NULL, FIGURE_SINCE},
		{"fetching", NULL, s.fetching, NULL, FIGURE_BOOL},
		{"malformed", NULL, s.malformed},
		{"disbelieved", NULL, s.disbelieved},
		{"refused", NULL, s.refused},
		{"claims", NULL, s.claims},
		{"yields", NULL, s.yields},
		{"returns", NULL, s.returns},
	};

	figures_put(to, list, ARRAY_SIZE(list));
}

/* Only where the service ports are read. */
void figures_marathon(const struct daemon *d, struct figures to)
{
	struct marathon_status s;

	marathon_status(d->marathon, &s);
	if (!s.follows)
		return;
	const struct figure list[] = {
		{"ok", "vipd_marathon_up", !s.error && s.last_answer,
			"1 if a Marathon answered the last request for service ports.",
			FIGURE_BOOL},
		{"age", "vipd_marathon_age_seconds", s.last_answer,
			"Time since a Marathon answered; -1: never.", FIGURE_SINCE},
		{"requests", "vipd_marathon_requests_total", s.n_reads,
			"Requests for the list of applications."},
		{"failures", "vipd_marathon_failures_total", s.n_failures,
			"Requests that no Marathon answered."},
		{"applications", "vipd_marathon_applications", s.n_apps,
			"Applications whose service ports are known."},
		{"subscribed", NULL, s.subscribed, NULL, FIGURE_BOOL},
	};

	figures_put(to, list, ARRAY_SIZE(list));
}

void figures_facts(const struct daemon *d, struct figures to)
{
	struct exchange_status s;

	if (!facts_status(d->facts, &s))
		return;
	const struct figure list[] = {
		{NULL, "vipd_facts_documents", s.n_documents,
			"Documents in which nodes report about themselves, of all nodes."},
		{NULL, "vipd_facts_bytes", s.n_bytes, "Bytes of these documents."},
		{NULL, "vipd_facts_changes_sent_total", s.changes_out,
			"Changes of this node's own documents."},
		{NULL, "vipd_facts_changes_received_total", s.changes_in,
			"Changes of other nodes' documents."},
		{NULL, "vipd_facts_missed_total", s.missed,
			"Changes that arrived before an earlier one; a neighbour was asked for "
			"both."},
		{NULL, "vipd_facts_fetched_total", s.pages,
			"Pages of documents requested from neighbours."},
		{NULL, "vipd_facts_sent_bytes_total", s.bytes_out,
			"Bytes of all messages about documents."},
		{NULL, "vipd_facts_rejected_total", s.malformed + s.refused,
			"Messages that were malformed, and documents over a limit."},
	};

	figures_put(to, list, ARRAY_SIZE(list));
}

void figures_table(const struct daemon *d, struct figures to)
{
	static const struct vip_table none;
	const struct vip_table *t = d->intake.table ? d->intake.table : &none;
	const struct desired *desired = d->forwarding.desired;
	const struct figure list[] = {
		{"known", "vipd_table_known", t != &none, "1 after the first table.", FIGURE_BOOL},
		{"vips", "vipd_table_vips", t->n_vips, "VIPs."},
		{"backends", "vipd_table_backends", vip_table_count_backends(t),
			"Backends of all VIPs."},
		{NULL, "vipd_table_tasks", t->n_tasks_seen,
			"Running tasks in the last document; 0 on nodes that follow a publisher."},
		{"changes", "vipd_table_changes_total", d->intake.n_changes,
			"Changes of the table."},
		{"unchanged_for", "vipd_table_unchanged_seconds", d->intake.changed_at,
			"Time since the last change; -1: no table yet.", FIGURE_SINCE},
		{"emptying_held", "vipd_table_emptying_held",
			choice_is_holding(&d->intake.mesos.choice),
			"1 while vipd waits for a second document to confirm that most VIPs have "
			"disappeared.",
			FIGURE_BOOL},
		{"backends_kept", "vipd_table_backends_kept", t->n_kept[KEPT_RECOVERED],
			"Backends that stay although their agents have not registered with the new "
			"leading master yet."},
		{"backends_unreachable", "vipd_table_backends_unreachable",
			t->n_kept[KEPT_UNREACHABLE],
			"Backends that stay although the master cannot reach their agents."},
		{NULL, "vipd_table_vips_silent",
			desired ? desired->n_silent - families_count_silent(&d->forwarding.families,
							      &d->node, desired)
				: 0,
			"VIPs without a backend that listens."},
		{"refused", NULL, desired ? desired->n_refused : 0},
		{"agents_awaited", NULL, t->n_recovered + t->n_recovered_nowhere},
	};

	figures_put(to, list, ARRAY_SIZE(list));
}

/* --- this node -------------------------------------------------------------- */

void figures_kernel(const struct daemon *d, struct figures to)
{
	const struct forwarding *f = &d->forwarding;
	const struct reconcile_stats *s = reconcile_stats(f->reconcile);
	const struct kernel_state *have = reconcile_have(f->reconcile);
	const struct tickler *tickler = reconcile_tickler(f->reconcile);
	size_t n_destinations, n_services = reconcile_count_owned(f->reconcile, &n_destinations);
	const struct figure list[] = {
		{"in_sync", "vipd_kernel_in_sync",
			f->desired && !f->paused && !s->busy && !s->n_failing && !s->n_conflicts &&
				builder_is_idle(d->intake.builder) &&
				!publisher_is_busy(d->intake.mesos.publisher),
			"1 if the kernel has all that it should have.", FIGURE_BOOL},
		{"paused", "vipd_kernel_paused", f->paused,
			"1 between vipctl flush and vipctl resume.", FIGURE_BOOL},
		{"services", "vipd_kernel_services", n_services, "IPVS services of vipd."},
		{"destinations", "vipd_kernel_destinations", n_destinations,
			"Destinations of these services."},
		{"routes", "vipd_kernel_routes", have->n_routes, "Routes on vipd's link."},
		{"foreign_services", "vipd_kernel_foreign_services", have->n_services - n_services,
			"IPVS services of other programs."},
		{"conflicts", "vipd_kernel_conflicts", s->n_conflicts,
			"VIPs whose IPVS service belongs to another program."},
		{"draining", "vipd_kernel_draining", drains_count(f->drains),
			"Destinations that drain."},
		{"ramping", "vipd_kernel_ramping", ramps_count(f->ramps),
			"Destinations in their slow start."},
		{"pending_steps", "vipd_kernel_pending_steps", s->n_pending,
			"Commands of the current change that are left."},
		{"failing_steps", "vipd_kernel_failing_steps", s->n_failing,
			"Commands that the kernel refuses."},
		{"runs", "vipd_kernel_runs_total", s->n_runs, "Changes of the wanted state."},
		{"steps", "vipd_kernel_steps_total", s->n_steps, "Commands sent."},
		{"failed_steps", "vipd_kernel_failed_steps_total", s->n_failed,
			"Commands that the kernel refused, retries included."},
		{"repairs", "vipd_kernel_repairs_total", s->n_repairs,
			"Commands that repaired what other programs had changed."},
		{"cut_connections", "vipd_kernel_cut_connections_total",
			tickler ? tickler_count(tickler) : 0,
			"TCP connections that vipd has reset because it removed their backend."},
		{"audits", "vipd_kernel_audits_total", s->n_audits, "Audits."},
		{"last_audit", "vipd_kernel_audit_age_seconds", s->last_audit,
			"Time since the last audit; -1: none yet.", FIGURE_SINCE},
		{"last_audit_duration", "vipd_kernel_audit_duration_seconds",
			s->last_audit_duration, "Duration of the last audit.", FIGURE_DURATION},
		{"last_duration", "vipd_kernel_run_duration_seconds", s->last_duration,
			"Time from the last change of the wanted state until the kernel had it.",
			FIGURE_DURATION},
		{"longest_hold", "vipd_loop_longest_hold_seconds", d->longest_hold,
			"Longest time for which one event blocked the main loop.", FIGURE_DURATION},
		{"observe_only", NULL, d->config->observe, NULL, FIGURE_BOOL},
		{"reads", NULL, s->n_reads},
		{"retries", NULL, s->n_retries},
		{"settled_age", NULL, s->last_done, NULL, FIGURE_SINCE},
	};

	figures_put(to, list, ARRAY_SIZE(list));
}

void figures_firewall(const struct daemon *d, struct figures to)
{
	const struct firewall_stats *s =
		d->forwarding.ruleset ? ruleset_stats(d->forwarding.ruleset) : NULL;

	if (!s)
		return;
	const struct figure list[] = {
		{"ok", "vipd_rules_in_place", !s->error && s->n_checks > 0,
			"1 if vipd's firewall rules are as they should be.", FIGURE_BOOL},
		{"checks", "vipd_rules_checks_total", s->n_checks, "Checks of the rules."},
		{"writes", "vipd_rules_writes_total", s->n_writes, "Rules written."},
		{"repairs", "vipd_rules_repairs_total", s->n_repairs,
			"Rules written because other programs had changed them."},
	};

	figures_put(to, list, ARRAY_SIZE(list));
}

void figures_overlay(const struct daemon *d, struct figures to)
{
	const struct liveness *l = cluster_liveness(d->cluster);
	size_t n, n_out = 0;
	const struct node_health *healths = liveness_healths(l, &n);

	for (size_t i = 0; i < n; i++)
		n_out += healths[i].health != HEALTH_UP;
	const struct figure list[] = {
		{"on", "vipd_overlay_on", !cluster_off(d->cluster), "1 if the overlay runs.",
			FIGURE_BOOL},
		{NULL, "vipd_overlay_self_well", liveness_get_self(l) == GOSSIP_SELF_WELL,
			"0 while this node is cut off or in a minority, and failure detection is "
			"off.",
			FIGURE_BOOL},
		{NULL, "vipd_overlay_not_joined", cluster_join_state(d->cluster) == JOIN_FAILED,
			"1 if this node has contacts or remembers members, and has reached none "
			"since vipd started.",
			FIGURE_BOOL},
		{"addresses_out", "vipd_overlay_addresses_out", n_out,
			"Nodes' addresses whose backends get no new connections because the node "
			"is down."},
		{"vips_all_down", "vipd_overlay_vips_all_down",
			d->forwarding.desired ? d->forwarding.desired->n_all_down : 0,
			"VIPs whose backends are all on nodes that are down."},
		{"insecure", NULL, d->config->insecure, NULL, FIGURE_BOOL},
		{"up", NULL, liveness_count(l, GOSSIP_STATUS_UP)},
		{"stalled", NULL, liveness_count_hosts(l, GOSSIP_STATUS_STALLED)},
		{"agentless", NULL, liveness_count_hosts(l, GOSSIP_STATUS_AGENTLESS)},
		{"down", NULL, liveness_count_hosts(l, GOSSIP_STATUS_DOWN)},
	};

	figures_put(to, list, ARRAY_SIZE(list));
}

void figures_namespaces(const struct daemon *d, struct figures to)
{
	struct namespaces_stats s;

	if (!d->forwarding.namespaces)
		return;
	s = namespaces_stats(d->forwarding.namespaces);
	const struct figure list[] = {
		{"visits", "vipd_namespace_visits_total", s.n_visits,
			"Visits to containers' network namespaces."},
		{"audits", "vipd_namespace_audits_total", s.n_audits, "Audits of them."},
		{"steps", "vipd_namespace_steps_total", s.n_steps, "Commands sent in them."},
		{"repairs", "vipd_namespace_repairs_total", s.n_repairs,
			"Commands that repaired what other programs had changed."},
		{"removed", "vipd_namespace_removed_total", s.n_removed,
			"Namespaces that were cleared or have ended."},
		{"busy", "vipd_namespace_busy_seconds_total", s.busy, "Time spent in visits.",
			FIGURE_DURATION},
		{"registered", NULL, s.n_registered},
		{"oldest_visit", NULL, s.oldest_visit, NULL, FIGURE_SINCE},
		{"busy_for", NULL, s.busy_since, NULL, FIGURE_SINCE},
	};

	figures_put(to, list, ARRAY_SIZE(list));
}

void figures_dns(const struct daemon *d, struct figures to)
{
	const struct dns_stats s = dns_stats(d->dns);
	const struct dns_zone *zone = dns_get_zone(d->dns);
	const struct figure list[] = {
		{"names", "vipd_dns_names", zone ? dns_zone_n_names(zone) : 0,
			"Names with an address."},
		{"lost", "vipd_dns_lost_total", s.n_lost,
			"UDP queries lost because the socket's buffer was full."},
		{"unsent", "vipd_dns_unsent_total", s.n_unsent,
			"UDP answers that the kernel did not accept."},
		{"clients", "vipd_dns_clients", s.n_clients, "TCP clients."},
		{NULL, "vipd_dns_truncated_total", s.udp.n_truncated,
			"UDP answers that did not fit."},
		{"srv_answers", "vipd_dns_srv_answers_total", s.udp.n_srv + s.tcp.n_srv,
			"Answers with SRV records."},
		{NULL, "vipd_dns_ignored_total", s.udp.n_ignored + s.tcp.n_ignored,
			"Messages that are no queries."},
		{NULL, "vipd_dns_clients_dropped_total",
			s.n_displaced + s.n_timed_out + s.n_malformed,
			"TCP clients disconnected because they were slow, sent nonsense, or to "
			"make room for others."},
		{"known", NULL, zone != NULL, NULL, FIGURE_BOOL},
		{"accepted", NULL, s.n_accepted},
		{"displaced", NULL, s.n_displaced},
		{"timed_out", NULL, s.n_timed_out},
		{"malformed", NULL, s.n_malformed},
	};

	figures_put(to, list, ARRAY_SIZE(list));
}

/* --- the overlay ------------------------------------------------------------ */

void figures_transport(const struct overlay_transport_stats *t, struct figures to)
{
	const struct figure list[] = {
		{"packets_in", "vipd_overlay_received_packets_total", t->packets_in,
			"Datagrams received."},
		{"packets_out", "vipd_overlay_sent_packets_total", t->packets_out,
			"Datagrams sent."},
		{"bytes_in", "vipd_overlay_received_bytes_total", t->bytes_in,
			"Bytes of datagrams received, with all headers."},
		{"bytes_out", "vipd_overlay_sent_bytes_total", t->bytes_out,
			"Bytes of datagrams sent, with all headers."},
		{"link_bytes_in", "vipd_overlay_link_received_bytes_total", t->links_bytes_in,
			"Bytes received on TCP links."},
		{"link_bytes_out", "vipd_overlay_link_sent_bytes_total", t->links_bytes_out,
			"Bytes sent on TCP links."},
		{"handshakes_failed", "vipd_overlay_handshakes_failed_total", t->handshakes_failed,
			"Links whose handshake failed."},
		{"links_refused", "vipd_overlay_links_refused_total", t->links_refused,
			"Links refused because there were too many."},
		{"send_errors", "vipd_overlay_send_errors_total", t->send_errors,
			"Datagrams that this node could not send."},
		{"probes_not_asked", "vipd_overlay_probes_not_asked_total", t->probes_not_asked,
			"Probes of hosts' kernels for which no descriptor or port was left."},
		{"floods", "vipd_overlay_floods_total", t->floods,
			"Seconds with more datagrams than a cluster sends."},
		{"messages_dropped", "vipd_overlay_dropped_messages_total", t->bulk_dropped,
			"Messages from or to other nodes for which a queue had no room."},
		{"multicasts_delayed", "vipd_overlay_delayed_multicasts_total", t->multicasts_delayed,
			"Messages to all nodes that had to wait, because the cluster sent too many."},
		{"longest_turn", "vipd_overlay_longest_turn_seconds", t->longest_turn,
			"Longest turn of the overlay's thread.", FIGURE_DURATION},
		{"forged", NULL, t->forged},
		{"replayed", NULL, t->replayed},
		{"malformed", NULL, t->malformed},
		{"unknown_key", NULL, t->unknown_key},
		{"challenges", NULL, t->challenges},
		{"events_dropped", NULL, t->events_dropped},
		{"accepts_paused", NULL, t->accepts_paused},
		{"receive_buffer", NULL, (uint64_t)t->receive_buffer},
		{"send_buffer", NULL, (uint64_t)t->send_buffer},
	};

	figures_put(to, list, ARRAY_SIZE(list));
}

void figures_gossip(const struct gossip_stats *g, struct figures to)
{
	const struct figure list[] = {
		{"reachable", "vipd_overlay_reachable", g->n_reachable,
			"Nodes that can be reached over links, this one included."},
		{"memory", "vipd_overlay_memory_bytes", g->n_memory,
			"Memory of the overlay's list of nodes."},
		{"lateness", "vipd_overlay_lateness_seconds", g->lateness,
			"Delay of the overlay's own loop, which is added to every timeout.",
			FIGURE_DURATION},
		{"pauses", "vipd_overlay_pauses_total", g->pauses,
			"Times that the overlay's loop stood still for half a second or more."},
		{"longest_pause", "vipd_overlay_longest_pause_seconds", g->longest_pause,
			"The longest of them.", FIGURE_DURATION},
		{"beats_missed", "vipd_overlay_beats_missed_total", g->beats_missed,
			"Heartbeats of neighbours that did not arrive in time."},
		{"tests", "vipd_overlay_tests_total", g->tests,
			"Tests of a silent neighbour by pings."},
		{"tests_heard", "vipd_overlay_tests_heard_total", g->tests_heard,
			"Tests that the neighbour answered."},
		{"probes", "vipd_overlay_probes_total", g->probes,
			"Probes of a silent node's kernel."},
		{"opens", "vipd_overlay_links_asked_total", g->opens,
			"Links that this node asked for."},
		{"syncs", "vipd_overlay_syncs_total", g->syncs,
			"Comparisons of the whole list of nodes with a neighbour."},
		{"members", NULL, g->n_members},
		{"severed_silent", NULL, g->severed_silent},
		{"severed_stalled", NULL, g->severed_stalled},
		{"severed_agentless", NULL, g->severed_agentless},
		{"malformed", NULL, g->malformed},
		{"refused", "vipd_overlay_refused_messages_total", g->refused,
			"Messages of the overlay itself that were dropped at one of its bounds."},
	};

	figures_put(to, list, ARRAY_SIZE(list));
}
