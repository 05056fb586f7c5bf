/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Finds the neighbours to which packets get lost, so that people can be told. Detection does not use this.
 *
 * A link's own estimate does not serve for that. It follows quickly, so one gap in the heartbeats looks like heavy loss.
 * And it ends with its link, which lasts only seconds if a third of the packets get lost. So this estimate is slower,
 * and belongs to the peer.
 */
#include "internal.h"

/* A sample has the weight 1/64. The longest gap in the heartbeats then counts as 12 %. */
#define WEIGHT_SHIFT 6
/* The estimate scatters by some 4 %, so a peer that has become lossy stays so down to a much lower one. */
#define LOSSY_FROM (20 * PERCENT)
#define LOSSY_UNTIL (7 * PERCENT)
/* An estimate ends after this time without a sample. A broken link is replaced sooner. */
#define KEPT_FOR (15 * SEC)

static bool is_current(const struct gossip *g, const struct peer_loss *p)
{
	return p->sampled && g->now < p->sampled + KEPT_FOR;
}

/* Returns the peer's entry, or else the one that has been unused for longest. */
static struct peer_loss *find_entry(struct gossip *g, uint64_t id)
{
	struct peer_loss *oldest = g->losses;

	for (struct peer_loss *p = g->losses; p < g->losses + GOSSIP_LOSSY_MAX; p++) {
		if (p->id == id)
			return p;
		if (p->sampled < oldest->sampled)
			oldest = p;
	}
	return oldest;
}

void loss_note(struct gossip *g, uint16_t peer, bool lost)
{
	const struct member *m = &g->members[peer];
	struct peer_loss *p = find_entry(g, m->id);

	if (p->id != m->id || !is_current(g, p))
		*p = (struct peer_loss){.id = m->id};
	p->sampled = g->now;
	p->loss += ((lost ? UINT16_MAX : 0) - (int32_t)p->loss) >> WEIGHT_SHIFT;
	p->is_lossy = p->loss >= (p->is_lossy ? LOSSY_UNTIL : LOSSY_FROM);
}

size_t loss_list(const struct gossip *g, uint64_t ret[static GOSSIP_LOSSY_MAX])
{
	size_t n = 0;

	for (const struct peer_loss *p = g->losses; p < g->losses + GOSSIP_LOSSY_MAX; p++)
		if (p->is_lossy && is_current(g, p))
			ret[n++] = p->id;
	return n;
}
