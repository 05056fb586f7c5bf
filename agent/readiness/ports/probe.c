/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Each backend is checked at its own random times, because all nodes of a cluster learn of a new task at the same
 * moment. Two limits apply: what one backend gets from all nodes together, and what one node sends.
 *
 * A handshake counts as silent after a short time. But one at a time stays open, since its answer may wait in a queue.
 */
#include "agent/readiness/ports/probe.h"

#include <sodium.h>
#include <sys/param.h>

#include "agent/base/loop.h"
#include "agent/readiness/ports/handshake.h"
#include "agent/readiness/ports/roster.h"
#include "gossip/gossip.h"

/* The shortest pause between two handshakes with one backend. */
#define PAUSE_SHORTEST (250 * NSEC_PER_MSEC)
/* Times the number of nodes: a backend gets at most 200 per second. */
#define PAUSE_PER_NODE (5 * NSEC_PER_MSEC)
/* Times the number of backends: this node sends at most 50 per second. */
#define PAUSE_PER_BACKEND (20 * NSEC_PER_MSEC)
/* Until a handshake counts as silent. */
#define PATIENCE (300 * NSEC_PER_MSEC)
/* Or so many times as long as the last answer took, for a backend that is far away or behind a queue. */
#define PATIENCE_FACTOR 3
/* Handshakes in a row without an answer, since a packet may be lost. Each comes from the other kind of port. */
#define SILENCES 2

struct attempt {
	struct target *target;
	struct handshake *handshake; /* NULL: it has ended */
	enum handshake_from from;
	nsec_t began;
};

struct target {
	struct entry entry;
	struct probes *all;
	unsigned int n_silent;    /* in a row */
	nsec_t round_trip;        /* of its last answer; 0 while it is silent */
	enum handshake_from from; /* changes after each silence */
	nsec_t ask_at;
	struct attempt patient;  /* stays open when it counts as silent */
	struct attempt brief;    /* is made while that one is open */
	struct attempt *awaited; /* the one that counts as silent at `silent_at`; NULL: none */
	nsec_t silent_at;
};

struct probes {
	sd_event *loop;
	void (*changed)(void *userdata);
	void *userdata;
	probes_far_fn is_far; /* NULL: nobody knows */
	void *far_userdata;
	sd_event_source *timer;
	nsec_t pause, spared;
	nsec_t spread; /* The first handshakes fall into this time. */
	uint16_t second_port; /* see probes_ask_hosts(); 0: it tests backends */
	struct roster roster;
	bool working; /* tell changes at the end of on_time() */
};

/* --- answers ------------------------------------------------------------------ */

static struct target *target_at(const struct probes *p, size_t i)
{
	return (struct target *)p->roster.entries[i];
}

static void set_state(struct target *t, enum listening state)
{
	roster_set(&t->all->roster, &t->entry, state);
}

static void set_clock(struct probes *p)
{
	nsec_t next = UINT64_MAX;

	for (size_t i = 0; i < p->roster.n; i++) {
		const struct target *t = target_at(p, i);

		next = MIN(next, MIN(t->ask_at, t->awaited ? t->silent_at : UINT64_MAX));
	}
	timer_at(p->timer, next);
}

static void finish(struct probes *p)
{
	set_clock(p);
	if (roster_publish(&p->roster))
		p->changed(p->userdata);
}

static void cancel_attempts(struct target *t)
{
	t->patient.handshake = handshake_cancel(t->patient.handshake);
	t->brief.handshake = handshake_cancel(t->brief.handshake);
	t->awaited = NULL;
}

static void take_silence(struct target *t)
{
	t->from = t->from == HANDSHAKE_FROM_LOW ? HANDSHAKE_FROM_HIGH : HANDSHAKE_FROM_LOW;
	if (++t->n_silent < SILENCES) {
		t->ask_at = 0;
		return;
	}
	t->round_trip = 0;
	if (t->entry.known && t->entry.shown.state != LISTENING_UNKNOWN)
		set_state(t, LISTENING_FULL);
	else
		set_state(t, LISTENING_UNKNOWN); /* a firewall, perhaps */
}

static void take_result(struct target *t, const struct attempt *a, enum handshake_result result)
{
	if (result == HANDSHAKE_ANSWERED || result == HANDSHAKE_REFUSED) {
		cancel_attempts(t);
		t->n_silent = 0;
		t->round_trip = now_ns() - a->began;
		t->from = a->from;
	} else if (a != t->awaited) {
		return; /* its silence has been counted */
	}
	t->awaited = NULL;
	if (result == HANDSHAKE_REFUSED && t->all->second_port)
		result = HANDSHAKE_ANSWERED;
	switch (result) {
	case HANDSHAKE_ANSWERED:
		t->ask_at = MAX(t->ask_at, a->began + t->all->spared);
		set_state(t, LISTENING_YES);
		break;
	case HANDSHAKE_REFUSED:
		set_state(t, LISTENING_NO);
		break;
	case HANDSHAKE_SILENT:
	case HANDSHAKE_NO_ROUTE:
		take_silence(t);
		break;
	case HANDSHAKE_FAILED:
		if (!t->entry.known)
			set_state(t, LISTENING_UNKNOWN);
		break;
	}
	t->all->roster.dirty |= t->entry.shown.silent != (t->n_silent >= SILENCES);
	t->entry.shown.silent = t->n_silent >= SILENCES;
	if (!t->all->working)
		finish(t->all);
}

static void on_result(void *userdata, enum handshake_result result, int fd)
{
	struct attempt *a = userdata;

	a->handshake = NULL;
	take_result(a->target, a, result);
}

/* --- questions ---------------------------------------------------------------- */

/* Up to `whole`. */
static nsec_t random_part(nsec_t whole)
{
	return randombytes_uniform((uint32_t)(whole / NSEC_PER_MSEC)) * NSEC_PER_MSEC;
}

static void ask(struct target *t, nsec_t now)
{
	struct attempt *a = t->patient.handshake ? &t->brief : &t->patient;
	uint16_t port = t->from == HANDSHAKE_FROM_HIGH ? t->all->second_port : 0;

	*a = (struct attempt){.target = t, .from = t->from, .began = now};
	t->awaited = a;
	t->silent_at = now + MAX(PATIENCE, PATIENCE_FACTOR * t->round_trip);
	a->handshake = handshake_start(t->all->loop, &t->entry.shown.address,
		port ?: t->entry.shown.port, t->from, GOSSIP_ANSWER_TIME, on_result, a);
}

/* Whether the awaited handshake counts as silent now. */
static bool is_overdue(struct target *t, nsec_t now)
{
	const struct probes *p = t->all;

	if (t->silent_at <= now && !t->round_trip && !t->n_silent && p->is_far &&
		p->is_far(p->far_userdata, &t->entry.shown.address))
		t->silent_at = t->awaited->began + GOSSIP_ANSWER_TIME;
	return t->silent_at <= now;
}

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct probes *p = userdata;
	nsec_t now = now_ns();

	p->working = true;
	for (size_t i = 0; i < p->roster.n; i++) {
		struct target *t = target_at(p, i);

		if (t->awaited && is_overdue(t, now)) {
			t->brief.handshake = handshake_cancel(t->brief.handshake);
			take_result(t, t->awaited, HANDSHAKE_SILENT);
		}
		if (t->ask_at > now)
			continue;
		t->ask_at = now + p->pause / 2 + random_part(p->pause);
		if (!t->awaited)
			ask(t, now);
	}
	p->working = false;
	finish(p);
	return 0;
}

/* --- the list ------------------------------------------------------------------ */

static void target_free(struct entry *e)
{
	cancel_attempts((struct target *)e);
	free(e);
}

static bool is_same(const struct entry *a, const struct entry *b)
{
	return a->shown.task == b->shown.task;
}

static struct entry *make_entry(struct probes *p, const struct listener *l)
{
	struct target *t = xcalloc(1, sizeof(*t));

	t->all = p;
	t->entry.shown = *l;
	t->ask_at = now_ns() + random_part(p->spread);
	if (l->protocol == IPPROTO_TCP)
		return &t->entry;
	t->ask_at = UINT64_MAX;
	set_state(t, LISTENING_UNKNOWN);
	return &t->entry;
}

void probes_ask_hosts(struct probes *p, uint16_t second_port)
{
	p->second_port = second_port;
}

void probes_mind_distance(struct probes *p, probes_far_fn is_far, void *userdata)
{
	p->is_far = is_far;
	p->far_userdata = userdata;
}

void probes_spare(struct probes *p, size_t n_nodes)
{
	p->spared = n_nodes * PAUSE_PER_NODE;
}

void probes_renew(struct probes *p, const struct listener *l)
{
	for (size_t i = 0; i < p->roster.n; i++) {
		struct target *t = target_at(p, i);

		if (listener_cmp(&t->entry.shown, l) != 0)
			continue;
		cancel_attempts(t);
		t->ask_at = 0;
	}
}

void probes_watch(struct probes *p, const struct listener *list, size_t n, size_t n_nodes)
{
	struct entry **new = xcalloc(n + 1, sizeof(struct entry *));
	nsec_t latest;

	p->spread = MAX(n_nodes * PAUSE_PER_NODE, n * PAUSE_PER_BACKEND);
	p->pause = MAX(PAUSE_SHORTEST, p->spread);
	latest = now_ns() + p->pause * 3 / 2;
	for (size_t i = 0; i < n; i++)
		new[i] = make_entry(p, &list[i]);
	roster_replace(&p->roster, new, n);
	for (size_t i = 0; i < p->roster.n; i++) /* the pause may have been longer */
		if (target_at(p, i)->n_silent || target_at(p, i)->entry.shown.state == LISTENING_NO)
			target_at(p, i)->ask_at = MIN(target_at(p, i)->ask_at, latest);
	roster_publish(&p->roster);
	set_clock(p);
}

const struct listener *probes_list(const struct probes *p, size_t *ret_n)
{
	*ret_n = p->roster.n_shown;
	return p->roster.shown;
}

struct probes *probes_new(sd_event *loop, void (*changed)(void *userdata), void *userdata)
{
	struct probes *p = xcalloc(1, sizeof(*p));

	*p = (struct probes){.loop = loop,
		.changed = changed,
		.userdata = userdata,
		.roster = {.free_entry = target_free, .is_same = is_same}};
	p->timer = loop_timer(loop, on_time, p);
	return p;
}

struct probes *probes_free(struct probes *p)
{
	if (!p)
		return NULL;
	sd_event_source_disable_unref(p->timer);
	roster_done(&p->roster);
	free(p);
	return NULL;
}
