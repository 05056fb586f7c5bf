/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Forgets members, keeps their old records out, and tries to reconnect to their addresses.
 *
 * A forgotten member leaves a *tombstone*. A node that was away may still have the member's record, and bring it back.
 * But after a long network split, the same record may belong to a live member. So the record is accepted *on
 * probation*, as if the member had left `forget_after` ago. The application gets no event, and the sender is told that
 * the member has left. The member returns only if it becomes reachable, or if its kernel answers steadily (absence.c).
 *
 * Both sides of a long split have forgotten each other. They meet again because, in every CALL_INTERVAL, each side
 * connects to one of the addresses that it has lost. A node that answers there becomes a neighbour.
 */
#include "internal.h"

#include <string.h>

/*
 * After gossip_forget(), the member's old records are refused for this long. That is ample, because the other nodes
 * forget the member within seconds.
 */
#define REFUSED_FOR (3600 * SEC)
/* On average, one node of the cluster tries to connect to one lost member's address in each such interval. */
#define CALL_INTERVAL (5 * SEC)

/* ---- Tombstones ---- */

static struct tombstone *tombstone_find(const struct gossip *g, uint64_t id)
{
	for (size_t i = 0; i < g->n_tombstones; i++) {
		if (g->tombstones[i].id == id)
			return &g->tombstones[i];
	}
	return NULL;
}

static void tombstone_remove(struct gossip *g, struct tombstone *t)
{
	g->n_tombstones--;
	memmove(t, t + 1, (g->tombstones + g->n_tombstones - t) * sizeof(*t));
}

static bool covers(const struct tombstone *t, uint64_t incarnation, uint64_t version)
{
	return t && (incarnation < t->incarnation ||
			    (incarnation == t->incarnation && version <= t->version));
}

/*
 * Appends the tombstone of a forgotten member. It replaces the member's earlier tombstone, and keeps the later of the
 * two record versions. If the list is full, the oldest tombstone, which is the first, is dropped.
 */
static void tombstone_add(struct gossip *g, struct tombstone fresh)
{
	struct tombstone *old = tombstone_find(g, fresh.id);

	if (covers(old, fresh.incarnation, fresh.version)) {
		fresh.incarnation = old->incarnation;
		fresh.version = old->version;
	}
	if (old || g->n_tombstones == TOMBSTONES_MAX)
		tombstone_remove(g, old ?: g->tombstones);
	if (grow(g, &g->tombstones, &g->n_tombstones_allocated, g->n_tombstones + 1, sizeof(fresh),
		    TOMBSTONES_MAX))
		g->tombstones[g->n_tombstones++] = fresh;
}

uint64_t tombstone_incarnation(const struct gossip *g, uint64_t id)
{
	const struct tombstone *t = tombstone_find(g, id);

	return t && t->refuses_until > g->now ? t->incarnation : 0;
}

bool tombstone_refuses(const struct gossip *g, uint64_t id, uint64_t incarnation, uint64_t version)
{
	const struct tombstone *t = tombstone_find(g, id);

	return covers(t, incarnation, version) && t->refuses_until > g->now;
}

/*
 * Decides whether to accept the record of an unknown member. If the member has been silent for longer than
 * `forget_after`, the record is refused only if it also says that the member has left. Otherwise the sender may still
 * need this node's vote to declare the member down.
 */
enum admission forget_admission(const struct gossip *g, const struct wire_item *item)
{
	bool is_forgotten = covers(
		tombstone_find(g, item->owner), item->record.incarnation, item->record.version);

	if (item->record.left &&
		(is_forgotten || item->record.silence > g->config.forget_after / SEC))
		return ADMIT_NOT;
	return is_forgotten ? ADMIT_ON_PROBATION : ADMIT;
}

void gossip_readmit(struct gossip *g, uint64_t id)
{
	struct tombstone *t = tombstone_find(g, id);

	if (t)
		t->refuses_until = 0;
}

/* ---- Forgetting ---- */

/*
 * Removes an absent member from all parts of the overlay, and stores the tombstone `t` for it. The caller may set
 * t.refuses_until and t.address, and must call members_sweep() afterwards.
 */
static void forget(struct gossip *g, struct absent *a, struct tombstone t)
{
	uint16_t m = a->member;

	t.id = g->members[m].id;
	t.incarnation = g->members[m].incarnation;
	t.version = g->members[m].version;
	tombstone_add(g, t);
	*a = g->absent[--g->n_absent];
	for (size_t i = 0; i < g->n_absent; i++) {
		if (g->absent[i].successor == m)
			g->absent[i].successor = NONE;
	}
	spread_forget(g, m);
	detector_forget(g, m);
	membership_forget(g, m);
	multicast_forget(g, t.id);
	suspect_clear(g, m);
	member_forget(g, m);
	event_push(g, &(struct gossip_event){.kind = GOSSIP_EVENT_FORGOTTEN, .id = t.id});
}

/* Returns whether the member may only be cut off by a network split, so that its address is worth trying again. */
static bool is_worth_calling(const struct gossip *g, const struct absent *a)
{
	return a->left && !a->replaced && !member_said_goodbye(g, a->member);
}

void forget_by_age(struct gossip *g, struct absent *a)
{
	struct tombstone t = {0};

	if (is_worth_calling(g, a))
		member_address(g, a->member, &t.address);
	forget(g, a, t);
}

int gossip_forget(struct gossip *g, nsec_t now, uint64_t id, uint64_t incarnation)
{
	uint16_t m = member_find(g, id);
	struct absent *a = m == NONE ? NULL : absent_find(g, m);

	call_begin(g, now);
	if (a && !member_reachable(g, m) && g->members[m].incarnation <= incarnation) {
		forget(g, a, (struct tombstone){.refuses_until = g->now + REFUSED_FOR});
		members_sweep(g);
		g->verdict_dirty = true;
	}
	return call_end(g);
}

/* ---- Reconnecting to lost addresses ---- */

/* A weighted random choice among addresses that are added one by one (reservoir sampling). */
struct lottery {
	uint64_t n_lots;
	struct gossip_addr winner; /* The chosen address. Its family is 0 if none was added. */
};

static void lottery_add(
	struct gossip *g, struct lottery *l, const struct gossip_addr *address, uint64_t n_lots)
{
	l->n_lots += n_lots;
	if (random_below(g, l->n_lots) < n_lots)
		l->winner = *address;
}

/*
 * Picks a random address of a lost member to reconnect to. Hosts that were deleted over the years must not crowd out
 * those behind a recent network split. So the k-th most recently forgotten member has 1/k of the chance of a member
 * that is not forgotten yet.
 */
static struct gossip_addr address_draw(struct gossip *g)
{
	struct lottery lottery = {0};
	struct gossip_addr address;
	unsigned k = 0;

	for (size_t i = 0; i < g->n_absent; i++) {
		member_address(g, g->absent[i].member, &address);
		if (is_worth_calling(g, &g->absent[i]))
			lottery_add(g, &lottery, &address, TOMBSTONES_MAX);
	}
	for (size_t i = g->n_tombstones; i-- > 0;) {
		if (g->tombstones[i].address.family != 0)
			lottery_add(g, &lottery, &g->tombstones[i].address, TOMBSTONES_MAX / ++k);
	}
	return lottery.winner;
}

void forget_call(struct gossip *g)
{
	struct gossip_addr address = address_draw(g);

	g->timers[TIMER_CALL] = g->now + CALL_INTERVAL;
	if (address.family == 0 || random_below(g, g->n_reachable) != 0)
		return;
	if (member_reachable_at(g, &address) == NONE) {
		link_request(g, NONE, &address, PURPOSE_HIGH);
		return;
	}
	for (size_t i = 0; i < g->n_tombstones; i++) {
		if (gossip_addr_equal(&g->tombstones[i].address, &address))
			g->tombstones[i].address.family = 0;
	}
}
