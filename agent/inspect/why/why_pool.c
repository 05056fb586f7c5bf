/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/why/why_pool.h"

#include "agent/base/items.h"
#include "agent/base/util.h"
#include "agent/ingress/pool/report.h"
#include "agent/inspect/sites/verdict.h"

/* So many of a backend's servers are named with their times. The report has the slowest first. */
#define TIMES_SHOWN 20

const char *why_instance_host(const struct liveness *l, const struct listed_instance *instance,
	char buf[static HOST_STRLEN])
{
	return instance->address.family ? liveness_name(l, &instance->address, 0, buf) : "a node";
}

/* `instance` is a pool as one host runs it. Returns whether `node` is an address of that host, or an address of the
 * pool that the host has at present. */
static bool is_meant(const struct listed_instance *instance, const struct ip_addr *node)
{
	return listed_instance_is_at(instance, node) || listed_instance_holds(instance, node);
}

static void check_server_errors(
	struct findings *steps, const char *backend, const struct pool_report *r, const char *node)
{
	FOR_ITEMS (item, r->server_errors) {
		const struct server_errors e = server_errors_read(item);
		AUTO_FREE char *text = server_errors_say(&e, node);

		if (str_equal(e.backend, backend))
			findings_add(steps,
				server_errors_are_many(&e) ? SEVERITY_WARNING : SEVERITY_NOTE, NULL,
				"read that server's log, and HAProxy's: journalctl -u vipd-ingress",
				"%s", text);
	}
}

static void check_times(struct findings *steps, const struct pool_question *q,
	const struct pool_report *r, const char *node)
{
	json_object *times = json_object_object_get(r->answer_times, q->backend);
	AUTO_FREE char *text = NULL;
	char host[HOST_STRLEN];
	size_t n = 0, n_bytes;
	FILE *out;

	if (!json_object_is_type(times, json_type_object))
		return;
	out = xopen_memstream(&text, &n_bytes);
	json_object_object_foreach(times, server, ms)
	{
		struct ip_addr address;
		uint16_t port;

		if (n < TIMES_SHOWN && endpoint_parse(server, &address, &port) == 0)
			fprintf(out, "%s%s %d ms", n++ ? ", " : "",
				liveness_name(q->hosts, &address, port, host),
				json_object_get_int(ms));
	}
	fclose(out);
	findings_add(steps, SEVERITY_NOTE, NULL, NULL, "recent answer times, by HAProxy on %s: %s",
		node, text);
}

static void check_instance(struct findings *steps, const struct pool_question *q,
	const struct listed_instance *instance, enum severity s)
{
	char host[HOST_STRLEN];
	const char *node = why_instance_host(q->hosts, instance, host);
	const struct pool_report *report = &instance->report;
	const char *down = get_text(report->faults.down, q->backend, NULL);
	const char *closed = get_text(report->faults.closed, q->backend, NULL);
	const char *lack = pool_report_lack(report, q->authority);

	if (closed && q->needs_own_port)
		findings_add(steps, SEVERITY_ERROR, NULL,
			"free the port, or give the application another one",
			"HAProxy on %s cannot open %s", node, closed);
	if (down && lack)
		findings_add(steps, s, NULL, SITE_FIX_AUTHORITY,
			"HAProxy on %s cannot verify the servers without /etc/vipd/secrets%s: %s",
			node, strchrnul(q->authority, '/'), lack);
	else if (down)
		findings_add(steps, s, NULL,
			"check the target's name and port, and that this node can reach it",
			"HAProxy on %s has no working server for %s: %s", node, q->backend, down);
	else if (get_text(report->faults.unchecked, q->backend, NULL))
		findings_add(steps, s, NULL, "ask again in a moment",
			"HAProxy on %s has not checked the servers of %s yet", node, q->backend);
	else if (report->faults.incomplete)
		findings_add(steps, SEVERITY_WARNING, NULL, "see vipctl pool status NAME",
			"HAProxy on %s has more faults than its node can report", node);
	check_server_errors(steps, q->backend, report, node);
	check_times(steps, q, report, node);
}

void why_check_balancers(struct findings *steps, const struct pool_question *q)
{
	size_t n_well = 0;

	FOR_INSTANCES (instance, q->pool) {
		const struct pool_report *report = &instance->report;

		n_well += report->state == POOL_STATE_RUNS &&
			  !get_text(report->faults.down, q->backend, NULL) &&
			  !get_text(report->faults.unchecked, q->backend, NULL);
	}
	FOR_INSTANCES (instance, q->pool)
		if (instance->report.state == POOL_STATE_RUNS)
			check_instance(steps, q, instance,
				n_well && !is_meant(instance, &q->node) ? SEVERITY_WARNING
									: SEVERITY_ERROR);
}
