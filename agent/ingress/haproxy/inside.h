/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Keeps clients from the Internet out of internal pools (pool_is_internal()). Their nodes are not public, but may have
 * public addresses, and a port that is open at all addresses is open at these, too. This module is pure.
 *
 * If NAT leads to the very address that the cluster uses, a visitor looks like any routed client, and gets in.
 */
#include <stdio.h>

#include "agent/base/prefix.h"
#include "agent/ingress/pool/pool.h"

struct config;
struct node;

/* A LAN has few prefixes. Each of them takes a line in each frontend. */
#define INSIDE_LANS_MAX 16

/* How a node tells the clients inside the cluster from others. With all zeros, it refuses nobody. */
struct inside {
	bool refuses_others;
	/* Visitors come by another link than the cluster's. Behind NAT, that link has a private address. */
	bool has_outer_link;
	/* The outer link's own address with its network, whose other machines are strangers. It may be unknown. */
	struct prefix outer;
	/* The cluster uses these addresses, so they are open to clients with public addresses, too. */
	struct ip_addr address, address6;
	/* The cluster's link has these public IPv6 networks. */
	size_t n_lans;
	struct prefix lans[INSIDE_LANS_MAX];
};

struct inside inside_of_node(const struct config *config, const struct node *node);

/* Writes a frontend's lines that admit clients at the pool's own addresses, and its trusted proxies. */
void inside_put_pool(FILE *out, const struct pool *p);
/* Writes a frontend's lines that admit the clients of this network, such as "192.0.2.0/24". */
void inside_put_clients(FILE *out, const char *network);
/* Writes the rule that applies `action` to all clients that are neither inside nor admitted by earlier lines. */
void inside_put_refusal(FILE *out, const struct inside *in, const char *action);
