/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The iptables rules around the VIPs, for kernels without nf_tables (nft.h), as text: what `iptables-save` tells in, what
 * `iptables-restore --noflush` takes out. Pure. All rules live in chains of vipd's own, reached by
 * one jump each from the head of a built-in chain, and speak of VIPs only through the sets.
 *
 *   nat PREROUTING   a packet from a container behind this node to a VIP: marked for masquerade,
 *                    and kept from the DNAT rules of port mappings
 *   nat OUTPUT       the node's own connections: kept from those rules
 *   nat POSTROUTING  what was marked leaves with the node's address
 *   filter INPUT     a packet to a VIP's address on a port that no VIP has: rejected at once;
 *                    one to a VIP from an internal network of containers: dropped
 *   raw OUTPUT       only with `reroute`: a packet that IPVS sends has its mark changed,
 *   mangle OUTPUT    and changed back, so that the kernel routes it again and applies IPsec policies
 *
 * Of these rules only those of masquerading make the kernel track connections. While nothing does, no packet
 * enters the chains of nat.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "bridges.h"

/* The built-in chain that leads to one of vipd's; NULL if `chain` is none of those, or is NULL. */
const char *rules_parent_of(const char *table, const char *chain);

struct rules_options {
	uint8_t family;  /* AF_INET: iptables; AF_INET6: ip6tables */
	bool masquerade; /* false: no rules for containers behind the node */
	uint32_t mark;   /* the bit(s) of the packet mark that mean "masquerade this" */
	bool reroute;
	const struct bridges *internal; /* NULL: none */
};

/* The input of iptables-restore --noflush that brings the tables from `saved` (the output of
 * iptables-save; "" if unknown) to the rules. *ret is NULL if they are there already. Jumps that
 * stand elsewhere than at the head are moved there. 0 or -ENOMEM. Caller frees. */
int rules_script(const struct rules_options *options, const char *saved, char **ret);

/* The same to remove every trace. */
int rules_removal(uint8_t family, const char *saved, char **ret);

/* The table that iptables-save has left out because it cannot print a rule of it, or NULL. rules_script() writes nothing
 * there: it cannot tell whether its jumps exist. */
const char *rules_unreadable_table(const char *saved, bool reroute);
/* Whether other programs have rules that can translate destinations. */
bool rules_have_foreign_dnat(const char *saved);
/* Whether they can keep the host's own packets from being tracked. */
bool rules_have_notrack(const char *saved);
/* Adds the bridges that Docker's rules isolate, if they exist. Returns whether Docker has rules at all. */
bool rules_find_internal(const char *saved, struct bridges *internal);
