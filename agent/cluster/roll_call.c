/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/roll_call.h"

#include "agent/base/array.h"

void roll_call_arrive(struct roll_call *r, const struct overlay_node *node)
{
	struct overlay_node n = *node;

	n.n_addresses = addresses_sort(n.addresses, n.n_addresses);
	for (const struct ip_addr *a = n.addresses; a < n.addresses + n.n_addresses; a++)
		if (r->is_counted && !node_owns(r->node, a) && !liveness_find(r->liveness, a))
			r->n_missed -= members_file_count(r->members, a);
}

void roll_call_reset(struct roll_call *r)
{
	r->is_counted = false;
}

static void count_remembered(struct roll_call *r)
{
	size_t n;
	const struct gossip_addr *remembered = members_file_list(r->members, &n);

	r->is_counted = true;
	r->n_others = r->n_missed = 0;
	for (size_t i = 0; i < n; i++) {
		struct ip_addr a = overlay_ip(&remembered[i]);

		if (node_owns(r->node, &a))
			continue;
		r->n_others++;
		r->n_missed += !liveness_find(r->liveness, &a);
	}
}

size_t roll_call_count(struct roll_call *r, size_t *ret_n_missed)
{
	if (!r->is_counted)
		count_remembered(r);
	*ret_n_missed = r->n_missed;
	return r->n_others;
}

bool roll_call_next_missed(const struct roll_call *r, size_t *at, struct ip_addr *ret)
{
	size_t n;
	const struct gossip_addr *remembered = members_file_list(r->members, &n);

	while (*at < n) {
		*ret = overlay_ip(&remembered[(*at)++]);
		if (!node_owns(r->node, ret) && !liveness_find(r->liveness, ret))
			return true;
	}
	return false;
}

size_t roll_call_count_departed(const struct roll_call *r, bool recalled)
{
	size_t n, n_departed = 0;
	const struct gossip_addr *remembered = members_file_list(r->members, &n);

	for (size_t i = 0; i < n; i++) {
		struct ip_addr a = overlay_ip(&remembered[i]);
		const struct overlay_node *node = liveness_find(r->liveness, &a);

		if (!node_owns(r->node, &a))
			n_departed += node ? (node->leaving || node->left) &&
						      node->status != GOSSIP_STATUS_UP
					   : recalled && members_file_has_left(r->members, i);
	}
	return n_departed;
}
