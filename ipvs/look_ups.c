/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "look_ups.h"

#include <arpa/nameser.h>
#include <ctype.h>
#include <netinet/ip.h>
#include <netinet/udp.h>
#include <sys/param.h>

#include "nft_parts.h"

#define OWN "look-ups"
#define GUESTS "look-ups-guests"
#define ZONES "zones"
#define CATCH "catch"
#define UNANSWERED "unanswered"

#define MARK_COPY 0x76697068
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

	load_meta(&r, link);
	if_compares(&r, NFT_CMP_NEQ, &(uint32_t){0}, sizeof(uint32_t));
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
	r = rule_in(w, CATCH);
	then_mark(&r, MARK_COPY);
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
			isalpha((unsigned char)zone[i]) ? (uint8_t) ~('a' - 'A') : UINT8_MAX;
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
	for (size_t i = 0; i < LOOK_UPS_DIRECT_MAX; i++) {
		if (l->direct[i].family != w->family)
			continue;
		r = rule_in(w, ZONES);
		load_address(&r, true);
		if_equal(&r, l->direct[i].bytes, ip_addr_len(w->family));
		then_accept(&r);
	}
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

/* Begins a chain that all packets of a hook pass. Its first rule ends it for most of them. */
static void put_entrance(struct nft_writer *w, const char *chain, uint32_t hook)
{
	struct rule r = rule_at(w, chain, hook, BEFORE_TRACKING);

	if (w->family == AF_INET) /* This is faster. */
		load_bytes(&r, NFT_PAYLOAD_NETWORK_HEADER, offsetof(struct iphdr, protocol), 1);
	else
		load_meta(&r, NFT_META_L4PROTO);
	if_compares(&r, NFT_CMP_NEQ, &(uint8_t){IPPROTO_UDP}, sizeof(uint8_t));
	then_accept(&r);
}

static void put_only_dns(struct nft_writer *w, const char *chain)
{
	struct rule r = rule_in(w, chain);

	if_udp_field(&r, offsetof(struct udphdr, dest), NFT_CMP_NEQ, NS_DEFAULTPORT);
	then_accept(&r);
}

static void put_own(struct nft_writer *w, const struct look_ups *l)
{
	struct rule r;

	put_entrance(w, OWN, NF_INET_LOCAL_OUT);
	/* A tracked answer would begin a connection from the server, and the socket's next query would miss its NAT. */
	r = rule_in(w, OWN);
	if_mark(&r, LOOK_UPS_MARK_ANSWER);
	EXPRESSION(&r, "notrack", {0});
	then_mark(&r, 0);
	put_only_dns(w, OWN);

	r = rule_in(w, OWN);
	if_mark(&r, MARK_COPY);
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
	struct rule r;

	put_entrance(w, GUESTS, NF_INET_PRE_ROUTING);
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

/* Turns the copy into its own answer. An error by ICMP would also fail the next query of the client's socket, and make
 * glibc skip its other search domains. */
static void put_unanswered(struct nft_writer *w)
{
	static const uint8_t flags[] = {0x81, 0x80 | ns_r_servfail};
	struct rule r = rule_in(w, UNANSWERED);

	put_chain(w, NFT_MSG_NEWCHAIN, UNANSWERED,
		&(struct hook){"route", NF_INET_LOCAL_OUT, BEFORE_TRACKING + 1});
	if_mark(&r, MARK_COPY);
	if_protocol(&r, IPPROTO_UDP);
	swap(&r, NFT_PAYLOAD_NETWORK_HEADER, address_at(&r, false), ip_addr_len(w->family));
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
}

/* Each chain is created first, because deleting one that does not exist would fail the whole transaction. */
void look_ups_put_anew(struct nft_writer *w, const struct look_ups *l)
{
	static const char *const chains[] = {UNANSWERED, GUESTS, OWN, ZONES, CATCH};

	if (l->n_zones)
		put_table(w, NFT_MSG_NEWTABLE, false);
	else if (l->is_unattended) /* This fails unless a stopped vipd has left the chain. */
		nft_put_rule_removal(w, UNANSWERED, 0);
	for (size_t i = 0; i < sizeof(chains) / sizeof(*chains); i++) {
		put_chain(w, NFT_MSG_NEWCHAIN, chains[i], NULL);
		nft_put_rule_removal(w, chains[i], 0);
		nft_put_chain_removal(w, chains[i]);
	}
	look_ups_put(w, l);
}
