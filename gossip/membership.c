/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Whom to be a neighbour of: HyParView's views and messages.
 *
 * HyParView (Leitao, Pereira, Rodrigues, DSN 2007) keeps a small symmetric *active view*, whose
 * edges are TCP connections, and a larger *passive view* to repair it from. Its messages here:
 *
 *	JOIN, NEIGHBOUR    a HELLO with its purpose (join, low, high), answered by HELLO and REPLY
 *	FORWARD_JOIN       WALK: passed on until somebody links to the new node
 *	SHUFFLE, its reply SHUFFLE along the links, SHUFFLED by datagram
 *	DISCONNECT         PART, with the number of the link: a late one cannot end a newer link
 *
 * What differs:
 *
 *  - The active view holds 6 neighbours at any size: six independent observers for each node. With
 *    8, a failure costs some 60 % more bytes. Up to 9 nodes the view holds everyone.
 *  - The member table is the first source of new neighbours. The passive view is used when nobody
 *    in the table can be asked.
 *  - Any neighbour is good at first. Once nobody has come or gone for a second, each node links to
 *    its successors on three rings (the members in three orders, by hashes of their ids), and gives
 *    up a neighbour beyond the target for each. Without this, views that were filled in the order
 *    of joining are cliques with a single link between them.
 *  - A starting node looks for three neighbours until then: the rings would replace the others, and
 *    each replaced link changes four records, which go to everyone.
 *  - Degrees are kept even, because a node with fewer observers is detected later. New neighbours
 *    are those with the smallest views. A full node admits one that lacks more than one neighbour.
 *  - A full contact does not drop a neighbour for a joining node. It refuses, and names members to
 *    ask.
 *
 * Lost members are called. One lost member costs the whole cluster one call a second at first, and
 * one a minute later. A node that is cut off stays at one a second. The reachable members share these
 * calls, and each makes at most five a second. A host that has fallen silent without a process costs
 * eight for a while. forget.c calls those that have left.
 */
#include "internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* HyParView's figures: how far a walk goes, and where the passive view takes the new node. */
#define ARWL 6
#define PRWL 3
/* Walks that a contact sends for a joining node. With the sample in the REPLY they fill a view. */
#define JOIN_WALKS 4
/* Up to so many members are a full mesh. */
#define MESH_MAX 9
/* A shuffle: the sender itself, so many neighbours, and so many of the passive view. */
#define SHUFFLE_ACTIVE 3
#define SHUFFLE_PASSIVE 4
#define SHUFFLE_INTERVAL (120 * SEC) /* six hops of 250 bytes: 13 B/s for each node */
/* Members that a REPLY names when it refuses. */
#define SAMPLE 8
/* Neighbours admitted beyond the target: else the last nodes to join find everyone full. */
#define DEGREE_SPARE 2
/* A link takes two round trips to open, and one to greet. If it is OPEN_PATIENCE slower than that,
 * another member is asked as well. */
#define OPEN_PATIENCE (300 * MSEC)
/* An attempt that is so old may have lost its SYN, and makes way for a new one. But the first one
 * to each node is patient, and goes on beside it. That must leave room for other links. */
#define OPEN_AGAIN (1500 * MSEC)
#define PATIENT_MAX 8
#define OPEN_TIMEOUT (2 * GOSSIP_ANSWER_TIME)
#define GREET_TIMEOUT GOSSIP_ANSWER_TIME
/* A link that the peer's record does not list for so long, and two round trips, is one-sided, and
 * ends. */
#define UNLISTED_MAX (2500 * MSEC)
/* While half of the neighbours are left, a lost one is replaced after this delay. It may come
 * back. */
#define REPAIR_DELAY (1050 * MSEC)
#define REPAIR_SPREAD (500 * MSEC)
/* After a death, two members are new neighbours on a ring, and the first links to the second. The
 * second waits for that: any other new link would be given up again. It waits longer where news of
 * new links takes longer. */
#define FILL_DELAY (2500 * MSEC)
#define FILL_DELAY_LEFT (700 * MSEC)
/* Nodes link along the rings when nobody has come or gone for RING_REST, not all at the same
 * moment. */
#define RING_REST (1 * SEC)
#define RING_SPREAD (300 * MSEC)
/* For so long after its start, and while others come, a node looks for half of its neighbours. */
#define START_TIME (5 * SEC)
#define START_SHARE 2
#define REPAIR_URGENT (20 * MSEC)
#define REPAIR_AGAIN (100 * MSEC)
#define REPAIR_IDLE (2 * SEC)
/* A younger link is not given up as one too many: the other end may still be filling its view. */
#define TRIM_AGE (3 * SEC)
/* A member that refused or did not answer is not asked again for so long. */
#define REFUSED_FOR (2 * SEC)
/* The link of a stalled neighbour is kept for its return, and counts as a neighbour at first. */
#define STALLED_KEPT (20 * SEC)
#define STALLED_COUNTS (3 * SEC)
/* A node calls at most one lost member per DIAL_INTERVAL (internal.h). The interval of one lost
 * member grows with the time since it was lost (a DIAL_SHARE of it), within these bounds. */
#define DIAL_MIN (1 * SEC)
#define DIAL_MAX (60 * SEC)
#define DIAL_SHARE 100
/* A silent host may have lost its process, and then cannot tell of its return. For as long as it may
 * only be pausing, it is called so often. */
#define DIAL_EAGER (125 * MSEC)
#define DIAL_EAGER_FOR (15 * SEC)
/* Contacts are tried after CONTACT_MIN to CONTACT_MAX while there is no neighbour, and else now and
 * then. A connection that takes longer than CONTACT_AGAIN gets a second one: the contact may just
 * have started, and the kernel repeats a lost SYN after a second only. */
#define CONTACT_AGAIN (250 * MSEC)
#define CONTACT_MIN (50 * MSEC)
#define CONTACT_MAX (5 * SEC)
#define CONTACT_LINKED (30 * SEC)
/* And after this time while the node has just started and one of them is not reachable: two nodes
 * that link to each other first may know nobody else. */
#define CONTACT_STARTING (500 * MSEC)

/* Neighbours to have. */
static unsigned wanted(const struct gossip *g)
{
	return g->n_known <= MESH_MAX && g->config.degree < MESH_MAX ? MESH_MAX - 1
								     : g->config.degree;
}

/* Nobody has come or gone for a while. */
static bool resting(const struct gossip *g)
{
	return g->now - g->reach_changed >= RING_REST;
}

/* Neighbours to look for now. */
static unsigned aim(const struct gossip *g)
{
	bool starting = g->now - g->started < START_TIME && !resting(g);

	return starting ? wanted(g) / START_SHARE : wanted(g);
}

/* ---- Links ---- */

struct link *link_of(struct gossip *g, uint16_t peer)
{
	for_each_neighbour (g, l) {
		if (l->peer == peer)
			return l;
	}
	return NULL;
}

struct link *link_by_handle(struct gossip *g, uint32_t handle)
{
	for_each_link (g, l) {
		if (l->state != LINK_FREE && l->handle == handle && handle != 0)
			return l;
	}
	return NULL;
}

struct link *link_any(struct gossip *g, uint16_t peer, const struct link *except)
{
	struct link *found = NULL;

	for_each_link (g, l) {
		if (l->state != LINK_FREE && l->state != LINK_SEVERED && l->peer == peer &&
			l != except && (!found || found->state == LINK_OPENING))
			found = l;
	}
	return found;
}

unsigned links_listed(const struct gossip *g)
{
	unsigned n = 0;

	for_each_neighbour (g, l)
		n += l->listed;
	return n;
}

struct link *link_random(struct gossip *g, uint16_t except1, uint64_t except2)
{
	struct link *chosen = NULL;
	unsigned n = 0;

	for_each_neighbour (g, l) {
		if (l->listed && l->peer != except1 && g->members[l->peer].id != except2 &&
			random_below(g, ++n) == 0)
			chosen = l;
	}
	return chosen;
}

/* Neighbours, stalled ones that may return, and members being asked that may still answer. */
static unsigned links_taken(const struct gossip *g)
{
	nsec_t patience = OPEN_PATIENCE + 2 * far_distance(g);
	unsigned n = 0;

	for_each_link (g, l) {
		if (l->state == LINK_ACTIVE)
			n += !l->stalled || g->now - l->since < STALLED_COUNTS;
		else if (l->state == LINK_OPENING || l->state == LINK_GREETING)
			n += l->outgoing && g->now - l->since < patience;
	}
	return n;
}

static struct link *link_new(struct gossip *g, enum link_state state)
{
	struct link *l = g->links;

	while (l < g->links + GOSSIP_LINKS_MAX && l->state != LINK_FREE)
		l++;
	if (l == g->links + GOSSIP_LINKS_MAX)
		return NULL;
	*l = (struct link){.state = state,
		.peer = NONE,
		.since = g->now,
		.unlisted = NSEC_NEVER,
		.mismatch = NSEC_NEVER,
		.handle = g->next_handle++};
	if (g->next_handle == 0)
		g->next_handle = 1;
	if (l == g->links + g->n_links)
		g->n_links++;
	return l;
}

static void link_free(struct gossip *g, struct link *l)
{
	free(l->partial);
	l->partial = NULL;
	l->n_partial = 0;
	l->state = LINK_FREE;
	g->news_from &= ~link_bit(g, l);
	spread_unknown(g, l);
	multicast_link_down(g, l);
	while (g->n_links > 0 && g->links[g->n_links - 1].state == LINK_FREE)
		g->n_links--;
}

static void evict(struct gossip *g, const struct link *except);

void link_list(struct gossip *g, struct link *l)
{
	bool urgent = !member_reachable(g, l->peer) || links_listed(g) <= 1;

	if (g->members[g->self].n_neighbours >= GOSSIP_NEIGHBOURS_MAX)
		evict(g, l); /* the record has no room for the peer otherwise */
	l->listed = true;
	l->stalled = false;
	if (!member_lists(g, l->peer, g->self)) {
		l->unlisted = g->now;
		timer_by(g, TIMER_LINKS, g->now + UNLISTED_MAX);
	}
	own_change(g, OP_ADD, l->peer, urgent);
}

void link_unlist(struct gossip *g, struct link *l, enum wire_op op, bool urgent)
{
	if (!l->listed)
		return;
	l->listed = false;
	own_change(g, op, l->peer, urgent);
}

void link_stall(struct gossip *g, struct link *l)
{
	l->stalled = true;
	l->since = g->now;
	timer_by(g, TIMER_LINKS, g->now + STALLED_KEPT);
}

void link_drop(struct gossip *g, struct link *l, bool tell)
{
	uint16_t peer = l->peer;
	bool active = l->state == LINK_ACTIVE;

	if (active)
		link_unlist(g, l, OP_DROP, false);
	if (tell && active) {
		struct message m;

		message_begin(g, &m, WIRE_PART);
		write_u32(&m.w, l->number);
		write_u8(&m.w, 0);
		message_send_link(g, &m, l);
	}
	if (l->handle != 0)
		effect_push(g, &(struct gossip_effect){
				       .kind = l->silent || l->stuck ? GOSSIP_EFFECT_LINK_ABORT
								     : GOSSIP_EFFECT_LINK_CLOSE,
				       .link = l->handle});
	link_free(g, l);
	if (active)
		detector_link_gone(g, peer);
}

static bool opens_to(const struct link *l, const struct gossip_addr *address)
{
	return l->state == LINK_OPENING && gossip_addr_equal(&l->address, address);
}

static void link_abort(struct gossip *g, struct link *l)
{
	l->silent = true;
	link_drop(g, l, false);
}

void links_cancel(struct gossip *g, const struct link *l)
{
	struct gossip_addr address = l->address;

	if (l->peer != NONE)
		member_address(g, l->peer, &address);
	for_each_link (g, other) {
		if (other != l && opens_to(other, &address))
			link_abort(g, other);
	}
}

/* Whether a link to this member or address works, or is on its way. Ends an attempt that is older
 * than `again`, unless it is patient. */
static bool link_under_way(
	struct gossip *g, uint16_t peer, const struct gossip_addr *address, nsec_t again)
{
	for_each_link (g, l) {
		bool same = peer != NONE ? l->peer == peer : gossip_addr_equal(&l->address, address);

		if (same && (l->state == LINK_GREETING ||
				    (l->state == LINK_ACTIVE && !l->stuck && peer != NONE)))
			return true;
		if (!opens_to(l, address))
			continue;
		if (g->now - l->since < again)
			return true;
		if (!l->patient)
			link_abort(g, l);
	}
	return false;
}

static bool may_be_patient(const struct gossip *g, const struct gossip_addr *address)
{
	unsigned n = 0;

	for_each_link (g, l) {
		if (opens_to(l, address))
			return false;
		n += l->state == LINK_OPENING && l->patient;
	}
	return n < PATIENT_MAX;
}

void link_request(
	struct gossip *g, uint16_t peer, const struct gossip_addr *to, enum wire_purpose purpose)
{
	nsec_t again = purpose == PURPOSE_JOIN ? CONTACT_AGAIN : OPEN_AGAIN;
	struct gossip_addr address;
	struct link *l;
	bool patient;

	if (to)
		address = *to;
	else
		member_address(g, peer, &address);
	if (peer == g->self || link_under_way(g, peer, &address, again))
		return;
	patient = may_be_patient(g, &address);
	l = link_new(g, LINK_OPENING);
	if (!l)
		return;
	l->outgoing = true;
	l->patient = patient;
	l->peer = peer;
	l->purpose = purpose;
	l->address = address;
	l->number = g->next_number++;
	g->stats.opens++;
	timer_by(g, TIMER_LINKS, g->now + OPEN_AGAIN);
	effect_push(
		g, &(struct gossip_effect){
			   .kind = GOSSIP_EFFECT_LINK_OPEN, .link = l->handle, .address = address});
}

static void hello_send(struct gossip *g, struct link *l)
{
	struct wire_hello hello = {.id = g->config.id,
		.incarnation = g->config.incarnation,
		.to = l->peer == NONE ? 0 : g->members[l->peer].id,
		.number = l->number,
		.purpose = l->purpose,
		.digest = g->digest};
	struct message m;

	record_item(g, g->self, &hello.record);
	message_begin(g, &m, WIRE_HELLO);
	wire_hello_write(&m.w, &hello);
	message_send_link(g, &m, l);
}

int gossip_link_opened(struct gossip *g, nsec_t now, uint32_t link)
{
	struct link *l;

	call_begin(g, now);
	l = link_by_handle(g, link);
	if (l && l->state == LINK_OPENING) {
		links_cancel(g, l);
		l->state = LINK_GREETING;
		l->since = g->now;
		timer_by(g, TIMER_LINKS, g->now + GREET_TIMEOUT);
		hello_send(g, l);
	}
	return call_end(g);
}

int gossip_link_accepted(
	struct gossip *g, nsec_t now, const struct gossip_addr *from, uint32_t *ret_link)
{
	struct link *l;

	call_begin(g, now);
	l = link_new(g, LINK_GREETING);
	if (!l) {
		g->stats.refused++;
		return -EMFILE;
	}
	l->address = *from;
	timer_by(g, TIMER_LINKS, g->now + GREET_TIMEOUT);
	*ret_link = l->handle;
	return call_end(g);
}

/* ---- The passive view ---- */

static void passive_add(struct gossip *g, const struct wire_entry *entry)
{
	size_t at = 0;

	while (at < g->n_passive && g->passive[at].id != entry->id)
		at++;
	if (entry->id == g->config.id)
		return;
	if (at == GOSSIP_PASSIVE_MAX)
		at = random_below(g, at);
	else if (at == g->n_passive)
		g->n_passive++;
	g->passive[at] = *entry;
}

static struct wire_entry entry_of(const struct gossip *g, uint16_t m)
{
	struct wire_entry entry = {.id = g->members[m].id};

	member_address(g, m, &entry.address);
	return entry;
}

static void member_write(const struct gossip *g, struct writer *w, uint16_t m)
{
	struct wire_entry entry = entry_of(g, m);

	wire_entry_write(w, &entry);
}

/* ---- The rings ---- */

static unsigned n_rings(const struct gossip *g)
{
	return g->config.degree / 2;
}

uint64_t ring_place(uint64_t id, unsigned ring)
{
	return mix64(id + (ring + 1) * UINT64_C(0x9e3779b97f4a7c15));
}

/* Finds our successor and predecessor on each ring, among the reachable members. */
static void rings_update(struct gossip *g)
{
	uint64_t nearest[RINGS_MAX][2];

	if (g->rings_known)
		return;
	g->rings_known = true;
	memset(g->rings, 0xff, sizeof(g->rings));
	memset(nearest, 0xff, sizeof(nearest));
	for (size_t m = 0; m < g->n_members; m++) {
		for (unsigned r = 0; m != g->self && member_reachable(g, m) && r < n_rings(g);
			r++) {
			uint64_t ahead =
				ring_place(g->members[m].id, r) - ring_place(g->config.id, r);

			for (unsigned k = 0; k < 2; k++) {
				uint64_t distance = k == 0 ? ahead : -ahead;

				if (distance >= nearest[r][k])
					continue;
				nearest[r][k] = distance;
				g->rings[r][k] = m;
			}
		}
	}
}

static bool on_ring(struct gossip *g, uint16_t m)
{
	rings_update(g);
	for (unsigned r = 0; r < n_rings(g); r++) {
		if (g->rings[r][0] == m || g->rings[r][1] == m)
			return true;
	}
	return false;
}

/* ---- Greeting ---- */

static void walk_send(struct gossip *g, struct link *l, uint8_t ttl, const struct wire_entry *entry)
{
	struct message m;

	message_begin(g, &m, WIRE_WALK);
	write_u8(&m.w, ttl);
	wire_entry_write(&m.w, entry);
	message_send_link(g, &m, l);
}

/* Members to ask instead: reachable ones, each with the smallest view of a few drawn by chance. */
static void sample_write(struct gossip *g, struct writer *w, uint16_t except)
{
	for (unsigned i = 0; i < SAMPLE; i++) {
		uint16_t best = NONE;

		for (unsigned k = 0; k < 4; k++) {
			uint16_t m = member_random(g);

			if (m == NONE || !member_reachable(g, m) || m == g->self || m == except)
				continue;
			if (best == NONE ||
				g->members[m].n_neighbours < g->members[best].n_neighbours)
				best = m;
		}
		if (best != NONE)
			member_write(g, w, best);
	}
}

static void reply_send(struct gossip *g, struct link *l, bool accepted)
{
	struct message m;

	message_begin(g, &m, WIRE_REPLY);
	write_u32(&m.w, l->number);
	write_u8(&m.w, accepted);
	if (!accepted)
		sample_write(g, &m.w, l->peer);
	message_send_link(g, &m, l);
}

/* Gives up the neighbour that can best do without us: the one with the most neighbours. Not one of
 * the rings. */
static void evict(struct gossip *g, const struct link *except)
{
	struct link *chosen = NULL;

	for_each_neighbour (g, l) {
		if (!l->listed || l == except || on_ring(g, l->peer))
			continue;
		if (!chosen ||
			g->members[l->peer].n_neighbours > g->members[chosen->peer].n_neighbours)
			chosen = l;
	}
	if (chosen)
		link_drop(g, chosen, true);
}

void link_activate(struct gossip *g, struct link *l)
{
	bool was_severed = l->state == LINK_SEVERED;

	l->state = LINK_ACTIVE;
	l->unlisted = NSEC_NEVER;
	l->since = g->now;
	spread_unknown(g, l); /* what came while it greeted is in no digest that a sync compares */
	sync_link_up(g, l);
	link_list(g, l);
	detector_link_up(g, l, was_severed);
	multicast_link_up(g, l);
	verdict_proven(g);
	g->contact_failures = 0;
	if (resting(g) && links_listed(g) > wanted(g) && on_ring(g, l->peer))
		evict(g, l); /* in the same change of our record */
}

/* Whether to be the neighbour of a peer that asks. */
static bool admit(struct gossip *g, const struct link *l)
{
	unsigned n = links_listed(g), spare = wanted(g) + DEGREE_SPARE;

	/* If we are full, a peer that lacks a single neighbour can do without, or find another
	 * such. */
	if (n < wanted(g) || (n < spare && g->members[l->peer].n_neighbours + 1u < wanted(g)))
		return true;
	if (l->purpose != PURPOSE_HIGH)
		return false;
	if (g->members[g->self].n_neighbours >= GOSSIP_NEIGHBOURS_MAX)
		evict(g, l);
	return g->members[g->self].n_neighbours < GOSSIP_NEIGHBOURS_MAX;
}

/* Ends other links to the same peer. If the two nodes have greeted each other at the same time, the
 * link stays that the smaller id has opened. False: `l` had to go. */
static bool supersede(struct gossip *g, struct link *l)
{
	bool smaller = g->config.id < g->members[l->peer].id;

	for_each_link (g, other) {
		if (other->state == LINK_GREETING && other->peer == l->peer &&
			l->outgoing != other->outgoing && l->outgoing != smaller) {
			link_drop(g, l, false);
			return false;
		}
	}
	links_cancel(g, l);
	for_each_link (g, old) {
		if (old != l && old->state != LINK_FREE && old->peer == l->peer)
			link_drop(g, old, false);
	}
	return true;
}

static void greeted_by_opener(struct gossip *g, struct link *l, const struct wire_hello *hello)
{
	bool accepted;

	l->number = hello->number;
	l->purpose = hello->purpose;
	if (!supersede(g, l))
		return;
	accepted = admit(g, l);
	hello_send(g, l);
	reply_send(g, l, accepted);
	for (unsigned i = 0; i < JOIN_WALKS && l->purpose == PURPOSE_JOIN; i++) {
		struct wire_entry entry = entry_of(g, l->peer);
		struct link *next = link_random(g, l->peer, 0);

		if (next)
			walk_send(g, next, ARWL, &entry);
	}
	if (accepted)
		link_activate(g, l);
}

/* Whether to take the record that came along. Changes of a reachable member are on their way as
 * deltas: taken from here, the whole record would go on to everyone instead, four times as long. */
static bool hello_is_news(const struct gossip *g, const struct wire_hello *hello)
{
	uint16_t m = member_find(g, hello->id);

	return m == NONE || !member_reachable(g, m) ||
	       g->members[m].incarnation != hello->incarnation;
}

/* The peer speaks as a member that has started again since. It is the process from before, or a
 * copy of the identity. It has to learn this from us: nobody links to it any more. */
static void outdated_tell(struct gossip *g, uint16_t peer, const struct wire_hello *hello)
{
	struct wire_item item = hello->record;
	struct message m;

	message_begin(g, &m, WIRE_RECORDS);
	if (peer != NONE)
		record_item(g, peer, &item);
	else /* of a forgotten member only this is left */
		item.record.incarnation = tombstone_incarnation(g, hello->id);
	wire_item_write(&m.w, &item);
	message_send(g, &m, &hello->record.record.address);
}

void membership_hello(struct gossip *g, const struct source *from, struct reader *r)
{
	struct link *l = from->link;
	struct wire_hello hello;
	uint16_t peer;

	r->ok = l->state == LINK_GREETING && wire_hello_read(r, &hello);
	if (!r->ok) {
		link_drop(g, l, false);
		return;
	}
	if (hello.id == g->config.id && hello.incarnation != g->config.incarnation)
		spread_record(g, &hello.record); /* reports a node with our identity */
	if (hello.id == g->config.id && hello.incarnation < g->config.incarnation && !l->outgoing) {
		l->purpose = hello.purpose;
		hello_send(g, l); /* so that it finds the same */
	}
	if (hello.id == g->config.id || (hello.to != 0 && hello.to != g->config.id)) {
		link_drop(g, l, false); /* an address that has another owner now */
		return;
	}
	if (hello_is_news(g, &hello))
		spread_record(g, &hello.record);
	peer = member_find(g, hello.id);
	if ((peer != NONE ? g->members[peer].incarnation : tombstone_incarnation(g, hello.id)) >
		hello.incarnation)
		outdated_tell(g, peer, &hello);
	if (peer == NONE || g->members[peer].incarnation > hello.incarnation ||
		(l->outgoing && l->peer != NONE && l->peer != peer)) {
		link_drop(g, l, false);
		return;
	}
	l->peer = peer;
	l->digest = hello.digest;
	if (!l->outgoing)
		greeted_by_opener(g, l, &hello);
}

static void refused(struct gossip *g, uint16_t m)
{
	if (m != NONE)
		recent_add(&g->refused, g->members[m].id, g->now + REFUSED_FOR);
}

void membership_reply(struct gossip *g, const struct source *from, struct reader *r)
{
	struct link *l = from->link;
	uint32_t number = read_u32(r);
	uint8_t accepted = read_u8(r);
	struct wire_entry entry;

	r->ok = r->ok && l->outgoing && l->state == LINK_GREETING && number == l->number;
	if (!r->ok)
		return;
	while (wire_entry_next(r, &entry))
		passive_add(g, &entry);
	if (!accepted) {
		refused(g, l->peer);
		link_drop(g, l, false);
		if (links_listed(g) == 0)
			g->timers[TIMER_REPAIR] = g->now;
	} else if (supersede(g, l)) {
		link_activate(g, l);
	}
}

void membership_part(struct gossip *g, const struct source *from, struct reader *r)
{
	uint32_t number = read_u32(r);

	if (!r->ok || number != from->link->number)
		return;
	link_drop(g, from->link, false);
	membership_lost_neighbour(g);
}

void membership_open_failed(struct gossip *g, struct link *l)
{
	if (l->state != LINK_SEVERED)
		refused(g, l->peer);
	link_free(g, l);
}

/* ---- Walks and shuffles ---- */

void membership_walk(struct gossip *g, const struct source *from, struct reader *r)
{
	uint8_t ttl = read_u8(r);
	struct wire_entry entry;
	struct link *next;
	uint16_t m;

	r->ok = wire_entry_next(r, &entry);
	if (!r->ok || entry.id == g->config.id)
		return;
	m = member_find(g, entry.id);
	if ((m == NONE || !link_any(g, m, NULL)) && links_taken(g) < aim(g) + (ttl == 0)) {
		link_request(g, m, &entry.address, PURPOSE_LOW);
		return;
	}
	if (ttl == PRWL)
		passive_add(g, &entry);
	if (ttl == 0 || ttl > ARWL)
		return;
	next = link_random(g, from->member, entry.id);
	if (next)
		walk_send(g, next, ttl - 1, &entry);
}

void membership_shuffle_start(struct gossip *g)
{
	struct message m;
	struct link *l;

	g->timers[TIMER_SHUFFLE] =
		g->now + SHUFFLE_INTERVAL / 2 + random_below(g, SHUFFLE_INTERVAL);
	l = link_random(g, NONE, 0);
	if (!l)
		return;
	message_begin(g, &m, WIRE_SHUFFLE);
	write_u8(&m.w, ARWL);
	member_write(g, &m.w, g->self);
	for (unsigned i = 0; i < SHUFFLE_ACTIVE; i++) {
		struct link *other = link_random(g, l->peer, 0);

		if (other)
			member_write(g, &m.w, other->peer);
	}
	for (unsigned i = 0; i < SHUFFLE_PASSIVE && g->n_passive > 0; i++)
		wire_entry_write(&m.w, &g->passive[random_below(g, g->n_passive)]);
	message_send_link(g, &m, l);
}

/* The shuffle ends here: swaps as many members with its origin, the first entry. */
static void shuffle_end(struct gossip *g, const struct wire_entry *entries, unsigned n)
{
	struct message m;

	message_begin(g, &m, WIRE_SHUFFLED);
	for (unsigned i = 1; i < n && g->n_passive > 0; i++)
		wire_entry_write(&m.w, &g->passive[random_below(g, g->n_passive)]);
	message_send(g, &m, &entries[0].address);
	for (unsigned i = 0; i < n; i++)
		passive_add(g, &entries[i]);
}

void membership_shuffle(struct gossip *g, const struct source *from, struct reader *r)
{
	struct wire_entry entries[WIRE_ENTRIES_MAX];
	struct link *next;
	uint8_t ttl = read_u8(r);
	struct message m;
	unsigned n = 0;

	while (n < WIRE_ENTRIES_MAX && wire_entry_next(r, &entries[n]))
		n++;
	r->ok = r->ok && n > 0;
	if (!r->ok || entries[0].id == g->config.id)
		return;
	next = link_random(g, from->member, entries[0].id);
	if (ttl == 0 || ttl > ARWL || !next) {
		shuffle_end(g, entries, n);
		return;
	}
	message_begin(g, &m, WIRE_SHUFFLE);
	write_u8(&m.w, ttl - 1);
	for (unsigned i = 0; i < n; i++)
		wire_entry_write(&m.w, &entries[i]);
	message_send_link(g, &m, next);
}

void membership_shuffled(struct gossip *g, const struct source *from, struct reader *r)
{
	struct wire_entry entry;

	for (unsigned i = 0; i < WIRE_ENTRIES_MAX && wire_entry_next(r, &entry); i++)
		passive_add(g, &entry);
}

/* ---- Repair ---- */

void membership_record_changed(struct gossip *g, uint16_t m)
{
	struct link *l = link_of(g, m);

	if (!l || !l->listed)
		return;
	if (member_lists(g, m, g->self)) {
		l->unlisted = NSEC_NEVER;
	} else if (l->unlisted == NSEC_NEVER) {
		l->unlisted = g->now;
		timer_by(g, TIMER_LINKS, g->now + UNLISTED_MAX);
		detector_want_link(g, l);
	}
}

void membership_lost_neighbour(struct gossip *g)
{
	nsec_t at;

	if (links_listed(g) > wanted(g) / 2) {
		at = g->now + REPAIR_DELAY + random_below(g, REPAIR_SPREAD);
		if (g->fill_not_before <= g->now)
			g->fill_not_before =
				g->now + FILL_DELAY + (spread_leaves(g) ? FILL_DELAY_LEFT : 0);
	} else {
		at = g->now + random_below(g, REPAIR_URGENT);
	}
	timer_by(g, TIMER_REPAIR, at);
	if (links_listed(g) == 0)
		g->timers[TIMER_CONTACT] = g->now + random_below(g, CONTACT_MIN);
}

void membership_moved(struct gossip *g, bool came)
{
	g->reach_changed = g->now;
	g->timers[TIMER_RINGS] = g->now + RING_REST + random_below(g, RING_SPREAD);
	if (came && g->members[g->self].n_neighbours < aim(g))
		timer_by(g, TIMER_REPAIR, g->now + random_below(g, REPAIR_URGENT));
}

static bool can_ask(struct gossip *g, uint16_t m)
{
	return m != g->self && !link_any(g, m, NULL) &&
	       !recent(&g->refused, g->members[m].id, g->now);
}

/* The reachable member with the smallest view. After a loss, this is another one that lost the same
 * neighbour. Far members are left to ask for themselves, unless we are one. */
static uint16_t candidate(struct gossip *g)
{
	unsigned best = g->config.degree + DEGREE_SPARE, n = 0;
	uint16_t chosen = NONE;

	for (size_t m = 0; m < g->n_members; m++) {
		unsigned degree = g->members[m].n_neighbours;

		if (degree > best || !member_reachable(g, m) || !can_ask(g, m) ||
			(member_far(g, m) && !member_far(g, g->self) && g->n_known > MESH_MAX))
			continue;
		if (degree < best)
			n = 0;
		best = degree;
		if (random_below(g, ++n) == 0)
			chosen = m;
	}
	return chosen;
}

/* Asks one member to be a neighbour. False if there is nobody to ask. */
static bool repair_one(struct gossip *g)
{
	unsigned n = links_listed(g);
	enum wire_purpose purpose = n == 0 ? PURPOSE_HIGH : PURPOSE_LOW;
	uint16_t m = candidate(g);

	if (m != NONE) {
		/* If even this one is full, and we lack a single link, all would refuse: see
		 * admit(). */
		if (n > 0 && n + 1 >= wanted(g) && g->members[m].n_neighbours >= wanted(g))
			return false;
		link_request(g, m, NULL, purpose);
		return true;
	}
	/* Alone, with everyone out of reach: others may be as alone, and near. */
	m = n == 0 ? member_random(g) : NONE;
	if (m != NONE && g->members[m].status == GOSSIP_STATUS_UP && can_ask(g, m)) {
		link_request(g, m, NULL, purpose);
		return true;
	}
	while (g->n_passive > 0 && n < wanted(g)) {
		size_t i = random_below(g, g->n_passive);
		struct wire_entry entry = g->passive[i];

		g->passive[i] = g->passive[--g->n_passive];
		m = member_find(g, entry.id);
		if (m != NONE && !can_ask(g, m))
			continue;
		link_request(g, m, &entry.address, purpose);
		return true;
	}
	return false;
}

/* Gives up a neighbour beyond the target that has more than it needs too. False if there is none. By
 * chance: several nodes may have the same ones to choose from. */
static bool trim_one(struct gossip *g)
{
	struct link *chosen = NULL;
	unsigned n = 0;

	for_each_neighbour (g, l) {
		if (l->listed && g->now - l->since > TRIM_AGE && !on_ring(g, l->peer) &&
			g->members[l->peer].n_neighbours > wanted(g) && random_below(g, ++n) == 0)
			chosen = l;
	}
	if (chosen)
		link_drop(g, chosen, true);
	return chosen != NULL;
}

/* Asks the successors on the rings that are no neighbours yet. True if there was one. */
static bool repair_rings(struct gossip *g)
{
	bool any = false;

	rings_update(g);
	for (unsigned r = 0; r < n_rings(g); r++) {
		uint16_t m = g->rings[r][0];

		if (m == NONE || !can_ask(g, m))
			continue;
		link_request(g, m, NULL, PURPOSE_HIGH);
		any = true;
	}
	return any;
}

void membership_repair(struct gossip *g)
{
	unsigned n = links_taken(g);
	bool found = true, ring, waits;
	nsec_t again;

	g->timers[TIMER_REPAIR] = g->now + REPAIR_IDLE + random_below(g, REPAIR_IDLE);
	if (g->timers[TIMER_RINGS] <= g->now)
		g->timers[TIMER_RINGS] = NSEC_NEVER;
	ring = resting(g) && repair_rings(g);
	waits = n > wanted(g) / 2 && g->now < g->fill_not_before;
	for (unsigned k = n; !ring && resting(g) && k > wanted(g) && trim_one(g); k--)
		;
	while (!ring && !waits && n < aim(g) && found) {
		found = repair_one(g);
		n++;
	}
	n = links_listed(g);
	if (ring) {
		g->timers[TIMER_REPAIR] = g->now + REPAIR_AGAIN + random_below(g, REPAIR_AGAIN);
	} else if (n >= aim(g)) {
		g->n_repairs = 0;
	} else if (waits) {
		g->timers[TIMER_REPAIR] = g->fill_not_before + random_below(g, REPAIR_SPREAD);
	} else if (found) {
		again = REPAIR_AGAIN << (g->n_repairs < 5 ? g->n_repairs : 5);
		g->n_repairs += g->n_repairs < 5 && n > wanted(g) / 2;
		g->timers[TIMER_REPAIR] = g->now + again + random_below(g, again);
	}
}

/* ---- Lost members and contacts ---- */

/* Calls a second of the whole cluster, in 65536ths. */
static uint64_t dial_rate(const struct gossip *g, const struct absent *a)
{
	nsec_t interval = (g->now - a->since) / DIAL_SHARE;

	if (absence_ignores_kernel(a))
		return 0;
	if (!a->stalled && !a->agentless && g->now - absent_silent(a) < DIAL_EAGER_FOR)
		return (SEC << 16) / DIAL_EAGER;
	/* A node that is cut off still uses the member's backends, so it must soon learn who answers there. */
	if (g->self_state == GOSSIP_SELF_CUT_OFF)
		return (SEC << 16) / DIAL_MIN;
	return (SEC << 16) /
	       (interval < DIAL_MIN ? DIAL_MIN : interval > DIAL_MAX ? DIAL_MAX : interval);
}

/* Calls a lost member now and then: as often as this node's share of all calls asks for. */
void membership_dial(struct gossip *g)
{
	const struct absent *a = g->absent;
	uint64_t rate = 0, lot;

	g->timers[TIMER_DIAL] = NSEC_NEVER; /* absent_add() starts it again */
	if (g->n_absent == 0)
		return;
	g->timers[TIMER_DIAL] = g->now + DIAL_INTERVAL - random_below(g, DIAL_INTERVAL / 8);
	for (size_t i = 0; i < g->n_absent; i++)
		rate += dial_rate(g, &g->absent[i]);
	if (random_below(g, 1 << 16) >= rate * DIAL_INTERVAL / SEC / g->n_reachable)
		return;
	for (lot = random_below(g, rate); lot >= dial_rate(g, a); a++)
		lot -= dial_rate(g, a);
	if (!member_reachable(g, a->member))
		detector_hail(g, a->member);
}

void membership_answered(struct gossip *g, uint16_t m)
{
	if (!member_reachable(g, m))
		link_request(g, m, NULL, PURPOSE_HIGH);
}

static bool contact_missing(const struct gossip *g)
{
	for (size_t i = 0; i < g->n_contacts; i++) {
		if (member_reachable_at(g, &g->contacts[i]) == NONE)
			return true;
	}
	return false;
}

void membership_contact(struct gossip *g)
{
	size_t first = random_below(g, g->n_contacts);
	bool alone = links_listed(g) == 0;
	nsec_t wait = CONTACT_LINKED;

	if (g->now - g->started < START_TIME && contact_missing(g))
		wait = CONTACT_STARTING;
	if (alone && g->n_contacts > 0) {
		/* Most contacts may be gone, so each has its turn before the pauses get long. */
		nsec_t longest = g->contact_failures < g->n_contacts ? CONTACT_AGAIN : CONTACT_MAX;

		wait = CONTACT_MIN << (g->contact_failures < 8 ? g->contact_failures : 8);
		wait = wait > longest ? longest : wait;
		if (g->contact_failures > 0)
			first = g->next_contact;
		g->contact_failures++;
	}
	g->timers[TIMER_CONTACT] = g->now + wait / 2 + random_below(g, wait);
	for (size_t i = 0; i < g->n_contacts; i++) {
		const struct gossip_addr *a = &g->contacts[(first + i) % g->n_contacts];

		if (gossip_addr_equal(a, &g->config.address) ||
			link_under_way(g, NONE, a, CONTACT_AGAIN))
			continue;
		g->next_contact = (first + i + 1) % g->n_contacts;
		if (alone || member_reachable_at(g, a) == NONE)
			link_request(g, NONE, a, PURPOSE_JOIN);
		return;
	}
}

/* ---- Links that end by time ---- */

static nsec_t link_until(const struct link *l)
{
	switch (l->state) {
	case LINK_OPENING:
		return l->since + (l->patient ? OPEN_TIMEOUT : OPEN_AGAIN);
	case LINK_GREETING:
		return l->since + GREET_TIMEOUT;
	case LINK_ACTIVE:
		if (l->stalled)
			return l->since + STALLED_KEPT;
		if (l->unlisted == NSEC_NEVER)
			break;
		return l->unlisted + UNLISTED_MAX + 2 * detector_round_trip(l);
	case LINK_SEVERED:
		return l->since + SEVERED_KEPT;
	case LINK_FREE:
		break;
	}
	return NSEC_NEVER;
}

void membership_links(struct gossip *g)
{
	g->timers[TIMER_LINKS] = NSEC_NEVER;
	for_each_link (g, l) {
		if (link_until(l) > g->now) {
			timer_by(g, TIMER_LINKS, link_until(l));
			continue;
		}
		if (l->state == LINK_SEVERED) {
			link_drop(g, l, false);
			continue;
		}
		if (l->state != LINK_ACTIVE)
			refused(g, l->peer);
		l->silent |= l->state == LINK_OPENING && !l->patient;
		link_drop(g, l, true);
		membership_lost_neighbour(g);
	}
}

void membership_forget(struct gossip *g, uint16_t m)
{
	for (size_t i = g->n_passive; i-- > 0;) {
		if (g->passive[i].id == g->members[m].id)
			g->passive[i] = g->passive[--g->n_passive];
	}
	for_each_link (g, l) {
		if (l->state != LINK_FREE && l->peer == m)
			link_drop(g, l, false);
	}
}
