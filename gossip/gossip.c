/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The public functions, timers, and the way in and out for messages.
 *
 * Time and bytes are arguments, and what is to be done comes out of a queue. So nothing here can
 * block, and a test or a simulation controls everything. Each call from outside runs to its end.
 * Only then verdict.c looks once at what has changed in the member table: a datagram that reports
 * eight lost links is one change and not eight.
 *
 * Effects and events are copied into two byte queues. The caller empties them after each call, so
 * they are small.
 */
#include "internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* A larger queue is freed when it is empty: a simulation of 10,000 nodes has 20,000 of them. */
#define QUEUE_KEEP 2048
/* What one part does may be due at once in another. A tick goes round so often at most. */
#define TICK_ROUNDS 8
/* GOSSIP_RATE_MAX limits any second: half of it may go at once, the other half over the second. */
#define RATE_BURST (GOSSIP_RATE_MAX / 2)
/* What the network adds to a datagram: 28 bytes of IP and UDP, 44 of encryption. */
#define DATAGRAM_HEAD 72
/* Events about nodes are never dropped for the bytes of others. */
#define EVENT_BYTES_MAX           \
	(GOSSIP_QUEUE_BYTES_MAX + \
		GOSSIP_EVENTS_MAX * (sizeof(size_t) + sizeof(struct gossip_event)))

uint64_t mix64(uint64_t v)
{
	v ^= v >> 30;
	v *= UINT64_C(0xbf58476d1ce4e5b9);
	v ^= v >> 27;
	v *= UINT64_C(0x94d049bb133111eb);
	return v ^ v >> 31;
}

/* splitmix64: one word of state, every seed good. */
uint64_t random_u64(struct gossip *g)
{
	g->random += UINT64_C(0x9e3779b97f4a7c15);
	return mix64(g->random);
}

uint64_t random_below(struct gossip *g, uint64_t n)
{
	return n == 0 ? 0 : (uint64_t)(((unsigned __int128)random_u64(g) * n) >> 64);
}

bool resize(void *array, size_t n, size_t size)
{
	void *old, *bigger;

	memcpy(&old, array, sizeof(old));
	bigger = realloc(old, n * size);
	if (!bigger)
		return false;
	memcpy(array, &bigger, sizeof(bigger));
	return true;
}

bool grow(struct gossip *g, void *array, size_t *n_allocated, size_t n_wanted, size_t size,
	size_t n_max)
{
	size_t n = *n_allocated + *n_allocated / 4 + 8;

	if (n_wanted <= *n_allocated)
		return true;
	if (n_wanted > n_max)
		return false;
	if (n < n_wanted)
		n = n_wanted;
	if (n > n_max)
		n = n_max;
	if (!resize(array, n, size)) {
		g->fault = -ENOMEM;
		return false;
	}
	*n_allocated = n;
	return true;
}

void recent_add(struct recent *r, uint64_t id, nsec_t until)
{
	r->items[r->at].id = id;
	r->items[r->at].until = until;
	r->at = (r->at + 1) % (sizeof(r->items) / sizeof(r->items[0]));
}

bool recent(const struct recent *r, uint64_t id, nsec_t now)
{
	for (unsigned i = 0; i < sizeof(r->items) / sizeof(r->items[0]); i++) {
		if (r->items[i].id == id && r->items[i].until > now)
			return true;
	}
	return false;
}

/* ---- Effects and events ---- */

/* Adds an item and the bytes that belong to it, after the length of both. */
static void queue_push(struct gossip *g, struct queue *q, size_t n_max, const void *item,
	size_t n_item, const void *bytes, size_t n_bytes)
{
	size_t n = (sizeof(n) + n_item + n_bytes + 7) & ~(size_t)7;
	uint8_t *at;

	if (q->at == q->n)
		q->at = q->n = 0;
	if (!grow(g, &q->bytes, &q->n_allocated, q->n + n, 1, n_max)) {
		g->stats.refused++;
		return;
	}
	at = q->bytes + q->n;
	memcpy(at, &n, sizeof(n));
	memcpy(at + sizeof(n), item, n_item);
	if (n_bytes > 0)
		memcpy(at + sizeof(n) + n_item, bytes, n_bytes);
	q->n += n;
	q->n_items++;
}

/* The oldest item, and its bytes as the result; NULL if there is none. */
static const uint8_t *queue_pop(struct queue *q, void *ret, size_t n_item)
{
	const uint8_t *at;
	size_t n;

	if (q->at == q->n)
		return NULL;
	at = q->bytes + q->at;
	memcpy(&n, at, sizeof(n));
	memcpy(ret, at + sizeof(n), n_item);
	q->at += n;
	q->n_items--;
	return at + sizeof(n) + n_item;
}

static void queue_trim(struct queue *q)
{
	if (q->at == q->n && q->n_allocated > QUEUE_KEEP) {
		free(q->bytes);
		memset(q, 0, sizeof(*q));
	}
}

void effect_push(struct gossip *g, const struct gossip_effect *effect)
{
	queue_push(g, &g->effects, GOSSIP_QUEUE_BYTES_MAX, effect, sizeof(*effect), effect->bytes,
		effect->n_bytes);
}

void event_push(struct gossip *g, const struct gossip_event *event)
{
	if (g->events.n_items == GOSSIP_EVENTS_MAX)
		g->stats.refused++;
	else
		queue_push(g, &g->events, EVENT_BYTES_MAX, event, sizeof(*event), event->bytes,
			event->n_bytes);
}

bool gossip_pop_effect(struct gossip *g, struct gossip_effect *ret)
{
	const uint8_t *bytes = queue_pop(&g->effects, ret, sizeof(*ret));

	if (bytes)
		ret->bytes = bytes;
	return bytes != NULL;
}

bool gossip_pop_event(struct gossip *g, struct gossip_event *ret)
{
	const uint8_t *bytes = queue_pop(&g->events, ret, sizeof(*ret));

	if (bytes)
		ret->bytes = bytes;
	return bytes != NULL;
}

/* ---- Messages out ---- */

void message_begin_long(struct gossip *g, struct message *m, enum wire_type type, size_t n_max)
{
	size_t n = WIRE_HEAD + WIRE_MESSAGE_HEAD + n_max;

	m->bytes = m->small;
	if (n > sizeof(m->small)) {
		m->bytes = malloc(n);
		if (!m->bytes) {
			g->fault = -ENOMEM;
			n = 0;
		}
	}
	writer_init(&m->w, m->bytes, n);
	wire_head_write(&m->w, &(struct wire_head){.sender = g->config.id,
				       .boot = wire_boot(g->config.incarnation)});
	write_message_begin(&m->w, type);
}

void message_begin(struct gossip *g, struct message *m, enum wire_type type)
{
	message_begin_long(g, m, type, GOSSIP_DATAGRAM_MAX - WIRE_HEAD - WIRE_MESSAGE_HEAD);
}

/* Counts whole messages that go out, by type; returns how many. */
static void count_sent(struct gossip *g, const uint8_t *bytes, size_t n)
{
	struct reader r, body;
	uint8_t type;

	reader_init(&r, bytes, n);
	for (size_t at = 0; wire_message_next(&r, &type, &body) > 0; at = r.at) {
		g->stats.sent[type].messages++;
		g->stats.sent[type].bytes += r.at - at;
	}
}

/* Whether messages that begin with this type may go out now. Those that others can ask for without
 * end are limited. */
static bool rate_take(struct gossip *g, uint8_t type, size_t n)
{
	nsec_t since = g->now - g->rate_at;

	if (type != WIRE_NEWS && type != WIRE_RECORDS && type != WIRE_PULL && type != WIRE_SYNC &&
		type != WIRE_SUMMARY && type != WIRE_SHUFFLED)
		return true;
	since = since < SEC ? since : SEC;
	g->rate_at = g->now;
	g->rate_left += since * RATE_BURST / SEC;
	if (g->rate_left > RATE_BURST)
		g->rate_left = RATE_BURST;
	if (g->rate_left < n) {
		g->stats.refused++;
		return false;
	}
	g->rate_left -= n;
	return true;
}

void message_send(struct gossip *g, struct message *m, const struct gossip_addr *to)
{
	write_message_end(&m->w);
	if (!m->w.ok || to->family == 0 || m->w.n <= WIRE_HEAD ||
		!rate_take(g, m->bytes[WIRE_HEAD], m->w.n + DATAGRAM_HEAD))
		return;
	g->stats.packets_out++;
	g->stats.bytes_out += m->w.n;
	count_sent(g, m->bytes + WIRE_HEAD, m->w.n - WIRE_HEAD);
	effect_push(g, &(struct gossip_effect){.kind = GOSSIP_EFFECT_PACKET,
			       .address = *to,
			       .bytes = m->bytes,
			       .n_bytes = m->w.n});
}

void message_send_member(struct gossip *g, struct message *m, uint16_t to)
{
	struct gossip_addr address;

	member_address(g, to, &address);
	message_send(g, m, &address);
}

void message_send_link(struct gossip *g, struct message *m, struct link *l)
{
	write_message_end(&m->w);
	if (m->w.ok && m->w.n > WIRE_HEAD && l->handle != 0 &&
		rate_take(g, m->bytes[WIRE_HEAD], m->w.n - WIRE_HEAD)) {
		const uint8_t *bytes = m->bytes + WIRE_HEAD;
		size_t n = m->w.n - WIRE_HEAD;

		count_sent(g, bytes, n);
		l->backlog += n;
		effect_push(g, &(struct gossip_effect){.kind = GOSSIP_EFFECT_LINK_SEND,
				       .link = l->handle,
				       .bytes = bytes,
				       .n_bytes = n});
	}
	if (m->bytes != m->small)
		free(m->bytes);
}

void message_answer(struct gossip *g, struct message *m, const struct source *from)
{
	if (from->link)
		message_send_link(g, m, from->link);
	else
		message_send(g, m, from->address);
}

/* ---- Messages in ---- */

static void receive_tagged(
	struct gossip *g, const struct source *from, struct reader *r, enum gossip_event_kind kind)
{
	uint32_t tag = read_u32(r);

	r->ok = r->ok && reader_left(r) <= GOSSIP_CAST_MAX;
	if (r->ok)
		event_push(g, &(struct gossip_event){.kind = kind,
				      .id = g->members[from->member].id,
				      .tag = tag,
				      .bytes = r->bytes + r->at,
				      .n_bytes = reader_left(r)});
}

static void receive_request(struct gossip *g, const struct source *from, struct reader *r)
{
	receive_tagged(g, from, r, GOSSIP_EVENT_REQUEST);
}

static void receive_response(struct gossip *g, const struct source *from, struct reader *r)
{
	receive_tagged(g, from, r, GOSSIP_EVENT_RESPONSE);
}

/* By which way a type may come. GREETING: on a link, before the peer is a neighbour, too. Peers
 * that refuse each other exchange their tables all the same: so a new node learns whom else to
 * ask. */
enum { DATAGRAM = 1, LINK = 2, GREETING = 4 };

static const struct {
	const char *name;
	void (*receive)(struct gossip *g, const struct source *from, struct reader *r);
	unsigned ways;
} types[GOSSIP_MESSAGE_KINDS] = {
	[WIRE_BEAT] = {"beat", detector_beat, DATAGRAM | LINK},
	[WIRE_PING] = {"ping", detector_ping, DATAGRAM | LINK},
	[WIRE_PONG] = {"pong", detector_pong, DATAGRAM | LINK},
	[WIRE_WORD] = {"word", detector_word, DATAGRAM},
	[WIRE_HEARD] = {"heard", detector_heard_by, DATAGRAM},
	[WIRE_NEWS] = {"news", spread_news, DATAGRAM | LINK | GREETING},
	[WIRE_PULL] = {"pull", sync_pull, DATAGRAM | LINK | GREETING},
	[WIRE_HELLO] = {"hello", membership_hello, LINK | GREETING},
	[WIRE_REPLY] = {"reply", membership_reply, LINK | GREETING},
	[WIRE_WALK] = {"walk", membership_walk, LINK},
	[WIRE_SHUFFLE] = {"shuffle", membership_shuffle, LINK},
	[WIRE_SHUFFLED] = {"shuffled", membership_shuffled, DATAGRAM},
	[WIRE_PART] = {"part", membership_part, LINK | GREETING},
	[WIRE_SYNC] = {"sync", sync_compare, LINK | GREETING},
	[WIRE_SUMMARY] = {"summary", sync_summary, LINK | GREETING},
	[WIRE_CAST] = {"cast", multicast_cast, LINK},
	[WIRE_IHAVE] = {"ihave", multicast_ihave, LINK},
	[WIRE_GRAFT] = {"graft", multicast_graft, LINK},
	[WIRE_PRUNE] = {"prune", multicast_prune, LINK},
	[WIRE_REQUEST] = {"request", receive_request, LINK},
	[WIRE_RESPONSE] = {"response", receive_response, LINK},
	[WIRE_RECORDS] = {"records", spread_records, DATAGRAM | LINK | GREETING},
};

const char *gossip_message_name(unsigned kind)
{
	return kind < GOSSIP_MESSAGE_KINDS ? types[kind].name : NULL;
}

/* Types that a newer version has, or that do not come this way, are skipped. */
static void receive(struct gossip *g, const struct source *from, uint8_t type, struct reader *r)
{
	if (type >= GOSSIP_MESSAGE_KINDS || !(types[type].ways & (from->link ? LINK : DATAGRAM)))
		return;
	types[type].receive(g, from, r);
	if (!r->ok)
		g->stats.malformed++;
}

/* ---- The object ---- */

void gossip_config_init(struct gossip_config *config)
{
	memset(config, 0, sizeof(*config));
	config->beat_interval = 135 * MSEC;
	config->slack_min = 44 * MSEC;
	config->try_interval = 30 * MSEC;
	config->n_tries_min = 4;
	config->n_tries_max = 12;
	config->stall_after = SEC;
	config->degree = 6;
	config->minority_permille = 333;
	config->forget_after = 24 * 3600 * SEC;
	config->n_members_max = GOSSIP_MEMBERS_MAX;
}

static bool config_valid(const struct gossip_config *c)
{
	return c->id != 0 && c->incarnation != 0 &&
	       (c->address.family == 4 || c->address.family == 6) &&
	       c->n_metadata <= GOSSIP_METADATA_MAX && c->degree >= 1 &&
	       c->degree <= GOSSIP_NEIGHBOURS_MAX - 2 && c->beat_interval >= MSEC &&
	       c->beat_interval <= 5 * SEC && c->try_interval >= MSEC && c->n_tries_min >= 1 &&
	       c->n_tries_min <= c->n_tries_max && c->n_tries_max <= TRIES_MAX &&
	       c->minority_permille <= 1000 && c->n_members_max >= 2 &&
	       c->n_members_max <= GOSSIP_MEMBERS_MAX;
}

/* In the order in which they run when several are due. */
static void (*const timer_handlers[TIMERS])(struct gossip *g) = {
	[TIMER_BEAT] = detector_beat_next,
	[TIMER_DETECTOR] = detector_tick,
	[TIMER_LINKS] = membership_links,
	[TIMER_REPAIR] = membership_repair,
	[TIMER_RINGS] = membership_repair,
	[TIMER_DIAL] = membership_dial,
	[TIMER_CALL] = forget_call,
	[TIMER_CONTACT] = membership_contact,
	[TIMER_SHUFFLE] = membership_shuffle_start,
	[TIMER_CASTS] = multicast_tick,
	[TIMER_RUMOURS] = spread_flush,
	[TIMER_SYNC] = sync_next,
	[TIMER_HALF_LOST] = verdict_ask,
	[TIMER_OUTVOTED] = far_outvoted_end,
	[TIMER_VERDICT] = verdict_tick,
};

static nsec_t next_timer(const struct gossip *g)
{
	nsec_t next = NSEC_NEVER;

	for (unsigned i = 0; i < TIMERS; i++)
		next = g->timers[i] < next ? g->timers[i] : next;
	return next;
}

/* Time does not run backwards, whatever the caller says. */
void call_begin(struct gossip *g, nsec_t now)
{
	if (now > g->now)
		g->now = now;
	g->fault = 0;
	g->news_from = 0;
	queue_trim(&g->effects);
	queue_trim(&g->events);
}

/* The next tick measures its lateness from the deadline that was told. So one that has passed stays
 * until then, though its timer may have been put off since. */
int call_end(struct gossip *g)
{
	bool passed = g->deadline_told <= g->now;
	nsec_t next;

	if (g->n_reports > 0)
		spread_reports_send(g);
	if (g->verdict_dirty)
		verdict_tick(g);
	next = next_timer(g);
	if (!passed) /* what was set for a time in the past is not late, but due now */
		g->deadline_told = next > g->now ? next : g->now;
	return g->fault;
}

int gossip_new(struct gossip **ret_g, const struct gossip_config *config, nsec_t now)
{
	struct gossip *g;
	int r;

	if (!config_valid(config))
		return -EINVAL;
	g = calloc(1, sizeof(*g));
	if (!g)
		return -ENOMEM;
	g->config = *config;
	g->config.metadata = NULL;
	g->now = g->changed = g->started = g->rate_at = now;
	g->random = mix64(config->seed) ^ mix64(config->id + config->incarnation);
	g->local_ok = true;
	g->next_handle = g->next_tag = 1;
	g->next_number = random_u64(g);
	g->next_nonce = random_u64(g);
	g->rate_left = RATE_BURST;
	for (unsigned i = 0; i < SUSPECTS_MAX; i++)
		g->suspects[i].member = NONE;
	for (unsigned i = 0; i < TIMERS; i++)
		g->timers[i] = NSEC_NEVER;
	g->timers[TIMER_BEAT] = now + random_below(g, config->beat_interval);
	g->timers[TIMER_REPAIR] = now + random_below(g, 20 * MSEC);
	g->timers[TIMER_CONTACT] = g->timers[TIMER_CALL] = now;
	g->timers[TIMER_SHUFFLE] = now + 10 * SEC + random_below(g, 60 * SEC);
	r = adjacency_init(g);
	if (r == 0 && config->n_metadata > 0)
		r = own_metadata(g, config->metadata, config->n_metadata);
	if (r < 0) {
		gossip_free(g);
		return r;
	}
	g->deadline_told = next_timer(g);
	*ret_g = g;
	return 0;
}

struct gossip *gossip_free(struct gossip *g)
{
	if (!g)
		return NULL;
	for (unsigned i = 0; i < GOSSIP_LINKS_MAX; i++)
		free(g->links[i].partial);
	adjacency_done(g);
	free(g->rumours);
	free(g->absent);
	free(g->tombstones);
	multicast_done(g);
	free(g->effects.bytes);
	free(g->events.bytes);
	free(g);
	return NULL;
}

int gossip_receive(struct gossip *g, nsec_t now, const struct gossip_addr *address,
	const void *bytes, size_t n_bytes)
{
	struct source from = {.address = address};
	struct reader r, body;
	struct wire_head head;
	uint8_t type;
	int k;

	call_begin(g, now);
	g->stats.packets_in++;
	g->stats.bytes_in += n_bytes;
	reader_init(&r, bytes, n_bytes);
	if (!wire_head_read(&r, &head)) {
		g->stats.malformed++;
		return call_end(g);
	}
	if (head.sender == g->config.id)
		return call_end(g); /* our own, reflected; a double shows itself by its record */
	from.member = member_find(g, head.sender);
	from.current = from.member != NONE && g->members[from.member].incarnation != 0 &&
		       wire_boot(g->members[from.member].incarnation) == head.boot;
	if (from.current) {
		const struct link *l = link_of(g, from.member);

		if (l)
			g->news_from = link_bit(g, l);
		detector_heard(g, from.member);
	}
	while ((k = wire_message_next(&r, &type, &body)) > 0)
		receive(g, &from, type, &body);
	if (k < 0)
		g->stats.malformed++;
	return call_end(g);
}

static bool allowed(const struct link *l, uint8_t type)
{
	if (l->peer == NONE)
		return type == WIRE_HELLO;
	return l->state == LINK_ACTIVE || l->state == LINK_SEVERED ||
	       (type < GOSSIP_MESSAGE_KINDS && types[type].ways & GREETING);
}

/* Every whole message of the bytes. Returns how many bytes they were, or -EBADMSG. */
static ptrdiff_t receive_stream(struct gossip *g, struct link *l, const uint8_t *bytes, size_t n)
{
	uint32_t handle = l->handle;
	struct reader r, body;
	uint8_t type;
	int k;

	reader_init(&r, bytes, n);
	while ((k = wire_message_next(&r, &type, &body)) > 0) {
		struct source from = {.link = l, .member = l->peer, .current = true};

		if (l->peer != NONE)
			g->news_from = link_bit(g, l);
		if (l->state == LINK_ACTIVE)
			detector_heard(g, l->peer);
		if (allowed(l, type))
			receive(g, &from, type, &body);
		else
			g->stats.refused++;
		if (l->state == LINK_FREE || l->handle != handle)
			return n; /* closed by what it said */
	}
	return k == -EBADMSG ? -EBADMSG : (ptrdiff_t)r.at;
}

int gossip_link_bytes(
	struct gossip *g, nsec_t now, uint32_t link, const void *bytes, size_t n_bytes)
{
	struct link *l;
	uint8_t *all;
	ptrdiff_t used;
	size_t n;

	call_begin(g, now);
	l = link_by_handle(g, link);
	if (!l || n_bytes == 0)
		return call_end(g);
	n = l->n_partial + n_bytes;
	all = realloc(l->partial, n);
	if (!all) {
		g->fault = -ENOMEM;
		link_drop(g, l, true);
		return call_end(g);
	}
	memcpy(all + l->n_partial, bytes, n_bytes);
	l->partial = NULL; /* `all` now: the link may go meanwhile */
	l->n_partial = 0;
	used = receive_stream(g, l, all, n);
	if (used < 0) {
		g->stats.malformed++;
		link_drop(g, l, true);
	} else if ((size_t)used < n) {
		l->n_partial = n - used;
		memmove(all, all + used, l->n_partial);
		l->partial = all;
		return call_end(g);
	}
	free(all);
	return call_end(g);
}

void gossip_link_backlog(struct gossip *g, uint32_t link, size_t n_bytes)
{
	struct link *l = link_by_handle(g, link);

	if (l)
		l->backlog = n_bytes;
}

int gossip_link_closed(struct gossip *g, nsec_t now, uint32_t link, enum gossip_close reason)
{
	struct link *l;

	call_begin(g, now);
	l = link_by_handle(g, link);
	if (l)
		detector_link_closed(g, l);
	return call_end(g);
}

int gossip_probe_result(struct gossip *g, nsec_t now, uint32_t probe, enum gossip_probe result)
{
	call_begin(g, now);
	if (probe == g->witness_probe)
		verdict_witness(g, result);
	else
		detector_probe(g, probe, result);
	return call_end(g);
}

int gossip_tick(struct gossip *g, nsec_t now)
{
	call_begin(g, now);
	if (g->deadline_told > g->now)
		return call_end(g);
	detector_late(g, g->now - g->deadline_told);
	for (unsigned i = 0; i < TICK_ROUNDS && (i == 0 || next_timer(g) <= g->now); i++) {
		for (unsigned k = 0; k < TIMERS; k++) {
			if (g->timers[k] <= g->now)
				timer_handlers[k](g);
		}
		if (g->verdict_dirty)
			verdict_tick(g);
	}
	g->deadline_told = NSEC_NEVER;
	return call_end(g);
}

nsec_t gossip_deadline(const struct gossip *g)
{
	return g->deadline_told;
}

void gossip_set_local(struct gossip *g, nsec_t now, bool ok)
{
	call_begin(g, now);
	g->verdict_dirty |= g->local_ok != ok;
	g->local_ok = ok;
	call_end(g);
}

int gossip_set_contacts(struct gossip *g, nsec_t now, const struct gossip_addr *contacts, size_t n)
{
	call_begin(g, now);
	if (n > GOSSIP_CONTACTS_MAX)
		return -E2BIG;
	if (n > 0)
		memcpy(g->contacts, contacts, n * sizeof(*contacts));
	g->n_contacts = n;
	g->timers[TIMER_CONTACT] = g->now + random_below(g, 20 * MSEC);
	return call_end(g);
}

int gossip_set_witnesses(struct gossip *g, const struct gossip_addr *witnesses, size_t n)
{
	if (n > GOSSIP_WITNESSES_MAX)
		return -E2BIG;
	g->n_witnesses = 0;
	for (size_t i = 0; i < n; i++) {
		if (!gossip_addr_equal(&witnesses[i], &g->config.address))
			g->witnesses[g->n_witnesses++] = witnesses[i];
	}
	return 0;
}

int gossip_set_metadata(struct gossip *g, nsec_t now, const void *bytes, size_t n)
{
	int r;

	if (n > GOSSIP_METADATA_MAX)
		return -E2BIG;
	call_begin(g, now);
	r = own_metadata(g, bytes, n);
	return r < 0 ? r : call_end(g);
}

static int send_tagged(struct gossip *g, nsec_t now, uint64_t neighbour, enum wire_type type,
	uint32_t tag, const void *bytes, size_t n)
{
	uint16_t to = member_find(g, neighbour);
	struct link *l = to == NONE ? NULL : link_of(g, to);
	struct message m;

	if (n > GOSSIP_CAST_MAX)
		return -E2BIG;
	if (!l && type == WIRE_RESPONSE) /* the other end may know nothing of the severance */
		l = relink_find(g, to);
	if (!l)
		return -ENOTCONN;
	if (l->backlog > (type == WIRE_RESPONSE ? RESPONSE_BACKLOG_MAX : GOSSIP_BACKLOG_MAX))
		return -ENOBUFS;
	call_begin(g, now);
	message_begin_long(g, &m, type, n + 4);
	write_u32(&m.w, tag);
	write_bytes(&m.w, bytes, n);
	message_send_link(g, &m, l);
	return call_end(g);
}

int gossip_request(struct gossip *g, nsec_t now, uint64_t neighbour, const void *bytes, size_t n,
	uint32_t *ret_tag)
{
	uint32_t tag = g->next_tag;
	int r = send_tagged(g, now, neighbour, WIRE_REQUEST, tag, bytes, n);

	if (r < 0)
		return r;
	g->next_tag++;
	*ret_tag = tag;
	return 0;
}

int gossip_respond(
	struct gossip *g, nsec_t now, uint64_t neighbour, uint32_t tag, const void *bytes, size_t n)
{
	return send_tagged(g, now, neighbour, WIRE_RESPONSE, tag, bytes, n);
}

/* ---- To look at ---- */

bool gossip_addr_equal(const struct gossip_addr *a, const struct gossip_addr *b)
{
	return a->family == b->family && a->port == b->port &&
	       memcmp(a->bytes, b->bytes, a->family == 6 ? 16 : 4) == 0;
}

const char *gossip_status_name(enum gossip_status status)
{
	static const char *const names[] = {[GOSSIP_STATUS_UNKNOWN] = "unknown",
		[GOSSIP_STATUS_UP] = "up",
		[GOSSIP_STATUS_STALLED] = "stalled",
		[GOSSIP_STATUS_AGENTLESS] = "agentless",
		[GOSSIP_STATUS_DOWN] = "down"};

	return (size_t)status < sizeof(names) / sizeof(names[0]) ? names[status] : "?";
}

static size_t memory_of(const struct gossip *g)
{
	size_t n = sizeof(*g);

	n += g->n_members_allocated * (sizeof(*g->members) + 2 * sizeof(*g->scratch));
	n += g->n_index * sizeof(*g->index);
	n += (g->v6 ? g->n_members_allocated : 0) * sizeof(*g->v6);
	if (g->metadata)
		n += g->n_members_allocated * sizeof(*g->metadata) + g->n_metadata;
	n += g->n_lost_allocated * sizeof(*g->lost);
	n += g->n_absent_allocated * sizeof(*g->absent);
	n += g->n_rumours_allocated * sizeof(*g->rumours);
	n += g->n_tombstones_allocated * sizeof(*g->tombstones);
	n += (g->cast_index ? sizeof(*g->cast_index) : 0) + g->n_cast_bytes;
	n += (g->missing ? MISSING_MAX : 0) * sizeof(*g->missing);
	n += g->n_origins_allocated * sizeof(*g->origins);
	n += g->effects.n_allocated + g->events.n_allocated;
	for (unsigned i = 0; i < GOSSIP_LINKS_MAX; i++)
		n += g->links[i].n_partial;
	return n;
}

/* Arrays grow by a quarter at a time; the index of ids has at most three places for each. */
size_t gossip_memory_max(size_t n)
{
	size_t slots = n + n / 4 + 16, more = slots + slots / 4 + 8;
	size_t bytes = sizeof(struct gossip);

	bytes += slots * (sizeof(struct member) + 2 * sizeof(uint16_t) + 3 * sizeof(uint16_t));
	bytes += slots * (sizeof(uint8_t *) + 2 + GOSSIP_METADATA_MAX + 16);
	bytes += GOSSIP_LOST_MAX * more * sizeof(struct lost) + more * sizeof(struct absent);
	bytes += RUMOURS_MAX * sizeof(struct rumour) + TOMBSTONES_MAX * sizeof(struct tombstone);
	bytes += sizeof(struct cast_index) + CAST_BYTES_MAX;
	bytes += MISSING_MAX * sizeof(struct missing) + ORIGINS_MAX * sizeof(struct origin);
	bytes += (size_t)GOSSIP_LINKS_MAX * GOSSIP_FRAME_MAX;
	return bytes + GOSSIP_QUEUE_BYTES_MAX + EVENT_BYTES_MAX;
}

void gossip_stats(const struct gossip *g, struct gossip_stats *ret)
{
	*ret = g->stats;
	ret->n_members = g->n_known;
	ret->n_reachable = g->n_reachable;
	ret->n_neighbours = g->members[g->self].n_neighbours;
	ret->n_links = 0;
	for_each_link (g, l)
		ret->n_links += l->state != LINK_FREE;
	ret->n_absent = g->n_absent;
	ret->n_rumours = g->n_rumours;
	ret->n_lost = g->n_lost;
	ret->n_memory = memory_of(g);
	ret->digest = g->digest;
	ret->self = g->self_state;
	ret->loss_permille = (uint64_t)g->loss * 1000 >> 16;
	ret->n_lossy = loss_list(g, ret->lossy);
	ret->lateness = g->lateness;
	if (g->now - g->answered > ANSWERS_GAP)
		ret->answered_since = 0;
}
