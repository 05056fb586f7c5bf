/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/candidates.h"

#include <limits.h>
#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/base/items.h"

/* A vipd that restarts is back by then. */
#define VIPD_GONE (2 * NSEC_PER_SEC)
/* A vipd that is back may have lost the address meanwhile. By then its report says so. */
#define REPORT_RENEWED (500 * NSEC_PER_MSEC)

struct search {
	const struct candidates_input *in;
	const struct pool *pool;
	uint64_t version;
	bool selects_vips;
	bool by_rank; /* a node of 0.3.0 or earlier has the address, and knows no other rule for two that have it */
	struct place place;
	size_t n;
	struct candidate *list;
};

static void look_again(struct search *s, nsec_t when)
{
	if (!s->place.again || when < s->place.again)
		s->place.again = when;
}

/* A node whose vipd does not come back loses the address soon. The next one runs the pool by then, and waits until nobody
 * answers for the address. It does not give the address up for a report that may be old, unless that node got clients later. */
static void judge_address(struct search *s, struct candidate *c, const struct overlay_node *node,
	const struct node_report *report)
{
	nsec_t gone = node->status == GOSSIP_STATUS_UP ? UINT64_MAX : node->told + VIPD_GONE;
	nsec_t renewed = node->told + REPORT_RENEWED;
	const struct pool_report own = report_pool(report, s->pool->name);
	const struct candidate *self = &s->in->self;

	c->remote = gone <= now_ns() || !report_is_near(report, &s->pool->address);
	c->holds = !c->remote && !c->failed && ip_addr_equal(&own.holds, &s->pool->address);
	c->since = own.clients_since;
	s->place.contested |= c->holds;
	s->by_rank |= c->holds && !json_object_object_get(own.json, "clients_since");
	if (!c->remote && gone == UINT64_MAX && node->told > s->place.back_at)
		s->place.back_at = node->told;
	if (c->holds && self->holds && now_ns() < renewed &&
		!(self->since && c->since > self->since)) {
		c->holds = false;
		look_again(s, renewed);
	}
	if (!c->remote && gone != UINT64_MAX)
		look_again(s, gone);
}

/* A node whose vipd is gone goes on with what it runs, but takes nothing new. */
static void take_report(struct search *s, const struct node_report *report)
{
	const struct overlay_node *node = liveness_get(s->in->liveness, report->node);
	const struct pool_report own = report_pool(report, s->pool->name);
	struct candidate c = {.node = report->node,
		.runs = own.state == POOL_STATE_RUNS,
		.failed = own.state == POOL_STATE_FAILED,
		.drained = report->drained,
		.leaving = node && node->leaving};

	s->place.proven |= c.runs && !own.error && own.version == s->version;
	if (c.node == s->in->self.node || !node ||
		!liveness_word_holds(s->in->liveness, c.node, report->incarnation) ||
		strcmp(report->role, s->pool->role) != 0)
		return;
	if (s->selects_vips && !json_object_object_get(report->json, "selects_vips"))
		return;
	if (s->pool->address.family)
		judge_address(s, &c, node, report);
	if (node->status == GOSSIP_STATUS_UP || c.runs)
		*ARRAY_ADD(s->list, s->n) = c;
}

/* The greater, the less it should have a pool. */
static unsigned int reluctance_of(const struct candidate *c)
{
	return c->leaving ? 2 : c->drained;
}

/* Drained nodes count only if no other one can run the pool, and one that shuts down only if no drained one can either. Returns
 * whether this node was removed. */
static bool remove_drained(struct search *s)
{
	unsigned int least = UINT_MAX;
	size_t n = 0;

	for (size_t i = 0; i < s->n; i++)
		if (!s->list[i].failed && !s->list[i].remote)
			least = MIN(least, reluctance_of(&s->list[i]));
	for (size_t i = 0; i < s->n; i++)
		if (reluctance_of(&s->list[i]) <= least)
			s->list[n++] = s->list[i];
	s->n = n;
	return reluctance_of(&s->in->self) > least;
}

/* A drained node keeps the pool and the address until their next nodes are ready. */
static void hand_over(struct search *s)
{
	const struct candidate *self = &s->in->self;
	bool ready = true;

	for (size_t i = 0; i < s->n && i < (size_t)s->pool->count; i++)
		ready &= s->list[i].runs || (i > 0 && s->list[i].failed);
	s->place.here = self->runs && !ready;
	s->place.address = s->place.here && self->holds && !s->list[0].runs;
}

/* The pool's nodes come first in the list, which the caller frees. */
static struct search search(
	const struct candidates_input *in, const struct pool *p, uint64_t version)
{
	struct search s = {.in = in, .pool = p, .version = version};

	s.selects_vips = p->haproxy && pool_selects_vips(p);
	*ARRAY_ADD(s.list, s.n) = in->self;
	for (size_t i = 0; i < in->reports->n; i++)
		take_report(&s, &in->reports->list[i]);
	for (size_t i = 0; i < s.n && s.by_rank; i++)
		s.list[i].since = 0;
	s.place.relieved = p->count > 0 && remove_drained(&s);
	s.place.here = placement_has(p->name, s.list, s.n, (size_t)p->count, in->self.node);
	s.place.address = s.place.here && p->address.family && s.list[0].node == in->self.node;
	for (size_t i = 0; i < s.n && i < (size_t)p->count; i++)
		s.place.awaits |=
			s.list[i].node != in->self.node && !s.list[i].runs && !s.list[i].failed;
	/* Its place must not go to a node that cannot run the pool at all. */
	s.place.here |= in->self.lingers && p->count > 0 && !s.list[0].runs;
	if (s.place.relieved)
		hand_over(&s);
	return s;
}

struct place candidates_place(
	const struct candidates_input *in, const struct pool *p, uint64_t version)
{
	struct search s = search(in, p, version);

	free(s.list);
	return s.place;
}

static bool is_up(const struct candidates_input *in, uint64_t node)
{
	const struct overlay_node *n = liveness_get(in->liveness, node);

	return node == in->self.node || (n && n->status == GOSSIP_STATUS_UP);
}

uint64_t *candidates_running(
	const struct candidates_input *in, const char *pool, const char *role, size_t *ret_n)
{
	const struct pool p = {.name = pool, .role = role};
	struct search s = search(in, &p, 0);
	uint64_t *nodes = xcalloc(s.n, sizeof(*nodes));

	*ret_n = 0;
	for (size_t i = 0; i < s.n; i++)
		if (s.list[i].runs && is_up(in, s.list[i].node))
			nodes[(*ret_n)++] = s.list[i].node;
	free(s.list);
	return nodes;
}

/* A node that runs pools may have an address only by a lease, also one that has died with it. Then its report decides. */
struct ip_addr candidates_find_owner(
	const struct liveness *l, const struct reports *reports, const struct ip_addr *address)
{
	const struct overlay_node *n = address->family ? liveness_find(l, address) : NULL;
	struct ip_addr owner = n ? n->addresses[0] : (struct ip_addr){0}, a;

	for (size_t i = 0; address->family && i < reports->n; i++) {
		const struct node_report *r = &reports->list[i];

		if (n && n->id == r->node && !ip_addr_equal(&owner, address))
			owner = (struct ip_addr){0};
		FOR_ITEMS (own, json_object_object_get(r->json, "own"))
			if (ip_addr_parse(str_or(json_object_get_string(own), ""), &a) == 0 &&
				ip_addr_equal(&a, address) && ip_addr_parse(r->address, &a) == 0)
				return a;
	}
	return owner;
}
