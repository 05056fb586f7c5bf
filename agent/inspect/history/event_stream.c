/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/history/event_stream.h"

#include <stdio.h>

#include "agent/base/version.h"
#include "agent/inspect/put.h"

/* So many events are turned into lines at once. */
#define LINES_AT_ONCE 64

static void put_vip(json_object *o, const struct event *e)
{
	char buf[ENDPOINT_STRLEN];
	AUTO_FREE char *text = NULL;

	if (e->service.address.family == AF_UNSPEC)
		return;
	endpoint_format(&e->service.address, e->service.port, buf);
	text = e->name ? xasprintf("%s:%u", e->name, e->service.port) : xstrdup(buf);
	put_string(o, "vip", text);
	put_protocol(o, "protocol", e->service.protocol);
	put_address(o, "address", &e->service.address);
	put_int(o, "port", e->service.port);
}

static void put_backend(json_object *o, const struct event *e)
{
	char buf[ENDPOINT_STRLEN];

	if (e->backend.family == AF_UNSPEC)
		return;
	put_string(o, "backend", endpoint_format(&e->backend, e->backend_port, buf));
	put_string(o, "task", e->task);
	put_int(o, "weight_before", e->weight_before);
	put_int(o, "weight", e->weight);
}

static void put_step(json_object *o, const char *key, nsec_t at, nsec_t first)
{
	if (at)
		put_duration(o, key, at - first);
}

/* Adds the steps by which a node was found down, in seconds since the first. */
static void put_steps(json_object *o, const struct event *e)
{
	json_object *steps;
	nsec_t first = node_steps_first(&e->steps);

	if (e->kind != EVENT_NODE_OUT)
		return;
	steps = json_object_new_object();
	put_step(steps, "missed", e->steps.missed, first);
	put_step(steps, "probed", e->steps.probed, first);
	put_step(steps, "severed", e->steps.severed, first);
	put_step(steps, "known", e->steps.told, first);
	put_step(steps, "kernel", e->kernel, first);
	json_object_object_add(o, "steps", steps);
}

char *event_stream_line(const struct event *e)
{
	json_object *o = json_object_new_object(), *latency;

	put_int(o, "seq", e->seq);
	put_seconds_us(o, "time", e->wall_us);
	put_seconds_us(o, "monotonic", e->at / NSEC_PER_USEC);
	put_string(o, "kind", event_kind_text(e->kind));
	put_vip(o, e);
	put_backend(o, e);
	put_string(o, "cause", event_cause_text(e->cause));
	put_string(o, "detail", e->detail);
	put_string(o, "subject", e->subject);
	put_string(o, "text", e->text);
	put_steps(o, e);
	if (e->seen && e->kernel >= e->seen) {
		latency = json_object_new_object();
		put_duration(latency, "decided", e->decided > e->seen ? e->decided - e->seen : 0);
		put_duration(latency, "kernel", e->kernel - e->seen);
		if (e->port_us && e->wall_us > e->port_us)
			put_seconds(latency, "listener", (double)(e->wall_us - e->port_us) / 1e6);
		json_object_object_add(o, "latency", latency);
	}
	return put_to_text(o);
}

/* {"what": {"lost": n}} */
static char *lost_line(const char *what, uint64_t n)
{
	return xasprintf("{\"%s\":{\"lost\":%llu}}\n", what, (unsigned long long)n);
}

struct watcher {
	const struct events *events;
	const char *instance;
	uint64_t next; /* The number of the next event to show. */
	bool greeted, over, follow;
};

static char *greeting(struct watcher *r)
{
	json_object *o = json_object_new_object(), *hello = json_object_new_object();
	uint64_t first = events_first(r->events);
	AUTO_FREE char *text = NULL, *gap = NULL;

	put_string(hello, "version", version_text);
	put_string(hello, "instance", r->instance);
	put_int(hello, "first", first);
	put_int(hello, "next", events_next(r->events));
	json_object_object_add(o, "hello", hello);
	text = put_to_text(o);
	r->greeted = true;
	if (r->next < first) {
		gap = lost_line("gap", first - r->next);
		r->next = first;
	}
	return xasprintf("%s%s", text, str_or(gap, ""));
}

static char *some_lines(struct watcher *r)
{
	char *text = NULL;
	size_t n = 0;
	FILE *f = xopen_memstream(&text, &n);
	const struct event *e;

	for (int i = 0; i < LINES_AT_ONCE && (e = events_get(r->events, r->next)); i++) {
		AUTO_FREE char *line = event_stream_line(e);

		fputs(line, f);
		r->next++;
	}
	fclose(f);
	return text;
}

static char *watcher_next(void *userdata, bool *ret_end)
{
	struct watcher *r = userdata;
	const struct events *events = r->events;

	if (!r->greeted)
		return greeting(r);
	if (r->next < events_first(events) && !r->over) {
		r->over = true;
		return lost_line("lagged", events_first(events) - r->next);
	}
	if (!r->over && r->next < events_next(events))
		return some_lines(r);
	*ret_end = r->over || !r->follow;
	return NULL;
}

static void watcher_done(void *userdata)
{
	free(userdata);
}

void event_stream_open(const struct events *events, const char *instance,
	const struct control_request *request, struct control_reply *reply)
{
	const char *asked = control_argument(request, "instance");
	const char *follow = control_argument(request, "follow");
	uint64_t since, last, next = events_next(events), first = events_first(events);
	struct watcher *r;

	if (!control_number(request, "since", 0, &since) ||
		!control_number(request, "last", next, &last)) {
		reply->status = 400;
		reply->body = put_error("since and last are numbers");
		return;
	}
	if (asked && strcmp(asked, instance) != 0)
		since = 0;
	r = xcalloc(1, sizeof(*r));
	r->events = events;
	r->instance = instance;
	r->follow = follow && strcmp(follow, "0") != 0;
	r->next = control_argument(request, "since") ? (since < next ? since + 1 : next) : first;
	if (next - r->next > last && r->next < next)
		r->next = next - last;
	reply->type = "application/x-ndjson";
	reply->stream = (struct control_stream){watcher_next, watcher_done, r, r->follow};
}
