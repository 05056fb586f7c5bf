/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/candidates.h"

#include "agent/base/items.h"
#include "agent/ingress/pool/copies.h"

static enum presence presence_of(
	const struct liveness *l, const struct overlay_node *node, const struct node_report *report)
{
	if (node->status == GOSSIP_STATUS_DOWN)
		return PRESENCE_DOWN;
	if (!liveness_word_holds(l, node->id, report->incarnation))
		return PRESENCE_RETURNED;
	return node->status == GOSSIP_STATUS_UP ? PRESENCE_UP : PRESENCE_HOST_ONLY;
}

static struct candidate describe(const struct liveness *l, const struct overlay_node *node,
	const struct node_report *report, const struct pool *p)
{
	const struct pool_report said = report_pool(report, p->name);

	return (struct candidate){.node = node->id,
		.presence = presence_of(l, node, report),
		.presence_since = node->told,
		.ping_answered_at = node->status == GOSSIP_STATUS_STALLED ? node->answered : 0,
		.serving = said.serving,
		.uplink = report_uplink(report, &p->address),
		.tried_version = said.next && said.error ? said.next : said.version,
		.remote = p->address.family && !report_is_near(report, &p->address),
		.drained = report->drained,
		.leaving = node->leaving,
		.ready = report->ready && report->incarnation >= node->incarnation,
		.all_down = said.faults.all_down,
		.holds_address =
			p->address.family && ip_addr_equal(&said.addresses[0].holds, &p->address),
		.clients_since_ms = said.clients_since};
}

static bool is_serving(const struct candidate *c)
{
	return c->presence == PRESENCE_UP && !c->remote && serving_works(c->serving);
}

/* Marks each candidate that lacks a certificate file which a serving node has. `copies[i]` says which files candidate i
 * has. */
static void mark_lacking(struct candidate *list, json_object *const *copies, size_t n)
{
	/* A report that was shortened lacks the files. While its node serves the pool, no node is
	 * marked, or two nodes could each wait for the other to take the address. */
	for (size_t i = 0; i < n; i++)
		if (is_serving(&list[i]) && !copies[i])
			return;
	for (size_t k = 0; k < n; k++) {
		/* The files of the node with the pool's address count even while that node is not `ready`. Otherwise
		 * one late answer of its HAProxy would clear the mark on the nodes that lack them. */
		if (!is_serving(&list[k]) || !(list[k].ready || list[k].holds_address))
			continue;
		for (size_t i = 0; i < n; i++)
			list[i].lacks_certificate |= copies_find_lack(copies[i], copies[k]) != NULL;
	}
}

struct candidate *candidates_list(
	const struct candidates_input *in, const struct pool *p, size_t *ret_n)
{
	struct candidate *list = xcalloc(in->reports->n + 1, sizeof(*list));
	AUTO_FREE json_object **copies = xcalloc(in->reports->n + 1, sizeof(json_object *));
	size_t n = 1;

	list[0] = in->self;
	copies[0] = in->own_copies;
	for (size_t i = 0; i < in->reports->n; i++) {
		const struct node_report *r = &in->reports->list[i];
		const struct overlay_node *node = liveness_get(in->liveness, r->node);

		if (r->node == in->self.node || !node || !str_equal(r->role, p->role))
			continue;
		list[n] = describe(in->liveness, node, r, p);
		copies[n] = report_pool(r, p->name).copies;
		n++;
	}
	if (p->address.family)
		mark_lacking(list, copies, n);
	*ret_n = n;
	return list;
}

bool candidates_have_proven(const struct reports *reports, const char *pool, uint64_t version)
{
	for (size_t i = 0; i < reports->n; i++) {
		const struct pool_report said = report_pool(&reports->list[i], pool);

		if (said.serving == SERVING_WHOLE && !said.error && said.version == version)
			return true;
	}
	return false;
}

uint64_t *candidates_running(
	const struct candidates_input *in, const char *pool, const char *role, size_t *ret_n)
{
	size_t n;
	AUTO_FREE struct candidate *list =
		candidates_list(in, &(struct pool){.name = pool, .role = role}, &n);
	uint64_t *nodes = xcalloc(n, sizeof(*nodes));

	*ret_n = 0;
	pool_rules_sort(pool, list, n);
	for (size_t i = 0; i < n; i++)
		if (serving_works(list[i].serving) && list[i].presence == PRESENCE_UP)
			nodes[(*ret_n)++] = list[i].node;
	return nodes;
}

static bool report_has_address(const struct node_report *r, const struct ip_addr *address)
{
	struct ip_addr a;

	FOR_ITEMS (own, r->own)
		if (ip_addr_parse(str_or(json_object_get_string(own), ""), &a) == 0 &&
			ip_addr_equal(&a, address))
			return true;
	return false;
}

/* Returns the main address of the host that has `address` permanently, or zeros if none has. The list of members can
 * show a pool's address at a node that merely holds it for the pool, or has died holding it. So if the node has a
 * report, which lists only the host's own addresses, the report decides. */
struct ip_addr candidates_find_owner(
	const struct liveness *l, const struct reports *reports, const struct ip_addr *address)
{
	const struct overlay_node *n = address->family ? liveness_find(l, address) : NULL;
	struct ip_addr owner = n ? n->addresses[0] : (struct ip_addr){0}, a;

	for (size_t i = 0; address->family && i < reports->n; i++) {
		const struct node_report *r = &reports->list[i];

		if (n && n->id == r->node && !ip_addr_equal(&owner, address))
			owner = (struct ip_addr){0};
		if (report_has_address(r, address) && ip_addr_parse(r->address, &a) == 0)
			return a;
	}
	return owner;
}
