/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Handles a member that stays unreachable: the member is marked as left or replaced, and later forgotten.
 *
 * The *age* of an absence counts from the last answer of the member's process or kernel. The age travels with the
 * member's record, so it may be greater than a node's own uptime.
 *
 * A member has *lapsed* when it went down together with its host, and both stayed silent for LAPSE_AFTER. The host may have
 * been deleted, so a kernel that answers later may be another machine's. That changes no status; the application decides
 * what follows. Each node finds this out by itself, and a node that comes later learns it with the record.
 *
 * A member has *left* when a node has seen it down for LEFT_AFTER, and a last ping gets no answer. That node spreads
 * the member's record with the flag `left`. Another machine may get the address, so nobody probes the kernel there any
 * more. The absence ends with a new version of the record, or when the member is reachable again.
 *
 * The flag is wrong if the host is alive on the other side of a network split, without a vipd. Members on that side
 * have heard its kernel all along, and their records say so. But so does the record of a member that has missed the
 * flag, and has just heard another machine at that address. Time tells the two apart: such members are sent the flag,
 * and accept it unless the kernel has been heard for STEADY. A report that lasts so long clears the flag and resets the
 * age.
 *
 * A member is *replaced* once another member has been up at its address. The replaced member shows its successor's
 * status, and its age counts from when it became unreachable. But it is not called down while absent_is_new().
 *
 * forget.c takes over when the age reaches `forget_after`.
 */
#include "internal.h"

/*
 * A member that has been down for this long, which is longer than a reboot, is marked as left. Half of the setting
 * `forget_after` is used instead if that is shorter.
 */
#define LEFT_AFTER (600 * SEC)
/* No provider hands an address on faster than this. It is also longer than most pauses. */
#define LAPSE_AFTER (15 * SEC)
/* A process and a host that fall silent within this time have gone together. It allows for ages in whole seconds. */
#define TOGETHER (2 * SEC)
/*
 * A host's kernel must answer probes at a member's address for this long to disprove that the member has left. A
 * shorter report may come from a node that has missed the departure, and is probing another machine at that address.
 * Such a node learns of the departure within this time.
 */
#define STEADY (15 * SEC)
/*
 * The least time between two pings of a member that is about to be marked as left. It is also the least time between
 * two notices of the departure to a node whose probes are still answered by a host at the member's address.
 */
#define REPEAT (1 * SEC)
/*
 * If a peer sends an old gossip record of a forgotten member, it is kept for this long, in case the member or its host
 * turns out to be alive.
 */
#define PROBATION (60 * SEC)
/*
 * Limits the address comparisons in one search for members that have taken over an absent member's address. Each search
 * handles one absent member beyond this limit, so that it always makes progress.
 */
#define COMPARED_MAX 128
/* The longest absence of a member that is accepted from a received gossip record, in seconds: a hundred years. */
#define AGE_MAX UINT64_C(3155760000)

/* ---- The age of an absence ---- */

static nsec_t elapsed(const struct gossip *g, int64_t since)
{
	return g->now - (nsec_t)since;
}

/*
 * Converts an age in a received record to the local time at which it began. `age` is seconds plus one, or 0 for none.
 */
static int64_t beginning_of(const struct gossip *g, uint64_t age)
{
	uint64_t seconds = 0;

	if (age >= AGE_MAX)
		seconds = AGE_MAX;
	else if (age > 0)
		seconds = age - 1;
	return (int64_t)(g->now - seconds * SEC);
}

static nsec_t age_of(const struct gossip *g, const struct absent *a)
{
	return elapsed(g, a->replaced ? a->path_lost : a->last_answer);
}

void absence_begin(struct gossip *g, struct absent *a)
{
	a->path_lost = a->last_answer = (int64_t)g->now;
	a->down_since = a->last_call = a->probation_ends = 0;
	a->lapsed = a->left = a->replaced = false;
	a->successor = NONE;
}

void absence_describe(const struct gossip *g, uint16_t m, struct wire_item *item)
{
	const struct absent *a = absent_find(g, m);
	bool away = a && !member_reachable(g, m);

	item->record.age = a ? elapsed(g, a->path_lost) / SEC + 1 : 0;
	item->record.silence = away ? age_of(g, a) / SEC + 1 : 0;
	item->record.left = away && a->left;
	item->record.lapsed = away && a->lapsed;
}

/* ---- The notice that a member has left ---- */

/*
 * Returns whether there is proof that the member has not left: a host's kernel answers some node's probes at its
 * address, and either that has lasted for STEADY, or the application has vouched for the host with gossip_vouch().
 */
static bool is_refuted(const struct gossip *g, const struct absent *a)
{
	return a->heard_since != 0 && !a->replaced &&
	       (a->vouched || g->now - a->heard_since >= STEADY);
}

static void left_notice_spread(struct gossip *g, struct absent *a)
{
	a->left = g->verdict_dirty = true;
	rumour_add_record(g, a->member, true);
}

void absence_take_record(struct gossip *g, uint16_t m, const struct wire_item *item, bool is_new)
{
	struct absent *a = is_new || item->record.left ? absent_find(g, m) : NULL;

	if (!a || a->left || member_reachable(g, m) || is_refuted(g, a))
		return;
	a->path_lost = beginning_of(g, item->record.age);
	a->last_answer = beginning_of(g, item->record.silence ?: item->record.age);
	/* The caller forwards a new record anyway, so the flag `left` need not be spread separately. */
	if (is_new) {
		a->left = item->record.left;
		a->lapsed = item->record.lapsed;
	} else {
		left_notice_spread(g, a);
	}
}

void absence_put_on_probation(struct gossip *g, uint16_t m)
{
	struct absent *a = absent_find(g, m);

	if (!a)
		return;
	a->left = true;
	a->path_lost = a->last_answer = (int64_t)(g->now - g->config.forget_after);
	a->probation_ends = g->now + PROBATION;
	/*
	 * Do not skip the sender when the record is forwarded: the sender does not know yet that the member has left.
	 */
	g->news_from = 0;
}

/*
 * Returns whether this node should send a message about the absent member now. The choice is random, so that about
 * LOOKERS nodes of the whole cluster do so in each REPEAT.
 */
static bool has_turn(struct gossip *g, struct absent *a)
{
	if (g->now < a->next_repeat)
		return false;
	a->next_repeat = g->now + REPEAT;
	return random_below(g, g->n_reachable) < LOOKERS;
}

static void left_notice_send(struct gossip *g, const struct absent *a, uint16_t to)
{
	struct wire_item item;
	struct message m;

	record_item(g, a->member, &item);
	message_begin(g, &m, WIRE_RECORDS);
	wire_item_write(&m.w, &item);
	message_send_member(g, &m, to);
}

int gossip_vouch(struct gossip *g, nsec_t now, uint64_t id, bool vouched)
{
	uint16_t m = member_find(g, id);
	struct absent *a = m == NONE ? NULL : absent_find(g, m);

	call_begin(g, now);
	if (a)
		a->vouched = vouched;
	return call_end(g);
}

/* ---- Successors: members that have taken over an absent member's address ---- */

static bool same_address(const struct gossip *g, uint16_t m, const struct gossip_addr *address)
{
	struct gossip_addr other;

	member_address(g, m, &other);
	return gossip_addr_equal(address, &other);
}

static void successor_find(struct gossip *g, struct absent *a)
{
	struct gossip_addr address;
	uint16_t m;

	member_address(g, a->member, &address);
	m = member_reachable_at(g, &address);
	if (m != NONE && g->members[m].status == GOSSIP_STATUS_UP) {
		a->successor = m;
		a->replaced = true;
	} else if (a->successor != NONE && !same_address(g, a->successor, &address)) {
		a->successor = NONE;
	}
}

/*
 * Finds the members that have taken over the addresses of absent ones. Each search reads all members' addresses, so a
 * call handles only a few absent members, round-robin.
 */
void absence_find_successors(struct gossip *g)
{
	size_t n_searches = 1 + COMPARED_MAX / g->n_members;

	for (size_t i = 0; i < g->n_absent && n_searches > 0; i++) {
		struct absent *a = &g->absent[g->at_absent++ % g->n_absent];

		if (member_reachable(g, a->member))
			continue;
		successor_find(g, a);
		n_searches--;
	}
}

/*
 * Returns the status of a member that is no longer probed. Without a successor (another member that has taken over its
 * address), the member is down. Otherwise it has the successor's status, except that "up" becomes "stalled": the host
 * answers, but not this member.
 */
static enum gossip_status status_without_test(const struct gossip *g, const struct absent *a)
{
	enum gossip_status status =
		a->successor == NONE ? GOSSIP_STATUS_DOWN : g->members[a->successor].status;

	return status == GOSSIP_STATUS_UP ? GOSSIP_STATUS_STALLED : status;
}

/* ---- Periodic work ---- */

/*
 * Handles reports that a host's kernel answers probes at an absent member's address; a->listener is a node that reports
 * this. Normally the absence then starts anew. But if the member has left or was replaced, another machine may be
 * answering. This node then withdraws its own report, or tells the listener that the member has left.
 */
static void kernel_follow(struct gossip *g, struct absent *a)
{
	const struct lost *said = own_lost(g, a->member);
	bool was_heard = a->heard_since != 0;

	if (a->listener == NONE)
		a->heard_since = 0;
	else if (!was_heard)
		a->heard_since = g->now;
	if (a->left && is_refuted(g, a)) {
		a->left = a->lapsed = false;
		a->probation_ends = 0;
		/* Decide the member's status again soon, because its host's answers are no longer ignored. */
		timer_by(g, TIMER_VERDICT, g->now + MSEC);
	}
	if (!absence_ignores_kernel(a) && (was_heard || a->listener != NONE)) {
		a->last_answer = (int64_t)g->now;
		a->down_since = a->last_call = 0;
	} else if (said && said->op != OP_SILENT && absence_ignores_kernel(a)) {
		own_change(g, OP_CLEAR, a->member, true);
	} else if (a->listener != NONE && !a->replaced && has_turn(g, a)) {
		left_notice_send(g, a, a->listener);
	}
}

/* A host whose process had stopped before does not lapse: after a split, nothing but its kernel could bring it back. */
static bool is_due_to_lapse(const struct gossip *g, const struct absent *a)
{
	return a->down_since != 0 && age_of(g, a) >= LAPSE_AFTER &&
	       a->last_answer - a->path_lost <= (int64_t)TOGETHER;
}

static bool is_due_to_leave(const struct gossip *g, const struct absent *a)
{
	nsec_t after =
		g->config.forget_after / 2 < LEFT_AFTER ? g->config.forget_after / 2 : LEFT_AFTER;

	if (a->replaced)
		return age_of(g, a) >= after;
	return a->down_since != 0 && g->now - a->down_since >= after;
}

/*
 * Marks a member as left if it has been down long enough, and last pings get no answer within GOSSIP_ANSWER_TIME. That
 * wait starts again if this node was paused or doubted its own connectivity (`can_judge` is false), because it may have
 * missed the member's return.
 */
static void leave_if_due(struct gossip *g, struct absent *a, bool can_judge)
{
	if (a->down_since == 0 && g->members[a->member].status == GOSSIP_STATUS_DOWN)
		a->down_since = g->now;
	if (!can_judge || !is_due_to_leave(g, a)) {
		a->last_call = 0;
		return;
	}
	if (a->last_call == 0 || a->last_call < g->paused)
		a->last_call = g->now;
	if (g->now - a->last_call >= GOSSIP_ANSWER_TIME) {
		left_notice_spread(g, a);
		return;
	}
	if (has_turn(g, a))
		detector_hail(g, a->member);
	timer_by(g, TIMER_VERDICT, a->last_call + GOSSIP_ANSWER_TIME);
}

static void notify_application(struct gossip *g, struct absent *a, bool can_judge)
{
	enum gossip_status status = status_without_test(g, a);
	/* Until its links are known, a new member can seem replaced by its own predecessor. */
	bool may_be_down = can_judge && !(a->replaced && absent_is_new(g, a));

	if (a->probation_ends != 0)
		return;
	if ((a->left || a->replaced) && (may_be_down || status != GOSSIP_STATUS_DOWN))
		verdict_announce(g, a, status);
	if (a->left == a->left_told || g->members[a->member].status == GOSSIP_STATUS_UNKNOWN)
		return;
	a->left_told = a->left;
	event_push(g, &(struct gossip_event){.kind = GOSSIP_EVENT_LEFT,
			      .id = g->members[a->member].id,
			      .silent = a->since});
}

static bool is_over(const struct gossip *g, const struct absent *a)
{
	return a->left && age_of(g, a) >= g->config.forget_after && g->now >= a->probation_ends &&
	       (a->replaced || a->listener == NONE);
}

void absence_tick(struct gossip *g, bool can_judge)
{
	size_t n_before = g->n_absent;

	for (size_t i = g->n_absent; i-- > 0;) {
		struct absent *a = &g->absent[i];

		if (member_reachable(g, a->member))
			continue;
		a->lapsed |= is_due_to_lapse(g, a);
		kernel_follow(g, a);
		if (!a->left)
			leave_if_due(g, a, can_judge);
		if (can_judge && is_over(g, a))
			forget_by_age(g, a);
		else
			notify_application(g, a, can_judge);
	}
	if (g->n_absent < n_before)
		members_sweep(g);
}
