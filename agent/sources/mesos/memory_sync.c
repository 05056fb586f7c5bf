/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/mesos/memory_sync.h"

#include <sys/param.h>

#include "agent/cluster/facts/exchange.h"

#define NEVER UINT64_MAX
/* A starting node waits this long before it fetches the table of Mesos' tasks that a neighbour has announced. Meanwhile
 * another node or a Mesos master may provide a newer one. */
#define LOOK_AFTER (300 * NSEC_PER_MSEC)
/* How long to wait for the first part of a neighbour's table. Then this node asks again, and takes the answer that
 * comes first. */
#define PATIENCE NSEC_PER_SEC
/* After this many failed fetches, a neighbour is not asked again until it announces its table anew. */
#define TRIES 3
#define TELL_EVERY NSEC_PER_SEC
/* A serialized table is kept for this long after the last request for it, so that a neighbour can fetch all parts of
 * one version while the table changes. */
#define LENT_FOR PEER_ANSWER_TIME

enum { KIND_STAMPS = EXCHANGE_KINDS_END, KIND_GET, KIND_PART };
enum { PART_MAX = 32000, LENGTH_MAX = STORE_BYTES_MAX };

struct neighbour {
	uint64_t id;
	bool has_table;
	struct stamp stamp;
	unsigned int n_failed;
};

/* A serialized table that is being sent to a neighbour, or received from one. */
struct packed_table {
	struct stamp stamp;
	char *bytes; /* The serialized table so far; NULL if there is none. */
	size_t n;
};

struct memory_sync {
	const struct memory *own;
	bool no_ipv6;
	struct memory_sync_handler handler;
	size_t n_neighbours;
	struct neighbour neighbours[PEER_NEIGHBOURS_MAX];

	struct stamp clock;
	nsec_t tell_at, told_at;

	struct packed_table lent;
	nsec_t lent_until;

	bool stopped;
	/* When to choose a neighbour to fetch from; during a fetch, when to give up. */
	nsec_t look_at;
	uint64_t asked; /* The id of the neighbour whose table is being fetched, or 0. */
	struct packed_table coming;
};

static struct neighbour *find(struct memory_sync *r, uint64_t id)
{
	for (size_t i = 0; i < r->n_neighbours; i++)
		if (r->neighbours[i].id == id)
			return &r->neighbours[i];
	return NULL;
}

static struct writer begin(uint8_t *bytes, size_t max, uint8_t kind, const struct stamp *stamp)
{
	struct writer w = writer_init(bytes, max);

	put_u8(&w, EXCHANGE_FORMAT);
	put_u8(&w, kind);
	stamp_put(&w, stamp);
	return w;
}

/* Sends the bytes of `w` to the node `to`: as the response to `request`, or as a new request if that is NULL. */
static void send_to(struct memory_sync *r, uint64_t to, const struct peer_message *request,
	const struct writer *w)
{
	const struct peer_message m = {.kind = request ? PEER_RESPONSE : PEER_REQUEST,
		.peer = to,
		.tag = request ? request->tag : 0,
		.bytes = w->bytes,
		.n = w->n};

	r->handler.send(r->handler.userdata, &m);
}

/* --- announcing which table this node has -------------------------------------- */

static void tell(struct memory_sync *r, uint64_t to)
{
	uint8_t bytes[2 + TABLE_LABEL + 1 + TABLE_LABEL];
	struct writer w = begin(bytes, sizeof(bytes), KIND_STAMPS, &r->clock);

	put_u8(&w, r->own->table != NULL);
	stamp_put(&w, &r->own->stamp);
	send_to(r, to, NULL, &w);
}

static void advance(struct memory_sync *r, nsec_t now, const struct stamp *heard)
{
	if (stamp_cmp(heard, &r->clock) <= 0)
		return;
	r->clock = *heard;
	if (heard->polls && r->tell_at == NEVER)
		r->tell_at = MAX(now, r->told_at + TELL_EVERY);
}

struct stamp memory_sync_next_stamp(struct memory_sync *r, nsec_t now, const struct version *heard)
{
	struct stamp next;

	advance(r, now, &r->own->stamp);
	advance(r, now, &(struct stamp){.version = *heard});
	next = r->clock;
	next.polls += next.polls < UINT64_MAX;
	advance(r, now, &next);
	return next;
}

static void look_soon(struct memory_sync *r, nsec_t now)
{
	if (!r->stopped && r->look_at == NEVER)
		r->look_at = now + LOOK_AFTER;
}

static void take_stamps(struct memory_sync *r, nsec_t now, uint64_t from, struct reader *in)
{
	struct stamp clock = stamp_get(in);
	bool has_table = get_u8(in);
	struct stamp stamp = stamp_get(in);
	struct neighbour *n = find(r, from);

	if (in->bad)
		return;
	advance(r, now, &clock);
	/* A node's message may arrive before the gossip layer reports that node as a neighbour, so add it now. */
	if (!n && r->n_neighbours < PEER_NEIGHBOURS_MAX) {
		n = &r->neighbours[r->n_neighbours++];
		tell(r, from);
	}
	if (n)
		*n = (struct neighbour){.id = from, .has_table = has_table, .stamp = stamp};
	look_soon(r, now);
}

/* --- sending the table to a neighbour ------------------------------------------ */

static void pack(struct memory_sync *r)
{
	FILE *f;

	free(r->lent.bytes);
	r->lent.stamp = r->own->stamp;
	f = xopen_memstream(&r->lent.bytes, &r->lent.n);
	memory_put(f, r->own);
	fclose(f);
}

static void take_get(struct memory_sync *r, nsec_t now, uint64_t wall, const struct peer_message *m,
	struct reader *in)
{
	static uint8_t bytes[PEER_MESSAGE_MAX];
	struct stamp wanted = stamp_get(in);
	size_t offset = get_u32(in);
	uint64_t age = wall > r->own->confirmed ? wall - r->own->confirmed : 0;
	struct writer w;

	if (in->bad || !r->own->table)
		return;
	if (!r->lent.bytes || stamp_cmp(&r->lent.stamp, &wanted) < 0)
		pack(r);
	if (stamp_cmp(&r->lent.stamp, &wanted) != 0 || offset > r->lent.n)
		offset = 0;
	r->lent_until = now + LENT_FOR;
	w = begin(bytes, sizeof(bytes), KIND_PART, &r->lent.stamp);
	put_u32(&w, (uint32_t)MIN(age, UINT32_MAX));
	put_u32(&w, (uint32_t)r->lent.n);
	put_u32(&w, (uint32_t)offset);
	put_bytes(&w, r->lent.bytes + offset, MIN(r->lent.n - offset, (size_t)PART_MAX));
	send_to(r, m->peer, m, &w);
}

/* --- fetching ------------------------------------------------------------------ */

static bool is_newer(const struct memory_sync *r, const struct stamp *stamp)
{
	return !r->own->table || stamp_cmp(stamp, &r->own->stamp) > 0;
}

static void ask(struct memory_sync *r, nsec_t now)
{
	uint8_t bytes[2 + TABLE_LABEL + 4];
	struct writer w = begin(bytes, sizeof(bytes), KIND_GET, &r->coming.stamp);

	put_u32(&w, (uint32_t)r->coming.n);
	r->look_at = now + (r->coming.n ? PEER_ANSWER_TIME : PATIENCE);
	send_to(r, r->asked, NULL, &w);
}

static void end_fetch(struct memory_sync *r)
{
	free(r->coming.bytes);
	r->coming = (struct packed_table){0};
	r->asked = 0;
	r->look_at = NEVER;
}

static void give_up(struct memory_sync *r, nsec_t now)
{
	struct neighbour *n = find(r, r->asked);

	if (n)
		n->n_failed++;
	end_fetch(r);
	look_soon(r, now);
}

static void look(struct memory_sync *r, nsec_t now)
{
	const struct neighbour *best = NULL;

	r->look_at = NEVER;
	for (size_t i = 0; i < r->n_neighbours; i++) {
		const struct neighbour *n = &r->neighbours[i];

		if (n->has_table && n->n_failed < TRIES && is_newer(r, &n->stamp) &&
			(!best || stamp_cmp(&n->stamp, &best->stamp) > 0))
			best = n;
	}
	if (!best) {
		r->handler.synced(r->handler.userdata, NULL);
	} else if (!r->handler.wants(r->handler.userdata)) {
		look_soon(r, now);
	} else {
		r->asked = best->id;
		r->coming.stamp = best->stamp;
		ask(r, now);
	}
}

static void unpack(struct memory_sync *r, nsec_t now, uint64_t confirmed)
{
	FILE *f = fmemopen(r->coming.bytes, r->coming.n, "r");
	struct memory m = {0};
	bool good = f && memory_get(f, r->no_ipv6, &m) == 0 &&
		    stamp_cmp(&m.stamp, &r->coming.stamp) == 0;

	if (f)
		fclose(f);
	if (!good) {
		vip_table_free(m.table);
		give_up(r, now);
		return;
	}
	end_fetch(r);
	look_soon(r, now);
	m.confirmed = confirmed;
	r->handler.synced(r->handler.userdata, &m);
	/* Announce the new table at once, since other neighbours may need it too. */
	r->tell_at = now;
}

static void take_part(
	struct memory_sync *r, nsec_t now, uint64_t wall, uint64_t from, struct reader *in)
{
	struct stamp stamp = stamp_get(in);
	uint64_t age = get_u32(in);
	size_t length = get_u32(in), offset = get_u32(in), n = reader_left(in);
	struct packed_table *p = &r->coming;
	const struct neighbour *sender = find(r, from);

	/* Accept the late answer of a neighbour on which this node had given up. */
	if (!r->stopped && sender && sender->n_failed && !p->n && offset == 0 &&
		is_newer(r, &stamp))
		r->asked = from;
	if (!r->asked || from != r->asked || (offset < p->n && stamp_cmp(&stamp, &p->stamp) == 0))
		return;
	if (!in->bad && offset == 0) {
		p->stamp = stamp;
		p->n = 0;
	}
	if (in->bad || n == 0 || length > LENGTH_MAX || offset != p->n || offset + n > length ||
		stamp_cmp(&stamp, &p->stamp) != 0 || !is_newer(r, &stamp)) {
		give_up(r, now);
		return;
	}
	p->bytes = xrealloc(p->bytes, offset + n, 1);
	memcpy(p->bytes + offset, get_bytes(in, n), n);
	p->n += n;
	if (p->n < length)
		ask(r, now);
	else
		unpack(r, now, wall > age ? wall - age : 0);
}

/* --- messages and timers --------------------------------------------------------- */

bool memory_sync_take(
	struct memory_sync *r, nsec_t now, uint64_t wall, const struct peer_message *message)
{
	struct reader in = reader_init(message->bytes, message->n);
	uint8_t format = get_u8(&in), kind = get_u8(&in);

	if (in.bad || format != EXCHANGE_FORMAT)
		return false;
	if (kind == KIND_STAMPS && message->kind == PEER_REQUEST)
		take_stamps(r, now, message->peer, &in);
	else if (kind == KIND_GET && message->kind == PEER_REQUEST)
		take_get(r, now, wall, message, &in);
	else if (kind == KIND_PART && message->kind == PEER_RESPONSE)
		take_part(r, now, wall, message->peer, &in);
	return true;
}

void memory_sync_set_neighbours(struct memory_sync *r, nsec_t now, const uint64_t *ids, size_t n)
{
	struct neighbour list[PEER_NEIGHBOURS_MAX];

	n = MIN(n, (size_t)PEER_NEIGHBOURS_MAX);
	advance(r, now, &r->own->stamp);
	for (size_t i = 0; i < n; i++) {
		const struct neighbour *known = find(r, ids[i]);

		list[i] = known ? *known : (struct neighbour){.id = ids[i]};
		if (!known)
			tell(r, ids[i]);
	}
	memcpy(r->neighbours, list, n * sizeof(*list));
	r->n_neighbours = n;
	if (r->asked && !find(r, r->asked))
		give_up(r, now);
}

void memory_sync_tick(struct memory_sync *r, nsec_t now)
{
	if (now >= r->lent_until) {
		free(STEAL(r->lent.bytes));
		r->lent_until = NEVER;
	}
	if (now >= r->tell_at) {
		r->tell_at = NEVER;
		r->told_at = now;
		for (size_t i = 0; i < r->n_neighbours; i++)
			tell(r, r->neighbours[i].id);
	}
	if (now >= r->look_at && r->asked)
		give_up(r, now);
	else if (now >= r->look_at)
		look(r, now);
}

nsec_t memory_sync_deadline(const struct memory_sync *r)
{
	return MIN(r->look_at, MIN(r->tell_at, r->lent_until));
}

void memory_sync_stop(struct memory_sync *r)
{
	r->stopped = true;
	end_fetch(r);
}

/* --- creating and freeing -------------------------------------------------------- */

struct memory_sync *memory_sync_new(
	const struct memory *own, bool no_ipv6, const struct memory_sync_handler *handler)
{
	struct memory_sync *r = xcalloc(1, sizeof(*r));

	r->own = own;
	r->no_ipv6 = no_ipv6;
	r->handler = *handler;
	r->tell_at = r->lent_until = r->look_at = NEVER;
	return r;
}

struct memory_sync *memory_sync_free(struct memory_sync *r)
{
	if (!r)
		return NULL;
	free(r->lent.bytes);
	free(r->coming.bytes);
	free(r);
	return NULL;
}
