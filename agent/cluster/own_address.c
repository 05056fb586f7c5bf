/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/own_address.h"

#include "agent/base/array.h"
#include "agent/cluster/home_file.h"

/* The routes to at most so many remembered members are tried to find this node's address. */
#define MEMBER_HINTS_MAX 256

void own_address_init(struct own_address *a, const struct config *config,
	const struct contacts *contacts, const struct members_file *members)
{
	*a = (struct own_address){config, contacts, members, home_file_new(config->state_dir)};
}

void own_address_done(struct own_address *a)
{
	state_file_free(a->home_file);
}

/* Masters decide. Then a contact that is this node, because the others call it there; then the other contacts; then
 * the members of the last run, which need no look-up. */
bool own_address_refresh(struct own_address *a, struct node *node)
{
	const struct contacts *given = a->contacts;
	struct node_hints hints = {
		a->config->node_address, a->config->node_address6, (uint16_t)a->config->mtu};
	size_t n_members;
	const struct gossip_addr *members = members_file_list(a->members, &n_members);
	AUTO_FREE struct ip_addr *list = NULL;
	const struct node_home home = node->home;
	int r;

	for (size_t i = 0; i < given->n_masters; i++)
		*ARRAY_ADD(list, hints.n_toward) = given->masters[i];
	for (int own = 1; own >= 0; own--)
		for (size_t i = 0; i < given->n; i++)
			if (node_owns(node, &given->list[i].address) == own)
				*ARRAY_ADD(list, hints.n_toward) = given->list[i].address;
	for (size_t i = 0; i < n_members && i < MEMBER_HINTS_MAX; i++)
		*ARRAY_ADD(list, hints.n_toward) = overlay_ip(&members[i]);
	hints.toward = list;
	hints.is_member = true;
	hints.public_link = *a->config->close_public.link ? a->config->close_public.link : NULL;
	hints.n_masters = given->n_masters;
	r = node_refresh(node, &hints);
	home_file_update(a->home_file, &home, &node->home);
	return r > 0;
}

void own_address_start(struct own_address *a, struct node *node)
{
	node_update(node, &(struct node_hints){0}); /* only for node_owns() */
	node->address = node->address6 = (struct ip_addr){0};
	node->home = home_file_read(a->home_file);
	(void)own_address_refresh(a, node);
}

/* A first start before the private link is up finds the public address. The cluster must not learn that one,
 * in the seconds between the link's arrival and the next look at the routes. */
bool own_address_note_route(struct own_address *a, const struct node *n, bool joined)
{
	const struct overlay_route before = a->route;

	a->route = (struct overlay_route){0};
	if (!joined && !node_owns(n, &n->toward) &&
		(n->toward.family == AF_INET ? n->choice : n->choice6) != NODE_FIXED)
		a->route = (struct overlay_route){n->toward, n->toward_source};
	return !ip_addr_equal(&before.to, &a->route.to) ||
	       !ip_addr_equal(&before.source, &a->route.source);
}

/* The main addresses come first. */
void own_address_fill_view(
	const struct own_address *a, const struct node *n, struct overlay_view *v)
{
	v->route = a->route;
	if (n->address.family)
		v->own[v->n_own++] = n->address;
	if (n->address6.family)
		v->own[v->n_own++] = n->address6;
	for (size_t i = 0; i < n->n_own && v->n_own < OVERLAY_ADDRESSES_MAX; i++)
		if (node_is_usable(&n->own[i]) && ip_addr_cmp(&n->own[i], &n->address) != 0 &&
			ip_addr_cmp(&n->own[i], &n->address6) != 0)
			v->own[v->n_own++] = n->own[i];
}

void own_address_use(struct own_address *a, const struct node *n)
{
	a->used = n->address;
	a->used6 = n->address6;
}

/* Whether the overlay has to give up the address `used` of one family for `fresh`. It keeps one that still exists,
 * unless the cluster is reached from the other, or nobody has been met: an IPv6 host may prefer a new one every day. */
static bool must_move(
	const struct node *n, bool joined, const struct ip_addr *used, const struct ip_addr *fresh)
{
	if (!fresh->family) /* it was a container bridge's, until a contact's name resolved to IPv6 */
		return used->family == AF_INET && node_owns(n, used) &&
		       n->toward.family == AF_INET6;
	if (ip_addr_equal(used, fresh))
		return false;
	return (used->family && !node_owns(n, used)) || !joined ||
	       (fresh->family == n->toward.family && (fresh->family == AF_INET || !used->family));
}

bool own_address_must_move(const struct own_address *a, const struct node *n, bool joined)
{
	return must_move(n, joined, &a->used, &n->address) ||
	       must_move(n, joined, &a->used6, &n->address6);
}
