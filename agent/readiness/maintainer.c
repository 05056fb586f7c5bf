/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/maintainer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/state_file.h"
#include "agent/readiness/drains/takeover.h"

/* A document takes milliseconds to another node, and back; seconds if links fail meanwhile. */
#define ANSWER_TIME (5 * NSEC_PER_SEC)
/* A vipd that hung gets a request and its withdrawal together. So it looks this much later whether the request still stands, and
 * does nothing that somebody has given up waiting for. */
#define SETTLE_TIME (20 * NSEC_PER_MSEC)
/* The end of a drain is looked for at least so often: the wall clock may be set. */
#define LOOK_EVERY (60 * NSEC_PER_SEC)
/* Between two looks whether the file is written: while a command may wait for it, and later. */
#define LOOK_AT_DISK (5 * NSEC_PER_MSEC)
#define LOOK_AT_BAD_DISK NSEC_PER_SEC
/* Characters of the reason that other nodes are told: it fits into a document beside DRAINED_MAX drains. */
#define UNSAVED_MAX 300
/* Who has ordered the drain of a goodbye. Operators are named USER@HOST. */
#define BY_SHUTDOWN "shutdown"
/* `vipctl withdraw` drains a service, removes it, and lets its program stop. Other nodes may take longer to remove the backend
 * than to end its drain, so that drain lingers for this many microseconds. */
#define BY_WITHDRAW "withdraw"
#define LINGER_US 1000000

/* A request to another node that has not been fulfilled yet. */
struct pending {
	struct pending *next;
	uint64_t node, incarnation;
	struct maintainer_request request;
	bool fulfilled; /* but not on that node's disk yet */
	maintainer_done_t done;
	void *userdata;
	nsec_t deadline;
};

struct maintainer {
	struct cluster *cluster;
	struct facts *facts;
	const struct node *node;
	struct checker *checker;
	char *path;
	struct state_file *file;
	char *unsaved; /* NULL: the file is written; "": it is under way; or why it is not */
	nsec_t saved_at;
	sd_event_source *disk_timer;
	struct maintenance *maintenance;
	struct pending *pending;
	size_t n_asking;
	uint64_t *asking; /* nodes whose requests have changed */
	nsec_t asked_at;  /* when the first of them did */
	sd_event_source *timer;
	struct takeover *takeover;
};

const struct maintenance *maintainer_maintenance(const struct maintainer *m)
{
	return m->maintenance;
}

struct state_file *maintainer_file(const struct maintainer *m)
{
	return m->file;
}

static void arm(struct maintainer *m)
{
	uint64_t end = maintenance_deadline(m->maintenance), wall = wall_us();
	nsec_t now = now_ns(), when = UINT64_MAX;

	if (end != UINT64_MAX) {
		nsec_t wait = end > wall ? (end - wall) * NSEC_PER_USEC : 0;

		when = now + (wait < LOOK_EVERY ? wait : LOOK_EVERY);
	}
	for (const struct pending *p = m->pending; p; p = p->next)
		when = p->deadline < when ? p->deadline : when;
	if (m->n_asking && m->asked_at + SETTLE_TIME < when)
		when = m->asked_at + SETTLE_TIME;
	timer_at(m->timer, when);
}

static void changed(struct maintainer *m)
{
	arm(m);
	checker_set_maintenance(m->checker, m->maintenance);
}

/* --- this node's own ------------------------------------------------------- */

static const struct state_format file_format = {
	.loss = "after a restart of vipd, what is drained on this node is as it was before"};

static void tell_others(const struct maintainer *m)
{
	struct drained_list own = maintenance_get(m->maintenance, MAINTENANCE_SELF);
	AUTO_FREE char *list = drained_list_format(&own);
	AUTO_FREE char *text = m->unsaved ? xasprintf("%s" MAINTAINER_UNSAVED " %.*s\n", list,
						    UNSAVED_MAX, m->unsaved)
					  : xstrdup(list);
	int r = facts_set(m->facts, MAINTAINER_DOCUMENT, (const uint8_t *)text, strlen(text));

	if (r < 0)
		log_warning("cannot tell other nodes what is drained here: %s", facts_error_text(r));
}

static void save(struct maintainer *m)
{
	struct drained_list own = maintenance_get(m->maintenance, MAINTENANCE_SELF);
	struct drained_list lasting = {.list = xcalloc(own.n + 1, sizeof(*own.list))};

	for (size_t i = 0; i < own.n; i++)
		if (strcmp(own.list[i].by, BY_SHUTDOWN) != 0)
			lasting.list[lasting.n++] = own.list[i];
	state_file_save(m->file, drained_list_format(&lasting));
	drained_list_done(&lasting);
	free(m->unsaved);
	m->unsaved = xstrdup("");
	m->saved_at = now_ns();
	timer_at(m->disk_timer, m->saved_at + LOOK_AT_DISK);
}

static int on_disk_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct maintainer *m = userdata;
	AUTO_FREE char *before = STEAL(m->unsaved);

	if (!state_file_is_saved(m->file, &m->unsaved) && !m->unsaved)
		m->unsaved = now_ns() < m->saved_at + STATE_WAIT
				     ? xstrdup("")
				     : xasprintf("%s: " STATE_SLOW, m->path);
	if (m->unsaved)
		timer_at(s, now_ns() + (*m->unsaved ? LOOK_AT_BAD_DISK : LOOK_AT_DISK));
	if (!m->unsaved || strcmp(before, m->unsaved) != 0)
		tell_others(m);
	return 0;
}

/* The lines of a damaged file that can be read still count: to lose a drain does more harm than to keep one. */
static void load(struct maintainer *m)
{
	AUTO_CONTENT struct state_content c = {0};
	struct drained_list list;
	size_t n_lines = 0;
	bool whole;

	if (!state_file_read(m->file, &c))
		return;
	whole = c.bytes[c.n - 1] == '\n';
	for (size_t i = 0; i < c.n; i++) {
		whole &= c.bytes[i] != '\0';
		if (c.bytes[i] == '\0') /* a block that was never written */
			c.bytes[i] = '\n';
		n_lines += c.bytes[i] == '\n' && i > 0 && c.bytes[i - 1] != '\n';
	}
	list = drained_list_parse((const uint8_t *)c.bytes, c.n);
	whole &= list.n == n_lines;
	maintenance_set(m->maintenance, MAINTENANCE_SELF, list);
	if (whole)
		return;
	state_file_set_aside_later(m->file);
	save(m);
}

/* Takes the list over. */
static void set_own(struct maintainer *m, struct drained_list list)
{
	maintenance_set(m->maintenance, MAINTENANCE_SELF, list);
	save(m);
	tell_others(m);
	changed(m);
}

static void log_change(const struct drained *what, bool undo)
{
	char buf[ENDPOINT_STRLEN] = "this node";

	if (what->address.family)
		endpoint_format(&what->address, what->port, buf);
	if (undo)
		log_notice("%s is undrained by %s", buf, what->by);
	else
		log_notice("%s is drained by %s: no new connections%s%s", buf, what->by,
			what->until ? " for a limited time" : "",
			what->cut ? "; open ones will be cut (--cut-after)" : "");
}

/* Also under another of this node's addresses. */
static void withdraw_own_orders(struct maintainer *m, struct drained what)
{
	what.proxy.agent = *node_main_address(m->node);
	what.proxy.node = cluster_id(m->cluster);
	pending_drains_withdraw(m->facts, &what);
}

/* On this node. 0, or -ENOSPC if there are too many drains. */
static int apply(struct maintainer *m, const struct drained *what, bool undo)
{
	struct drained_list old, list = {0};

	if (!drained_is_by_proxy(what))
		withdraw_own_orders(m, *what);
	if (undo && !what->address.family)
		cluster_set_leaving(m->cluster, false);
	old = maintenance_get(m->maintenance, MAINTENANCE_SELF);
	if (undo && !drained_list_find(old, what))
		return 0;
	if (!undo && !drained_list_has_room(old, what))
		return -ENOSPC;
	list.list = xcalloc(old.n + 1, sizeof(*list.list));
	for (size_t i = 0; i < old.n; i++)
		if (!drained_is_same(&old.list[i], what))
			list.list[list.n++] = old.list[i];
	if (!undo) {
		/* The whole node comes first, because a reader may stop after DRAINED_MAX lines. */
		struct drained *at = what->address.family ? &list.list[list.n] : list.list;

		memmove(at + 1, at, (size_t)(list.list + list.n++ - at) * sizeof(*at));
		*at = *what;
		at->proxy.agent.family = AF_UNSPEC;
		at->seen = true; /* by whoever asked */
	}
	set_own(m, list);
	log_change(what, undo);
	return 0;
}

void maintainer_say_goodbye(struct maintainer *m)
{
	const struct drained all = {.since = wall_us(), .by = BY_SHUTDOWN};

	cluster_set_leaving(m->cluster, true);
	if (!drained_list_find(maintenance_get(m->maintenance, MAINTENANCE_SELF), &all))
		(void)apply(m, &all, false);
}

static void see(void *userdata, uint8_t protocol, const struct vip_backend *b)
{
	struct drained_list *present = userdata;
	uint32_t task = listener_task(b->task);

	for (size_t i = 0; i < present->n; i++) {
		struct drained *d = &present->list[i];

		if (d->port != b->port || !ip_addr_equal(&d->address, &b->address))
			continue;
		d->seen |= d->task == task;
		d->lasting |= !d->until && options_or_none(b->options)->primary &&
			      (d->all_services || d->task == task);
	}
}

/* The drain of a backend that has been in the table and is not any more. */
static bool is_over(const struct drained *before, const struct drained *now)
{
	return before->address.family && !before->lasting && before->seen && !now->seen;
}

/* Returns whether the drain stays. One that lingers ends at once if its service is offered again. */
static bool stays(const struct drained *before, struct drained *now)
{
	if (!is_over(before, now))
		return !(now->lingers && now->seen);
	now->lingers = true;
	now->until = wall_us() + LINGER_US;
	return strcmp(now->by, BY_WITHDRAW) == 0;
}

void maintainer_table_changed(struct maintainer *m)
{
	struct drained_list old = maintenance_get(m->maintenance, MAINTENANCE_SELF), list = old;
	bool news = false;
	size_t n = 0;

	if (old.n == 0)
		return;
	list.list = xcalloc(old.n, sizeof(*list.list));
	memcpy(list.list, old.list, old.n * sizeof(*list.list));
	for (size_t i = 0; i < list.n; i++)
		list.list[i].seen = false;
	for (size_t i = 0; i < m->node->n_own; i++)
		readiness_each_backend(checker_readiness(m->checker), &m->node->own[i], see, &list);
	for (size_t i = 0; i < old.n; i++) {
		news |= list.list[i].lasting != old.list[i].lasting ||
			is_over(&old.list[i], &list.list[i]);
		if (stays(&old.list[i], &list.list[i]))
			list.list[n++] = list.list[i];
	}
	list.n = n;
	if (n < old.n || news)
		set_own(m, list);
	else
		maintenance_set(m->maintenance, MAINTENANCE_SELF, list);
}

/* --- drains that others keep for a node ------------------------------------- */

static int apply_order(void *userdata, const struct drained *what, bool undo)
{
	return apply(userdata, what, undo);
}

static bool is_saved(void *userdata)
{
	return !((struct maintainer *)userdata)->unsaved;
}

static void read_orders(struct maintainer *m)
{
	maintenance_set(m->maintenance, MAINTENANCE_ORDERS, pending_drains_list(m->facts, wall_us()));
	takeover_look(m->takeover, now_ns() + SETTLE_TIME);
	changed(m);
}

static struct drained order_of(const struct maintainer_request *request, uint64_t node)
{
	struct drained order = request->what;

	order.proxy.agent = request->agent;
	order.proxy.node = node;
	return order;
}

/* For a node that does not answer; 0: none has the address. NULL, or an error; caller frees. */
static char *act_for(struct maintainer *m, const struct maintainer_request *request, uint64_t node)
{
	const struct drained order = order_of(request, node);
	char buf[IP_ADDR_STRLEN];
	int r;

	ip_addr_format(&request->agent, buf);
	if (request->undo && node &&
		drained_list_find(maintenance_get(m->maintenance, node), &order))
		return xasprintf("vipd on %s does not answer, and that node keeps this drain; run "
				 "the command again when it is up",
			buf);
	if (request->undo)
		return NULL;
	r = pending_drains_give(m->facts, &order);
	if (r < 0)
		return xasprintf(
			"vipd on %s does not answer, and the other nodes cannot be told: %s", buf,
			facts_error_text(r));
	log_notice(
		"vipd on %s does not answer; the other nodes keep the drain by %s", buf, order.by);
	return NULL;
}

/* --- requests to other nodes ----------------------------------------------- */

static void tell_requests(const struct maintainer *m)
{
	AUTO_FREE char *text = xstrdup("");
	int r;

	for (const struct pending *p = m->pending; p; p = p->next) {
		AUTO_FREE char *line = NULL, *before = NULL;

		if (p->fulfilled)
			continue;
		line = drained_format(&p->request.what);
		before = text;
		text = xasprintf("%s%016" PRIx64 " %" PRIu64 " %s %s", before, p->node,
			p->incarnation, p->request.undo ? "undrain" : "drain", line);
	}
	r = facts_set(m->facts, MAINTAINER_REQUESTS, (const uint8_t *)text, strlen(text));
	if (r < 0)
		log_warning("cannot pass on a request to drain or undrain: %s", facts_error_text(r));
}

static void finish(struct maintainer *m, struct pending **at, const char *error,
	const char *unsaved)
{
	struct pending *p = *at;

	*at = p->next;
	tell_requests(m);
	p->done(p->userdata, error, unsaved);
	free(p);
}

/* Whether the node's own document shows it. */
static bool is_fulfilled(const struct maintainer *m, const struct pending *p)
{
	const struct drained *what = &p->request.what;
	const struct drained *shown =
		drained_list_find(maintenance_get(m->maintenance, p->node), what);

	return p->request.undo ? !shown : shown && shown->since == what->since;
}

/* What a node says of its disk, as in struct maintainer. Caller frees. */
static char *unsaved_of(const struct maintainer *m, uint64_t node)
{
	static const char mark[] = "\n" MAINTAINER_UNSAVED " ";
	size_t n;
	const uint8_t *bytes = facts_get(m->facts, node, MAINTAINER_DOCUMENT, &n);
	AUTO_FREE char *text = xasprintf("\n%.*s", (int)n, bytes ? (const char *)bytes : "");
	const char *line = strstr(text, mark);

	return line ? xstrndup(line + strlen(mark), strcspn(line + strlen(mark), "\n")) : NULL;
}

static void finish_fulfilled(struct maintainer *m)
{
	struct pending **at = &m->pending;

	while (*at) {
		struct pending *p = *at;
		bool is_news = !p->fulfilled && is_fulfilled(m, p);
		AUTO_FREE char *unsaved = unsaved_of(m, p->node);

		p->fulfilled |= is_news;
		if (p->fulfilled && (!unsaved || *unsaved)) {
			finish(m, at, NULL, unsaved);
			continue;
		}
		if (is_news)
			tell_requests(m);
		at = &p->next;
	}
}

static void finish_late(struct maintainer *m, nsec_t now)
{
	struct pending **at = &m->pending;

	while (*at) {
		AUTO_FREE char *error = NULL;

		if ((*at)->deadline > now) {
			at = &(*at)->next;
			continue;
		}
		if (!(*at)->fulfilled)
			error = act_for(m, &(*at)->request, (*at)->node);
		finish(m, at, error, (*at)->fulfilled ? "its vipd does not answer any more" : NULL);
	}
}

/* Does what another node asks of this start of this node's vipd. */
static void take_requests_of(struct maintainer *m, uint64_t asking)
{
	size_t n;
	const uint8_t *bytes = facts_get(m->facts, asking, MAINTAINER_REQUESTS, &n);
	AUTO_FREE char *text = xstrndup(bytes ? (const char *)bytes : "", n);
	char *save = NULL;

	for (char *line = strtok_r(text, "\n", &save); line; line = strtok_r(NULL, "\n", &save)) {
		uint64_t node, incarnation;
		struct drained what;
		char verb[8];
		int at = 0;

		if (sscanf(line, "%" SCNx64 " %" SCNu64 " %7s %n", &node, &incarnation, verb, &at) <
				3 ||
			node != cluster_id(m->cluster) ||
			incarnation != cluster_incarnation(m->cluster) ||
			!drained_parse(line + at, &what))
			continue;
		if (strcmp(verb, "drain") == 0 || strcmp(verb, "undrain") == 0)
			(void)apply(m, &what, *verb == 'u');
	}
}

static void take_requests(struct maintainer *m, nsec_t now)
{
	if (m->asked_at + SETTLE_TIME > now)
		return;
	for (size_t i = 0; i < m->n_asking; i++)
		take_requests_of(m, m->asking[i]);
	m->n_asking = 0;
}

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct maintainer *m = userdata;
	size_t n;
	const uint8_t *bytes = facts_get(m->facts, node, key, &n);

	if (node == DOCUMENT_OF_CLUSTER && pending_drains_is_key(key))
		read_orders(m);
	if (node == cluster_id(m->cluster) || node == DOCUMENT_OF_CLUSTER)
		return;
	if (strcmp(key, MAINTAINER_REQUESTS) == 0 && n > 0) {
		m->asked_at = m->n_asking ? m->asked_at : now_ns();
		m->asking = xrealloc(m->asking, m->n_asking + 1, sizeof(*m->asking));
		m->asking[m->n_asking++] = node;
		arm(m);
	} else if (strcmp(key, MAINTAINER_DOCUMENT) == 0) {
		maintenance_set(m->maintenance, node, drained_list_parse(bytes, n));
		finish_fulfilled(m);
		changed(m);
	}
}

static void note_backend(void *found, uint8_t protocol, const struct vip_backend *b)
{
	*(bool *)found = true;
}

/* Why nothing can be done; NULL: something can. Caller frees. */
static char *obstacle(const struct maintainer *m, const struct maintainer_request *request,
	bool own, const struct overlay_node *n)
{
	const char *off = cluster_off(m->cluster);
	char buf[IP_ADDR_STRLEN];
	bool known = own || n;

	if (own && request->undo)
		return NULL;
	if (off)
		return xasprintf("the overlay is off, so other nodes cannot learn of it: %s", off);
	if (known && !request->undo &&
		!drained_list_has_room(
			maintenance_get(m->maintenance, own ? MAINTENANCE_SELF : n->id), &request->what))
		return xasprintf("the backend's node has %d drains of single backends, which is the "
				 "limit; undrain some, or drain the whole node",
			DRAINED_MAX);
	if (!known)
		readiness_each_backend(
			checker_readiness(m->checker), &request->agent, note_backend, &known);
	if (known)
		return NULL;
	return xasprintf("no node of the cluster has the address %s; vipctl members lists them",
		ip_addr_format(&request->agent, buf));
}

void maintainer_request(struct maintainer *m, const struct maintainer_request *request,
	maintainer_done_t done, void *userdata)
{
	bool own = !request->agent.family || node_owns(m->node, &request->agent);
	const struct overlay_node *n =
		own ? NULL : liveness_find(cluster_liveness(m->cluster), &request->agent);
	const struct drained order = order_of(request, n ? n->id : 0);
	bool silent = !own && (!n || n->status != GOSSIP_STATUS_UP);
	AUTO_FREE char *error = obstacle(m, request, own, n);
	struct pending *p;

	if (!own && request->undo)
		pending_drains_withdraw(m->facts, &order);
	if (!error && own)
		(void)apply(m, &request->what, request->undo);
	if (!error && silent)
		error = act_for(m, request, order.proxy.node);
	if (error || own || silent) {
		done(userdata, error, NULL);
		return;
	}
	p = xcalloc(1, sizeof(*p));
	*p = (struct pending){.next = m->pending,
		.node = n->id,
		.incarnation = n->incarnation,
		.request = *request,
		.done = done,
		.userdata = userdata,
		.deadline = now_ns() + ANSWER_TIME};
	m->pending = p;
	finish_fulfilled(m); /* perhaps it was not drained */
	tell_requests(m);
	arm(m);
}

/* --- life ------------------------------------------------------------------ */

/* Counts this node's drains, without those that only linger. */
static size_t count_ordered(const struct maintainer *m)
{
	struct drained_list own = maintenance_get(m->maintenance, MAINTENANCE_SELF);
	size_t n = 0;

	for (size_t i = 0; i < own.n; i++)
		n += !own.list[i].lingers;
	return n;
}

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct maintainer *m = userdata;
	size_t n_own, n_ordered;

	finish_late(m, now_ns());
	take_requests(m, now_ns());
	n_own = maintenance_get(m->maintenance, MAINTENANCE_SELF).n;
	n_ordered = count_ordered(m);
	if (maintenance_expire(m->maintenance, wall_us())) {
		if (count_ordered(m) < n_ordered)
			log_notice("a drain on this node has ended after its time (--for)");
		if (maintenance_get(m->maintenance, MAINTENANCE_SELF).n < n_own) {
			save(m);
			tell_others(m);
		}
		changed(m);
	}
	arm(m);
	return 0;
}

struct maintainer *maintainer_new(sd_event *loop, const char *state_dir, struct cluster *cluster,
	struct facts *facts, const struct node *node, struct checker *checker)
{
	struct maintainer *m = xcalloc(1, sizeof(*m));

	m->cluster = cluster;
	m->facts = facts;
	m->node = node;
	m->checker = checker;
	m->path = xasprintf("%s/maintenance", state_dir);
	m->file = state_file_new(&file_format, m->path);
	m->disk_timer = loop_timer(loop, on_disk_time, m);
	m->maintenance = maintenance_new(cluster_liveness(cluster), node);
	m->timer = loop_timer(loop, on_time, m);
	m->takeover = takeover_new(loop,
		&(struct takeover_input){
			cluster, facts, node, m->maintenance, apply_order, is_saved, m});
	load(m);
	(void)maintenance_expire(m->maintenance, wall_us());
	tell_others(m);
	facts_listen(facts, on_fact, m);
	changed(m);
	return m;
}

struct maintainer *maintainer_free(struct maintainer *m)
{
	if (!m)
		return NULL;
	while (m->pending) {
		struct pending *p = m->pending;

		m->pending = p->next;
		p->done(p->userdata, "vipd is stopping", NULL);
		free(p);
	}
	checker_set_maintenance(m->checker, NULL);
	maintenance_free(m->maintenance);
	sd_event_source_disable_unref(m->timer);
	takeover_free(m->takeover);
	state_file_free(m->file);
	sd_event_source_disable_unref(m->disk_timer);
	free(m->unsaved);
	free(m->asking);
	free(m->path);
	free(m);
	return NULL;
}
