/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "look_ups.h"

#include <arpa/nameser.h>
#include <ctype.h>
#include <netinet/icmp6.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/ip_icmp.h>
#include <netinet/tcp.h>
#include <netinet/udp.h>
#include <sys/param.h>

#include "nft_parts.h"

#define OWN_ENTRANCE "look-ups"
#define GUESTS_ENTRANCE "look-ups-guests"
#define OWN "own-queries"
#define GUESTS "guests-queries"
#define ZONES "zones"
#define CATCH "catch"
#define UNANSWERED "unanswered"
#define MOVE_IN "to-moved-port"
#define MOVE_OUT "from-moved-port"
#define DISGUISE "disguise"
#define UNDISGUISE "undisguise"

/* The marks of all copies have these bits. They differ only in the lowest. */
#define MARK_COPY (LOOK_UPS_MARK_OWN & ~1U)
/* An answer may pass so many routers inside a container or a virtual machine. */
#define HOPS_LOST_MAX 7
#define LOOPBACK_INDEX 1
/* These offsets count from the UDP header. */
#define FLAGS_AT (sizeof(struct udphdr) + 2)
#define NAME_AT (sizeof(struct udphdr) + NS_HFIXEDSZ)
/* nftables takes no larger offset. The end of the longest name is within it only if it counts from the UDP payload. */
#define OFFSET_MAX 255
/* NFT_PAYLOAD_INNER_HEADER of Linux 5.16; older headers lack it. */
#define PAYLOAD_INNER_HEADER 3
/* After this many places, a rule ends the search if the packet is too short for the rest. */
#define PLACES_AT_ONCE 8

static void if_mark(struct rule *r, uint32_t mark)
{
	load_meta(r, NFT_META_MARK);
	if_equal(r, &mark, sizeof(mark));
}

static void if_copy(struct rule *r)
{
	load_meta(r, NFT_META_MARK);
	mask_and_flip(r, &(uint32_t){~1U}, &(uint32_t){0}, sizeof(uint32_t));
	if_equal(r, &(uint32_t){MARK_COPY}, sizeof(uint32_t));
}

/* Compares the interface `link`, which is NFT_META_IIF or NFT_META_OIF, with this index. */
static void if_link(struct rule *r, uint32_t link, uint32_t how, uint32_t index)
{
	load_meta(r, link);
	if_compares(r, how, &index, sizeof(index));
}

static void if_port(struct rule *r, size_t at, uint16_t port)
{
	load_bytes(r, NFT_PAYLOAD_TRANSPORT_HEADER, at, sizeof(port));
	if_equal(r, &(uint16_t){htons(port)}, sizeof(port));
}

/* For the rules that all packets pass: with IPv4 it is faster than if_protocol(). */
static void if_carries(struct rule *r, uint32_t how, uint8_t protocol)
{
	if (r->writer->family == AF_INET)
		load_bytes(r, NFT_PAYLOAD_NETWORK_HEADER, offsetof(struct iphdr, protocol), 1);
	else
		load_meta(r, NFT_META_L4PROTO);
	if_compares(r, how, &protocol, sizeof(protocol));
}

static size_t hops_at(const struct rule *r)
{
	return r->writer->family == AF_INET ? offsetof(struct iphdr, ttl)
					    : offsetof(struct ip6_hdr, ip6_hlim);
}

/* Writes the first register into a header, and corrects that header's checksum unless `checksum_at` is 0. store_bytes()
 * would treat the field as a part of the pseudo-header of TCP and UDP. */
static void store(struct rule *r, uint32_t header, size_t at, size_t n, size_t checksum_at)
{
	EXPRESSION(r, "payload", U32(NFTNL_EXPR_PAYLOAD_SREG, NFT_REG_1),
		U32(NFTNL_EXPR_PAYLOAD_BASE, header), U32(NFTNL_EXPR_PAYLOAD_OFFSET, at),
		U32(NFTNL_EXPR_PAYLOAD_LEN, n),
		U32(NFTNL_EXPR_PAYLOAD_CSUM_TYPE,
			checksum_at ? NFT_PAYLOAD_CSUM_INET : NFT_PAYLOAD_CSUM_NONE),
		U32(NFTNL_EXPR_PAYLOAD_CSUM_OFFSET, checksum_at));
}

static void store_hops(struct rule *r)
{
	load_value(r, &(uint8_t){LOOK_UPS_HOPS}, 1);
	store(r, NFT_PAYLOAD_NETWORK_HEADER, hops_at(r), 1,
		r->writer->family == AF_INET ? offsetof(struct iphdr, check) : 0);
}

static void if_hops(struct rule *r)
{
	load_bytes(r, NFT_PAYLOAD_NETWORK_HEADER, hops_at(r), 1);
	if_equal(r, &(uint8_t){LOOK_UPS_HOPS}, 1);
}

static void if_unreachable(struct rule *r)
{
	if_icmp(r);
	load_bytes(r, NFT_PAYLOAD_TRANSPORT_HEADER, 0, 1);
	if_equal(r,
		&(uint8_t){r->writer->family == AF_INET ? ICMP_DEST_UNREACH : ICMP6_DST_UNREACH},
		1);
}

static bool is_held_names(const struct nft_writer *w)
{
	return strcmp(w->table, NFT_TABLE_HELD_NAMES) == 0;
}

/* The held table lacks these rules, since each packet would pay for them twice. */
static bool moves_port(const struct nft_writer *w, const struct look_ups *l)
{
	return l->moves_port && w->family == AF_INET && !is_held_names(w);
}

static void if_udp_field(struct rule *r, size_t at, uint32_t how, size_t value)
{
	if_protocol(r, IPPROTO_UDP);
	load_bytes(r, NFT_PAYLOAD_TRANSPORT_HEADER, at, sizeof(uint16_t));
	if_compares(r, how, &(uint16_t){htons((uint16_t)value)}, sizeof(uint16_t));
}

static void if_masked(struct rule *r, size_t at, uint32_t how, const uint8_t *mask,
	const uint8_t *value, size_t n)
{
	static const uint8_t none[NFT_REG_SIZE];

	if (at <= OFFSET_MAX)
		load_bytes(r, NFT_PAYLOAD_TRANSPORT_HEADER, at, n);
	else
		load_bytes(r, PAYLOAD_INNER_HEADER, at - sizeof(struct udphdr), n);
	mask_and_flip(r, mask, none, n);
	if_compares(r, how, value, n);
}

static void then_queue(struct rule *r, uint16_t queue, uint16_t flags)
{
	EXPRESSION(r, "queue", U16(NFTNL_EXPR_QUEUE_NUM, queue), U16(NFTNL_EXPR_QUEUE_TOTAL, 1),
		U16(NFTNL_EXPR_QUEUE_FLAGS, flags));
	put_rule(r);
}

/* Sends a copy by the interface `link`, which is NFT_META_IIF or NFT_META_OIF, if the packet has that. The copy is
 * routed toward the far end, so that the queue tells vipd the interface. IPv6 has no such route if the host routes only
 * by source addresses; the query is then lost. */
static void put_copy(struct nft_writer *w, uint32_t link)
{
	struct rule r = rule_in(w, CATCH);

	if_link(&r, link, NFT_CMP_NEQ, 0);
	then_mark(&r, link == NFT_META_OIF ? LOOK_UPS_MARK_OWN : MARK_COPY);
	r = rule_in(w, CATCH);
	if_link(&r, link, NFT_CMP_NEQ, 0);
	load_address(&r, link == NFT_META_OIF);
	r.into = NFT_REG_2;
	load_meta(&r, link);
	EXPRESSION(&r, "dup", U32(NFTNL_EXPR_DUP_SREG_ADDR, NFT_REG_1),
		U32(NFTNL_EXPR_DUP_SREG_DEV, NFT_REG_2));
	put_rule(&r);
}

static void put_catch(struct nft_writer *w)
{
	struct rule r;

	put_chain(w, NFT_MSG_NEWCHAIN, CATCH, NULL);
	put_copy(w, NFT_META_OIF);
	put_copy(w, NFT_META_IIF);
	r = rule_in(w, CATCH);
	then_queue(&r, LOOK_UPS_QUEUE + 1, 0);
}

/* Matches the zone at this place in any letter case, then any type, and the class IN. It compares whole registers, the
 * last of which ends with the class, so that its offset is as small as can be. */
static void put_zone(struct nft_writer *w, const char *zone, size_t at)
{
	uint8_t mask[LOOK_UPS_NAME_MAX + NS_QFIXEDSZ + NFT_REG_SIZE] = {0},
						       value[sizeof(mask)] = {0};
	const size_t n_name = strlen(zone) + 1, n = roundup(n_name + NS_QFIXEDSZ, NFT_REG_SIZE);
	const size_t n_before = n - n_name - NS_QFIXEDSZ;
	struct rule r = rule_in(w, ZONES);

	for (size_t i = 0; i < n_name; i++) {
		mask[n_before + i] =
			isalpha((unsigned char)zone[i]) ? (uint8_t)~('a' - 'A') : UINT8_MAX;
		value[n_before + i] = (uint8_t)zone[i] & mask[n_before + i];
	}
	mask[n - 2] = mask[n - 1] = UINT8_MAX;
	value[n - 1] = ns_c_in;
	if (at <= OFFSET_MAX) { /* The kernel compares one byte several times as fast. */
		load_bytes(&r, NFT_PAYLOAD_TRANSPORT_HEADER, at, 1);
		if_equal(&r, zone, 1);
	}
	for (size_t i = 0; i < n; i += NFT_REG_SIZE)
		if_masked(&r, at - n_before + i, NFT_CMP_EQ, mask + i, value + i, NFT_REG_SIZE);
	then_enter(&r, NFT_GOTO, CATCH);
}

/* The main table lets a query to the moved port pass, and signs it with the hop limit. The held table catches one that is
 * not signed: the main table is flushed then, and nothing leads to that port. Queries by TCP are refused meanwhile. */
static void put_direct(struct nft_writer *w, const struct look_ups *l, const struct ip_addr *to)
{
	const bool is_moved = l->moves_port && ip_addr_equal(to, &LOOK_UPS_ADDRESS);
	struct rule r = rule_in(w, ZONES);

	load_address(&r, true);
	if_equal(&r, to->bytes, ip_addr_len(w->family));
	if (is_moved && is_held_names(w))
		if_hops(&r);
	else if (is_moved)
		store_hops(&r);
	then_accept(&r);
}

static void put_zones(struct nft_writer *w, const struct look_ups *l)
{
	/* The flags of a plain query, and one question. */
	static const uint8_t mask[] = {0xf8, 0, 0xff, 0xff}, query[] = {0, 0, 0, 1};
	const size_t longest =
		LOOK_UPS_NAME_MAX - (nft_kernel_is_before("5.16") ? sizeof(struct udphdr) : 0);
	size_t shortest = LOOK_UPS_NAME_MAX;
	struct rule r;

	put_chain(w, NFT_MSG_NEWCHAIN, ZONES, NULL);
	r = rule_in(w, ZONES);
	if_masked(&r, FLAGS_AT, NFT_CMP_NEQ, mask, query, sizeof(query));
	then_accept(&r);
	for (size_t i = 0; i < LOOK_UPS_DIRECT_MAX; i++)
		if (l->direct[i].family == w->family)
			put_direct(w, l, &l->direct[i]);
	for (size_t i = 0; i < l->n_zones; i++)
		shortest = MIN(shortest, strlen(l->zones[i]) + 1);
	for (size_t n_name = shortest; n_name <= longest; n_name++) {
		if ((n_name - shortest) % PLACES_AT_ONCE == 0) {
			r = rule_in(w, ZONES);
			if_udp_field(&r, offsetof(struct udphdr, len), NFT_CMP_LT,
				NAME_AT + n_name + NS_QFIXEDSZ);
			then_accept(&r);
		}
		for (size_t i = 0; i < l->n_zones; i++)
			if (strlen(l->zones[i]) < n_name)
				put_zone(
					w, l->zones[i], NAME_AT + n_name - strlen(l->zones[i]) - 1);
	}
}

/* Drops an error by ICMP that quotes one of vipd's answers. */
static void put_quoted_answer(struct nft_writer *w, const char *chain)
{
	const bool v4 = w->family == AF_INET;
	const size_t udp = ICMP_MINLEN + (v4 ? sizeof(struct iphdr) : sizeof(struct ip6_hdr));
	struct rule r = rule_in(w, chain);

	if_unreachable(&r);
	if_masked(&r, ICMP_MINLEN + hops_at(&r), NFT_CMP_EQ, &(uint8_t){UINT8_MAX - HOPS_LOST_MAX},
		&(uint8_t){LOOK_UPS_HOPS - HOPS_LOST_MAX}, 1);
	if_port(&r, udp + offsetof(struct udphdr, source), NS_DEFAULTPORT);
	then_drop(&r);
}

/* Ends the chain for all but queries by UDP. */
static void put_only_dns(struct nft_writer *w, const char *chain)
{
	struct rule r = rule_in(w, chain);

	if_udp_field(&r, offsetof(struct udphdr, dest), NFT_CMP_NEQ, NS_DEFAULTPORT);
	then_accept(&r);
	put_quoted_answer(w, chain);
	r = rule_in(w, chain);
	if_carries(&r, NFT_CMP_NEQ, IPPROTO_UDP);
	then_accept(&r);
}

static void if_moved_address(struct rule *r, bool is_query)
{
	load_address(r, is_query);
	if_equal(r, LOOK_UPS_ADDRESS.bytes, sizeof(struct in_addr));
}

static void move_port(struct rule *r, size_t at, size_t checksum_at, bool is_query)
{
	if_port(r, at, is_query ? NS_DEFAULTPORT : LOOK_UPS_PORT);
	load_value(
		r, &(uint16_t){htons(is_query ? LOOK_UPS_PORT : NS_DEFAULTPORT)}, sizeof(uint16_t));
	store(r, NFT_PAYLOAD_TRANSPORT_HEADER, at, sizeof(uint16_t), checksum_at);
	put_rule(r);
}

static void put_moves(struct nft_writer *w, const char *chain, bool is_query)
{
	const size_t at =
		is_query ? offsetof(struct udphdr, dest) : offsetof(struct udphdr, source);
	struct rule r;

	put_chain(w, NFT_MSG_NEWCHAIN, chain, NULL);
	r = rule_in(w, chain);
	if_protocol(&r, IPPROTO_TCP);
	move_port(&r, at, offsetof(struct tcphdr, check), is_query);
	r = rule_in(w, chain);
	if_protocol(&r, IPPROTO_UDP);
	move_port(&r, at, offsetof(struct udphdr, check), is_query);
}

/* The port changes just before the socket and just after it, so tracking, NAT and firewalls see only port 53. */
static void put_moved_port(struct nft_writer *w)
{
	struct rule r;

	put_moves(w, MOVE_IN, true);
	put_moves(w, MOVE_OUT, false);
	/* If no vipd has the port, the error about it must quote the one that its client has asked. */
	r = rule_in(w, MOVE_OUT);
	if_unreachable(&r);
	move_port(&r, ICMP_MINLEN + sizeof(struct iphdr) + offsetof(struct udphdr, dest),
		offsetof(struct icmphdr, checksum), false);

	r = rule_in(w, OWN_ENTRANCE);
	if_moved_address(&r, false);
	then_enter(&r, NFT_JUMP, MOVE_OUT);
}

/* The chain is that of nft_rules.h, whose earlier rules accept most packets. */
void look_ups_put_input(struct nft_writer *w, const struct look_ups *l)
{
	struct rule r;

	if (!l->n_zones || !moves_port(w, l))
		return;
	r = rule_in(w, "input");
	if_moved_address(&r, true);
	then_enter(&r, NFT_JUMP, MOVE_IN);
}

/* Ends a chain that all packets of a hook pass, and makes the next one. A rule that does not match costs least. */
static void then_all_but_tcp(struct rule *r, const char *next)
{
	put_chain(r->writer, NFT_MSG_NEWCHAIN, next, NULL);
	if_carries(r, NFT_CMP_NEQ, IPPROTO_TCP);
	then_enter(r, NFT_GOTO, next);
}

static void put_own(struct nft_writer *w, const struct look_ups *l)
{
	struct rule r =
		rule_at(w, OWN_ENTRANCE, NF_INET_LOCAL_OUT, BEFORE_TRACKING + is_held_names(w));

	if (moves_port(w, l))
		put_moved_port(w);
	then_all_but_tcp(&r, OWN);
	/* A tracked answer would begin a connection from the server, and the socket's next query would miss its NAT. */
	r = rule_in(w, OWN);
	if_mark(&r, LOOK_UPS_MARK_ANSWER);
	EXPRESSION(&r, "notrack", {0});
	then_mark(&r, 0);
	put_only_dns(w, OWN);

	r = rule_in(w, OWN);
	if_copy(&r);
	then_queue(&r, LOOK_UPS_QUEUE, l->is_unattended ? NFT_QUEUE_FLAG_BYPASS : 0);

	r = rule_in(w, OWN);
	if_mark(&r, LOOK_UPS_MARK_PASS);
	then_accept(&r);

	/* Only a packet with a socket has a user. What IPVS passes on for a neighbour has none. */
	r = rule_in(w, OWN);
	load_meta(&r, NFT_META_SKUID);
	if_compares(&r, NFT_CMP_NEQ, &(uint32_t){UINT32_MAX}, sizeof(uint32_t));
	then_enter(&r, NFT_GOTO, ZONES);
}

/* The rules go by the beginnings of names, so they also cover a bridge that comes while vipd does not run. */
static void put_guests(struct nft_writer *w, const struct look_ups *l)
{
	struct rule r = rule_at(w, GUESTS_ENTRANCE, NF_INET_PRE_ROUTING, BEFORE_TRACKING);

	then_all_but_tcp(&r, GUESTS);
	put_only_dns(w, GUESTS);
	for (size_t i = 0; i < l->passed.n; i++) {
		r = rule_in(w, GUESTS);
		load_meta(&r, NFT_META_IIFNAME);
		if_equal(&r, l->passed.list[i].name, BRIDGE_NAME_SIZE);
		then_accept(&r);
	}
	for (size_t i = 0; *bridges_of_guests[i]; i++) {
		const char *pattern = bridges_of_guests[i];
		const size_t n = strcspn(pattern, "*?");

		r = rule_in(w, GUESTS);
		load_meta(&r, NFT_META_IIFNAME);
		if_equal(&r, pattern, pattern[n] ? n : BRIDGE_NAME_SIZE);
		then_enter(&r, NFT_GOTO, ZONES);
	}
}

/* Stores a register without a change of checksums, which two fields that swap their values do not need. */
static void store_swapped(struct rule *r, uint32_t from, uint32_t header, size_t at, size_t n)
{
	EXPRESSION(r, "payload", U32(NFTNL_EXPR_PAYLOAD_SREG, from),
		U32(NFTNL_EXPR_PAYLOAD_BASE, header), U32(NFTNL_EXPR_PAYLOAD_OFFSET, at),
		U32(NFTNL_EXPR_PAYLOAD_LEN, n));
}

/* Swaps the field of n bytes at this offset with the next one. `nft list` cannot express that, and prints a rule that
 * only copies the first to the second. */
static void swap(struct rule *r, uint32_t header, size_t at, size_t n)
{
	load_bytes(r, header, at, n);
	r->into = NFT_REG_2;
	load_bytes(r, header, at + n, n);
	r->into = NFT_REG_1;
	store_swapped(r, NFT_REG_1, header, at + n, n);
	store_swapped(r, NFT_REG_2, header, at, n);
}

static void swap_addresses(struct rule *r)
{
	swap(r, NFT_PAYLOAD_NETWORK_HEADER, address_at(r, false), ip_addr_len(r->writer->family));
}

/* A packet keeps its route on loopback, so its addresses do not matter there. The first swap comes after all output
 * chains, which could route the packet to the server, or reject it as a VPN's kill switch does. The second comes before
 * IPVS, since the server's address may be a VIP. */
static void put_disguise(struct nft_writer *w, bool is_input)
{
	struct rule r = is_input ? rule_at(w, UNDISGUISE, NF_INET_LOCAL_IN, BEFORE_IPVS - 1)
				 : rule_at(w, DISGUISE, NF_INET_POST_ROUTING, AFTER_ALL + 1);

	if_hops(&r);
	if_link(&r, is_input ? NFT_META_IIF : NFT_META_OIF, NFT_CMP_EQ, LOOPBACK_INDEX);
	if_udp_field(&r, offsetof(struct udphdr, source), NFT_CMP_EQ, NS_DEFAULTPORT);
	swap_addresses(&r);
	put_rule(&r);
}

/* Turns the copy into its own answer. An error by ICMP would also fail the next query of the client's socket, and make
 * glibc skip its other search domains. */
static void put_unanswered(struct nft_writer *w)
{
	static const uint8_t flags[] = {0x81, 0x80 | ns_r_servfail};
	struct rule r = rule_in(w, UNANSWERED);

	put_chain(w, NFT_MSG_NEWCHAIN, UNANSWERED,
		&(struct hook){"route", NF_INET_LOCAL_OUT, BEFORE_TRACKING + 1});
	if_copy(&r);
	if_protocol(&r, IPPROTO_UDP);
	swap_addresses(&r);
	store_hops(&r);
	swap(&r, NFT_PAYLOAD_TRANSPORT_HEADER, offsetof(struct udphdr, source), sizeof(uint16_t));
	load_value(&r, flags, sizeof(flags));
	store_bytes(&r, NFT_PAYLOAD_TRANSPORT_HEADER, FLAGS_AT, sizeof(flags));
	then_mark(&r, 0);
}

void look_ups_put(struct nft_writer *w, const struct look_ups *l)
{
	if (!l->n_zones)
		return;
	put_catch(w);
	put_zones(w, l);
	put_own(w, l);
	if (l->has_guests || l->is_unattended)
		put_guests(w, l);
	if (l->is_unattended)
		put_unanswered(w);
	if (l->disguises) {
		put_disguise(w, false);
		put_disguise(w, true);
	}
}

/* The table is created first, because deleting one that does not exist would fail the whole transaction. */
void look_ups_put_held(struct nft_writer *w, const struct look_ups *l)
{
	put_table(w, NFT_MSG_NEWTABLE, true);
	put_table(w, NFT_MSG_DELTABLE, false);
	if (l->n_zones)
		put_table(w, NFT_MSG_NEWTABLE, true);
	look_ups_put(w, l);
}

/* Each chain is created first, because deleting one that does not exist would fail the whole transaction. */
void look_ups_put_anew(struct nft_writer *w, const struct look_ups *l)
{
	static const char *const chains[] = {DISGUISE, UNDISGUISE, UNANSWERED, GUESTS_ENTRANCE,
		OWN_ENTRANCE, GUESTS, OWN, MOVE_OUT, ZONES, CATCH};

	if (l->n_zones)
		put_table(w, NFT_MSG_NEWTABLE, false);
	else if (l->is_unattended) /* This fails unless a stopped vipd has left the chain. */
		nft_put_rule_removal(w, UNANSWERED, 0);
	for (size_t i = 0; i < sizeof(chains) / sizeof(*chains); i++) {
		put_chain(w, NFT_MSG_NEWCHAIN, chains[i], NULL);
		nft_put_rule_removal(w, chains[i], 0);
		nft_put_chain_removal(w, chains[i]);
	}
	/* This one is only emptied, because `input` may lead to it. */
	put_chain(w, NFT_MSG_NEWCHAIN, MOVE_IN, NULL);
	nft_put_rule_removal(w, MOVE_IN, 0);
	look_ups_put(w, l);
}
