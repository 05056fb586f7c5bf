/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A second way to a VIP's backend is another VIP or a direct connection (ways.h). IPVS can mix up
 * the connections of two ways, so this module protects such VIPs.
 *
 * Their routes get no preferred source, so a client of this host connects from the VIP's address,
 * and source NAT gives it the node's. IPVS can then tell its connections from all others, and NAT
 * keeps their ports apart. That needs connection tracking, so `masquerade = auto` does it only
 * where vipd knows of a second way.
 *
 * That helps only the host's own IPv4 clients, and not between two ports of one address. So while
 * two VIPs have one backend, the rules also correct the answers that IPVS has taken for the other
 * VIP's (NFT_CHAIN_CORRECT). And where the host connects directly to a backend of an IPv6 or a
 * sticky VIP, they hide the direct answers from IPVS (NFT_CHAIN_HIDE_INPUT). For containers they
 * always do that, so nothing here looks for their ways.
 *
 * Turning a remedy on or off breaks no open connection, and protects none that is already open. A
 * UDP client may move to another backend once. `idle_timeout` does not end a corrected connection
 * whose port NAT has changed. Beyond 131,072 backends, direct connections to the last ones can
 * collide.
 *
 * An audit is a regular look at the kernel. The auditor is the thread that does it.
 */
#include "agent/config.h"
#include "agent/kernel/collisions/flows.h"
#include "agent/kernel/collisions/ways.h"
#include "agent/kernel/ruleset.h"

/* A hindrance is the reason why no VIP of this node can be protected. */
enum hindrance {
	HINDRANCE_NONE,
	HINDRANCE_MASQUERADE, /* The setting `masquerade` is no. */
	HINDRANCE_NO_RULES,   /* The setting `rules` is no. */
	HINDRANCE_IPTABLES,   /* The kernel has no nftables. */
	HINDRANCE_FAILED,     /* The kernel refuses vipd's rules. */
	HINDRANCE_OLD_RULES,  /* vipd cannot remove its earlier rules from iptables. */
	HINDRANCE_SYSCTL,     /* The sysctl net.ipv4.vs.conntrack is 0. */
	/* The host has NOTRACK rules, and NAT would miss the connections that they match. */
	HINDRANCE_NOTRACK,
};

struct protection_state {
	struct ways ways;
	/* The second ways on which this host had connections without protection, when an audit last listed the
	 * sockets. */
	struct ways used;
	size_t n_moved;
	/* NAT had changed the source port of these connections at the last audit (flows.h). Only
	 * address families with NFT_CHAIN_CORRECT are listed. */
	struct vip_connection *moved;
	/* This names a peer for which source ports run out. It is read together with `used`. */
	struct port_use ports;
	enum hindrance hindrance;
	/* The setting `masquerade` is yes, so VIPs are protected even without a second way. */
	bool protects_all;
};

struct protection;

/* `ruleset` may be NULL. The arguments must outlive the result, except for the auditor, which
 * must be freed first. `changed` is called when the kernel's wanted state must be computed
 * again. */
struct protection *protection_new(const struct config *config, const struct node *node,
	const struct reconcile *reconcile, struct ruleset *ruleset, struct auditor *auditor,
	void (*changed)(void *userdata), void *userdata);
/* Accepts NULL, and always returns NULL. */
struct protection *protection_free(struct protection *p);

/* Looks for second ways among the VIPs that are new or have changed. */
void protection_take(struct protection *p, const struct table_change *change);
/* Sets the servers to which this node's HAProxy connects, and takes ownership of the sorted
 * list. These direct connections are second ways that an audit would see late or never. */
void protection_set_servers(
	struct protection *p, const struct vip_table *table, struct service_key *servers, size_t n);
/* Puts the source NAT in place, and then removes the preferred source from the routes of
 * protected VIPs in `want`. `want` must be the whole wanted state. */
void protection_apply(struct protection *p, struct kernel_state *want);
/* Returns whether protection_apply() would do the same as last time, given the same routes and
 * service flags. `p` may be NULL. */
bool protection_is_applied(const struct protection *p);
/* Asks the auditor's thread to look for direct connections, and for second ways that have ended. */
void protection_audit(struct protection *p, const struct vip_table *table);
/* Call this after each check of the firewall rules. Protection ends if the rules have failed,
 * and resumes when they work again. */
void protection_review(struct protection *p);

/* Returns NULL if `p` is NULL. */
const struct protection_state *protection_state(const struct protection *p);
/* Returns whether the route belongs to a protected VIP. `route` may be NULL. */
static inline bool route_is_protected(const struct vip_route *route)
{
	return route && route->address.family == AF_INET && !route->source.family;
}
