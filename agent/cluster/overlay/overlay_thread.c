/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * An event loop for UDP, TCP and timers around one `struct gossip`. Datagrams have the highest priority and the timer
 * the lowest, and then turn() takes out effects and events. So if the thread had no processor for a while, it first
 * hears what the others have said meanwhile, and only then decides that somebody is silent.
 *
 * Messages to the daemon wait in bounded queues. If the one for news about nodes is full, tell_all() tells the latest
 * state when there is room. Messages between daemons are dropped. Log lines go through the queue, because a blocked
 * stderr must not delay a ping.
 *
 * The thread has the lowest real-time priority if that is allowed, so that a node with busy processors still answers
 * in time.
 */
#include "agent/cluster/overlay/overlay_thread.h"

#include <errno.h>
#include <sched.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/syscall.h>

#include "agent/base/kept.h"
#include "agent/base/log.h"
#include "agent/base/version.h"
#include "agent/cluster/overlay/engine.h"
#include "agent/cluster/overlay/metadata.h"

/* Delayed multicasts are tried so often, and so many at a time. */
#define RETRY_EVERY (10 * NSEC_PER_MSEC)
#define RETRY_MAX 256
/* Links that never fall silent must not keep heartbeats and answers from going out. A turn comes after so many events
 * at the latest, and does the timer's work if that is so late. */
#define EVENTS_PER_TURN 64
#define TIMER_LATE (5 * NSEC_PER_MSEC)

void engine_say(struct engine *e, int level, const char *format, ...)
{
	struct overlay_message *m = overlay_message_new(MESSAGE_LOG);
	va_list ap;

	m->log.level = level;
	va_start(ap, format);
	vsnprintf(m->log.text, sizeof(m->log.text), format, ap);
	va_end(ap);
	if (!queue_push(e->queues.from_thread, m))
		free(m);
}

void engine_must(int r)
{
	if (r == -ENOMEM)
		abort();
}

/* setpriority() helps a little where real-time priorities are forbidden. */
void engine_set_ahead(struct engine *e, bool ahead)
{
	struct sched_param p = {.sched_priority = ahead ? 1 : 0};

	e->ahead = ahead;
	(void)setpriority(PRIO_PROCESS, (id_t)syscall(SYS_gettid), -10);
	(void)sched_setscheduler(0, ahead ? SCHED_RR : SCHED_OTHER, &p);
}

/* --- to the daemon --------------------------------------------------------- */

static void tell(struct engine *e, struct overlay_message *m)
{
	if (queue_push(e->queues.from_thread, m))
		return;
	e->stats.events_dropped++;
	e->retell = true;
	free(m);
}

/* `event`: what has changed; NULL: what is known of the node now. */
static void tell_member(
	struct engine *e, const struct gossip_member *member, const struct gossip_event *event)
{
	struct overlay_message *m = overlay_message_new(MESSAGE_NODE);

	metadata_describe(member, &m->node);
	m->node.silent = event ? event->silent : 0;
	if (event && event->kind == GOSSIP_EVENT_NODE) {
		m->node.status = event->status;
		m->node.accuser = event->accuser;
		m->node.by_majority = event->by_majority;
		m->node.missed = event->missed;
		m->node.probed = event->probed;
		m->node.severed = event->severed;
	}
	/* vipd is the last service to stop in a shutdown, and nobody will watch this host any more. */
	if (m->node.for_good && m->node.status == GOSSIP_STATUS_AGENTLESS)
		m->node.status = GOSSIP_STATUS_DOWN;
	m->node.told = now_ns();
	tell(e, m);
}

static void tell_self(struct engine *e, enum gossip_self self)
{
	struct overlay_message *m = overlay_message_new(MESSAGE_SELF);

	m->self = self;
	tell(e, m);
}

/* As gossip_member_next(), without the old records of forgotten members. */
static bool next_member(const struct engine *e, size_t *cursor, struct gossip_member *ret)
{
	while (gossip_member_next(e->gossip, cursor, ret))
		if (!ret->on_probation)
			return true;
	return false;
}

/* Events were lost: tells the present state of all nodes. */
static void tell_all(struct engine *e)
{
	struct gossip_stats stats;
	struct gossip_member member;
	size_t cursor = 0;

	e->retell = false;
	gossip_stats(e->gossip, &stats);
	tell_self(e, stats.self);
	e->n_neighbours = SIZE_MAX; /* so that they are told again */
	while (!e->retell && next_member(e, &cursor, &member))
		if (member.id != e->id)
			tell_member(e, &member, NULL);
}

static int cmp_id(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return COMPARE(x, y);
}

/* Tells who the neighbours are, if that has changed. Leaves out those with a link after e->newest_link, and returns the
 * time of the newest of all. */
static nsec_t tell_known_neighbours(struct engine *e)
{
	struct overlay_message *m;
	struct gossip_neighbour neighbour;
	uint64_t ids[GOSSIP_NEIGHBOURS_MAX];
	size_t n = 0, cursor = 0;
	nsec_t newest = 0;

	while (n < GOSSIP_NEIGHBOURS_MAX && gossip_neighbour_next(e->gossip, &cursor, &neighbour)) {
		if (neighbour.since <= e->newest_link)
			ids[n++] = neighbour.id;
		if (neighbour.since > newest)
			newest = neighbour.since;
		if (neighbour.unheard)
			restored_note_unheard(e);
	}
	qsort(ids, n, sizeof(*ids), cmp_id);
	if (n == e->n_neighbours && memcmp(ids, e->neighbours, n * sizeof(*ids)) == 0)
		return newest;
	e->n_neighbours = n;
	memcpy(e->neighbours, ids, n * sizeof(*ids));
	m = overlay_message_new(MESSAGE_NEIGHBOURS);
	m->neighbours.n = n;
	memcpy(m->neighbours.ids, ids, n * sizeof(*ids));
	tell(e, m);
	return newest;
}

/* In two steps, so that a neighbour with a new link is new to the daemon. */
static void tell_neighbours(struct engine *e)
{
	nsec_t newest = tell_known_neighbours(e);

	if (newest <= e->newest_link)
		return;
	e->newest_link = newest;
	(void)tell_known_neighbours(e);
}

/* A multicast may be a minute old. One that its node sent before a restart is of no use. */
static void tell_bulk(struct engine *e, enum peer_kind kind, const struct gossip_event *event)
{
	const struct peer_message m = {
		kind, event->id, event->tag, (const uint8_t *)event->bytes, event->n_bytes};
	struct gossip_member member;

	if (kind == PEER_MULTICAST && gossip_member_get(e->gossip, event->id, &member) &&
		member.incarnation != event->incarnation)
		return;
	e->stats.bulk_dropped += !overlay_push_bulk(e->queues.bulk_from_thread, &m);
}

static void say_degraded(struct engine *e, uint64_t id)
{
	char address[IP_ADDR_STRLEN] = "?";
	struct gossip_member member;
	struct ip_addr a;

	if (gossip_member_get(e->gossip, id, &member)) {
		a = overlay_ip(&member.address);
		ip_addr_format(&a, address);
	}
	engine_say(e, LOG_WARNING,
		"overlay: no UDP packets arrive from %s, only TCP: check that no firewall blocks "
		"the UDP port, and that both nodes have the same key",
		address);
}

static void take_event(struct engine *e, const struct gossip_event *event)
{
	struct overlay_message *m;
	struct gossip_member member;

	switch (event->kind) {
	case GOSSIP_EVENT_NODE:
	case GOSSIP_EVENT_METADATA:
	case GOSSIP_EVENT_LEFT:
		if (gossip_member_get(e->gossip, event->id, &member))
			tell_member(e, &member, event);
		break;
	case GOSSIP_EVENT_MISSED:
		if (gossip_member_get(e->gossip, event->id, &member) &&
			member.status == GOSSIP_STATUS_UNKNOWN)
			tell_member(e, &member, event);
		break;
	case GOSSIP_EVENT_FORGOTTEN:
		m = overlay_message_new(MESSAGE_FORGOTTEN);
		m->id = event->id;
		tell(e, m);
		break;
	case GOSSIP_EVENT_ANSWERED:
		m = overlay_message_new(MESSAGE_ANSWERED);
		m->id = event->id;
		tell(e, m);
		break;
	case GOSSIP_EVENT_SELF:
		tell_self(e, event->self);
		break;
	case GOSSIP_EVENT_CONFLICT:
		m = overlay_message_new(MESSAGE_CONFLICT);
		m->node.incarnation = event->incarnation;
		m->node.addresses[0] = overlay_ip(&event->address);
		tell(e, m);
		break;
	case GOSSIP_EVENT_DEGRADED:
		say_degraded(e, event->id);
		break;
	case GOSSIP_EVENT_MULTICAST:
		tell_bulk(e, PEER_MULTICAST, event);
		break;
	case GOSSIP_EVENT_REQUEST:
		tell_bulk(e, PEER_REQUEST, event);
		break;
	case GOSSIP_EVENT_RESPONSE:
		tell_bulk(e, PEER_RESPONSE, event);
		break;
	}
}

/* --- a turn ---------------------------------------------------------------- */

static void take_effect(struct engine *e, const struct gossip_effect *effect)
{
	if (effect->kind == GOSSIP_EFFECT_LINK_ABORT)
		links_flush(e);
	switch (effect->kind) {
	case GOSSIP_EFFECT_PACKET:
		datagrams_send(e, effect);
		break;
	case GOSSIP_EFFECT_LINK_OPEN:
		links_open(e, effect);
		break;
	case GOSSIP_EFFECT_LINK_SEND:
		links_send(e, effect);
		break;
	case GOSSIP_EFFECT_LINK_CLOSE:
		links_close(e, effect);
		break;
	case GOSSIP_EFFECT_LINK_ABORT:
		links_abort(e, effect);
		break;
	case GOSSIP_EFFECT_PROBE:
		probes_start(e, effect);
		break;
	}
}

/* False: gossip has no room for it now. */
static bool try_multicast(struct engine *e, const struct peer_message *m)
{
	int r = gossip_multicast(e->gossip, now_ns(), m->bytes, m->n);

	engine_must(r);
	return r != -ENOBUFS;
}

static void retry_multicasts(struct engine *e)
{
	for (int i = 0; i < RETRY_MAX && e->refused && try_multicast(e, e->refused); i++) {
		free(e->refused);
		e->refused = queue_pop(e->delayed);
	}
}

/* Takes out effects and events, and sets the timer to gossip's deadline. Each effect is done before the next one is
 * taken out, because its bytes are valid only until then. */
static void turn(struct engine *e)
{
	struct gossip_effect effect;
	struct gossip_event event;
	nsec_t deadline;

	forgotten_check(e);
	links_watch(e);
	retry_multicasts(e);
	do {
		while (gossip_pop_effect(e->gossip, &effect))
			take_effect(e, &effect);
	} while (links_flush(e)); /* a link may break, which has effects */
	while (gossip_pop_event(e->gossip, &event))
		take_event(e, &event);
	if (e->retell && queue_count(e->queues.from_thread) == 0)
		tell_all(e);
	tell_neighbours(e);
	e->n_since_turn = 0;
	e->turned_at = now_ns();
	deadline = gossip_deadline(e->gossip);
	if (e->refused && deadline > e->turned_at + RETRY_EVERY)
		deadline = e->turned_at + RETRY_EVERY;
	e->restored.sleep = deadline > e->turned_at ? deadline - e->turned_at : 0;
	sd_event_source_set_time(e->timer, deadline / NSEC_PER_USEC);
	sd_event_source_set_enabled(e->timer, SD_EVENT_ONESHOT);
}

static int on_deadline(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct engine *e = userdata;

	engine_must(gossip_tick(e->gossip, now_ns()));
	return 0;
}

/* All sockets have been read since the last turn, so the timer need not wait any longer if it was late by then. */
static int on_post(sd_event_source *s, void *userdata)
{
	struct engine *e = userdata;

	if (gossip_deadline(e->gossip) < e->turned_at - TIMER_LATE)
		engine_must(gossip_tick(e->gossip, now_ns()));
	turn(e);
	return 0;
}

/* --- from the daemon ------------------------------------------------------- */

static void list_members(struct engine *e, struct overlay_snapshot *s)
{
	bool all = s->question.list_all;
	size_t n = all ? s->stats.n_members + 1 : s->n_neighbours, cursor = 0;
	struct gossip_member m;

	s->roster = xcalloc(n + 1, sizeof(*s->roster));
	for (size_t i = 0; i < n; i++)
		if (all ? next_member(e, &cursor, &m)
			: gossip_member_get(e->gossip, s->neighbours[i].id, &m))
			s->roster[s->n_roster++] = (struct roster_entry){m.id, m.address, m.status};
}

static void describe_members(struct engine *e, struct overlay_snapshot *s)
{
	bool all = s->question.describe_all;
	size_t n = all ? s->stats.n_members + 1 : s->question.n_ids, cursor = 0;
	struct gossip_member m;

	s->members = xcalloc(n + 1, sizeof(*s->members));
	s->nodes = xcalloc(n + 1, sizeof(*s->nodes));
	for (size_t i = 0; i < n; i++)
		if (all ? next_member(e, &cursor, &m)
			: gossip_member_get(e->gossip, s->question.ids[i], &m)) {
			metadata_describe(&m, &s->nodes[s->n_members]);
			m.metadata = NULL;
			s->members[s->n_members++] = m;
		}
}

static void fill_snapshot(struct engine *e, struct overlay_snapshot *s)
{
	const struct seal_stats *seal = seal_stats(e->seal);
	size_t cursor = 0;

	gossip_stats(e->gossip, &s->stats);
	s->id = e->id;
	s->incarnation = e->incarnation;
	s->failures = e->failures;
	s->transport = e->stats;
	s->transport.forged = seal->forged;
	s->transport.replayed = seal->replayed + seal->stale;
	s->transport.malformed = seal->malformed;
	s->transport.unknown_key = seal->unknown_key;
	s->transport.challenges = seal->challenges;
	while (s->n_neighbours < ARRAY_SIZE(s->neighbours) &&
		gossip_neighbour_next(e->gossip, &cursor, &s->neighbours[s->n_neighbours]))
		s->n_neighbours++;
	list_members(e, s);
	describe_members(e, s);
	links_describe(e, s);
}

static void set_view(struct engine *e, const struct overlay_view *v)
{
	uint8_t metadata[GOSSIP_METADATA_MAX];
	nsec_t now = now_ns();

	e->route = v->route;
	engine_must(gossip_set_metadata(
		e->gossip, now, metadata, metadata_encode(v, version_text, metadata)));
	engine_must(gossip_set_contacts(e->gossip, now, v->contacts, v->n_contacts));
	engine_must(gossip_set_witnesses(e->gossip, v->witnesses, v->n_witnesses));
}

static void take_command(struct engine *e, struct overlay_message *m)
{
	switch (m->kind) {
	case MESSAGE_KEYS:
		seal_set_keys(e->seal, &m->keys);
		keys_wipe(&m->keys);
		links_end_stale(e);
		break;
	case MESSAGE_VIEW:
		set_view(e, m->view);
		break;
	case MESSAGE_FORGET:
		forgotten_add(e, m->node.id, m->node.incarnation);
		break;
	case MESSAGE_READMIT:
		forgotten_remove(e, m->id);
		break;
	case MESSAGE_VOUCH:
	case MESSAGE_UNVOUCH:
		engine_must(gossip_vouch(e->gossip, now_ns(), m->id, m->kind == MESSAGE_VOUCH));
		break;
	case MESSAGE_SNAPSHOT:
		fill_snapshot(e, m->snapshot);
		queue_push(e->queues.snapshots, STEAL(m->snapshot));
		break;
	case MESSAGE_STOP:
		e->stop = true;
		sd_event_exit(e->loop, 0);
		break;
	case MESSAGE_NODE:
	case MESSAGE_FORGOTTEN:
	case MESSAGE_ANSWERED:
	case MESSAGE_SELF:
	case MESSAGE_CONFLICT:
	case MESSAGE_NEIGHBOURS:
	case MESSAGE_LOG:
		break;
	}
}

static int on_commands(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct engine *e = userdata;
	struct overlay_message *m;

	while ((m = queue_pop(e->queues.to_thread))) {
		take_command(e, m);
		overlay_message_free(m);
	}
	return 0;
}

static void multicast(struct engine *e, const struct peer_message *m)
{
	if (!e->refused && try_multicast(e, m))
		return;
	e->stats.multicasts_delayed++;
	if (e->refused)
		e->stats.bulk_dropped += !overlay_push_bulk(e->delayed, m);
	else
		e->refused = peer_message_copy(m);
}

/* One to a neighbour that is gone or overloaded is lost, as its sender expects. */
static void send_bulk(struct engine *e, const struct peer_message *m)
{
	nsec_t now = now_ns();
	uint32_t tag;
	int r = 0;

	if (m->kind == PEER_MULTICAST)
		multicast(e, m);
	else if (m->kind == PEER_REQUEST)
		r = gossip_request(e->gossip, now, m->peer, m->bytes, m->n, &tag);
	else
		r = gossip_respond(e->gossip, now, m->peer, m->tag, m->bytes, m->n);
	engine_must(r);
	e->stats.bulk_dropped += r == -ENOBUFS;
}

/* One at a time, so that a ping waits for one message at most. */
static int on_bulk(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct engine *e = userdata;
	AUTO_FREE struct peer_message *m = queue_pop(e->queues.bulk_to_thread);

	if (m)
		send_bulk(e, m);
	return 0;
}

/* --- life ------------------------------------------------------------------ */

static int open_family(struct engine *e, int i)
{
	int r = e->self[i].family ? datagrams_open(e, i) : 0;

	return r < 0 || !e->self[i].family ? r : links_listen(e, i);
}

static int start_gossip(struct engine *e, const struct overlay_options *o)
{
	uint8_t metadata[GOSSIP_METADATA_MAX];
	struct gossip_config config;
	int r;

	gossip_config_init(&config);
	config.id = o->identity.id;
	config.incarnation = o->identity.incarnation;
	config.seed = o->identity.id ^ o->identity.incarnation;
	config.address = e->self[e->self[0].family ? 0 : 1];
	config.metadata = metadata;
	config.n_metadata = metadata_encode(&o->view, version_text, metadata);
	config.said_goodbye = metadata_is_leaving;
	if (o->minority_permille)
		config.minority_permille = o->minority_permille;
	if (o->forget_after)
		config.forget_after = o->forget_after;
	r = gossip_new(&e->gossip, &config, now_ns());
	if (r >= 0)
		set_view(e, &o->view);
	return r;
}

static int start_sources(struct engine *e)
{
	/* To the microsecond: a test and its news wait for this timer a dozen times in a row. */
	int r = sd_event_add_time(e->loop, &e->timer, CLOCK_MONOTONIC, 0, 1, on_deadline, e);

	if (r >= 0)
		r = sd_event_source_set_priority(e->timer, PRIORITY_TIMER);
	if (r >= 0)
		r = links_init(e);
	if (r >= 0)
		r = sd_event_add_io(e->loop, &e->commands, queue_fd(e->queues.to_thread), EPOLLIN,
			on_commands, e);
	if (r >= 0)
		r = sd_event_add_io(
			e->loop, &e->bulk, queue_fd(e->queues.bulk_to_thread), EPOLLIN, on_bulk, e);
	if (r >= 0)
		r = sd_event_add_post(e->loop, &e->post, on_post, e);
	return r;
}

int engine_new(const struct overlay_options *o, const struct overlay_queues *queues,
	struct engine **ret, const char **ret_what)
{
	struct engine *e = xcalloc(1, sizeof(*e));
	int r;

	e->queues = *queues;
	e->local_ok = true;
	e->id = o->identity.id;
	e->incarnation = o->identity.incarnation;
	e->udp[0] = e->udp[1] = e->tcp[0] = e->tcp[1] = -1;
	if (o->address.family)
		e->self[0] = overlay_address(&o->address, o->port);
	if (o->address6.family)
		e->self[1] = overlay_address(&o->address6, o->port);
	*ret_what = "event loop";
	e->delayed = queue_new(OVERLAY_BULK_BYTES_MAX);
	r = e->delayed ? sd_event_new(&e->loop) : -EMFILE;
	e->seal = seal_new(&o->keys, o->cluster, o->identity.id);
	for (int i = 0; i < 2 && r >= 0; i++) {
		*ret_what = i ? "IPv6 port" : "IPv4 port";
		r = open_family(e, i);
	}
	if (r >= 0) {
		*ret_what = "gossip";
		r = start_gossip(e, o);
	}
	if (r >= 0)
		r = start_sources(e);
	if (r < 0) {
		engine_free(e);
		return r;
	}
	*ret = e;
	return 0;
}

struct engine *engine_free(struct engine *e)
{
	if (!e)
		return NULL;
	links_done(e);
	probes_done(e);
	for (int i = 0; i < 2; i++) {
		sd_event_source_disable_unref(e->udp_io[i]);
		sd_event_source_disable_unref(e->tcp_io[i]);
		if (e->udp[i] >= 0)
			kept_close(e->udp[i]);
		if (e->tcp[i] >= 0)
			kept_close(e->tcp[i]);
	}
	sd_event_source_disable_unref(e->timer);
	sd_event_source_disable_unref(e->accept_again);
	sd_event_source_disable_unref(e->commands);
	sd_event_source_disable_unref(e->bulk);
	sd_event_source_disable_unref(e->post);
	gossip_free(e->gossip);
	free(e->forgotten);
	free(e->refused);
	queue_free(e->delayed, free);
	seal_free(e->seal);
	sd_event_unref(e->loop);
	free(e);
	return NULL;
}

void *engine_run(void *engine)
{
	struct engine *e = engine;

	engine_set_ahead(e, true);
	restored_check_clocks(e, now_ns());
	turn(e);
	while (!e->stop) {
		int r = sd_event_prepare(e->loop);
		nsec_t woke;

		if (r == 0)
			r = sd_event_wait(e->loop, UINT64_MAX);
		woke = now_ns();
		restored_check_clocks(e, woke);
		if (r < 0 || (r > 0 && sd_event_dispatch(e->loop) < 0)) {
			engine_say(e, LOG_ERR, "overlay: the event loop failed");
			break;
		}
		if (++e->n_since_turn > EVENTS_PER_TURN)
			turn(e);
		if (now_ns() - woke > e->stats.longest_turn)
			e->stats.longest_turn = now_ns() - woke;
	}
	return NULL;
}
