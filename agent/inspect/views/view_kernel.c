/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Views that look at the kernel. The auditor's thread reads it, and the answer waits for it: with a
 * large table that takes a good part of a second.
 */
#include <errno.h>

#include "agent/base/log.h"
#include "agent/base/url.h"
#include "agent/inspect/put.h"
#include "agent/inspect/problems/problems.h"
#include "agent/inspect/sites/sites.h"
#include "agent/inspect/views/view.h"
#include "agent/inspect/why/query.h"
#include "agent/kernel/sysctl.h"

struct reading {
	struct audit audit;
	struct daemon *daemon;
	struct control_promise *promise;
	bool remembered; /* what was read is the reconcile's own copy */
	view_of_kernel_t answer;
	view_stream_of_kernel_t stream; /* instead, if the kernel could be read */
	char *query;
};

static void on_read(struct audit *audit)
{
	struct reading *r = audit->userdata;
	unsigned int status = 200;
	char *text = NULL;

	if (r->daemon->control && r->stream && audit->have) {
		struct control_stream stream =
			r->stream(r->daemon, r->remembered ? NULL : STEAL(audit->have), r->query);

		control_fulfil_stream(r->promise, &stream);
	} else {
		if (r->daemon->control) /* else nobody waits for it */
			text = r->answer(r->daemon, audit->have, audit->error, r->query, &status);
		control_fulfil(r->promise, status, text);
	}
	if (!r->remembered)
		kernel_state_free(audit->have);
	free(r->query);
	free(r);
}

static void read_kernel(struct daemon *d, const struct control_request *request,
	struct control_reply *reply, const char *query, view_of_kernel_t answer,
	view_stream_of_kernel_t stream)
{
	struct reading *r = xcalloc(1, sizeof(*r));

	r->daemon = d;
	r->answer = answer;
	r->stream = stream;
	r->query = xstrdup(query);
	r->promise = control_promise(request);
	r->audit.open = (struct kernel_options){.device = d->config->device};
	r->audit.done = on_read;
	r->audit.userdata = r;
	reply->promised = true;
	if (d->forwarding.auditor) {
		auditor_submit(d->forwarding.auditor, &r->audit);
		return;
	}
	/* Only observing: what is remembered is all there is. */
	r->remembered = true;
	r->audit.have = (struct kernel_state *)reconcile_have(d->forwarding.reconcile);
	on_read(&r->audit);
}

void view_read_kernel(struct daemon *d, const struct control_request *request,
	struct control_reply *reply, const char *query, view_of_kernel_t answer)
{
	read_kernel(d, request, reply, query, answer, NULL);
}

void view_stream_kernel(struct daemon *d, const struct control_request *request,
	struct control_reply *reply, const char *query, view_of_kernel_t failed,
	view_stream_of_kernel_t stream)
{
	read_kernel(d, request, reply, query, failed, stream);
}

/* --- why, diff and flush --------------------------------------------------- */

static char *answer_why(struct daemon *d, const struct kernel_state *have, int error,
	const char *query, unsigned int *status)
{
	struct why_input in = view_node(d, have);
	AUTO_FREE int *values = xcalloc(n_sysctls, sizeof(*values));
	AUTO_FREE struct dns_listener_view *listeners = NULL;
	AUTO_PROBLEMS struct problems problems = problems_find(d);
	struct publish_status published;
	char *text;

	in.have = have;
	in.error = error;
	in.query = query;
	in.source = d->intake.mesos.feed ? feed_stats(d->intake.mesos.feed) : NULL;
	in.problems = problems_to_json(&problems);
	in.zone = d->config->services_zone;
	in.from_file = d->config->source_kind == SOURCE_FILE;
	in.emptying_held = choice_is_holding(&d->intake.mesos.choice);
	in.range4 = d->config->named_range;
	in.range6 = d->config->named_range6;
	in.gone = watch_gone(d->watch);
	in.source_state = node_source_state(&d->node, &d->node.address);
	in.source_state6 = node_source_state(&d->node, &d->node.address6);
	in.drains = d->forwarding.drains;
	in.surrounded = d->forwarding.surrounded;
	in.audit_interval = d->config->audit_interval;
	in.followed = publisher_mode(d->intake.mesos.publisher) == PUBLISH_FOLLOWING &&
		      publisher_status(d->intake.mesos.publisher, &published);
	if (in.followed)
		in.publisher = cluster_master_address(d->cluster, published.announced.node);
	in.confirmed = mesos_source_proved(&d->intake.mesos);
	in.listeners = listeners = dns_listeners(d->dns, &in.n_listeners);
	in.gave_subsets = dns_stats(d->dns).udp.n_subsets > 0;
	in.trusted = true;
	in.own_ports = checker_listeners(d->checker);
	for (size_t i = 0; i < n_sysctls; i++)
		values[i] = sysctl_read(&sysctls[i]);
	in.sysctl_values = d->config->sysctls && !d->config->observe ? values : NULL;
	in.masquerade = d->config->masquerade != MASQUERADE_NO;
	in.left_out = left_out_get(d);
	in.sites = d->sites;
	in.slowed = balancer_slowed(d->balancer);
	in.pools = pool_list_get(d);
	text = put_to_text(why_trace(&in));
	pool_list_done(&in.pools);
	json_object_put(in.problems);
	left_out_done(&in.left_out);
	return text;
}

static bool is_endpoint(const char *text, const struct ip_addr *address, uint16_t port)
{
	char endpoint[ENDPOINT_STRLEN];

	return address->family && strcasecmp(text, endpoint_format(address, port, endpoint)) == 0;
}

/* "10.0.0.100:5432" as a URL, if that is a pool's own address, and likewise the name of a site; else NULL. Caller frees. */
static char *url_at_pool(struct daemon *d, const char *query)
{
	size_t n;
	const struct pool_count *pools = census_get(d->census, &n);
	const struct site_standing *site = strpbrk(query, ".:") ? sites_find(d->sites, NULL, query) : NULL;
	char *url = xasprintf("http://%s", query);
	uint16_t port = (uint16_t)why_url_port(url);

	for (size_t i = 0; i < n; i++)
		if (is_endpoint(query, &pools[i].address, port) ||
			is_endpoint(query, &pools[i].address6, port))
			return url;
	free(url);
	return site ? xasprintf("http%s://%s", site->site->ends_tls ? "s" : "", query) : NULL;
}

/* "web.vip.internal:8080" of a URL whose host is a VIP, or is named like one; else NULL. Caller frees. */
static char *vip_in_url(const struct daemon *d, const char *url)
{
	const struct vip_table *t = d->intake.table;
	AUTO_FREE char *endpoint = why_url_endpoint(url);
	bool is_vip = false;
	struct query q;

	query_parse(str_or(endpoint, ""), &q);
	q.port = 0;
	for (size_t i = 0; t && i < t->n_vips; i++)
		is_vip |= query_is_service(&q, &t->vips[i].key, t->vips[i].name);
	return is_vip || str_ends_with(q.host, NAMES_SUFFIX) || str_ends_with(q.host, d->config->services_zone)
		       ? STEAL(endpoint)
		       : NULL;
}

void view_why(struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	const char *query = control_argument(request, "q");
	AUTO_FREE char *url = NULL, *vip = NULL;

	if (!query || !*query) {
		reply->status = 400;
		reply->body = put_error("q is missing");
		return;
	}
	url = url_is_http(query) ? xstrdup(query) : url_at_pool(d, query);
	vip = url ? vip_in_url(d, url) : NULL;
	if (url && !vip)
		view_why_url(d, request, reply, url);
	else
		view_read_kernel(d, request, reply, vip ?: query, answer_why);
}

static json_object *plan_lines(const struct plan *plan)
{
	json_object *list = json_object_new_array();
	char buf[STEP_STRLEN], key[SERVICE_KEY_STRLEN];

	for (size_t i = 0; i < plan->n_steps; i++)
		json_object_array_add(
			list, json_object_new_string(step_format(&plan->steps[i], buf)));
	for (size_t i = 0; i < plan->n_conflicts; i++) {
		AUTO_FREE char *text = xasprintf("conflict %s: another program made it",
			service_key_format(&plan->conflicts[i], key));

		json_object_array_add(list, json_object_new_string(text));
	}
	return list;
}

static char *answer_diff(struct daemon *d, const struct kernel_state *have, int error,
	const char *query, unsigned int *status)
{
	struct plan plan = {0};
	char *text;
	int r = error < 0 ? error : reconcile_diff(d->forwarding.reconcile, have, &plan);

	if (r < 0) {
		*status = 503;
		return put_error(r == -EAGAIN ? "there is no table yet" : strerror(-r));
	}
	text = put_to_text(plan_lines(&plan));
	plan_done(&plan);
	return text;
}

void view_diff(struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	view_read_kernel(d, request, reply, "", answer_diff);
}

void view_flush(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	int r;

	/* The names go first. */
	dns_set_reachable(d->dns, NULL, 0);
	d->dns_version = 0;
	r = forwarding_flush(&d->forwarding);
	if (r < 0) {
		log_error("flush: %s", strerror(-r));
		reply->status = 500;
		reply->body = put_error(strerror(-r));
		return;
	}
	watch_flushed(d->watch);
	reply->body = xstrdup("{\"flushed\":true}\n");
}

void view_resume(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	reply->body =
		xstrdup(d->forwarding.paused ? "{\"resumed\":true}\n" : "{\"resumed\":false}\n");
	forwarding_resume(&d->forwarding);
}
