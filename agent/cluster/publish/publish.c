/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Who publishes and who follows. publish.h explains why.
 *
 *	                a publisher is counted on, and its table held
 *	    +-> listening ---------------------------------------------> following
 *	    |       | LISTEN_TIME                                         |    ^
 *	    |       v                   not confirmed for `timeout`       |    | yields, or its
 *	    +--- polling <------------------------------------------------+    | master leads no more
 *	 hears one                                                             v
 *	 after a poll      from any: its own master leads ---------------> leading
 *
 * Everything that happens ends in settle(): it applies pending deltas, fetches what is missing, and updates the mode.
 * Only set_mode() changes the mode.
 */
#include "agent/cluster/publish/internal.h"

#include <sys/param.h>

#define TIMEOUT (6 * NSEC_PER_SEC)
/* After its start a node waits this long for a publisher before it polls; and longer if it hears one, but has no
 * table. */
#define LISTEN_TIME (2 * NSEC_PER_SEC)
#define LISTEN_TIME_HEARD (4 * NSEC_PER_SEC)
/* A node that hears a publisher again puts its next poll off until this long after the last one. It needs POLL_MARGIN
 * and two announcements: at most 6.5 s with a subscription. A publisher that polls may take a second try. */
#define RETURN_TIME (9 * NSEC_PER_SEC)
/* When all nodes start at once, the publisher announces something only after it has waited for others and polled its
 * master. A node that polls before that would have changes some seconds later, and load the master. */
#define CLAIM_TIME (2 * NSEC_PER_SEC)
/* Between two questions to neighbours during that time. */
#define LISTEN_ASK (100 * NSEC_PER_MSEC)
/* The overlay may deliver old announcements, but then all at once. If two arrive this far apart, the publisher sent the
 * second one after the first one arrived. */
#define RETURN_AFTER (2 * NSEC_PER_SEC)
/* The first messages of a term are few. If they are old, they need far less time to arrive together. */
#define FRESH_BEATS 32
#define FRESH_RETURN_AFTER (300 * NSEC_PER_MSEC)
/* After a longer silence an announcement may be old: this begins anew. */
#define SERIES_GAP (8 * NSEC_PER_SEC)
/* Proofs are 3 s apart, and polls at most 5 s. One that comes earlier than this needs no announcement. */
#define ANNOUNCE_MIN (2 * NSEC_PER_SEC)
/* A publisher that has sent nothing for this long asks for a proof. */
#define REMIND_AFTER (4500 * NSEC_PER_MSEC)
#define REMIND_AGAIN NSEC_PER_SEC
/* A node that polls returns to a publisher after several announcements, and it drops those that come before it sees
 * that publisher's node up. A new publisher therefore announces often at first. */
#define FRESH_TIME (3 * NSEC_PER_SEC)
#define FRESH_PAUSE (FRESH_RETURN_AFTER + 50 * NSEC_PER_MSEC)
/* Deltas may arrive in the wrong order; the overlay delivers the missing one within 250 ms. */
#define GAP_TIME (300 * NSEC_PER_MSEC)
/* If a change is too large for deltas, the neighbours ask the publisher at random times within this one. */
#define FETCH_SPREAD (50 * NSEC_PER_MSEC)
/* Meanwhile a change of more than so many bytes would make them fetch much of it again. So it waits, the longer the
 * larger the table is. */
#define FETCH_SMALL_CHANGE 4000
#define FETCH_TIME (500 * NSEC_PER_MSEC)
#define FETCH_TIME_PER_RECORD (30 * NSEC_PER_USEC)
#define FETCH_TIME_MAX (4 * NSEC_PER_SEC)
/* A publisher announces at least every 5 s. After QUIET it may be gone. After CLAIM_QUIET a leader that yielded to it
 * claims a greater term. That may be a former leader, so it waits longer than nodes do before they poll. */
#define QUIET (6 * NSEC_PER_SEC)
#define CLAIM_QUIET (15 * NSEC_PER_SEC)
/* An announcement this long after a poll is newer than the poll. */
#define POLL_MARGIN (500 * NSEC_PER_MSEC)
/* TIMEOUT has room for a master that needs less than this for its state. */
#define SLOWNESS_MIN NSEC_PER_SEC
#define SLOWNESS_MAX (60 * NSEC_PER_SEC)
#define TELL_AGAIN (5 * NSEC_PER_SEC)

static void set_now(struct publish *p, nsec_t now)
{
	if (now > p->now)
		p->now = now;
}

static void set_mode(struct publish *p, enum publish_mode mode)
{
	if (mode == p->mode)
		return;
	p->counts.returns += mode == PUBLISH_FOLLOWING && p->mode == PUBLISH_POLLING;
	p->counts.fallbacks += mode == PUBLISH_POLLING;
	p->given = (struct version){0};
	p->gives_up_at = 0;
	p->table = vip_table_free(p->table);
	p->mode = mode;
	p->mode_due = true;
}

/* ---- sending ---- */

void publish_send(struct publish *p, uint64_t peer, uint32_t tag, const struct message *m)
{
	static __thread uint8_t bytes[PEER_MESSAGE_MAX];
	const struct peer_message out = {.kind = publish_peer_kind(m->kind),
		.peer = peer,
		.tag = tag,
		.bytes = bytes,
		.n = message_write(m, bytes)};

	outbox_push(&p->outbox, &out);
	p->counts.bytes_out += out.n;
}

static void announce(struct publish *p, uint8_t flags)
{
	struct message m = {.kind = PUBLISH_ANNOUNCE,
		.version = p->have,
		.beat = ++p->own_beat,
		.flags = flags,
		.slowness_ms = (uint32_t)(p->slowness / NSEC_PER_MSEC)};

	memcpy(m.root, store_root(p->store), STORE_DIGEST);
	p->sent_at = p->now;
	publish_send(p, 0, 0, &m);
}

/* Multicasts the changes from `before` to what is held now. */
static void send_delta(struct publish *p, const uint8_t *before, const uint8_t *changes, size_t n)
{
	struct message parts[WIRE_PARTS_MAX];
	uint8_t n_parts = 0;

	while (n > 0 && n_parts < WIRE_PARTS_MAX) {
		struct message *m = &parts[n_parts];

		*m = (struct message){.kind = PUBLISH_DELTA,
			.version = p->have,
			.part = n_parts++,
			.rest = changes,
			.n_rest = store_changes_cut(changes, n, WIRE_PART_MAX)};
		memcpy(m->root, store_root(p->store), STORE_DIGEST);
		memcpy(m->before, before, STORE_DIGEST);
		changes += m->n_rest;
		n -= m->n_rest;
	}
	if (n > 0) {
		p->fetched_at =
			p->now + MIN(FETCH_TIME + store_count(p->store) * FETCH_TIME_PER_RECORD,
					 FETCH_TIME_MAX);
		announce(p, ANNOUNCE_FETCH);
		return;
	}
	p->sent_at = p->now;
	for (uint8_t i = 0; i < n_parts; i++) {
		parts[i].n_parts = n_parts;
		parts[i].beat = ++p->own_beat;
		publish_send(p, 0, 0, &parts[i]);
	}
	if (p->slowness) /* a delta has no room for it */
		announce(p, 0);
}

static void tell(struct publish *p, uint64_t neighbour)
{
	struct message m = {.kind = PUBLISH_HAVE, .version = p->top};

	memcpy(m.root, p->top_root, STORE_DIGEST);
	publish_send(p, neighbour, 0, &m);
}

void publish_tell_top(struct publish *p, uint64_t except)
{
	for (size_t i = 0; i < p->n_neighbours; i++)
		if (p->neighbours[i].id != except)
			tell(p, p->neighbours[i].id);
}

/* ---- versions ---- */

static nsec_t timeout_of(const struct publish *p)
{
	return (p->options.timeout ?: TIMEOUT) + p->grace + p->slowness;
}

bool publish_believes(const struct publish *p, const struct version *v, bool speaks)
{
	return v->term <= PUBLISH_TERM_MAX &&
	       (p->term == 0 || v->term <= p->term + PUBLISH_TERM_LEAP) &&
	       (v->node == p->options.node ||
		       p->options.believes(p->options.userdata, v->node, speaks));
}

/* Whether this node counts on the publisher of `top`. */
static bool beats(const struct publish *p)
{
	return p->live && p->beat_at && p->now - p->beat_at <= timeout_of(p);
}

/* There is a new publisher. It must be heard twice before it counts, if
 * - this node counted on another one until now, and that one's node is up;
 * - a link has just come up: the news may be old, from the other side of a partition;
 * - the old publisher said that it stops, and the new one has the same term: it did not know of the old one. */
static void contest(struct publish *p, const struct version *v)
{
	bool counted = !p->left && beats(p) && publish_believes(p, &p->top, true);
	bool healed = p->mode == PUBLISH_FOLLOWING && p->now - p->linked_at < RETURN_AFTER;

	if (counted || (!p->contested && (healed || (p->left && v->term == p->top.term)))) {
		p->contested = true;
		p->lesser = p->top;
		p->lesser_at = counted ? p->beat_at : p->now;
	} else if (p->contested && !healed && p->now - p->lesser_at > timeout_of(p)) {
		p->contested = false;
	}
	if (v->node == p->lesser.node)
		p->contested = false; /* the old publisher has claimed a greater term */
	p->left = p->live = false;
	p->beat_at = p->said_after = 0;
	p->beat_of = (struct version){0};
}

static void set_top(struct publish *p, const struct version *v, const uint8_t *root, bool certain)
{
	if (version_cmp_epoch(v, &p->top) != 0)
		contest(p, v);
	p->top = *v;
	p->top_certain = certain;
	memcpy(p->top_root, root, STORE_DIGEST);
}

static void yield(struct publish *p)
{
	p->leading = false;
	p->yield_at = p->confirmed_at = p->now;
	/* As if another publisher had just been heard: the winner must be heard twice. */
	p->live = true;
	p->beat_at = p->now;
	p->counts.yields++;
	set_mode(p, PUBLISH_FOLLOWING);
}

bool publish_note(struct publish *p, const struct version *v, const uint8_t *root, bool certain)
{
	int c = version_cmp(v, &p->top);

	if (v->term > p->term) {
		p->term = v->term;
		p->term_due = p->options.may_lead;
	}
	if (p->leading && version_cmp_epoch(v, &p->have) > 0)
		yield(p);
	if (c == 0 && certain && !p->top_certain)
		set_top(p, v, root, true);
	if (c <= 0)
		return false;
	set_top(p, v, root, certain);
	fetch_soon(p, p->now + GAP_TIME);
	return true;
}

bool publish_in_step(const struct publish *p)
{
	return version_cmp(&p->have, &p->top) == 0 &&
	       (p->top.term == 0 || memcmp(store_root(p->store), p->top_root, STORE_DIGEST) == 0);
}

bool publish_needs_neighbours(const struct publish *p)
{
	return !publish_in_step(p) || (p->mode == PUBLISH_LISTENING && !beats(p));
}

void publish_hold(struct publish *p, struct store *store, const struct version *v)
{
	if (store != p->store)
		store_free(p->store);
	p->store = store;
	p->table = vip_table_free(p->table);
	p->have = *v;
	if (publish_in_step(p))
		fetch_stop(p);
}

/* ---- pending deltas ---- */

static void pending_drop(struct publish *p, size_t i)
{
	free(p->pending[i].copy);
	p->pending[i] = p->pending[--p->n_pending];
}

static const struct message *pending_find(
	const struct publish *p, const struct version *v, unsigned int part)
{
	for (size_t i = 0; i < p->n_pending; i++)
		if (p->pending[i].m.part == part && version_cmp(&p->pending[i].m.version, v) == 0)
			return &p->pending[i].m;
	return NULL;
}

/* Keeps a part of a delta. If there is no room, the version is fetched later. */
static void pending_add(struct publish *p, const struct peer_message *in, const struct message *m)
{
	struct pending *d = &p->pending[p->n_pending];

	if (version_cmp(&m->version, &p->have) <= 0)
		return;
	if (p->n_pending == PENDING_MAX || pending_find(p, &m->version, m->part)) {
		p->counts.refused++;
		return;
	}
	d->copy = peer_message_copy(in);
	(void)message_read(d->copy->bytes, d->copy->n, &d->m);
	p->n_pending++;
}

static bool is_whole(const struct publish *p, const struct message *first)
{
	for (unsigned int k = 1; k < first->n_parts; k++)
		if (!pending_find(p, &first->version, k))
			return false;
	return true;
}

/* Applies a delta whose parts are all there to a copy, and holds that if its digest is right. */
static void apply_delta(struct publish *p, const struct message *first)
{
	struct store *s = store_copy(p->store);
	struct version v = first->version;
	int r = 0;

	for (unsigned int k = 0; k < first->n_parts && r == 0; k++) {
		const struct message *part = pending_find(p, &v, k);

		r = store_apply(s, part->rest, part->n_rest);
	}
	if (r == 0 && memcmp(store_root(s), first->root, STORE_DIGEST) == 0) {
		p->counts.deltas_applied++;
		publish_hold(p, s, &v);
	} else {
		p->counts.refused++;
		store_free(s);
	}
	for (size_t i = p->n_pending; i-- > 0;)
		if (version_cmp(&p->pending[i].m.version, &v) == 0)
			pending_drop(p, i);
}

/* Applies one delta, or drops a part that is too old. False if there is neither. */
static bool pending_step(struct publish *p)
{
	for (size_t i = 0; i < p->n_pending; i++) {
		const struct message *m = &p->pending[i].m;

		if (version_cmp(&m->version, &p->have) <= 0) {
			pending_drop(p, i);
			return true;
		}
		if (m->part == 0 && memcmp(m->before, store_root(p->store), STORE_DIGEST) == 0 &&
			is_whole(p, m)) {
			apply_delta(p, m);
			return true;
		}
	}
	return false;
}

/* ---- following ---- */

/* This node holds the version that the publisher has announced. */
static void confirm(struct publish *p)
{
	/* A node whose own master leads is about to publish a newer table. */
	if ((p->mode == PUBLISH_LISTENING || p->mode == PUBLISH_POLLING) && !p->own_at &&
		(!p->polled_at || p->said_after >= p->polled_at + POLL_MARGIN))
		set_mode(p, PUBLISH_FOLLOWING);
	if (p->mode != PUBLISH_FOLLOWING)
		return;
	p->confirmed_due |= p->beat_at > p->confirmed_at;
	p->confirmed_at = p->beat_at > p->confirmed_at ? p->beat_at : p->confirmed_at;
	if (version_cmp(&p->given, &p->have) != 0) {
		p->given = p->have;
		p->table_due = true;
	}
}

/* Makes the daemon call publish_lead() again. */
static void remind(struct publish *p)
{
	if (p->now < p->remind_at)
		return;
	p->lead_due = true;
	p->remind_at = p->now + REMIND_AGAIN;
}

static void settle(struct publish *p)
{
	if (p->leading)
		return;
	while (pending_step(p))
		;
	if (version_cmp(&p->have, &p->top) < 0 && p->top_certain &&
		memcmp(store_root(p->store), p->top_root, STORE_DIGEST) == 0)
		publish_hold(p, p->store, &p->top);
	if (publish_in_step(p) && beats(p))
		confirm(p);
	if (publish_needs_neighbours(p))
		fetch_soon(p, p->now + GAP_TIME);
	/* It may claim now, without waiting for the next poll. */
	if (p->own_at && p->listened && (p->left || !p->claimed))
		remind(p);
}

/* Until then a node that hears a publisher again does not poll. A slow master delays both announcements. */
static nsec_t return_end(const struct publish *p)
{
	return p->polled_at + RETURN_TIME + p->grace + 2 * p->slowness;
}

/* Something came from the publisher of `top` itself. */
static void take_beat(struct publish *p, const struct version *v, uint32_t beat)
{
	if (version_cmp_epoch(v, &p->top) != 0)
		return;
	if (version_cmp_epoch(v, &p->beat_of) == 0 && beat <= p->beat)
		return; /* an old message */
	if (p->beat_at == 0 || p->now - p->beat_at > SERIES_GAP + p->slowness ||
		version_cmp_epoch(v, &p->beat_of) != 0) {
		p->beat_mark = p->now;
		p->said_after = 0;
		p->live = false;
	}
	if (p->now - p->beat_mark >= (beat <= FRESH_BEATS ? FRESH_RETURN_AFTER : RETURN_AFTER)) {
		p->said_after = p->beat_mark;
		p->beat_mark = p->now;
	}
	p->beat_of = *v;
	p->beat = beat;
	p->beat_at = p->now;
	p->gives_up_at = 0;
	if ((p->mode == PUBLISH_FOLLOWING && !p->contested) || p->said_after) {
		p->live = true;
		p->contested = false;
	}
	if (p->mode == PUBLISH_POLLING && p->polled_at && p->now < return_end(p))
		set_mode(p, PUBLISH_LISTENING);
}

void publish_vouched(struct publish *p, nsec_t silence)
{
	nsec_t at = p->now > silence ? p->now - silence : 1;

	/* A node that polls has a table of its own, which may be newer. */
	if (p->mode != PUBLISH_LISTENING || p->polled_at || p->contested || p->left ||
		silence > timeout_of(p))
		return;
	p->live = true;
	if (at > p->beat_at)
		p->beat_at = at;
}

uint32_t publish_silence(const struct publish *p)
{
	if (p->leading)
		return 0;
	if (p->mode != PUBLISH_FOLLOWING || !beats(p))
		return UINT32_MAX;
	return (uint32_t)((p->now - p->beat_at) / NSEC_PER_MSEC);
}

/* A publisher has a lesser term than another one that was not heard for long. Tells the neighbours of the greater
 * term, so that the publisher learns of it. */
static void rebuke(struct publish *p)
{
	bool silent = p->beat_at == 0 || p->now - p->beat_at > QUIET;

	if (!silent || (p->told_at && p->now - p->told_at < TELL_AGAIN))
		return;
	p->told_at = p->now;
	publish_tell_top(p, 0);
}

static void take_lesser(struct publish *p, const struct message *m)
{
	if (m->kind != PUBLISH_ANNOUNCE || !(m->flags & ANNOUNCE_LAST)) {
		rebuke(p);
	} else if (p->contested && version_cmp_epoch(&m->version, &p->lesser) == 0) {
		p->contested = false; /* the other publisher stops */
		p->live |= p->beat_at != 0 && p->mode == PUBLISH_FOLLOWING;
	}
}

static void take_announcement(struct publish *p, const struct message *m)
{
	bool raised = publish_note(p, &m->version, m->root, true);

	p->counts.announcements++;
	p->slowness = MIN(m->slowness_ms * NSEC_PER_MSEC, SLOWNESS_MAX);
	if (m->flags & ANNOUNCE_LAST) {
		if (version_cmp_epoch(&m->version, &p->top) == 0) {
			p->left = true;
			p->live = false;
		}
		return;
	}
	take_beat(p, &m->version, m->beat);
	if (raised && m->flags & ANNOUNCE_FETCH)
		fetch_soon(p, p->now + random_next(&p->random) % FETCH_SPREAD);
}

static void take_multicast(
	struct publish *p, const struct peer_message *in, const struct message *m)
{
	if (m->version.node != in->peer || in->peer == p->options.node || m->version.term == 0 ||
		!publish_believes(p, &m->version, true)) {
		p->counts.disbelieved++;
	} else if (version_cmp_epoch(&m->version, &p->top) < 0) {
		take_lesser(p, m);
	} else if (m->kind == PUBLISH_ANNOUNCE) {
		take_announcement(p, m);
	} else {
		p->counts.deltas++;
		publish_note(p, &m->version, m->root, true);
		pending_add(p, in, m);
		take_beat(p, &m->version, m->beat);
	}
}

/* ---- neighbours ---- */

static void take_have(struct publish *p, uint64_t from, const struct message *m)
{
	struct neighbour *n = fetch_neighbour(p, from);

	if (m->version.term == 0 || !publish_believes(p, &m->version, false)) {
		p->counts.disbelieved++;
		return;
	}
	if (n)
		n->version = m->version;
	if (publish_note(p, &m->version, m->root, false))
		publish_tell_top(p, from);
	if (!p->leading && !publish_in_step(p) && version_cmp(&m->version, &p->top) == 0)
		fetch_soon(p, p->now);
}

static void take_message(struct publish *p, const struct peer_message *in, const struct message *m)
{
	switch (m->kind) {
	case PUBLISH_ANNOUNCE:
	case PUBLISH_DELTA:
		take_multicast(p, in, m);
		break;
	case PUBLISH_HAVE:
		take_have(p, in->peer, m);
		break;
	case PUBLISH_ASK:
		fetch_answer_ask(p, in->peer, in->tag, m);
		break;
	case PUBLISH_FETCH:
		fetch_answer_fetch(p, in->peer, in->tag, m);
		break;
	case PUBLISH_SUMMARY:
		fetch_take_summary(p, in->peer, m);
		break;
	case PUBLISH_BODY:
		fetch_take_body(p, in->peer, m);
		break;
	}
}

void publish_take(struct publish *p, nsec_t now, const struct peer_message *in)
{
	struct message m;

	set_now(p, now);
	if (message_read(in->bytes, in->n, &m) < 0 || publish_peer_kind(m.kind) != in->kind)
		p->counts.malformed++;
	else
		take_message(p, in, &m);
	settle(p);
}

void publish_set_neighbours(struct publish *p, nsec_t now, const uint64_t *ids, size_t n)
{
	struct neighbour list[PEER_NEIGHBOURS_MAX];
	size_t n_before = p->n_neighbours;

	set_now(p, now);
	n = n < PEER_NEIGHBOURS_MAX ? n : PEER_NEIGHBOURS_MAX;
	for (size_t i = 0; i < n; i++) {
		const struct neighbour *known = fetch_neighbour(p, ids[i]);

		list[i] = known ? *known : (struct neighbour){.id = ids[i]};
		if (!known)
			p->linked_at = p->now;
		if (!known && p->top.term)
			tell(p, ids[i]);
	}
	memcpy(p->neighbours, list, n * sizeof(*list));
	p->n_neighbours = n;
	fetch_check_peer(p);
	if (p->mode == PUBLISH_LISTENING && n > n_before)
		fetch_soon(p, p->now + random_next(&p->random) % LISTEN_ASK);
}

void publish_node_ended(struct publish *p, nsec_t now, uint64_t node, nsec_t wait)
{
	set_now(p, now);
	if (node == p->top.node && (p->mode == PUBLISH_FOLLOWING || p->mode == PUBLISH_LISTENING))
		p->gives_up_at = p->now + wait;
}

/* ---- leading ---- */

/* Whether the publisher to which this node yielded is gone, so that this node may claim again. */
static bool winner_is_gone(const struct publish *p)
{
	bool heard = version_cmp_epoch(&p->beat_of, &p->top) == 0;
	nsec_t since = heard && p->beat_at > p->yield_at ? p->beat_at : p->yield_at;

	return p->left || !publish_believes(p, &p->top, true) ||
	       p->now - since > MAX(timeout_of(p), CLAIM_QUIET);
}

static void claim(struct publish *p)
{
	p->have = (struct version){.term = ++p->term, .node = p->options.node};
	p->term_due = true;
	p->leading = p->claimed = true;
	p->claimed_at = p->now;
	p->own_beat = 0;
	p->counts.claims++;
	while (p->n_pending)
		pending_drop(p, 0);
	fetch_stop(p);
	set_mode(p, PUBLISH_LEADING);
}

static bool is_fresh(const struct publish *p)
{
	return p->now - p->claimed_at < FRESH_TIME;
}

/* The store has the records of this table. */
static void keep_table(struct publish *p, const struct vip_table *table)
{
	struct vip_table *before = p->table;

	p->table = vip_table_share((struct vip_table *)table);
	vip_table_free(before);
}

/* Holds this table, and tells all nodes. False if it has to wait until they have fetched the last one. */
static bool publish_changes(struct publish *p, const struct vip_table *table)
{
	uint8_t before[STORE_DIGEST];
	size_t n;
	AUTO_FREE uint8_t *changes =
		p->table ? store_diff_tables(p->table, table, &n) : store_diff(p->store, table, &n);
	struct store *s;

	if (n == 0 && p->have.seq > 0) {
		keep_table(p, table);
		if (p->own_at >= p->sent_at + (is_fresh(p) ? FRESH_RETURN_AFTER : ANNOUNCE_MIN))
			announce(p, 0);
		return true;
	}
	if (n > FETCH_SMALL_CHANGE && p->have.seq > 0 && p->now < p->fetched_at)
		return false;
	s = store_copy(p->store);
	if (store_apply(s, changes, n) < 0) { /* too large */
		p->counts.refused++;
		store_free(s);
		return true;
	}
	memcpy(before, store_root(p->store), STORE_DIGEST);
	store_free(p->store);
	p->store = s;
	keep_table(p, table);
	p->have.seq++;
	set_top(p, &p->have, store_root(s), true);
	if (n == 0)
		announce(p, 0);
	else
		send_delta(p, before, changes, n);
	return true;
}

bool publish_lead(struct publish *p, nsec_t now, nsec_t proved, const struct vip_table *table)
{
	set_now(p, now);
	if (p->now > proved + timeout_of(p))
		return p->mode != PUBLISH_FOLLOWING;
	p->own_at = MIN(proved, p->now);
	p->remind_at = p->now + FRESH_PAUSE;
	p->lead_due = false;
	if (!p->options.may_lead)
		return false;
	if (!p->leading) {
		if (p->claimed && !winner_is_gone(p))
			return p->mode != PUBLISH_FOLLOWING;
		if (!p->listened && p->now < p->listen_until)
			return true;
	}
	if (!table) {
		p->remind_at = p->now + REMIND_AGAIN;
		return true;
	}
	if (!p->leading)
		claim(p);
	if (!publish_changes(p, table))
		p->remind_at = p->fetched_at;
	else if (p->sent_at + REMIND_AFTER > p->now)
		p->remind_at = p->sent_at + (is_fresh(p) ? FRESH_PAUSE : REMIND_AFTER);
	else
		p->remind_at = p->now + REMIND_AFTER; /* the table is too large */
	return true;
}

void publish_stop_leading(struct publish *p, nsec_t now)
{
	const nsec_t proved = p->own_at;

	set_now(p, now);
	p->own_at = 0;
	p->claimed = false;
	p->lead_due = false;
	if (!p->leading)
		return;
	announce(p, ANNOUNCE_LAST);
	p->leading = p->live = false;
	p->left = true;
	p->confirmed_at = proved;
	set_mode(p, PUBLISH_FOLLOWING);
}

void publish_set_may_lead(struct publish *p, nsec_t now, bool may)
{
	if (!may)
		publish_stop_leading(p, now);
	p->options.may_lead = may;
}

void publish_set_slowness(struct publish *p, nsec_t slowness)
{
	p->slowness = slowness < SLOWNESS_MIN ? 0 : MIN(slowness, SLOWNESS_MAX);
}

void publish_set_grace(struct publish *p, nsec_t grace)
{
	p->grace = grace;
}

void publish_polled(struct publish *p, nsec_t at)
{
	p->polled_at = at;
}

/* ---- time ---- */

/* A node listens longer while a publisher is heard whose table is not there yet, or that must be heard twice. */
static nsec_t listen_extension(const struct publish *p)
{
	bool heard = p->beat_at && p->now - p->beat_at <= SERIES_GAP;

	if (p->options.may_lead ? beats(p) : heard)
		return LISTEN_TIME_HEARD + p->grace;
	return p->n_neighbours && !p->options.may_lead ? CLAIM_TIME : 0;
}

static nsec_t listen_end(const struct publish *p)
{
	const nsec_t end = p->polled_at ? return_end(p) : p->listen_until + listen_extension(p);

	return MIN(end, p->gives_up_at ?: NEVER);
}

static nsec_t follow_end(const struct publish *p)
{
	return MIN(p->confirmed_at + timeout_of(p) + 1, p->gives_up_at ?: NEVER);
}

static void tick_listening(struct publish *p)
{
	if (p->now < listen_end(p))
		return;
	p->listened = true;
	if (!p->own_at) /* otherwise it claims */
		set_mode(p, PUBLISH_POLLING);
}

/* The own master has been silent for long. */
static void lose_master(struct publish *p)
{
	announce(p, ANNOUNCE_LAST);
	p->leading = p->live = false;
	p->left = true;
	set_mode(p, PUBLISH_POLLING);
}

void publish_tick(struct publish *p, nsec_t now)
{
	set_now(p, now);
	if (p->own_at && p->now - p->own_at > timeout_of(p)) {
		p->own_at = 0;
		p->claimed = p->lead_due = false;
		if (p->leading)
			lose_master(p);
	}
	if (p->mode == PUBLISH_LISTENING)
		tick_listening(p);
	if (p->mode == PUBLISH_FOLLOWING && p->now >= follow_end(p)) {
		p->live = false;
		set_mode(p, PUBLISH_POLLING);
	}
	if (p->leading)
		remind(p);
	fetch_tick(p);
	settle(p);
}

static void earlier(nsec_t *t, nsec_t other)
{
	*t = other < *t ? other : *t;
}

nsec_t publish_deadline(const struct publish *p)
{
	nsec_t t = p->fetch.due;

	for (size_t i = 0; i < LOANS_MAX; i++)
		if (p->loans[i].store)
			earlier(&t, p->loans[i].until);
	if (p->own_at)
		earlier(&t, p->own_at + timeout_of(p) + 1);
	if (p->leading)
		earlier(&t, p->remind_at);
	if (p->mode == PUBLISH_FOLLOWING)
		earlier(&t, follow_end(p));
	if (p->mode == PUBLISH_LISTENING && !(p->own_at && p->listened))
		earlier(&t, listen_end(p));
	return t;
}

/* ---- out ---- */

static bool pop_flag(bool *flag, enum publish_output_kind kind, struct peer_message *ret)
{
	if (!*flag)
		return false;
	*flag = false;
	*ret = (struct peer_message){.kind = kind};
	return true;
}

bool publish_pop(struct publish *p, struct peer_message *ret)
{
	if (pop_flag(&p->term_due, OUTPUT_TERM, ret) || pop_flag(&p->mode_due, OUTPUT_MODE, ret) ||
		outbox_pop(&p->outbox, ret))
		return true;
	if (p->mode != PUBLISH_FOLLOWING)
		p->table_due = p->confirmed_due = false;
	return pop_flag(&p->table_due, OUTPUT_TABLE, ret) ||
	       pop_flag(&p->confirmed_due, OUTPUT_CONFIRMED, ret) ||
	       pop_flag(&p->lead_due, OUTPUT_LEAD, ret);
}

/* ---- life, and to look at ---- */

struct publish *publish_new(const struct publish_options *options, nsec_t now)
{
	struct publish *p = xcalloc(1, sizeof(*p));

	p->options = *options;
	p->now = now;
	p->listen_until = now + LISTEN_TIME;
	p->random = options->seed;
	p->term = options->term <= PUBLISH_TERM_MAX ? options->term : 0;
	p->store = store_new();
	p->fetch.due = NEVER;
	return p;
}

struct publish *publish_free(struct publish *p)
{
	if (!p)
		return NULL;
	while (p->n_pending)
		pending_drop(p, 0);
	fetch_stop(p);
	fetch_end_loans(p, NEVER);
	outbox_done(&p->outbox);
	store_free(p->store);
	vip_table_free(p->table);
	free(p);
	return NULL;
}

enum publish_mode publish_mode(const struct publish *p)
{
	return p->mode;
}

const char *publish_mode_text(enum publish_mode mode)
{
	static const char *const texts[] = {
		[PUBLISH_LISTENING] = "listening",
		[PUBLISH_FOLLOWING] = "following",
		[PUBLISH_POLLING] = "polling",
		[PUBLISH_LEADING] = "leading",
	};

	return texts[mode];
}

struct store *publish_copy(struct publish *p)
{
	size_t n;

	(void)store_sorted(p->store, &n); /* so that later copies need not be sorted */
	return store_copy(p->store);
}

void publish_status(struct publish *p, struct publish_status *ret)
{
	*ret = p->counts;
	ret->mode = p->mode;
	ret->have = p->have;
	ret->announced = p->top;
	ret->term = p->term;
	ret->n_records = store_count(p->store);
	ret->timeout = timeout_of(p);
	ret->heard = p->leading ? p->now : p->beat_at;
	ret->confirmed = p->leading ? p->own_at : p->confirmed_at;
	ret->fetching = p->fetch.state != FETCH_IDLE;
	memcpy(ret->root, store_root(p->store), STORE_DIGEST);
}

void publish_preload(struct publish *p, nsec_t now, const struct publish *leader)
{
	set_now(p, now);
	publish_note(p, &leader->top, leader->top_root, true);
	publish_hold(p, store_copy(leader->store), &leader->have);
	p->listened = p->live = true;
	p->beat_of = leader->have;
	p->beat = leader->own_beat;
	p->beat_at = p->beat_mark = now;
	settle(p);
}
