/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module keeps vipd's firewall rules in place. They are in its own tables of nftables
 * (ipvs/nft.h), or in iptables on a kernel without nftables (firewall.h). The tables follow the
 * routes of the VIPs, and are rewritten as soon as another program touches them. vipd recognises
 * them by name, and writes them whole when it starts.
 */
#include "agent/base/host_ports.h"
#include "agent/base/node.h"
#include "agent/kernel/firewall.h"
#include "agent/kernel/reconcile.h"

struct look_ups;
struct nft_stopped;
struct ruleset;

/* Creates the ruleset, but writes no rules yet. `node` and `reconcile` must outlive it.
 * `checked` is called after each check and repair. */
struct ruleset *ruleset_new(sd_event *loop, const struct firewall_options *options,
	const struct node *node, const struct reconcile *reconcile, void (*checked)(void *userdata),
	void *userdata);
/* Accepts NULL, and always returns NULL. */
struct ruleset *ruleset_free(struct ruleset *r);

/* Sets the floating addresses of all load balancers, and takes ownership of the list. From the next check on, the
 * public interface blocks those that lie in the node's own network. */
void ruleset_set_pools(struct ruleset *r, struct ip_addr *addresses, size_t n);
/* Blocks ports->chosen, which Docker chose for containers, at the public interface. While
 * ports->is_partial is set, no port is opened again, not even one that an earlier vipd has
 * blocked. */
void ruleset_set_ports(struct ruleset *r, const struct host_ports *ports);
/* Sets the address families (NETCONF_*) that the host forwards. The rules for those ports depend on that. */
void ruleset_set_forwarded(struct ruleset *r, unsigned int forwarded);
/* Returns whether the ports from ruleset_set_ports() are really blocked. */
bool ruleset_closes_ports(const struct ruleset *r);

/* Sets the look-ups that the rules hand to vipd (ipvs/look_ups.h). The ruleset adds the bridges whose queries pass. */
void ruleset_set_look_ups(struct ruleset *r, const struct look_ups *l);
/* Returns NULL if those rules are in force, or else why not, in a few words. */
const char *ruleset_why_no_look_ups(const struct ruleset *r);
/* Makes those look-ups fail at once while no vipd has their queue. Call it when vipd stops; `r` may be NULL. */
void ruleset_leave_look_ups(struct ruleset *r);
/* The same without a ruleset, early in a boot. With no zone, it removes the rules that a stopped vipd has left. */
void ruleset_hold_look_ups(const struct look_ups *l);

/* Call this last when vipd stops (stopped.h). It keeps an earlier vipd's rules if they are still in force. */
void ruleset_stop(struct ruleset *r, const struct nft_stopped *stopped);
/* Ends what an earlier vipd's ruleset_stop() has begun. Call it when IPVS has taken the first table. `r` is NULL if
 * this vipd keeps no rules. */
void ruleset_resume(struct ruleset *r);

/* Sets the address families (NETCONF_*) whose rules masquerade from the next check on. */
void ruleset_set_masquerade(struct ruleset *r, unsigned int families);
/* Sets whether packets to VIPs are routed again, so that IPsec policies apply. With nftables, that is so when it
 * returns. With iptables it takes another check. */
void ruleset_set_reroute(struct ruleset *r, bool on);
/* Call this when an interface has come or changed: it may be the bridge of an internal network (ipvs/bridges.h). */
void ruleset_note_links(struct ruleset *r);
/* Returns whether the wanted rules have changed, so that another check is needed. */
bool ruleset_is_behind(const struct ruleset *r);
/* Checks and repairs the rules. It may call `checked` before it returns. */
void ruleset_check(struct ruleset *r);
const struct firewall_stats *ruleset_stats(const struct ruleset *r);
bool ruleset_uses_nftables(const struct ruleset *r);

/* Changes the rules against colliding connections (collisions/protection.h) before it returns.
 * `on` switches the source NAT for IPv4 clients that connect from a VIP's address. `correct` and
 * `hide_own` are the address families that get NFT_CHAIN_CORRECT and NFT_CHAIN_HIDE_INPUT. Until
 * the first check, ruleset_protects() and the stats show what the previous vipd has left. */
void ruleset_set_protect(struct ruleset *r, bool on, unsigned int correct, unsigned int hide_own);
/* Returns whether vipd's earlier iptables rules may still exist beside its nftables. They would
 * reject the answers to clients that connect from a VIP's address. */
bool ruleset_has_old_rules(const struct ruleset *r);
/* Returns whether the source NAT of ruleset_set_protect() is in the kernel. */
bool ruleset_protects(const struct ruleset *r);

/* Adds the chain NFT_CHAIN_ANSWERS, which lets a container's answers reach another container of this node. `families`
 * are the address families in which IPVS sends to this node's containers. The chain stays when the containers are gone,
 * even over a restart, since connections may still drain. */
void ruleset_add_containers(struct ruleset *r, unsigned int families);

/* Returns whether the kernel supports NFT_CHAIN_ANSWERS. */
bool ruleset_can_answer(const struct ruleset *r);

/* Call this before the steps change IPVS and the routes. A VIP's address must be in the tables before it has a route,
 * and a backend before it is used. */
void ruleset_prepare(struct ruleset *r, const struct step *steps, size_t n_steps);
/* Call this when all steps are applied. It removes the addresses without a route from the tables. */
void ruleset_follow(struct ruleset *r);

/* Removes all rules before it returns; the next check would write them again. `r` is NULL if
 * this process has no ruleset. Returns 0 or a negative errno. */
[[nodiscard]] int ruleset_remove(struct ruleset *r);
