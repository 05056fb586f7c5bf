/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/drains/takeover.h"

#include <stdio.h>

#include "agent/base/array.h"
#include "agent/base/loop.h"

/*
 * The cluster stores an order to drain a node while that node's vipd is down. After vipd has applied the order, it
 * keeps the order for this long, so that other nodes hear of the drain before the order is gone. The order stays longer
 * if the drain is not on the disk yet.
 */
#define OVERLAP (5 * NSEC_PER_SEC)

struct takeover {
	struct takeover_input in;
	/* The cluster's orders to drain this node that it has applied, but has not deleted yet. */
	struct drained_list taken;
	nsec_t taken_until;
	sd_event_source *timer;
};

static bool is_for_this_node(const struct takeover *t, const struct drained *order)
{
	if (order->proxy.node)
		return order->proxy.node == cluster_id(t->in.cluster);
	return node_owns(t->in.node, &order->proxy.agent);
}

static bool is_ordered(
	const struct takeover *t, struct drained_list orders, const struct drained *what)
{
	for (size_t i = 0; i < orders.n; i++)
		if (is_for_this_node(t, &orders.list[i]) && drained_is_same(&orders.list[i], what))
			return true;
	return false;
}

/*
 * Undoes each drain that this node made from an order that is no longer in `orders`. The node on which an operator
 * withdrew the order may not have known that this node had already applied it.
 */
static void undo_withdrawn(struct takeover *t, struct drained_list orders)
{
	for (size_t i = t->taken.n; i-- > 0;) {
		struct drained order = t->taken.list[i];
		const struct drained *own = drained_list_find(
			maintenance_get(t->in.maintenance, MAINTENANCE_SELF), &order);

		if (is_ordered(t, orders, &order))
			continue;
		ARRAY_REMOVE(t->taken.list, t->taken.n, i);
		snprintf(order.by, sizeof(order.by), "another-node");
		if (own && own->since == order.since)
			(void)t->in.apply(t->in.userdata, &order, true);
	}
}

static void take_order(struct takeover *t, const struct drained *order)
{
	struct drained *before = drained_list_find(t->taken, order);

	if ((before && before->since >= order->since) ||
		t->in.apply(t->in.userdata, order, false) < 0)
		return;
	if (before)
		*before = *order;
	else
		*ARRAY_ADD(t->taken.list, t->taken.n) = *order;
	t->taken_until = now_ns() + OVERLAP;
}

/*
 * Applies the pending orders to drain this node, and withdraws them once the drains are saved and OVERLAP has passed.
 * An order for an earlier node that had this address is withdrawn without effect.
 */
static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct takeover *t = userdata;
	struct drained_list all = pending_drains_list(t->in.facts, wall_us());

	undo_withdrawn(t, all);
	for (const struct drained *order = all.list; order && order < all.list + all.n; order++)
		if (is_for_this_node(t, order))
			take_order(t, order);
		else if (cluster_id(t->in.cluster) && node_owns(t->in.node, &order->proxy.agent))
			pending_drains_withdraw(t->in.facts, order);
	drained_list_done(&all);
	if (t->taken.n > 0 && t->taken_until <= now_ns() && !t->in.is_saved(t->in.userdata))
		t->taken_until = now_ns() + OVERLAP;
	if (t->taken_until > now_ns()) {
		timer_at(t->timer, t->taken_until);
		return 0;
	}
	for (size_t i = 0; i < t->taken.n; i++)
		pending_drains_withdraw(t->in.facts, &t->taken.list[i]);
	drained_list_done(&t->taken);
	return 0;
}

void takeover_look(struct takeover *t, nsec_t when)
{
	timer_at(t->timer, when);
}

struct takeover *takeover_new(sd_event *loop, const struct takeover_input *in)
{
	struct takeover *t = xcalloc(1, sizeof(*t));

	t->in = *in;
	t->timer = loop_timer(loop, on_time, t);
	return t;
}

struct takeover *takeover_free(struct takeover *t)
{
	if (!t)
		return NULL;
	sd_event_source_disable_unref(t->timer);
	drained_list_done(&t->taken);
	free(t);
	return NULL;
}
