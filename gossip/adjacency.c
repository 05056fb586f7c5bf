/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The member table: every member's own record, and which members a path leads to.
 *
 * A record says what only its owner knows: address, incarnation, version, neighbours, and which
 * former neighbours it has lost and how. Only the owner writes it, so a sick node cannot accuse
 * others. An edge counts when both ends list it, and a member is there when a path of edges leads
 * to it.
 *
 *  - Records are ordered by incarnation (a boot counter) and version, and not by any clock.
 *  - A tree of parents shows which members have a path. A lost edge that is not on the tree costs
 *    nothing. One that is costs a walk over what hung from it.
 *  - `lost` is what the owner heard when it tested a lost neighbour. It names the incarnation and
 *    version of the record that was tested. It counts no more when its subject has started again,
 *    or has gained a neighbour in a later version. (Not at any later version: in a split everyone's
 *    record changes while the last news still comes through.) Each record says how many versions
 *    ago that was, so that everyone counts the same votes.
 *
 * Dense 16-bit indices name members. A record is 64 bytes: 10,000 members cost 0.7 MB. A digest is
 * the XOR of one hash per record, kept up to date.
 */
#include "internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

_Static_assert(sizeof(struct member) == 64, "every node holds one for every other");

static size_t index_of(const struct gossip *g, uint64_t id)
{
	size_t i = mix64(id) & (g->n_index - 1);

	while (g->index[i] != NONE && g->members[g->index[i]].id != id)
		i = (i + 1) & (g->n_index - 1);
	return i;
}

uint16_t member_find(const struct gossip *g, uint64_t id)
{
	return g->index[index_of(g, id)];
}

/* A table of at least 3/2 n places, filled from the members. */
int index_rebuild(struct gossip *g, size_t n)
{
	size_t n_index = 16;

	while (n_index < n + n / 2)
		n_index *= 2;
	if (n_index != g->n_index && !resize(&g->index, n_index, sizeof(*g->index)))
		return -ENOMEM;
	g->n_index = n_index;
	memset(g->index, 0xff, n_index * sizeof(*g->index));
	for (size_t m = 0; m < g->n_members; m++) {
		if (!(g->members[m].flags & MEMBER_FREE))
			g->index[index_of(g, g->members[m].id)] = m;
	}
	return 0;
}

int members_reserve(struct gossip *g, size_t n)
{
	size_t old = g->n_members_allocated;

	if (n > g->config.n_members_max)
		return -ENOSPC;
	if (n <= old)
		return 0;
	if (!resize(&g->members, n, sizeof(*g->members)) ||
		!resize(&g->scratch, 2 * n, sizeof(*g->scratch)) ||
		(g->v6 && !resize(&g->v6, n, sizeof(*g->v6))) ||
		(g->metadata && !resize(&g->metadata, n, sizeof(*g->metadata))) ||
		index_rebuild(g, n) < 0)
		return -ENOMEM;
	if (g->metadata)
		memset(g->metadata + old, 0, (n - old) * sizeof(*g->metadata));
	g->n_members_allocated = n;
	return 0;
}

static uint16_t slot_take(struct gossip *g)
{
	size_t n = g->n_members_allocated, more = n + n / 4 + 16;

	for (size_t m = 0; g->n_free > 0 && m < g->n_members; m++) {
		if (g->members[m].flags & MEMBER_FREE) {
			g->n_free--;
			return m;
		}
	}
	if (g->n_members < n)
		return g->n_members++;
	if (more > g->config.n_members_max)
		more = g->config.n_members_max;
	if (more == n)
		return NONE;
	if (members_reserve(g, more) < 0) {
		g->fault = -ENOMEM;
		return NONE;
	}
	return g->n_members++;
}

uint16_t member_add(struct gossip *g, uint64_t id)
{
	uint16_t m = member_find(g, id);

	if (m != NONE)
		return m;
	m = slot_take(g);
	if (m == NONE) {
		g->stats.refused++;
		return NONE;
	}
	g->members[m] = (struct member){.id = id, .parent = NONE};
	g->index[index_of(g, id)] = m;
	return m;
}

void digest_toggle(struct gossip *g, const struct member *m)
{
	uint64_t h = mix64(m->id ^ mix64(m->incarnation ^ mix64(m->version)));

	if (m->incarnation == 0)
		return;
	g->digest ^= h;
	g->buckets[mix64(m->id) >> (64 - WIRE_BUCKETS_LOG2)] ^= h;
}

void member_address(const struct gossip *g, uint16_t m, struct gossip_addr *ret)
{
	const struct member *member = &g->members[m];

	*ret = (struct gossip_addr){.family = member->family, .port = member->port};
	if (member->family == 4)
		memcpy(ret->bytes, member->host, 4);
	else if (member->family == 6)
		memcpy(ret->bytes, g->v6[m], 16);
}

uint16_t member_reachable_at(const struct gossip *g, const struct gossip_addr *a)
{
	for (size_t m = 0; m < g->n_members; m++) {
		struct gossip_addr other;

		if (!member_reachable(g, m))
			continue;
		member_address(g, m, &other);
		if (gossip_addr_equal(a, &other))
			return m;
	}
	return NONE;
}

bool member_said_goodbye(const struct gossip *g, uint16_t m)
{
	const struct metadata *said = g->metadata ? g->metadata[m] : NULL;

	return said && g->config.said_goodbye && g->config.said_goodbye(said->bytes, said->n);
}

/* An array parallel to the members, made when the first one needs it. NULL: no memory. */
static void *parallel(struct gossip *g, void *array, size_t size)
{
	if (!array)
		array = calloc(g->n_members_allocated, size);
	if (!array)
		g->fault = -ENOMEM;
	return array;
}

/* True if it changed. */
static bool address_set(struct gossip *g, struct member *m, const struct gossip_addr *a)
{
	size_t n = a->family == 4 ? 4 : 16;
	uint8_t *bytes = m->host;

	if (a->family == 6) {
		g->v6 = parallel(g, g->v6, sizeof(*g->v6));
		if (!g->v6)
			return false;
		bytes = g->v6[m - g->members];
	}
	if (m->family == a->family && m->port == a->port && memcmp(bytes, a->bytes, n) == 0)
		return false;
	m->family = a->family;
	m->port = a->port;
	memcpy(bytes, a->bytes, n);
	return true;
}

/* True if it changed. */
static bool metadata_set(struct gossip *g, uint16_t m, const void *bytes, size_t n)
{
	struct metadata *old = g->metadata ? g->metadata[m] : NULL, *blob = NULL;

	if (old ? old->n == n && memcmp(old->bytes, bytes, n) == 0 : n == 0)
		return false;
	g->metadata = parallel(g, g->metadata, sizeof(*g->metadata));
	if (!g->metadata)
		return false;
	if (n > 0) {
		blob = malloc(sizeof(*blob) + n);
		if (!blob) {
			g->fault = -ENOMEM;
			return false;
		}
		blob->n = n;
		memcpy(blob->bytes, bytes, n);
	}
	g->n_metadata += (blob ? sizeof(*blob) + n : 0) - (old ? sizeof(*old) + old->n : 0);
	free(old);
	g->metadata[m] = blob;
	return true;
}

/* ---- Reachability: a tree of mutual edges, rooted in this node ---- */

static int slot_of(const struct member *m, uint16_t other)
{
	for (int i = 0; i < m->n_neighbours; i++) {
		if (m->neighbours[i] == other)
			return i;
	}
	return -1;
}

bool member_lists(const struct gossip *g, uint16_t m, uint16_t other)
{
	return slot_of(&g->members[m], other) >= 0;
}

/* A path leads to it now (+1), or none does any more (-1). It is announced at the end of the
 * call. */
static void reach_changed(struct gossip *g, uint16_t m, int by)
{
	g->n_reachable += by;
	g->rings_known = false;
	absent_add(g, m);
}

void reach_attach(struct gossip *g, uint16_t m, uint16_t parent)
{
	uint16_t *queue = g->scratch + g->n_members_allocated;
	size_t n = 1;

	queue[0] = m;
	g->members[m].parent = parent;
	reach_changed(g, m, 1);
	for (size_t i = 0; i < n; i++) {
		const struct member *v = &g->members[queue[i]];

		g->stats.reach_steps++;
		for (unsigned bits = v->mutual; bits > 0; bits &= bits - 1) {
			uint16_t w = v->neighbours[__builtin_ctz(bits)];

			if (g->members[w].parent != NONE)
				continue;
			g->members[w].parent = queue[i];
			queue[n++] = w;
			reach_changed(g, w, 1);
		}
	}
}

/* The edge to m's parent is gone: finds another way to what hung from it. */
static void reach_detach(struct gossip *g, uint16_t m)
{
	uint16_t *subtree = g->scratch;
	size_t n = 1;

	subtree[0] = m;
	g->members[m].parent = NONE;
	for (size_t i = 0; i < n; i++) {
		const struct member *v = &g->members[subtree[i]];

		g->stats.reach_steps++;
		for (unsigned bits = v->mutual; bits > 0; bits &= bits - 1) {
			uint16_t w = v->neighbours[__builtin_ctz(bits)];

			if (g->members[w].parent != subtree[i] || w == g->self)
				continue;
			g->members[w].parent = NONE;
			subtree[n++] = w;
		}
	}
	for (size_t i = 0; i < n; i++)
		reach_changed(g, subtree[i], -1);
	/* Members with an edge to the rest of the tree lead to what is found again. */
	for (size_t i = 0; i < n; i++) {
		const struct member *v = &g->members[subtree[i]];

		for (unsigned bits = v->mutual; bits > 0 && v->parent == NONE; bits &= bits - 1) {
			uint16_t w = v->neighbours[__builtin_ctz(bits)];

			if (g->members[w].parent != NONE)
				reach_attach(g, subtree[i], w);
		}
	}
}

/* Both list each other. */
static void edge_count(struct gossip *g, uint16_t a, uint16_t b)
{
	struct member *ma = &g->members[a], *mb = &g->members[b];

	if ((ma->flags | mb->flags) & MEMBER_OUTVOTED)
		return;
	ma->mutual |= 1u << slot_of(ma, b);
	mb->mutual |= 1u << slot_of(mb, a);
	if (ma->parent != NONE && mb->parent == NONE)
		reach_attach(g, b, a);
	else if (mb->parent != NONE && ma->parent == NONE)
		reach_attach(g, a, b);
}

/* `a` has cleared its bit of their edge. */
static void edge_uncount(struct gossip *g, uint16_t a, uint16_t b)
{
	struct member *ma = &g->members[a], *mb = &g->members[b];

	mb->mutual &= ~(1u << slot_of(mb, a));
	if (mb->parent == a && b != g->self)
		reach_detach(g, b);
	else if (ma->parent == b && a != g->self)
		reach_detach(g, a);
}

void edges_suspend(struct gossip *g, uint16_t m)
{
	struct member *member = &g->members[m];

	member->flags |= MEMBER_OUTVOTED;
	while (member->mutual != 0) {
		uint16_t other = member->neighbours[__builtin_ctz(member->mutual)];

		member->mutual &= member->mutual - 1;
		edge_uncount(g, m, other);
	}
}

void edges_resume(struct gossip *g, uint16_t m)
{
	struct member *member = &g->members[m];

	if (!(member->flags & MEMBER_OUTVOTED))
		return;
	member->flags &= ~MEMBER_OUTVOTED;
	for (unsigned i = 0; i < member->n_neighbours; i++) {
		if (member_lists(g, member->neighbours[i], m))
			edge_count(g, m, member->neighbours[i]);
	}
}

static void edge_add(struct gossip *g, uint16_t a, uint16_t b)
{
	struct member *ma = &g->members[a], *mb = &g->members[b];
	int back = slot_of(mb, a);

	if (a == b || slot_of(ma, b) >= 0 || ma->n_neighbours == GOSSIP_NEIGHBOURS_MAX)
		return;
	ma->neighbours[ma->n_neighbours++] = b;
	ma->since_add = 0;
	if (back < 0) {
		if (ma->parent != NONE && mb->parent == NONE) {
			mb->flags |= MEMBER_LINKED;
			g->verdict_dirty = true;
		}
		return;
	}
	edges_resume(g, b);
	edge_count(g, a, b);
}

static void edge_remove(struct gossip *g, uint16_t a, uint16_t b)
{
	struct member *ma = &g->members[a];
	int slot = slot_of(ma, b), last;
	bool mutual;

	if (slot < 0)
		return;
	mutual = ma->mutual & 1u << slot;
	last = --ma->n_neighbours;
	ma->neighbours[slot] = ma->neighbours[last];
	ma->mutual = (ma->mutual & ~(1u << slot)) | (ma->mutual >> last & 1) << slot;
	ma->mutual &= (1u << last) - 1;
	if (mutual)
		edge_uncount(g, a, b);
}

/* ---- What owners say of members that they lost ---- */

/* Where those of this owner begin: they are sorted by owner, each owner's oldest first. */
static size_t lost_first(const struct gossip *g, uint16_t owner)
{
	size_t low = 0, high = g->n_lost;

	while (low < high) {
		size_t middle = (low + high) / 2;

		if (g->lost[middle].owner < owner)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static struct lost *lost_find(struct gossip *g, uint16_t owner, uint16_t subject)
{
	size_t first = lost_first(g, owner);

	for (size_t i = first; i < first + g->members[owner].n_lost; i++) {
		if (g->lost[i].subject == subject)
			return &g->lost[i];
	}
	return NULL;
}

struct lost *own_lost(struct gossip *g, uint16_t subject)
{
	return lost_find(g, g->self, subject);
}

static void lost_remove(struct gossip *g, struct lost *lost)
{
	g->members[lost->owner].n_lost--;
	g->n_lost--;
	memmove(lost, lost + 1, (g->lost + g->n_lost - lost) * sizeof(*lost));
	g->verdict_dirty = true;
}

/* Room for one more of this owner's; NULL: it has enough, or memory is short. */
static struct lost *lost_new(struct gossip *g, uint16_t owner, uint16_t subject)
{
	struct lost *lost;

	if (g->members[owner].n_lost == GOSSIP_LOST_MAX ||
		!grow(g, &g->lost, &g->n_lost_allocated, g->n_lost + 1, sizeof(*g->lost),
			(size_t)GOSSIP_LOST_MAX * GOSSIP_MEMBERS_MAX))
		return NULL;
	lost = &g->lost[lost_first(g, owner) + g->members[owner].n_lost++];
	memmove(lost + 1, lost, (g->lost + g->n_lost - lost) * sizeof(*lost));
	g->n_lost++;
	*lost = (struct lost){.owner = owner, .subject = subject};
	return lost;
}

static void lost_set(
	struct gossip *g, uint16_t owner, const struct wire_lost *said, uint16_t subject)
{
	struct lost *lost = lost_find(g, owner, subject);

	if (!lost)
		lost = lost_new(g, owner, subject);
	if (!lost || (lost->op == said->op && lost->boot == said->boot &&
			     lost->version == said->version))
		return; /* no room, or no news */
	*lost = (struct lost){.version = said->version,
		.boot = said->boot,
		.since = g->now,
		.owner = owner,
		.subject = subject,
		.op = said->op};
	if (said->op == OP_SILENT) {
		trace_note(g, subject, TRACE_SEVERED);
		verdict_half_lost(g, subject);
	}
	g->verdict_dirty = true;
}

/* ---- Records ---- */

static void op_apply(struct gossip *g, uint16_t owner, const struct wire_lost *op)
{
	uint16_t subject = member_add(g, op->id);
	struct lost *lost;

	if (subject == NONE)
		return;
	if (op->op == OP_ADD)
		edge_add(g, owner, subject);
	if (wire_op_is_lost(op->op))
		lost_set(g, owner, op, subject);
	if (wire_op_is_lost(op->op) || op->op == OP_DROP) {
		edge_remove(g, owner, subject);
		far_outvote(g, subject);
		return;
	}
	lost = lost_find(g, owner, subject);
	if (lost)
		lost_remove(g, lost);
}

/* After a record of another member changed: what else hears of it. */
static void record_changed(struct gossip *g, uint16_t m)
{
	struct absent *a = absent_find(g, m);

	if (a)
		absence_begin(g, a);
	g->changed = g->now;
	edges_resume(g, m);
	if (g->members[m].parent == NONE || (g->members[m].flags & MEMBER_ABSENT))
		absent_add(g, m);
	membership_record_changed(g, m);
}

/* The next version. If it gains the member a neighbour, edge_add() begins to count anew. */
static void version_step(struct gossip *g, struct member *m)
{
	digest_toggle(g, m);
	m->version++;
	digest_toggle(g, m);
	m->since_add += m->since_add < UINT16_MAX;
}

static enum apply delta_apply(struct gossip *g, uint16_t m, const struct wire_item *item)
{
	struct member *member = &g->members[m];

	if (m == g->self)
		return APPLY_OLD;
	if (member->incarnation == 0 || wire_boot(member->incarnation) != item->delta.boot ||
		member->version < item->delta.base)
		return APPLY_GAP;
	if (member->version > item->delta.base)
		return APPLY_OLD;
	version_step(g, member);
	for (unsigned i = 0; i < item->delta.n_ops; i++)
		op_apply(g, m, &item->delta.ops[i]);
	record_changed(g, m);
	for (unsigned i = 0; i < item->delta.n_ops; i++) {
		uint16_t subject = member_find(g, item->delta.ops[i].id);
		enum wire_op op = item->delta.ops[i].op;

		if (subject != NONE && wire_op_is_lost(op))
			detector_severed_by(g, m, subject);
		if (subject != NONE && op == OP_SILENT)
			detector_silenced(g, subject);
	}
	return APPLY_NEW;
}

/* Somebody holds another record of ours. */
static enum apply own_record_seen(struct gossip *g, const struct wire_item *item)
{
	struct member *self = &g->members[g->self];

	if (item->record.incarnation > self->incarnation) {
		event_push(g, &(struct gossip_event){.kind = GOSSIP_EVENT_CONFLICT,
				      .id = self->id,
				      .address = item->record.address,
				      .incarnation = item->record.incarnation});
		return APPLY_DROP;
	}
	if (item->record.incarnation == self->incarnation && item->record.version > self->version &&
		item->record.version < UINT64_MAX) {
		digest_toggle(g, self);
		self->version = item->record.version + 1;
		digest_toggle(g, self);
		self->since_add = 0;
		g->changed = g->now;
		rumour_add_record(g, g->self, true);
	}
	return APPLY_OLD;
}

static void neighbours_replace(struct gossip *g, uint16_t m, const struct wire_item *item)
{
	const struct member *member = &g->members[m];

	for (unsigned i = member->n_neighbours; i-- > 0;) {
		uint64_t id = g->members[member->neighbours[i]].id;
		bool stays = false;

		for (unsigned k = 0; k < item->record.n_neighbours; k++)
			stays |= item->record.neighbours[k] == id;
		if (!stays)
			edge_remove(g, m, member->neighbours[i]);
	}
	for (unsigned i = 0; i < item->record.n_neighbours; i++) {
		uint64_t id = item->record.neighbours[i];
		uint16_t other = id == 0 ? NONE : member_add(g, id);

		if (other != NONE)
			edge_add(g, m, other);
	}
}

static void lost_replace(struct gossip *g, uint16_t m, const struct wire_item *item)
{
	size_t first = lost_first(g, m);

	for (size_t i = first + g->members[m].n_lost; i-- > first;) {
		uint64_t id = g->members[g->lost[i].subject].id;
		bool stays = false;

		for (unsigned k = 0; k < item->record.n_lost; k++)
			stays |= item->record.lost[k].id == id;
		if (!stays)
			lost_remove(g, &g->lost[i]);
	}
	for (unsigned i = 0; i < item->record.n_lost; i++) {
		uint64_t id = item->record.lost[i].id;
		uint16_t other = id == 0 ? NONE : member_add(g, id);

		if (other != NONE)
			lost_set(g, m, &item->record.lost[i], other);
	}
}

static void far_set(struct member *m, bool far)
{
	m->flags = far ? m->flags | MEMBER_FAR : m->flags & ~MEMBER_FAR;
}

bool record_store(struct gossip *g, uint16_t m, const struct wire_item *item)
{
	struct member *member = &g->members[m];
	bool other;

	digest_toggle(g, member);
	g->n_known += member->incarnation == 0;
	member->incarnation = item->record.incarnation;
	member->version = item->record.version;
	digest_toggle(g, member);
	far_set(member, item->record.far);
	other = address_set(g, member, &item->record.address);
	other |= metadata_set(g, m, item->record.metadata, item->record.n_metadata);
	neighbours_replace(g, m, item); /* may move g->members */
	lost_replace(g, m, item);
	g->members[m].since_add =
		item->record.since_add < UINT16_MAX ? item->record.since_add : UINT16_MAX;
	return other;
}

static enum apply whole_apply(
	struct gossip *g, uint16_t m, const struct wire_item *item, enum admission admission)
{
	uint64_t before = g->members[m].incarnation;
	bool other;

	if (m == g->self)
		return own_record_seen(g, item);
	if (item->record.incarnation == before && item->record.version == g->members[m].version)
		absence_take_record(g, m, item, false);
	if (item->record.incarnation < before ||
		(item->record.incarnation == before &&
			item->record.version <= g->members[m].version))
		return APPLY_OLD;
	other = record_store(g, m, item);
	record_changed(g, m);
	if (admission == ADMIT_ON_PROBATION)
		absence_put_on_probation(g, m);
	else
		absence_take_record(g, m, item, true);
	absent_learned(g, m, before != 0 && item->record.incarnation > before,
		member_reachable(g, m) || admission != ADMIT ? 0 : item->record.age);
	other |= item->record.incarnation > before && g->members[m].status == GOSSIP_STATUS_UP;
	if (other && before != 0)
		event_push(g, &(struct gossip_event){.kind = GOSSIP_EVENT_METADATA,
				      .id = item->owner,
				      .incarnation = item->record.incarnation,
				      .status = g->members[m].status});
	for (unsigned i = 0; i < item->record.n_lost; i++) {
		uint16_t subject = member_find(g, item->record.lost[i].id);

		if (subject == NONE)
			continue;
		detector_severed_by(g, m, subject);
		far_outvote(g, subject);
	}
	return APPLY_NEW;
}

enum apply record_apply(struct gossip *g, const struct wire_item *item, uint16_t *ret_owner)
{
	uint16_t m = member_find(g, item->owner);
	bool is_first = item->kind == ITEM_RECORD && (m == NONE || g->members[m].incarnation == 0);
	enum admission admission = is_first ? forget_admission(g, item) : ADMIT;

	if (admission == ADMIT_NOT)
		return APPLY_DROP;
	if (m == NONE && (item->kind == ITEM_DELTA ||
				 !tombstone_refuses(g, item->owner, item->record.incarnation,
					 item->record.version)))
		m = member_add(g, item->owner);
	if (m == NONE)
		return APPLY_DROP;
	*ret_owner = m;
	return item->kind == ITEM_DELTA ? delta_apply(g, m, item) : whole_apply(g, m, item, admission);
}

static void record_get(const struct gossip *g, uint16_t m, struct wire_item *ret)
{
	const struct member *member = &g->members[m];
	const struct metadata *metadata = g->metadata ? g->metadata[m] : NULL;
	const struct lost *lost = member->n_lost ? g->lost + lost_first(g, m) : NULL;

	memset(ret, 0, offsetof(struct wire_item, record.neighbours));
	ret->kind = ITEM_RECORD;
	ret->owner = member->id;
	ret->record.incarnation = member->incarnation;
	ret->record.version = member->version;
	member_address(g, m, &ret->record.address);
	ret->record.n_neighbours = member->n_neighbours;
	for (unsigned i = 0; i < member->n_neighbours; i++)
		ret->record.neighbours[i] = g->members[member->neighbours[i]].id;
	ret->record.n_lost = member->n_lost;
	for (unsigned i = 0; i < member->n_lost; i++)
		ret->record.lost[i] = (struct wire_lost){.id = g->members[lost[i].subject].id,
			.version = lost[i].version,
			.boot = lost[i].boot,
			.op = lost[i].op};
	ret->record.metadata = metadata ? metadata->bytes : NULL;
	ret->record.n_metadata = metadata ? metadata->n : 0;
	absence_describe(g, m, ret);
	ret->record.since_add = member->since_add;
	ret->record.far = member_far(g, m);
}

void record_item(struct gossip *g, uint16_t m, struct wire_item *ret)
{
	record_get(g, m, ret);
	g->exposed |= m == g->self;
}

/* ---- Our own record ---- */

static void own_step(struct gossip *g, enum wire_op op, uint16_t subject, bool urgent)
{
	struct member *self = &g->members[g->self];
	uint64_t base = self->version;
	struct wire_lost said = {.op = op,
		.id = g->members[subject].id,
		.version = g->members[subject].version,
		.boot = wire_boot(g->members[subject].incarnation)};

	if (!rumour_own_pending(g))
		version_step(g, self);
	else
		base--;
	op_apply(g, g->self, &said);
	g->changed = g->now;
	rumour_own(g, &said, subject, urgent, base);
}

/* Takes back what our record says of a member that is there again, or of the oldest if there is no
 * room for one more. This is no news by itself, so it goes along with another change. */
static void own_tidy(struct gossip *g, uint16_t subject, bool room)
{
	size_t first = lost_first(g, g->self);
	uint16_t oldest = NONE;

	for (size_t i = first; i < first + g->members[g->self].n_lost; i++) {
		const struct lost *lost = &g->lost[i];

		if (lost->subject == subject)
			continue;
		if (member_reachable(g, lost->subject) &&
			(lost->op != OP_SILENT || !lost_valid(g, lost))) {
			own_step(g, OP_CLEAR, lost->subject, false);
			return;
		}
		if (oldest == NONE)
			oldest = lost->subject;
	}
	if (room && oldest != NONE && g->members[g->self].n_lost == GOSSIP_LOST_MAX)
		own_step(g, OP_CLEAR, oldest, false);
}

void own_change(struct gossip *g, enum wire_op op, uint16_t subject, bool urgent)
{
	bool loses = wire_op_is_lost(op);

	if (loses && !own_lost(g, subject))
		own_tidy(g, subject, true);
	own_step(g, op, subject, urgent);
	if (!loses)
		own_tidy(g, subject, false);
}

void own_silence_clear(struct gossip *g)
{
	size_t first = lost_first(g, g->self);

	/* Each change may remove another one, too: those behind it have been looked at. */
	for (size_t i = g->members[g->self].n_lost; i-- > 0;) {
		if (i < g->members[g->self].n_lost && g->lost[first + i].op == OP_SILENT)
			own_change(g, OP_CLEAR, g->lost[first + i].subject, false);
	}
}

/* For changes that no delta can tell. */
static void own_rewritten(struct gossip *g)
{
	version_step(g, &g->members[g->self]);
	g->changed = g->now;
	rumour_add_record(g, g->self, false);
}

int own_metadata(struct gossip *g, const void *bytes, size_t n)
{
	if (metadata_set(g, g->self, bytes, n))
		own_rewritten(g);
	return g->fault;
}

void own_far(struct gossip *g, bool far)
{
	far_set(&g->members[g->self], far);
	own_rewritten(g);
}

uint16_t member_random(struct gossip *g)
{
	for (unsigned i = 0; i < 8; i++) {
		uint16_t m = random_below(g, g->n_members);

		if (!(g->members[m].flags & MEMBER_FREE) && g->members[m].incarnation != 0)
			return m;
	}
	return NONE;
}

/* ---- Forgetting ---- */

void member_forget(struct gossip *g, uint16_t m)
{
	digest_toggle(g, &g->members[m]);
	g->members[m].flags |= MEMBER_FORGOTTEN;
}

static bool forgotten(const struct gossip *g, uint16_t m)
{
	return g->members[m].flags & MEMBER_FORGOTTEN;
}

static void slot_free(struct gossip *g, uint16_t m)
{
	metadata_set(g, m, NULL, 0);
	g->n_known -= g->members[m].incarnation != 0;
	g->members[m] = (struct member){.parent = NONE, .flags = MEMBER_FREE};
	g->n_free++;
}

void members_sweep(struct gossip *g)
{
	size_t n_lost = g->n_lost;

	for (size_t m = 0; m < g->n_members; m++) {
		for (unsigned i = g->members[m].n_neighbours; i-- > 0;) {
			uint16_t other = g->members[m].neighbours[i];

			if (forgotten(g, m) || forgotten(g, other))
				edge_remove(g, m, other);
		}
	}
	g->n_lost = 0;
	for (size_t i = 0; i < n_lost; i++) {
		if (forgotten(g, g->lost[i].owner) || forgotten(g, g->lost[i].subject))
			g->members[g->lost[i].owner].n_lost--;
		else
			g->lost[g->n_lost++] = g->lost[i];
	}
	for (size_t m = 0; m < g->n_members; m++) {
		if (forgotten(g, m))
			slot_free(g, m);
	}
	index_rebuild(g, g->n_members_allocated);
	g->changed = g->now;
}

/* ---- The table's life ---- */

int adjacency_init(struct gossip *g)
{
	struct member *self;
	int r = members_reserve(g, 8);

	if (r < 0)
		return r;
	g->self = member_add(g, g->config.id);
	self = &g->members[g->self];
	self->incarnation = g->config.incarnation;
	self->version = 1;
	self->status = GOSSIP_STATUS_UP;
	self->parent = g->self;
	address_set(g, self, &g->config.address);
	g->n_reachable = g->n_known = 1;
	digest_toggle(g, self);
	return g->fault;
}

void adjacency_done(struct gossip *g)
{
	for (size_t m = 0; g->metadata && m < g->n_members; m++)
		free(g->metadata[m]);
	free(g->metadata);
	free(g->members);
	free(g->scratch);
	free(g->index);
	free(g->v6);
	free(g->lost);
}

/* ---- To look at ---- */

static void member_view(const struct gossip *g, uint16_t m, struct gossip_member *ret)
{
	struct wire_item item;

	record_get(g, m, &item);
	*ret = (struct gossip_member){.id = item.owner,
		.incarnation = item.record.incarnation,
		.version = item.record.version,
		.address = item.record.address,
		.status = g->members[m].status,
		.reachable = member_reachable(g, m),
		.far = item.record.far,
		.left = item.record.left,
		.lapsed = item.record.lapsed,
		.on_probation = item.record.left && absent_find(g, m)->probation_ends != 0,
		.seconds_away = item.record.age > 0 ? item.record.age - 1 : 0,
		.outvoted = g->members[m].flags & MEMBER_OUTVOTED,
		.n_neighbours = item.record.n_neighbours,
		.n_lost = item.record.n_lost,
		.metadata = item.record.metadata,
		.n_metadata = item.record.n_metadata};
	memcpy(ret->neighbours, item.record.neighbours,
		item.record.n_neighbours * sizeof(ret->neighbours[0]));
	for (unsigned i = 0; i < ret->n_lost; i++) {
		uint8_t op = item.record.lost[i].op;

		ret->lost[i].id = item.record.lost[i].id;
		ret->lost[i].status = op == OP_SILENT    ? GOSSIP_STATUS_DOWN
				      : op == OP_STALLED ? GOSSIP_STATUS_STALLED
							 : GOSSIP_STATUS_AGENTLESS;
	}
}

bool gossip_member_next(const struct gossip *g, size_t *cursor, struct gossip_member *ret)
{
	for (; *cursor < g->n_members; ++*cursor) {
		const struct member *m = &g->members[*cursor];

		if (m->incarnation == 0 || (m->flags & MEMBER_FREE))
			continue;
		member_view(g, (*cursor)++, ret);
		return true;
	}
	return false;
}

bool gossip_member_get(const struct gossip *g, uint64_t id, struct gossip_member *ret)
{
	uint16_t m = member_find(g, id);

	if (m == NONE)
		return false;
	member_view(g, m, ret);
	return true;
}

enum gossip_status gossip_member_status(const struct gossip *g, uint64_t id)
{
	uint16_t m = member_find(g, id);

	return m == NONE ? GOSSIP_STATUS_UNKNOWN : g->members[m].status;
}
