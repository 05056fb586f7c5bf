/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * vipd's table in nftables, as netlink messages. Pure. Each family has its own, which `nft list` shows like this:
 *
 *   set vips             the addresses that have a route on vipd's link
 *   set backends         the destinations of vipd's services, and some former ones
 *   chain public         drops what comes for a VIP or `closed` by the public link. It is before NAT, which gives some answers a VIP's address
 *   chain names          drops what would leave by that link for an unused address of the range of names
 *   chain input          after IPVS has taken its packets: what is left for a VIP's address goes to `refuse`
 *   chain refuse         rejects new connections, so that the host's own ports are not open at a VIP
 *   chain prerouting     translates a VIP to itself. The kernel applies only the first translation, so no port mapping
 *   chain output           of another table captures the VIP. A container's connection gets the mark here
 *   chain containers     what has the mark leaves with the node's address
 *   chain protect        so does what a client sends from a VIP's address to a backend
 *   chain answers        takes what a container answers to a container, and sends it again from the node itself
 *   chain arrived        counts containers' new connections before the host's firewall
 *   chain admitted         and after it
 *   chain correct        gives an answer the VIP that its client has asked. If two VIPs have one backend, IPVS can take the other one
 *   chain postrouting    leads there after IPVS, as `input` does
 *   chain twice          does so for `answers`
 *   chain direct         finds the answers of a connection that goes to a backend without a VIP. IPVS could take them for a VIP's
 *   chain hide           so they get the source port 0 before IPVS sees them
 *   chain show           and their own port after it
 *   chain early          finds what the kernel's early search for a socket could give to the wrong one of two such connections
 *   chain hide-HOOK      lead to these: `forward` and `output` for containers, `input` for the host, and `early` for both
 *   chain show-HOOK
 *
 * The chains of NAT make the kernel track all connections of the family, so each exists only where it is needed.
 */
#include "batch.h"
#include "model.h"

#define NFT_TABLE "vipd"
/* A copy of the chains of NAT that only its socket can remove. Without it, `nft flush ruleset` stops the translation
 * for a moment, and the host resets each translated connection that gets a packet then. */
#define NFT_TABLE_HELD "vipd-held"
/* Drops new connections to containers' ports that come by the public link. It is a table of its own, so that a vipd that does not
 * know the ports yet can leave it as it is. */
#define NFT_TABLE_PORTS "vipd-ports"
#define NFT_CHAIN_PROTECT "protect"
#define NFT_CHAIN_ANSWERS "answers"
#define NFT_CHAIN_CORRECT "correct"
#define NFT_CHAIN_HIDE_INPUT "hide-input"
#define NFT_CHAIN_ARRIVED "arrived"
#define NFT_CHAIN_ADMITTED "admitted"
#define NFT_CLOSED_MAX 32

struct nft_rules {
	uint8_t family; /* AF_INET or AF_INET6 */
	bool guard;     /* prerouting and output; the next five imply it */
	uint32_t mark;  /* masquerade, with these bits of the packet mark; 0: no */
	bool answers;   /* only with `mark` */
	bool protect;   /* only with `node` */
	bool correct;   /* NAT keeps the ports of two VIPs' connections apart */
	bool hide_own; /* the answers to the host's direct connections; `mark` does that for containers */
	struct ip_addr node;                 /* its address; AF_UNSPEC: it has none */
	char public_link[16];                /* a name, filled up with zeros; "": none */
	struct ip_addr names_min, names_max; /* only with `public_link`; AF_UNSPEC: no such chain */
	struct ip_addr closed[NFT_CLOSED_MAX]; /* there like VIPs; filled up with zeros */
};

static inline bool nft_rules_have_nat(const struct nft_rules *r)
{
	return r->guard || r->mark || r->protect || r->correct || r->hide_own;
}

static inline bool nft_rules_have_backends(const struct nft_rules *r)
{
	return r->mark || r->hide_own;
}

/* What the sets hold. The lists may have both families, and a backend twice. */
struct nft_elements {
	size_t n_vips, n_backends;
	const struct ip_addr *vips;
	const struct service_key *backends;
};

struct nft_ports {
	char link[16]; /* as `public_link` */
	size_t n;
	struct service_key
		*list; /* of both families; 0.0.0.0 and :: mean all of the host's addresses */
	bool is_all;   /* otherwise the ports stay that the table has already */
};

/* Room for any message that is built here, bytes. */
#define NFT_MESSAGE_SIZE 65536

/* Adds messages about one table to a batch. */
struct nft_writer {
	struct batch *batch;
	void *buffer; /* NFT_MESSAGE_SIZE */
	uint8_t family;
	const char *table;
	int error; /* of the first message that could not be added; nothing is added after it */
};

/* Removes the table, whether it exists or not. */
void nft_put_removal(struct nft_writer *w);
/* The table with its chains and empty sets. NFT_TABLE_HELD gets only the chains of NAT. */
void nft_put_table(struct nft_writer *w, const struct nft_rules *rules);
/* NFT_TABLE_PORTS, which exists only if it has ports. */
void nft_put_ports(struct nft_writer *w, const struct nft_ports *ports);
/* Adds these addresses to the set, or deletes them. It skips those of the other family. */
void nft_put_addresses(struct nft_writer *w, bool add, const struct ip_addr *list, size_t n);
/* Adds these to the set of backends; with `replace` it is emptied first. It skips those of the other family. */
void nft_put_backends(struct nft_writer *w, bool replace, const struct service_key *list, size_t n);
/* Deletes the rule of a chain that has this handle; 0: all its rules. */
void nft_put_rule_removal(struct nft_writer *w, const char *chain, uint64_t handle);
void nft_put_chain_removal(struct nft_writer *w, const char *chain);
