/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A run is all that happens to the kernel from one wanted state on until it settles. Its changes
 * are told one by one as they are acknowledged, up to RUN_TOLD; the others are summed up when it
 * settles. A VIP that comes is told then too, since it answers only when its route is there.
 *
 * A wanted state may replace another whose steps are not through. What is left of them is
 * then told as the older cause's, so that latencies are never shown better than they are.
 */
#include "agent/inspect/history/watch.h"

#include <errno.h>
#include <stdio.h>
#include <systemd/sd-id128.h>
#include <time.h>

#include "agent/base/log.h"
#include "agent/inspect/daemon.h"
#include "agent/inspect/history/event_stream.h"
#include "agent/inspect/history/journal.h"
#include "agent/inspect/history/node_watch.h"
#include "agent/inspect/standing/standing.h"
#include "agent/inspect/standing/why_input.h"
#include "agent/table/task_id.h"

/* Changes of one run that are told one by one: more than a person reads, and little enough that
 * telling them (a few microseconds each) does not hold up a table of 100,000. */
#define RUN_TOLD 1000
/* Refusals of one change that are logged one by one. */
#define REFUSALS_LOGGED 20
/* Changes of nodes that move no backend and are told one by one in a second; of more the number is. */
#define STATUS_TOLD 100
/* us; a change of a port that is older was not the cause: the backend was undrained, or this vipd has just started. */
#define PORT_NEWS 10000000

/* What holds for some VIPs until it ends: refused, in conflict, no backend listens. Sorted. */
struct lasting_item {
	struct service_key key;
	enum refusal refusal;
	const char *text;
};

struct lasting {
	size_t n;
	struct lasting_item *list;
};

struct watch {
	struct daemon *daemon;
	struct events *events;
	struct journal *journal; /* NULL: not kept */
	struct gone *gone;
	struct node_watch *nodes;
	char instance[SD_ID128_STRING_MAX]; /* of this process: numbers begin anew with each */
	/* the run */
	enum event_cause cause;
	nsec_t seen, decided;
	size_t n_told, n_more[_EVENT_KIND_N];
	size_t n_added;
	struct event *added; /* VIPs that came, until they are told; texts are owned */
	struct lasting refused, conflicts, silent;
	uint64_t n_rule_repairs;
	nsec_t status_second; /* in which n_status such changes came */
	size_t n_status;
};

const struct events *watch_events(const struct watch *w)
{
	return w->events;
}

const struct gone *watch_gone(const struct watch *w)
{
	return w->gone;
}

const char *watch_instance(const struct watch *w)
{
	return w->instance;
}

/* --- making events --------------------------------------------------------- */

void watch_tell(struct watch *w, struct event *e)
{
	e->at = now_ns();
	e->wall_us = wall_us();
	events_add(w->events, e);
	journal_wake(w->journal);
	control_wake(w->daemon->control);
	control_wake(w->daemon->http);
}

static void on_event(void *userdata, struct event *e)
{
	watch_tell(userdata, e);
}

static const struct vip *find_vip(const struct watch *w, const struct service_key *key)
{
	const struct vip_table *t = w->daemon->intake.table;

	return t ? vip_table_find(t, key) : NULL;
}

static const char *vip_name(const struct watch *w, const struct service_key *key)
{
	const struct vip *vip = find_vip(w, key);
	const struct gone_item *item;

	if (vip)
		return vip->name;
	item = gone_find(w->gone, key, &(struct ip_addr){0}, 0);
	return item ? item->name : NULL;
}

static const char *backend_task(const struct watch *w, const struct service_key *key,
	const struct ip_addr *address, uint16_t port)
{
	const struct vip *vip = find_vip(w, key);
	const struct vip_backend *b = vip ? vip_find_backend(vip, address, port) : NULL;
	const struct gone_item *item;

	if (b)
		return b->task;
	item = gone_find(w->gone, key, address, port);
	return item ? item->task : NULL;
}

static void tell_vip(
	struct watch *w, enum event_kind kind, const struct service_key *key, const char *detail)
{
	struct event e = {
		.kind = kind,
		.cause = w->cause,
		.seen = w->seen,
		.decided = w->decided,
		.service = *key,
		.name = (char *)vip_name(w, key),
		.detail = (char *)detail,
	};

	watch_tell(w, &e);
}

/* --- what lasts ------------------------------------------------------------ */

static int cmp_lasting(const void *pa, const void *pb)
{
	const struct lasting_item *a = pa, *b = pb;
	int c = service_key_cmp(&a->key, &b->key);

	return c ? c : (a->refusal > b->refusal) - (a->refusal < b->refusal);
}

/* Whose label it is, and what for: the owner of the address, the operator and that person have to talk. */
static void log_refusal(const struct watch *w, const struct lasting_item *item)
{
	const struct vip *vip = find_vip(w, &item->key);
	const struct vip_backend *b = vip && vip->n_backends ? &vip->backends[0] : NULL;
	char key[SERVICE_KEY_STRLEN];

	for (size_t i = 0; vip && i < vip->n_backends; i++)
		if (vip->backends[i].refused == item->refusal)
			b = &vip->backends[i];
	if (b && task_id_is_service(b->task)) {
		log_warning("table: refused: %s, for service %s: %s",
			service_key_format(&item->key, key), b->task, item->text);
		return;
	}
	log_warning("table: refused: %s, for task %s of framework %s (%s): %s",
		service_key_format(&item->key, key), b ? b->task : "?", b ? b->framework : "?",
		b ? b->framework_id : "?", item->text);
}

static void tell_lasting(
	struct watch *w, enum event_kind kind, const struct service_key *key, const char *text)
{
	if (w->n_told >= RUN_TOLD) {
		w->n_more[kind]++;
		return;
	}
	w->n_told++;
	tell_vip(w, kind, key, text);
}

/* Tells what began and what ended, and keeps `fresh` (sorted here, duplicates welcome). */
static void change_lasting(struct watch *w, struct lasting *s, struct lasting fresh,
	enum event_kind begins, enum event_kind ends)
{
	size_t i = 0, k = 0, n_logged = 0;

	if (fresh.n)
		qsort(fresh.list, fresh.n, sizeof(*fresh.list), cmp_lasting);
	while (i < s->n || k < fresh.n) {
		int c = i == s->n      ? 1
			: k == fresh.n ? -1
				       : cmp_lasting(&s->list[i], &fresh.list[k]);

		if (k > 0 && c >= 0 && cmp_lasting(&fresh.list[k], &fresh.list[k - 1]) == 0) {
			k++;
			continue;
		}
		if (c < 0)
			tell_lasting(w, ends, &s->list[i].key, s->list[i].text);
		else if (c > 0)
			tell_lasting(w, begins, &fresh.list[k].key, fresh.list[k].text);
		if (c > 0 && begins == EVENT_REFUSED && n_logged++ < REFUSALS_LOGGED)
			log_refusal(w, &fresh.list[k]);
		i += c <= 0;
		k += c >= 0;
	}
	if (n_logged > REFUSALS_LOGGED)
		log_warning("table: refused: %zu more; vipctl vips shows them",
			n_logged - REFUSALS_LOGGED);
	free(s->list);
	*s = fresh;
}

static void change_refused(struct watch *w)
{
	const struct desired *d = w->daemon->forwarding.desired;
	struct lasting fresh = {.list = xcalloc(d->n_refused, sizeof(*fresh.list))};
	const char *(*text)(enum refusal r) =
		w->daemon->config->source_kind == SOURCE_NONE ? refusal_plain_text : refusal_text;

	for (size_t i = 0; i < d->n_refused; i++)
		fresh.list[fresh.n++] = (struct lasting_item){d->refused[i].vip->key,
			d->refused[i].reason, text(d->refused[i].reason)};
	change_lasting(w, &w->refused, fresh, EVENT_REFUSED, EVENT_REFUSAL_OVER);
}

static void change_silent(struct watch *w)
{
	const struct desired *d = w->daemon->forwarding.desired;
	struct lasting fresh = {
		.n = d->n_silent, .list = xcalloc(d->n_silent, sizeof(*fresh.list))};

	for (size_t i = 0; i < d->n_silent; i++)
		fresh.list[i] = (struct lasting_item){
			d->silent[i], REFUSAL_NONE, "none of its backends takes connections"};
	change_lasting(w, &w->silent, fresh, EVENT_SILENT, EVENT_SILENCE_OVER);
}

static void change_conflicts(struct watch *w)
{
	size_t n;
	const struct service_key *keys = reconcile_conflicts(w->daemon->forwarding.reconcile, &n);
	struct lasting fresh = {.list = xcalloc(n, sizeof(*fresh.list))};

	for (size_t i = 0; i < n; i++)
		fresh.list[fresh.n++] = (struct lasting_item){keys[i], REFUSAL_NONE,
			"another program has an IPVS service with this address and port"};
	change_lasting(w, &w->conflicts, fresh, EVENT_CONFLICT, EVENT_CONFLICT_OVER);
}

/* --- a run ----------------------------------------------------------------- */

void watch_table(struct watch *w, const struct table_change *change, nsec_t now)
{
	gone_note(w->gone, change->before, change->table, change->diff, now);
}

/* Drains that begin with a destination that has weight 0 already need no step. */
static void tell_silent_drains(struct watch *w, nsec_t now)
{
	const struct daemon *d = w->daemon;

	for (size_t i = 0; i < drains_count(d->forwarding.drains); i++) {
		const struct drain *drain = drains_get(d->forwarding.drains, i);
		const struct drain_key *key = &drain->key;
		const struct service *svc =
			kernel_state_find(reconcile_have(d->forwarding.reconcile), &key->service);
		const struct destination *dest =
			svc ? service_find_destination(svc, &key->address, key->port) : NULL;
		struct event e = {
			.kind = EVENT_DRAIN_BEGUN,
			.cause = w->cause,
			.seen = w->seen,
			.decided = w->decided,
			.kernel = w->decided,
			.service = key->service,
			.backend = key->address,
			.backend_port = key->port,
		};

		if (drain->since != now || !dest || dest->weight != 0 || w->n_told++ >= RUN_TOLD)
			continue;
		e.name = (char *)vip_name(w, &key->service);
		e.task = (char *)backend_task(w, &key->service, &key->address, key->port);
		watch_tell(w, &e);
	}
}

void watch_desired(struct watch *w, enum event_cause cause, nsec_t seen, nsec_t now)
{
	const struct reconcile_stats *s = reconcile_stats(w->daemon->forwarding.reconcile);

	if (!s->busy) {
		w->n_told = 0;
		w->cause = cause;
		w->seen = seen;
	} else if (cause == CAUSE_DOCUMENT) {
		w->cause = cause; /* and seen when the older cause was */
	}
	w->decided = now;
	node_watch_healths(w->nodes, cluster_liveness(w->daemon->cluster), w->cause,
		(struct event_sink){on_event, w});
	change_refused(w);
	change_silent(w);
	if (w->daemon->forwarding.desired->drains_changed)
		tell_silent_drains(w, now);
}

/* The event that an acknowledged step of a change is; _EVENT_KIND_N: none. */
static enum event_kind kind_of(const struct watch *w, const struct step *step, bool drains)
{
	switch (step->kind) {
	case STEP_SERVICE_ADD:
		return EVENT_VIP_ADDED;
	case STEP_SERVICE_DEL:
		return EVENT_VIP_REMOVED;
	case STEP_DESTINATION_ADD:
		return EVENT_BACKEND_ADDED;
	case STEP_DESTINATION_EDIT:
		return drains && step->destination.weight == 0 ? EVENT_DRAIN_BEGUN : EVENT_WEIGHT;
	case STEP_DESTINATION_DEL:
		return drains ? EVENT_DRAIN_OVER : EVENT_BACKEND_REMOVED;
	case STEP_LINK_ADD:
	case STEP_SETS_ADD:
	case STEP_ROUTE_ADD:
	case STEP_ROUTE_DEL:
	case STEP_PORT_ADD:
	case STEP_PORT_DEL:
	case STEP_ADDRESS_ADD:
	case STEP_ADDRESS_DEL:
	case STEP_SERVICE_EDIT:
		break;
	}
	return _EVENT_KIND_N;
}

static bool about_destination(const struct step *step)
{
	return step->kind == STEP_DESTINATION_ADD || step->kind == STEP_DESTINATION_EDIT ||
	       step->kind == STEP_DESTINATION_DEL;
}

static bool about_service(const struct step *step)
{
	return about_destination(step) || step->kind == STEP_SERVICE_ADD ||
	       step->kind == STEP_SERVICE_EDIT || step->kind == STEP_SERVICE_DEL ||
	       step->kind == STEP_PORT_ADD || step->kind == STEP_PORT_DEL;
}

/* What the step is about. */
static void set_object(struct watch *w, struct event *e, const struct step *step)
{
	if (!about_service(step))
		return;
	e->service = step->key;
	e->name = (char *)vip_name(w, &step->key);
	if (!about_destination(step))
		return;
	e->backend = step->destination.address;
	e->backend_port = step->destination.port;
	e->task = (char *)backend_task(w, &e->service, &e->backend, e->backend_port);
}

static const struct drain *drain_of(const struct watch *w, const struct step *step)
{
	struct drain_key key;

	if (!about_destination(step))
		return NULL;
	key = (struct drain_key){step->key, step->destination.address, step->destination.port};
	return drains_find(w->daemon->forwarding.drains, &key);
}

/* The weight of the step's destination until now; 0 also if it was not there. */
static uint32_t weight_before(const struct watch *w, const struct step *step)
{
	const struct destination *d = &step->destination;
	const struct service *svc =
		kernel_state_find(reconcile_have(w->daemon->forwarding.reconcile), &step->key);
	const struct destination *before =
		svc ? service_find_destination(svc, &d->address, d->port) : NULL;

	return before ? before->weight : 0;
}

/* A step of a slow start, of which there are many: the backend gets new connections before and after. */
static bool is_ramping(const struct watch *w, const struct step *step)
{
	return step->kind == STEP_DESTINATION_EDIT && step->destination.weight > 0 &&
	       weight_before(w, step) > 0;
}

static void set_weights(const struct watch *w, struct event *e, const struct step *step)
{
	e->weight_before = weight_before(w, step);
	e->weight = step->kind == STEP_DESTINATION_DEL ? 0 : step->destination.weight;
}

/* Why a backend that listens gets no connections; NULL: it does not fail. */
static const char *failure_of(
	const struct watch *w, const struct vip *vip, const struct vip_backend *b)
{
	const struct why_input in = view_node(w->daemon, NULL);
	AUTO_STANDING struct standing *s = NULL;

	if (!readiness_may_fail(in.readiness, vip, b))
		return NULL;
	s = standing_new(&in, vip);
	return standing_backend_words(s, (size_t)(b - vip->backends)).problem;
}

/* How its port is now, and since when: why a backend gets new connections, or gets none. Returns the
 * sentence, valid until the next call; NULL: that was not the cause. */
static const char *set_port(const struct watch *w, struct event *e)
{
	const struct vip *vip = find_vip(w, &e->service);
	const struct vip_backend *b =
		vip ? vip_find_backend(vip, &e->backend, e->backend_port) : NULL;
	static char text[32 + DRAINED_BY_MAX];
	const struct drained *drained;
	struct backend_readiness r;
	const char *failure, *sick = e->weight ? NULL : "its health check fails";

	if (e->cause != CAUSE_LISTENER || !b)
		return b && b->weight_reason == WEIGHT_UNHEALTHY ? sick : NULL;
	failure = e->weight ? NULL : failure_of(w, vip, b);
	if (failure)
		return failure;
	r = readiness_get(checker_readiness(w->daemon->checker), vip, b);
	if (sick && r.agent == AGENT_FAILS && r.state == PORT_LISTENING)
		return sick;
	drained = readiness_drained(checker_readiness(w->daemon->checker), b);
	e->port_us = wall_age_us(r.since) < PORT_NEWS ? r.since : 0;
	if (r.state != PORT_DRAINED || !drained)
		return port_state_text(r.state);
	snprintf(text, sizeof(text), "drained by %s", drained->by);
	return text;
}

/* A VIP that came is told when it answers. */
static void keep_added(struct watch *w, const struct event *e)
{
	w->added = xrealloc(w->added, w->n_added + 1, sizeof(*w->added));
	w->added[w->n_added] = *e;
	w->added[w->n_added++].name = e->name ? xstrdup(e->name) : NULL;
}

static void tell_change(struct watch *w, const struct step *step)
{
	const struct drain *drain = drain_of(w, step);
	struct event e = {
		.kind = kind_of(w, step, drain != NULL),
		.cause = w->cause,
		.seen = w->seen,
		.decided = w->decided,
	};
	AUTO_FREE char *detail = NULL;

	if (e.kind == _EVENT_KIND_N || is_ramping(w, step))
		return;
	if (w->n_told >= RUN_TOLD) {
		w->n_more[e.kind]++;
		return;
	}
	w->n_told++;
	e.kernel = now_ns();
	set_object(w, &e, step);
	if (about_destination(step))
		set_weights(w, &e, step);
	if (about_destination(step))
		e.detail = (char *)set_port(w, &e);
	if (e.kind == EVENT_DRAIN_OVER)
		e.detail = detail =
			xasprintf("after %.1f s: %s", (double)(e.kernel - drain->since) / 1e9,
				e.kernel >= drain->deadline ? "its time has passed"
							    : "its connections have ended");
	if (e.kind == EVENT_VIP_ADDED)
		keep_added(w, &e);
	else
		watch_tell(w, &e);
}

/* A repair, or a step that failed. */
static void tell_step(struct watch *w, const struct step *step, int error, bool repair)
{
	struct event e = {
		.kind = error ? EVENT_STEP_FAILED : EVENT_REPAIRED,
		.cause = repair ? CAUSE_AUDIT : w->cause,
		.seen = repair ? reconcile_stats(w->daemon->forwarding.reconcile)->last_audit
			       : w->seen,
	};
	char text[STEP_STRLEN];
	AUTO_FREE char *detail = NULL;

	if (w->n_told >= RUN_TOLD) {
		w->n_more[e.kind]++;
		return;
	}
	w->n_told++;
	e.kernel = now_ns();
	e.decided = repair ? e.seen : w->decided;
	step_format(step, text);
	detail = error ? xasprintf("%s: %s", text, strerror(-error)) : xstrdup(text);
	e.detail = detail;
	if (!error && w->n_told == 1) {
		e.subject = (char *)"this node";
		e.text = (char *)"vipd has repaired what was missing or changed in the kernel";
	}
	set_object(w, &e, step);
	watch_tell(w, &e);
}

void watch_step(struct watch *w, const struct step *step, int error, bool repair)
{
	if (error || repair)
		tell_step(w, step, error, repair);
	else
		tell_change(w, step);
}

static void tell_added(struct watch *w, nsec_t now)
{
	for (size_t i = 0; i < w->n_added; i++) {
		w->added[i].kernel = now;
		watch_tell(w, &w->added[i]);
		free(w->added[i].name);
	}
	w->n_added = 0;
}

static void tell_more(struct watch *w, nsec_t now)
{
	struct event e = {
		.kind = EVENT_MORE,
		.cause = w->cause,
		.seen = w->seen,
		.decided = w->decided,
		.kernel = now,
	};
	AUTO_FREE char *detail = NULL;
	size_t n = 0;
	FILE *f = xopen_memstream(&detail, &n);

	n = 0;
	for (size_t i = 0; f && i < _EVENT_KIND_N; i++)
		if (w->n_more[i])
			fprintf(f, "%s%zu %s", n++ ? ", " : "and ", w->n_more[i],
				event_kind_text((enum event_kind)i));
	memset(w->n_more, 0, sizeof(w->n_more));
	if (!f)
		abort(); /* out of memory */
	fclose(f);
	e.detail = detail;
	if (*detail)
		watch_tell(w, &e);
}

void watch_settled(struct watch *w)
{
	nsec_t now = now_ns();

	tell_added(w, now);
	node_watch_settled(w->nodes, cluster_liveness(w->daemon->cluster), w->decided, now,
		(struct event_sink){on_event, w});
	tell_more(w, now);
	w->n_told = 0;
	change_conflicts(w);
}

/* --- what moves no backend ------------------------------------------------- */

static void tell_status(void *userdata, struct event *e)
{
	struct watch *w = userdata;
	nsec_t now = now_ns();

	if (now / NSEC_PER_SEC != w->status_second) {
		if (w->n_status > STATUS_TOLD)
			tell_more(w, now);
		w->status_second = now / NSEC_PER_SEC;
		w->n_status = 0;
	}
	if (w->n_status++ < STATUS_TOLD)
		watch_tell(w, e);
	else
		w->n_more[e->kind]++;
}

void watch_status(
	struct watch *w, const struct overlay_node *node, enum gossip_status before, nsec_t since)
{
	node_watch_status(w->nodes, cluster_liveness(w->daemon->cluster), node, before, since,
		(struct event_sink){tell_status, w});
}

void watch_self(struct watch *w, enum gossip_self self, const char *text)
{
	struct event e = {
		.kind = self == GOSSIP_SELF_WELL ? EVENT_SELF_WELL : EVENT_SELF_DOUBT,
		.cause = CAUSE_NODE,
		.detail = (char *)text,
	};

	watch_tell(w, &e);
}

void watch_forgotten(struct watch *w, const char *text)
{
	struct event e = {
		.kind = EVENT_NODE_FORGOTTEN, .cause = CAUSE_OPERATOR, .detail = (char *)text};

	e.subject = (char *)"members";
	e.text = e.detail;
	tell_status(w, &e);
}

/* --- beside the way -------------------------------------------------------- */

void watch_source(struct watch *w, const char *error)
{
	struct event e = {
		.kind = error ? EVENT_SOURCE_FAILED : EVENT_SOURCE_OK,
		.detail = (char *)(error ? error : feed_stats(w->daemon->intake.mesos.feed)->url),
	};

	watch_tell(w, &e);
}

void watch_rules(struct watch *w, uint64_t n_repairs)
{
	struct event e = {
		.kind = EVENT_REPAIRED,
		.cause = CAUSE_AUDIT,
		.detail = (char *)"firewall rules",
	};

	if (n_repairs > w->n_rule_repairs)
		watch_tell(w, &e);
	w->n_rule_repairs = n_repairs;
}

void watch_flushed(struct watch *w)
{
	struct event e = {
		.kind = EVENT_FLUSHED,
		.cause = CAUSE_OPERATOR,
		.detail = (char *)"vipctl flush removed everything that vipd made",
	};

	watch_tell(w, &e);
}

/* --- showing them ---------------------------------------------------------- */

void watch_view_timeline(struct watch *w, const char *filter, struct control_reply *reply)
{
	reply->type = "application/x-ndjson";
	reply->body = journal_timeline(w->journal, filter);
}

void watch_view_history(struct watch *w, struct control_reply *reply)
{
	reply->type = "application/x-ndjson";
	reply->stream = journal_stream(w->journal);
}

/* --- life ------------------------------------------------------------------ */

void watch_keep(struct watch *w, sd_event *loop, const char *path)
{
	w->journal = journal_new(loop, path, w->events, event_stream_line);
}

struct watch *watch_new(struct daemon *d)
{
	struct watch *w = xcalloc(1, sizeof(*w));
	sd_id128_t id = SD_ID128_NULL;

	(void)sd_id128_randomize(&id);
	sd_id128_to_string(id, w->instance);
	w->daemon = d;
	w->events = events_new(EVENTS_KEPT);
	w->gone = gone_new();
	w->nodes = node_watch_new();
	return w;
}

struct watch *watch_free(struct watch *w)
{
	if (!w)
		return NULL;
	journal_free(w->journal);
	events_free(w->events);
	gone_free(w->gone);
	node_watch_free(w->nodes);
	for (size_t i = 0; i < w->n_added; i++)
		free(w->added[i].name);
	free(w->added);
	free(w->refused.list);
	free(w->conflicts.list);
	free(w->silent.list);
	free(w);
	return NULL;
}
