/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Keeps the nodes that operators have forgotten out of the gossip state. A peer that does not know yet that a node is
 * forgotten can bring that node's record back at any time, and gossip reports no event for the record of an unreachable
 * node. So the overlay thread polls for such records.
 */
#include "agent/base/array.h"
#include "agent/cluster/overlay/engine.h"

#define CHECK_INTERVAL (200 * NSEC_PER_MSEC)

static void remove_node(struct engine *e, uint64_t id)
{
	for (size_t i = 0; i < e->n_forgotten; i++)
		if (e->forgotten[i].id == id)
			e->forgotten[i] = e->forgotten[--e->n_forgotten];
}

void forgotten_add(struct engine *e, uint64_t id, uint64_t incarnation)
{
	remove_node(e, id);
	*ARRAY_ADD(e->forgotten, e->n_forgotten) = (struct forgotten_node){id, incarnation};
	e->forgotten_check = 0;
}

void forgotten_remove(struct engine *e, uint64_t id)
{
	remove_node(e, id);
	gossip_readmit(e->gossip, id);
}

void forgotten_check(struct engine *e)
{
	struct gossip_member member;
	nsec_t now;

	if (e->n_forgotten == 0)
		return;
	now = now_ns();
	if (now < e->forgotten_check)
		return;
	e->forgotten_check = now + CHECK_INTERVAL;
	for (size_t i = 0; i < e->n_forgotten; i++) {
		const struct forgotten_node *n = &e->forgotten[i];

		if (gossip_member_get(e->gossip, n->id, &member))
			engine_must(gossip_forget(e->gossip, now, n->id, n->incarnation));
	}
}
