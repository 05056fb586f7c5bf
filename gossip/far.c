/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Marks members with slow links, and keeps them from delaying the detection of dead members.
 *
 * A node is *far* if most of its links are slow, and says so in its record. Other nodes then wait longer for its
 * answers, and prefer other members as neighbours.
 *
 * A far node needs two round trips to test a dead neighbour and to report the result. Until then its link makes the
 * dead member look reachable. So a member is *outvoted* if its near neighbours have just lost it, and only far
 * neighbours remain: its links are ignored until the far neighbours have had time for their tests.
 */
#include "internal.h"

/*
 * A link is slow if its round trip takes at least this long. A node that is already marked as far (most of its links
 * are slow) uses half of this limit, so that the mark does not flap.
 */
#define SLOW (50 * MSEC)
/*
 * A single round trip of at least this length marks a node that has no neighbours yet as far from the cluster, so that
 * others wait longer for its answers. The limit is higher than SLOW, because one late answer may only mean a busy host.
 */
#define CLEARLY_SLOW (250 * MSEC)
/*
 * When a member stops answering its near neighbours, its links to distant ones do not count as a sign of life for this
 * long. In this time a distant neighbour can miss a heartbeat, wait for the answers to its pings, and send the result.
 */
#define OUTVOTED_FOR (3 * GOSSIP_ANSWER_TIME)

nsec_t far_distance(const struct gossip *g)
{
	nsec_t least =
		g->stats.round_trip < GOSSIP_ANSWER_TIME ? g->stats.round_trip : GOSSIP_ANSWER_TIME;

	for_each_neighbour (g, l) {
		if (detector_round_trip(l) < least)
			least = detector_round_trip(l);
	}
	return least;
}

void far_update(struct gossip *g)
{
	bool far = member_far(g, g->self);
	unsigned n = 0, n_slow = 0;

	for_each_neighbour (g, l) {
		if (l->n_rtt < RTT_RECENT)
			continue;
		n++;
		n_slow += detector_round_trip(l) >= (far ? SLOW / 2 : SLOW);
	}
	if (2 * n > links_listed(g) && far != (2 * n_slow > n))
		own_far(g, !far);
}

void far_guess(struct gossip *g, nsec_t round_trip)
{
	if (round_trip >= CLEARLY_SLOW && links_listed(g) == 0 && !member_far(g, g->self))
		own_far(g, true);
}

static bool only_far_neighbours(const struct gossip *g, const struct member *m)
{
	for (unsigned bits = m->mutual; bits > 0; bits &= bits - 1) {
		if (!member_far(g, m->neighbours[__builtin_ctz(bits)]))
			return false;
	}
	return true;
}

void far_outvote(struct gossip *g, uint16_t m)
{
	unsigned votes = 0;

	if (m == g->self || member_far(g, m) || member_far(g, g->self) || !member_reachable(g, m) ||
		!only_far_neighbours(g, &g->members[m]))
		return;
	for (size_t i = 0; i < g->n_lost; i++) {
		const struct lost *lost = &g->lost[i];

		votes += lost->subject == m && lost->op == OP_SILENT && lost_valid(g, lost) &&
			 g->now - lost->since <= VOTE_FRESH;
	}
	if (votes < VOTES_NEEDED)
		return;
	edges_suspend(g, m);
	g->timers[TIMER_OUTVOTED] = g->now + OUTVOTED_FOR;
}

void far_outvoted_end(struct gossip *g)
{
	g->timers[TIMER_OUTVOTED] = NSEC_NEVER;
	for (size_t m = 0; m < g->n_members; m++)
		edges_resume(g, m);
}
