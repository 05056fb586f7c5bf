/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/standing/culprits.h"

static void add_other(struct culprits *c, const struct ip_addr *host)
{
	if (c->n_others == CULPRITS_MAX)
		return;
	for (size_t i = 0; i < c->n_others; i++)
		if (ip_addr_equal(&c->others[i], host))
			return;
	c->others[c->n_others++] = *host;
}

void culprits_add(struct culprits *c, const struct node *self, const struct ip_addr *host)
{
	if (node_owns(self, host))
		c->has_this_node = true;
	else
		add_other(c, host);
}

void culprits_merge(struct culprits *c, const struct culprits *more)
{
	c->has_this_node |= more->has_this_node;
	for (size_t i = 0; i < more->n_others; i++)
		add_other(c, &more->others[i]);
}
