/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/seeds.h"

#include <sodium.h>

#include "agent/base/array.h"

/* At most so many seeds are remembered members, which leaves room for Mesos agents. */
#define REMEMBERED_MAX 16

static void add_contact(struct overlay_view *v, const struct gossip_addr *a)
{
	for (size_t i = 0; i < v->n_contacts; i++)
		if (gossip_addr_equal(&v->contacts[i], a))
			return;
	if (v->n_contacts < GOSSIP_CONTACTS_MAX)
		v->contacts[v->n_contacts++] = *a;
}

/* Adds some of a list at random, so that the nodes of a cluster do not all ask the same. */
static void add_some(struct overlay_view *v, const struct gossip_addr *list, size_t n, size_t some)
{
	for (size_t i = 0; i < some && n > 0; i++)
		add_contact(v, &list[randombytes_uniform((uint32_t)n)]);
}

/* Masters are contacts and witnesses, except the one on this node: its answer proves nothing about this node's path. */
static void add_masters(const struct seeds *s, struct overlay_view *v)
{
	for (char **m = s->config->masters; m && *m; m++) {
		struct ip_addr ip = config_master_address(*m);
		struct gossip_addr a = overlay_address(&ip, (uint16_t)s->config->overlay_port);

		if (!ip.family || node_owns(s->node, &ip)) /* no family: it is a name */
			continue;
		add_contact(v, &a);
		if (v->n_witnesses < GOSSIP_WITNESSES_MAX)
			v->witnesses[v->n_witnesses++] = a;
	}
}

void seeds_fill_view(const struct seeds *s, struct overlay_view *v)
{
	size_t n_remembered;
	const struct gossip_addr *remembered = members_file_list(s->members, &n_remembered);

	for (size_t i = 0; i < s->contacts->n; i++) {
		const struct endpoint *e = &s->contacts->list[i];
		struct gossip_addr a = overlay_address(&e->address, e->port);

		add_contact(v, &a);
	}
	add_masters(s, v);
	add_some(v, remembered, n_remembered, REMEMBERED_MAX);
	add_some(v, s->agents, s->n_agents, GOSSIP_CONTACTS_MAX);
}

bool seeds_have_peers(const struct seeds *s)
{
	size_t n;
	const struct gossip_addr *remembered = members_file_list(s->members, &n);

	if (s->contacts->unresolved)
		return true;
	for (size_t i = 0; i < s->contacts->n; i++)
		if (!node_owns(s->node, &s->contacts->list[i].address))
			return true;
	for (size_t i = 0; i < n; i++) {
		struct ip_addr a = overlay_ip(&remembered[i]);

		if (!node_owns(s->node, &a))
			return true;
	}
	return false;
}

static bool same_addresses(
	const struct gossip_addr *a, size_t n_a, const struct gossip_addr *b, size_t n_b)
{
	for (size_t i = 0; n_a == n_b && i < n_a; i++)
		if (!gossip_addr_equal(&a[i], &b[i]))
			return false;
	return n_a == n_b;
}

bool seeds_set_agents(struct seeds *s, const struct vip_table *table)
{
	struct gossip_addr *fresh = xcalloc(table->n_agents, sizeof(*fresh));
	size_t n = 0;

	for (size_t i = 0; i < table->n_agents; i++)
		if (!node_owns(s->node, &table->agents[i]))
			fresh[n++] = overlay_address(
				&table->agents[i], (uint16_t)s->config->overlay_port);
	if (same_addresses(fresh, n, s->agents, s->n_agents)) {
		free(fresh);
		return false;
	}
	free(s->agents);
	s->agents = fresh;
	s->n_agents = n;
	return true;
}

static int cmp_agent(const void *agent, const void *address)
{
	struct ip_addr a = overlay_ip(agent);

	return ip_addr_cmp(&a, address);
}

bool seeds_is_agent(const struct seeds *s, const struct overlay_node *node)
{
	bool is_agent = false;

	for (size_t i = 0; i < node->n_addresses && !is_agent; i++)
		is_agent = array_find(
			s->agents, s->n_agents, sizeof(*s->agents), &node->addresses[i], cmp_agent);
	return is_agent;
}

void seeds_done(struct seeds *s)
{
	free(s->agents);
}
