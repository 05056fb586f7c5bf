/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/masters.h"

#include <stdlib.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/url.h"

bool masters_meet(struct masters *m, const struct ip_addr *address)
{
	size_t i = 0;
	bool known;

	if (!node_is_usable(address))
		return false;
	while (i < m->n_met && !ip_addr_equal(&m->met[i], address))
		i++;
	known = i < m->n_met;
	if (!known && m->n_met < MASTERS_MET_MAX)
		m->n_met++;
	else if (!known)
		i--; /* the one that was met longest ago makes room */
	memmove(m->met + 1, m->met, i * sizeof(*m->met));
	m->met[0] = *address;
	return !known;
}

struct list {
	size_t n;
	struct ip_addr *addresses;
};

static void add(struct list *l, const struct ip_addr *a)
{
	if (a->family != AF_UNSPEC)
		*ARRAY_ADD(l->addresses, l->n) = *a;
}

static struct ip_addr configured(const struct masters_sources *s, const char *url)
{
	struct ip_addr a = config_master_address(url);
	AUTO_FREE char *host = a.family ? NULL : url_host(url);

	if (host && s->resolver)
		(void)resolver_ask(s->resolver, host, &a); /* else it is none yet */
	return a;
}

struct ip_addr *masters_addresses(const struct masters_sources *s, size_t *ret_n)
{
	const struct vip_table *t = s->table;
	struct list l = {0};

	for (char **m = s->config->masters; m && *m; m++) {
		struct ip_addr a = configured(s, *m);

		add(&l, &a);
	}
	/* vipd sends credentials there, too. A name may be that of a VIP. */
	for (char **m = s->config->marathon; m && *m; m++) {
		struct ip_addr a = config_master_address(*m);

		add(&l, &a);
	}
	for (size_t i = 0; i < s->masters->n_met; i++)
		add(&l, &s->masters->met[i]);
	for (size_t i = 0; t && i < t->n_masters; i++)
		add(&l, &t->masters[i]);
	for (size_t i = 0; s->members && i < s->n_ip_vips; i++)
		if (liveness_find(s->members, &s->ip_vips[i]))
			add(&l, &s->ip_vips[i]);
	l.n = addresses_sort(l.addresses, l.n);
	*ret_n = l.n;
	return l.addresses;
}

void masters_publish(const struct masters *m, const struct node *node, struct vip_table *table)
{
	struct list l = {0};

	for (size_t i = 0; i < m->n_met; i++)
		add(&l, &m->met[i]);
	add(&l, &node->address);
	add(&l, &node->address6);
	l.n = addresses_sort(l.addresses, l.n);
	table->masters = arena_array(table->arena, l.n, sizeof(*table->masters));
	for (size_t i = 0; i < l.n; i++)
		table->masters[i] = l.addresses[i];
	table->n_masters = l.n;
	free(l.addresses);
}
