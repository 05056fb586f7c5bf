/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The messages and expressions of which nft_rules.c and look_ups.c make their chains.
 *
 * An nftables rule is a list of expressions that work on registers. The rules here use only the first register: one
 * expression loads it, and the next one tests or uses it. Only a backend's key (address, protocol and port) takes
 * several registers.
 */
#include "nft_rules.h"

#include <stdio.h> /* The next header lacks it. */

#include <libnftnl/expr.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>

/*
 * The priorities of vipd's chains; netfilter runs lower numbers first. IPVS takes incoming packets at 99. Other
 * programs have their destination NAT at -100, and their source NAT at 100.
 */
#define BEFORE_IPVS 97
#define AFTER_IPVS 110
#define BEFORE_TRACKING (-250)
#define BEFORE_OTHERS_DNAT (-150)
#define BEFORE_OTHERS_SNAT 50
#define AFTER_DNAT (-90)
#define BEFORE_OTHERS_MANGLE (-160)
/*
 * IPVS handles backends' replies at the hook priority 98 in input, 100 in forward, and -99 in output, just after NAT.
 */
#define AFTER_IPVS_INPUT 99
#define AFTER_IPVS_FORWARD 105
#define BEFORE_IPVS_OUTPUT (-101)
#define AFTER_IPVS_OUTPUT (-97)
#define AFTER_ANSWERS (-80)
#define BEFORE_ALL (-450)
/* The chains `flip` and `reroute` take this priority and the next one, and those of the held table the two before. */
#define FLIP (-448)
/* No other program's chain in postrouting comes this late, so none sees the next two packet marks. */
#define AFTER_ALL 450

/* The netfilter hook at which packets enter a base chain. */
struct hook {
	const char *type;
	uint32_t number;
	int32_t priority;
};

struct rule {
	struct nft_writer *writer;
	struct nftnl_rule *rule; /* The rule being built; NULL if its allocation has failed. */
	uint32_t into;           /* The register into which the next load_*() call loads. */
};

/* An attribute of an nftables expression. In an array of attributes, an entry whose `data` is NULL marks the end. */
struct attribute {
	uint16_t type;
	const void *data;
	size_t size;
};
#define U8(type, value) {type, &(uint8_t){value}, sizeof(uint8_t)}
#define U16(type, value) {type, &(uint16_t){value}, sizeof(uint16_t)}
#define U32(type, value) {type, &(uint32_t){value}, sizeof(uint32_t)}
#define EXPRESSION(r, name, ...) \
	add_expression(r, name, (const struct attribute[]){__VA_ARGS__, {0}})

void put_table(struct nft_writer *w, uint16_t type, bool owned);
bool is_held(const struct nft_writer *w);
void put_chain(struct nft_writer *w, uint16_t type, const char *name, const struct hook *hook);
void put_set(struct nft_writer *w, bool of_backends);
struct rule rule_in(struct nft_writer *w, const char *chain);
void put_rule(struct rule *r);
void add_expression(struct rule *r, const char *name, const struct attribute *list);
void load_bytes(struct rule *r, uint32_t header, size_t offset, size_t n);
/* Returns the offset of an address in the IP header. In IPv4 and IPv6, the destination directly follows the source. */
size_t address_at(const struct rule *r, bool destination);
void load_address(struct rule *r, bool destination);
/* Adds an expression that writes the first register into the packet, and updates the IPv4, TCP and UDP checksums. */
void store_bytes(struct rule *r, uint32_t header, size_t offset, size_t n);
void load_tracked(struct rule *r, uint32_t key);
/* Adds an expression that loads a conntrack field of the original direction, that of the connection's first packet. */
void load_original(struct rule *r, uint32_t key);
void load_asked_address(struct rule *r);
void load_meta(struct rule *r, uint32_t key);
void load_value(struct rule *r, const void *value, size_t n);
void load_source_port(struct rule *r);
void load_destination_type(struct rule *r);
void mask_and_flip(struct rule *r, const void *mask, const void *flip, size_t n);
void if_compares(struct rule *r, uint32_t how, const void *value, size_t n);
void if_equal(struct rule *r, const void *value, size_t n);
void if_bits(struct rule *r, uint32_t bits);
void if_vip(struct rule *r, bool is);
/*
 * Adds a match against the set of backends. With `asked`, it looks up the original destination of the connection;
 * otherwise the source of this packet.
 */
void if_backend(struct rule *r, bool asked);
/* Adds a match of the loaded address, and the packet's protocol and destination port, against the set of backends. */
void if_to_backend(struct rule *r);
void if_protocol(struct rule *r, uint8_t protocol);
void if_icmp(struct rule *r);
void if_direction(struct rule *r, uint8_t direction);
void if_reply(struct rule *r);
void if_connection_to_vip(struct rule *r);
/* Adds a match for an incoming packet that has a socket on this host, in any state. */
void if_socket(struct rule *r);
void change_mark(struct rule *r, uint32_t keep, uint32_t flip);
void set_mark(struct rule *r, uint32_t bits, bool on);
/* Adds a `dup` expression, by which this host sends an untracked copy of the packet to the packet's destination. */
void send_copy(struct rule *r);
struct rule rule_for_vips(struct nft_writer *w, const char *chain);
void then_accept(struct rule *r);
void then_drop(struct rule *r);
void then_return(struct rule *r);
/* Ends the rule by passing the packet to `chain`. `how` is NFT_JUMP, which returns afterwards, or NFT_GOTO. */
void then_enter(struct rule *r, int how, const char *chain);
void then_reject(struct rule *r, uint32_t how, uint8_t code);
/* Ends the rule with NAT to the address in the first register. `which` is NFT_NAT_SNAT or NFT_NAT_DNAT. */
void then_translate(struct rule *r, uint32_t which);
struct rule rule_at(struct nft_writer *w, const char *chain, uint32_t hook, int32_t priority);
void then_mark(struct rule *r, uint32_t mark);
