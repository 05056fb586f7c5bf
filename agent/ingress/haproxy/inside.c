/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/inside.h"

#include "agent/base/node.h"
#include "agent/base/util.h"
#include "agent/config.h"

/* The Internet routes none of these networks. */
#define PRIVATE CONFIG_PRIVATE_NETWORKS(" ") " 100.64.0.0/10 169.254.0.0/16 fe80::/10"

static struct prefix find_outer(const struct node *node)
{
	const struct ip_addr *a =
		node->nat_source.family ? &node->nat_source : &node->public_source;

	for (size_t i = 0; i < node->n_subnets; i++)
		if (ip_addr_equal(&node->subnets[i].address, a))
			return node->subnets[i];
	return (struct prefix){*a, (uint8_t)(8 * ip_addr_len(a->family))};
}

struct inside inside_of_node(const struct config *config, const struct node *node)
{
	const struct ip_addr *own = node_main_address(node);
	struct inside in = {.refuses_others = true, .has_outer_link = *node->public_link};

	/* A cluster at public addresses has no inside. Until the node has an address, it may get a private one. */
	if (!config->close_public.on || (node_is_usable(own) && !node_is_private(own)))
		return (struct inside){0};
	if (in.has_outer_link) {
		in.address = *own;
		in.outer = find_outer(node);
	}
	in.address6 = config->node_address6;
	/* The networks of an outer link may have the provider's other customers. Only the network is kept, so that a
	 * new temporary address of the node causes no reload. */
	for (size_t i = 0; i < node->n_subnets && !in.has_outer_link; i++) {
		const struct prefix *lan = &node->subnets[i];

		if (lan->address.family == AF_INET6 && !node_is_private(&lan->address) &&
			!prefixes_cover(in.lans, in.n_lans, &lan->address) &&
			in.n_lans < INSIDE_LANS_MAX)
			in.lans[in.n_lans++] = prefix_network(*lan);
	}
	return in;
}

static void put_address(FILE *out, const struct ip_addr *address)
{
	char text[IP_ADDR_STRLEN];

	if (address->family)
		fprintf(out, "\tacl vipd_inside dst %s\n", ip_addr_format(address, text));
}

void inside_put_clients(FILE *out, const char *network)
{
	char text[PREFIX_STRLEN];
	struct prefix p;

	if (prefix_parse(network, &p) == 0)
		fprintf(out, "\tacl vipd_inside src %s\n", prefix_format(&p, text));
}

void inside_put_pool(FILE *out, const struct pool *p)
{
	put_address(out, &p->address);
	put_address(out, &p->address6);
	for (size_t i = 0; i < p->n_proxies; i++)
		inside_put_clients(out, p->proxies[i]);
}

/* HAProxy does not know by which link a client has come. A neighbour on the outer link may also route to the cluster's
 * address, but gets answers only at an address of that link's network. */
static void put_outer_refusal(FILE *out, const struct prefix *outer, const char *action)
{
	const struct prefix network = prefix_network(*outer);
	char text[PREFIX_STRLEN];

	fprintf(out, "\tacl vipd_outer src %s\n", prefix_format(&network, text));
	if (node_is_private(&outer->address))
		fprintf(out, "\tacl vipd_outer dst %s\n", ip_addr_format(&outer->address, text));
	fprintf(out, "\t%s if vipd_outer !vipd_inside\n", action);
}

void inside_put_refusal(FILE *out, const struct inside *in, const char *action)
{
	char text[PREFIX_STRLEN];

	put_address(out, &in->address6);
	for (size_t i = 0; i < in->n_lans; i++)
		inside_put_clients(out, prefix_format(&in->lans[i], text));
	fputs("\tacl vipd_inside src_is_local\n", out);
	if (in->outer.address.family)
		put_outer_refusal(out, &in->outer, action);
	fprintf(out, "\t%s unless vipd_inside or { dst " PRIVATE " }%s", action,
		in->has_outer_link ? " { src " PRIVATE " }" : "");
	if (in->address.family)
		fprintf(out, " or { dst %s }", ip_addr_format(&in->address, text));
	fputc('\n', out);
}
