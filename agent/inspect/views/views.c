/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 *   GET  /           the page for browsers (page.html), which shows the others
 *   GET  /v1/status  one object: source, table, node, kernel
 *   GET  /v1/table   the VIPs, each with its state on this node; ?q=TEXT: those that TEXT means (why/query.h);
 *                    ?fresh=1: the kernel is read for it, with connection counts and drains;
 *                    ?brief=COMMAND: see view_brief.c
 *   GET  /v1/tasks   the part `table` of the status: tasks, and what was left out
 *   GET  /v1/why     ?q=VIP|BACKEND|TASK: what stands in its way (why.h)
 *   GET  /v1/doctor  what vipctl doctor cannot see for itself: the configuration in force, sysctls
 *   GET  /v1/events  what happened here (watch.h)
 *   GET  /v1/history the same, also from before the last restart (journal.h)
 *   GET  /v1/timeline  the last of these that are no details; ?filter=TEXT: of those that have the text
 *   GET  /v1/vips    the VIPs in the shape of dcos-net
 *   GET  /v1/prometheus  the backends, for Prometheus' service discovery; ?vip=NAME: those of one VIP;
 *                        ?once=1: one address of a backend that has IPv4 and IPv6
 *   GET  /v1/nodes   the overlay's members
 *   POST /v1/forget  ?q=NODE: all nodes forget a host that is gone (view_forget.c)
 *   GET  /v1/gone    ?q=NAME: whether that name has gone; POST dismisses it (view_gone.c)
 *   GET  /v1/links   this node's own links, and the overlay's counters
 *   GET  /v1/top     the VIPs with the most traffic: ?offset=N&limit=N&backends=N&filter=TEXT&sort=ORDER&once=1
 *   GET  /v1/clients the hosts and sites that use a VIP (view_clients.c)
 *   GET  /metrics    for Prometheus
 *   GET  /v1/drains  what operators have drained
 *   POST /v1/drain   ?q=NODE|BACKEND: no new connections there (view_drains.c); /v1/undrain: again
 *   GET  /v1/primaries  who has each name with `primary`; POST /v1/primary moves one (view_primary.c)
 *   GET  /v1/rollout, and PUT below it: see view_rollout.c
 *   POST /v1/goodbye this host is about to shut down
 *   GET  /v1/diff    the steps from kernel to table: [] if there are none
 *   GET  /v1/namespaces  the registered containers' namespaces
 *   POST /v1/flush   removes everything from the kernel, until
 *   POST /v1/resume
 *   GET  /v1/pools and /v1/pool/vip, PUT and DELETE /v1/pool: see view_pools.c
 *   POST /v1/renew, GET /v1/renewal: see view_renewal.c
 */
#include "agent/inspect/views/views.h"

#include "agent/base/checksum.h"
#include "agent/inspect/history/event_stream.h"
#include "agent/inspect/views/page.h"
#include "agent/inspect/put.h"
#include "agent/inspect/views/view.h"

/* FNV-1a: nobody gains by making two answers alike. */
char *view_etag(const char *body)
{
	uint64_t h = checksum_add(CHECKSUM_START, body, strlen(body));

	return xasprintf("\"%016llx\"", (unsigned long long)h);
}

static void on_reading(void *userdata)
{
	control_ask_again(userdata);
}

void view_wait_for_meter(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	reply->promised = true;
	meter_wait(d->meter, on_reading, control_promise(request));
}

static void view_events(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	event_stream_open(watch_events(d->watch), watch_instance(d->watch), request, reply);
}

static void view_history(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	watch_view_history(d->watch, reply);
}

static void view_timeline(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	watch_view_timeline(d->watch, str_or(control_argument(request, "filter"), ""), reply);
	reply->etag = view_etag(reply->body);
}

static void view_page(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	reply->type = "text/html; charset=utf-8";
	reply->policy = page_policy;
	reply->etag = xstrdup(page_etag);
	reply->body = xstrdup(page_html);
}

static const struct view {
	const char *method, *path;
	view_t run;
	bool socket_only; /* changes something, or makes work */
} views[] = {
	{"GET", "/", view_page},
	{"GET", "/v1/status", view_status},
	{"GET", "/v1/table", view_table},
	{"GET", "/v1/tasks", view_tasks},
	{"GET", "/v1/why", view_why, true},
	{"GET", "/v1/doctor", view_doctor, true},
	{"GET", "/v1/events", view_events},
	{"GET", "/v1/history", view_history, true},
	{"GET", "/v1/timeline", view_timeline},
	{"GET", "/v1/vips", view_vips},
	{"GET", "/v1/prometheus", view_prometheus},
	{"GET", "/v1/nodes", view_nodes},
	{"POST", "/v1/forget", view_forget, true},
	{"GET", "/v1/gone", view_gone, true},
	{"POST", "/v1/gone", view_forget_gone, true},
	{"GET", "/v1/links", view_links},
	{"GET", "/v1/top", view_top},
	{"GET", "/v1/clients", view_clients, true},
	{"GET", "/metrics", view_metrics},
	{"GET", "/v1/drains", view_drains},
	{"POST", "/v1/drain", view_drain, true},
	{"POST", "/v1/undrain", view_undrain, true},
	{"GET", "/v1/primaries", view_primaries, true}, /* it has the output of checks */
	{"POST", "/v1/primary", view_give_primary, true},
	{"GET", "/v1/rollout", view_rollout, true},
	{"PUT", "/v1/rollout/hold", view_rollout_hold, true},
	{"PUT", "/v1/rollout/event", view_rollout_event, true},
	{"POST", "/v1/goodbye", view_goodbye, true},
	{"GET", "/v1/diff", view_diff, true},
	{"GET", "/v1/namespaces", view_namespaces},
	{"POST", "/v1/flush", view_flush, true},
	{"POST", "/v1/resume", view_resume, true},
	{"GET", "/v1/pools", view_pools, true}, /* Edge-LB has secrets in documents */
	{"GET", "/v1/pool/vip", view_pool_vip, true},
	{"PUT", "/v1/pool", view_pool_put, true},
	{"DELETE", "/v1/pool", view_pool_delete, true},
	{"POST", "/v1/renew", view_renew, true},
	{"GET", "/v1/renewal", view_renewal, true},
};

void views_handle(
	void *userdata, const struct control_request *request, struct control_reply *reply)
{
	const char *allow = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(views); i++) {
		if (strcmp(request->path, views[i].path) != 0)
			continue;
		allow = views[i].method;
		if (strcmp(request->method, allow) != 0)
			continue;
		if (request->looking && views[i].socket_only) {
			reply->status = 403;
			reply->body =
				put_error("this works only on the control socket: use vipctl");
			return;
		}
		views[i].run(userdata, request, reply);
		return;
	}
	if (!allow)
		return; /* the control says 404 */
	reply->status = 405;
	reply->allow = strcmp(allow, "GET") == 0 ? "GET, HEAD" : allow;
	reply->body = put_error("method not allowed");
}
