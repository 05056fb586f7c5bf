/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Keeps vipd's rules in place: its own tables in nftables (ipvs/nft.h), or on a kernel without those the rules of
 * iptables (firewall.h). The tables follow the routes of the VIPs, and are written again as soon as another program
 * touches them. vipd knows them by their names, and writes them whole when it starts.
 */
#include "agent/base/host_ports.h"
#include "agent/base/node.h"
#include "agent/kernel/firewall.h"
#include "agent/kernel/reconcile.h"

struct ruleset;

/* Writes nothing yet. `node` and `reconcile` must outlive it. `checked` is called after each check and repair. */
struct ruleset *ruleset_new(sd_event *loop, const struct firewall_options *options,
	const struct node *node, const struct reconcile *reconcile, void (*checked)(void *userdata),
	void *userdata);
struct ruleset *ruleset_free(struct ruleset *r); /* takes NULL; returns NULL */

/* The addresses of all pools; it takes the list. Those in the node's own network are closed at the public link, from the next check on. */
void ruleset_set_pools(struct ruleset *r, struct ip_addr *addresses, size_t n);
/* Closes the chosen ports at the public link. While they are partial it opens none, not even those of an earlier vipd. */
void ruleset_set_ports(struct ruleset *r, const struct host_ports *ports);
/* Whether that has worked. */
bool ruleset_closes_ports(const struct ruleset *r);

/* As those of firewall.h. A check may end before it returns. */
void ruleset_set_masquerade(struct ruleset *r, unsigned int families);
bool ruleset_is_behind(const struct ruleset *r);
void ruleset_check(struct ruleset *r);
const struct firewall_stats *ruleset_stats(const struct ruleset *r);
bool ruleset_uses_nftables(const struct ruleset *r);

/* Switches the source NAT for IPv4 clients that connect from a VIP's address, and NFT_CHAIN_CORRECT and NFT_CHAIN_HIDE_INPUT for these
 * families, before it returns. Until the first check, ruleset_protects() and the stats say how the last vipd has left them. */
void ruleset_set_protect(struct ruleset *r, bool on, unsigned int correct, unsigned int hide_own);
/* Whether rules of iptables may be left beside the tables. They would reject the answers to such clients. */
bool ruleset_has_old_rules(const struct ruleset *r);
/* Whether that source NAT is in the kernel. */
bool ruleset_protects(const struct ruleset *r);

/* In these families IPVS sends to containers of this node, whose answers need NFT_CHAIN_ANSWERS. The chain stays when they
 * are gone, also over a restart: connections may still drain. */
void ruleset_add_containers(struct ruleset *r, unsigned int families);

/* Whether the kernel can have that chain. */
bool ruleset_can_answer(const struct ruleset *r);

/* These steps are about to be applied. An address must be in the tables before it has a route, and a backend before it is used. */
void ruleset_prepare(struct ruleset *r, const struct step *steps, size_t n_steps);
/* A plan has ended: addresses without a route leave the tables. */
void ruleset_follow(struct ruleset *r);

/* Removes all rules before it returns, until the next check. `r` is NULL if this process keeps none. 0 or a negative
 * errno. */
int ruleset_remove(struct ruleset *r);
