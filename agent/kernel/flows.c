/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/flows.h"

#include "agent/base/array.h"

struct reader {
	const struct node *node;
	size_t n_read;
	struct flows out;
};

static bool on_flow(void *userdata, uint8_t protocol, const struct vip_connection *c, bool is_open)
{
	struct reader *r = userdata;
	bool is_protected = ip_addr_equal(&c->client.address, &c->vip.address);

	if (is_open && c->source.port != c->client.port && tcp_end_cmp(&c->vip, &c->backend) != 0 &&
		!node_owns(r->node, &c->vip.address))
		*ARRAY_ADD(r->out.moved, r->out.n_moved) = *c;
	if (!is_protected && !node_owns(r->node, &c->client.address))
		*ARRAY_ADD(r->out.list, r->out.n) = (struct flow){.client = c->client.address,
			.backend = {c->backend.address, c->backend.port, protocol},
			.asked = {c->vip.address, c->vip.port, protocol}};
	return ++r->n_read < FLOWS_MAX;
}

static int cmp_flow(const void *pa, const void *pb)
{
	const struct flow *a = pa, *b = pb;
	int c = ip_addr_cmp(&a->client, &b->client) ?: service_key_cmp(&a->backend, &b->backend);

	return c ?: service_key_cmp(&a->asked, &b->asked);
}

struct flows flows_read(const struct node *node)
{
	struct reader r = {.node = node};

	r.out.is_whole = connections_read_flows(on_flow, &r) == 0 && r.n_read < FLOWS_MAX;
	if (r.out.n)
		qsort(r.out.list, r.out.n, sizeof(*r.out.list), cmp_flow);
	return r.out;
}
