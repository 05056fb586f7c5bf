/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "nft_parts.h"

#include <errno.h>
#include <libmnl/libmnl.h>
#include <libnftnl/chain.h>
#include <libnftnl/rule.h>
#include <libnftnl/set.h>
#include <libnftnl/table.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/nfnetlink.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/utsname.h>

#define SET "vips"
#define BACKENDS "backends"
/* NFT_TABLE_F_OWNER of Linux 5.12; older headers lack it. */
#define TABLE_OWNER 0x2
/* The numbers by which the program nft knows how to print a set's elements. */
#define TYPE_IPV4 7
#define TYPE_IPV6 8
#define TYPE_PROTOCOL 12
#define TYPE_PORT 13
/* The type of a concatenated set key packs the types of its parts, with this many bits for each. */
#define TYPE_BITS 6
/* The most set elements in one netlink message. Each takes up to 36 bytes of an attribute that holds 65,535. */
#define ELEMENTS_AT_ONCE 1500

bool nft_kernel_is_before(const char *release)
{
	struct utsname u;

	return uname(&u) == 0 && strverscmp(u.release, release) < 0;
}

/* --- messages -------------------------------------------------------------- */

/* Returns whether `object` was allocated. If not, sets the writer's error to -ENOMEM. */
static bool is_made(struct nft_writer *w, const void *object)
{
	if (!object)
		w->error = -ENOMEM;
	return object;
}

static struct nlmsghdr *begin(struct nft_writer *w, uint16_t type, uint16_t flags)
{
	return nftnl_nlmsg_build_hdr(w->buffer, type, w->family, flags, 0);
}

static void end(struct nft_writer *w)
{
	if (!w->error)
		w->error = batch_full(w->batch) ? -E2BIG : batch_add(w->batch, w->buffer, 0);
}

void put_table(struct nft_writer *w, uint16_t type, bool owned)
{
	struct nftnl_table *t = nftnl_table_alloc();

	if (!is_made(w, t))
		return;
	nftnl_table_set_str(t, NFTNL_TABLE_NAME, w->table);
	if (owned)
		nftnl_table_set_u32(t, NFTNL_TABLE_FLAGS, TABLE_OWNER);
	nftnl_table_nlmsg_build_payload(begin(w, type, 0), t);
	nftnl_table_free(t);
	end(w);
}

bool is_held(const struct nft_writer *w)
{
	return strcmp(w->table, NFT_TABLE_HELD) == 0;
}

/* The table is created first, because deleting a table that does not exist would fail the whole transaction. */
void nft_put_removal(struct nft_writer *w)
{
	put_table(w, NFT_MSG_NEWTABLE, is_held(w));
	put_table(w, NFT_MSG_DELTABLE, false);
}

void put_chain(struct nft_writer *w, uint16_t type, const char *name, const struct hook *hook)
{
	struct nftnl_chain *c = nftnl_chain_alloc();

	if (!is_made(w, c))
		return;
	nftnl_chain_set_str(c, NFTNL_CHAIN_TABLE, w->table);
	nftnl_chain_set_str(c, NFTNL_CHAIN_NAME, name);
	if (hook) {
		nftnl_chain_set_str(c, NFTNL_CHAIN_TYPE, hook->type);
		nftnl_chain_set_u32(c, NFTNL_CHAIN_HOOKNUM, hook->number);
		nftnl_chain_set_s32(c, NFTNL_CHAIN_PRIO, hook->priority);
	}
	nftnl_chain_nlmsg_build_payload(begin(w, type, 0), c);
	nftnl_chain_free(c);
	end(w);
}

void nft_put_chain_removal(struct nft_writer *w, const char *chain)
{
	put_chain(w, NFT_MSG_DELCHAIN, chain, NULL);
}

static struct nftnl_set *set_new(struct nft_writer *w, const char *name)
{
	struct nftnl_set *s = nftnl_set_alloc();

	if (!is_made(w, s))
		return NULL;
	nftnl_set_set_str(s, NFTNL_SET_TABLE, w->table);
	nftnl_set_set_str(s, NFTNL_SET_NAME, name);
	return s;
}

/*
 * Returns the bytes of a set's key: a VIP's address, or a backend's address, protocol and port. Each part is padded to
 * whole 32-bit registers.
 */
static size_t key_size(const struct nft_writer *w, bool of_backend)
{
	return ip_addr_len(w->family) + (of_backend ? 2 * NFT_REG32_SIZE : 0);
}

void put_set(struct nft_writer *w, bool of_backends)
{
	struct nftnl_set *s = set_new(w, of_backends ? BACKENDS : SET);
	uint32_t type = w->family == AF_INET ? TYPE_IPV4 : TYPE_IPV6;

	if (!s)
		return;
	if (of_backends)
		type = (type << TYPE_BITS | TYPE_PROTOCOL) << TYPE_BITS | TYPE_PORT;
	nftnl_set_set_u32(s, NFTNL_SET_ID, 1 + of_backends);
	nftnl_set_set_u32(s, NFTNL_SET_KEY_TYPE, type);
	nftnl_set_set_u32(s, NFTNL_SET_KEY_LEN, (uint32_t)key_size(w, of_backends));
	nftnl_set_nlmsg_build_payload(begin(w, NFT_MSG_NEWSET, NLM_F_CREATE), s);
	nftnl_set_free(s);
	end(w);
}

static void add_element(struct nft_writer *w, struct nftnl_set *s, const void *key, size_t size)
{
	struct nftnl_set_elem *e = nftnl_set_elem_alloc();

	if (!is_made(w, e))
		return;
	nftnl_set_elem_set(e, NFTNL_SET_ELEM_KEY, key, (uint32_t)size);
	nftnl_set_elem_add(s, e);
}

/*
 * Writes a message that adds or deletes the elements in `s`, and frees `s`, which may be NULL. A deletion without any
 * elements empties the kernel's set.
 */
static void put_elements(struct nft_writer *w, bool add, struct nftnl_set *s)
{
	if (!s)
		return;
	nftnl_set_elems_nlmsg_build_payload(
		begin(w, add ? NFT_MSG_NEWSETELEM : NFT_MSG_DELSETELEM, 0), s);
	nftnl_set_free(s);
	end(w);
}

void nft_put_addresses(struct nft_writer *w, bool add, const struct ip_addr *list, size_t n)
{
	struct nftnl_set *s = NULL;

	for (size_t i = 0; i < n && !w->error; i++) {
		if (i % ELEMENTS_AT_ONCE == 0) {
			put_elements(w, add, s);
			s = NULL;
		}
		if (list[i].family == w->family && (s || (s = set_new(w, SET))))
			add_element(w, s, list[i].bytes, key_size(w, false));
	}
	put_elements(w, add, s);
}

void nft_put_backends(struct nft_writer *w, bool replace, const struct service_key *list, size_t n)
{
	const size_t at = ip_addr_len(w->family);
	struct nftnl_set *s = NULL;

	if (replace)
		put_elements(w, false, set_new(w, BACKENDS));
	for (size_t i = 0; i < n && !w->error; i++) {
		uint8_t key[NFT_DATA_VALUE_MAXLEN] = {0};

		if (i % ELEMENTS_AT_ONCE == 0) {
			put_elements(w, true, s);
			s = NULL;
		}
		memcpy(key, list[i].address.bytes, at);
		key[at] = list[i].protocol;
		memcpy(key + at + NFT_REG32_SIZE, &(uint16_t){htons(list[i].port)},
			sizeof(uint16_t));
		if (list[i].address.family == w->family && (s || (s = set_new(w, BACKENDS))))
			add_element(w, s, key, key_size(w, true));
	}
	put_elements(w, true, s);
}

struct nlmsghdr *nft_put_ports_request(char *buffer, uint8_t family)
{
	struct nlmsghdr *h =
		nftnl_nlmsg_build_hdr(buffer, NFT_MSG_GETSETELEM, family, NLM_F_DUMP, 0);

	mnl_attr_put_strz(h, NFTA_SET_ELEM_LIST_TABLE, NFT_TABLE_PORTS);
	mnl_attr_put_strz(h, NFTA_SET_ELEM_LIST_SET, BACKENDS);
	return h;
}

struct port_search {
	uint8_t family;
	struct nft_ports *found;
};

/* Reads a key that nft_put_backends() has made, and skips any other. */
static int take_port(struct nftnl_set_elem *e, void *userdata)
{
	const struct port_search *search = userdata;
	const size_t at = ip_addr_len(search->family);
	struct service_key port = {.address.family = search->family}, *list;
	uint32_t size = 0;
	const uint8_t *key = nftnl_set_elem_get(e, NFTNL_SET_ELEM_KEY, &size);

	if (!key || size != key_size(&(struct nft_writer){.family = search->family}, true))
		return 0;
	memcpy(port.address.bytes, key, at);
	port.protocol = key[at];
	memcpy(&port.port, key + at + NFT_REG32_SIZE, sizeof(port.port));
	port.port = ntohs(port.port);
	list = reallocarray(search->found->list, search->found->n + 1, sizeof(*list));
	if (!list)
		return -ENOMEM;
	list[search->found->n++] = port;
	search->found->list = list;
	return 0;
}

int nft_take_ports(void *ports, const struct nlmsghdr *message)
{
	const struct nfgenmsg *head = mnl_nlmsg_get_payload(message);
	struct nftnl_set *s = nftnl_set_alloc();
	int r = 0;

	if (!s)
		return -ENOMEM;
	if (nftnl_set_elems_nlmsg_parse(message, s) == 0)
		r = nftnl_set_elem_foreach(
			s, take_port, &(struct port_search){head->nfgen_family, ports});
	nftnl_set_free(s);
	return r;
}

/* --- expressions ----------------------------------------------------------- */

struct rule rule_in(struct nft_writer *w, const char *chain)
{
	struct rule r = {w, nftnl_rule_alloc(), NFT_REG_1};

	if (is_made(w, r.rule)) {
		nftnl_rule_set_str(r.rule, NFTNL_RULE_TABLE, w->table);
		nftnl_rule_set_str(r.rule, NFTNL_RULE_CHAIN, chain);
	}
	return r;
}

static void put_rule_message(struct rule *r, uint16_t type, uint16_t flags)
{
	if (!r->rule)
		return;
	nftnl_rule_nlmsg_build_payload(begin(r->writer, type, flags), r->rule);
	nftnl_rule_free(r->rule);
	end(r->writer);
}

void put_rule(struct rule *r)
{
	put_rule_message(r, NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND);
}

void nft_put_rule_removal(struct nft_writer *w, const char *chain, uint64_t handle)
{
	struct rule r = rule_in(w, chain);

	if (r.rule && handle)
		nftnl_rule_set_u64(r.rule, NFTNL_RULE_HANDLE, handle);
	put_rule_message(&r, NFT_MSG_DELRULE, 0);
}

void add_expression(struct rule *r, const char *name, const struct attribute *list)
{
	struct nftnl_expr *e = r->rule ? nftnl_expr_alloc(name) : NULL;

	if (!is_made(r->writer, e))
		return;
	for (; list->data; list++)
		nftnl_expr_set(e, list->type, list->data, (uint32_t)list->size);
	nftnl_rule_add_expr(r->rule, e);
}

void load_bytes(struct rule *r, uint32_t header, size_t offset, size_t n)
{
	EXPRESSION(r, "payload", U32(NFTNL_EXPR_PAYLOAD_DREG, r->into),
		U32(NFTNL_EXPR_PAYLOAD_BASE, header), U32(NFTNL_EXPR_PAYLOAD_OFFSET, offset),
		U32(NFTNL_EXPR_PAYLOAD_LEN, n));
}

size_t address_at(const struct rule *r, bool destination)
{
	size_t source = r->writer->family == AF_INET ? offsetof(struct iphdr, saddr)
						     : offsetof(struct ip6_hdr, ip6_src);

	return destination ? source + ip_addr_len(r->writer->family) : source;
}

void load_address(struct rule *r, bool destination)
{
	load_bytes(r, NFT_PAYLOAD_NETWORK_HEADER, address_at(r, destination),
		ip_addr_len(r->writer->family));
}

void store_bytes(struct rule *r, uint32_t header, size_t offset, size_t n)
{
	bool in_ipv4 = header == NFT_PAYLOAD_NETWORK_HEADER && r->writer->family == AF_INET;

	EXPRESSION(r, "payload", U32(NFTNL_EXPR_PAYLOAD_SREG, NFT_REG_1),
		U32(NFTNL_EXPR_PAYLOAD_BASE, header), U32(NFTNL_EXPR_PAYLOAD_OFFSET, offset),
		U32(NFTNL_EXPR_PAYLOAD_LEN, n),
		U32(NFTNL_EXPR_PAYLOAD_CSUM_TYPE,
			in_ipv4 ? NFT_PAYLOAD_CSUM_INET : NFT_PAYLOAD_CSUM_NONE),
		U32(NFTNL_EXPR_PAYLOAD_CSUM_OFFSET, in_ipv4 ? offsetof(struct iphdr, check) : 0),
		U32(NFTNL_EXPR_PAYLOAD_FLAGS, NFT_PAYLOAD_L4CSUM_PSEUDOHDR));
}

void load_tracked(struct rule *r, uint32_t key)
{
	EXPRESSION(r, "ct", U32(NFTNL_EXPR_CT_KEY, key), U32(NFTNL_EXPR_CT_DREG, r->into));
}

void load_original(struct rule *r, uint32_t key)
{
	EXPRESSION(r, "ct", U32(NFTNL_EXPR_CT_KEY, key), U32(NFTNL_EXPR_CT_DREG, r->into),
		U8(NFTNL_EXPR_CT_DIR, IP_CT_DIR_ORIGINAL));
}

void load_asked_address(struct rule *r)
{
	load_original(r, r->writer->family == AF_INET ? NFT_CT_DST_IP : NFT_CT_DST_IP6);
}

void load_meta(struct rule *r, uint32_t key)
{
	EXPRESSION(r, "meta", U32(NFTNL_EXPR_META_KEY, key), U32(NFTNL_EXPR_META_DREG, r->into));
}

void load_value(struct rule *r, const void *value, size_t n)
{
	EXPRESSION(
		r, "immediate", U32(NFTNL_EXPR_IMM_DREG, r->into), {NFTNL_EXPR_IMM_DATA, value, n});
}

void load_source_port(struct rule *r)
{
	load_bytes(r, NFT_PAYLOAD_TRANSPORT_HEADER, 0, sizeof(uint16_t));
}

void load_destination_type(struct rule *r)
{
	EXPRESSION(r, "fib", U32(NFTNL_EXPR_FIB_DREG, NFT_REG_1),
		U32(NFTNL_EXPR_FIB_RESULT, NFT_FIB_RESULT_ADDRTYPE),
		U32(NFTNL_EXPR_FIB_FLAGS, NFTA_FIB_F_DADDR));
}

void mask_and_flip(struct rule *r, const void *mask, const void *flip, size_t n)
{
	EXPRESSION(r, "bitwise", U32(NFTNL_EXPR_BITWISE_SREG, NFT_REG_1),
		U32(NFTNL_EXPR_BITWISE_DREG, NFT_REG_1), U32(NFTNL_EXPR_BITWISE_LEN, n),
		{NFTNL_EXPR_BITWISE_MASK, mask, n}, {NFTNL_EXPR_BITWISE_XOR, flip, n});
}

void if_compares(struct rule *r, uint32_t how, const void *value, size_t n)
{
	EXPRESSION(r, "cmp", U32(NFTNL_EXPR_CMP_SREG, NFT_REG_1), U32(NFTNL_EXPR_CMP_OP, how),
		{NFTNL_EXPR_CMP_DATA, value, n});
}

void if_equal(struct rule *r, const void *value, size_t n)
{
	if_compares(r, NFT_CMP_EQ, value, n);
}

void if_bits(struct rule *r, uint32_t bits)
{
	mask_and_flip(r, &bits, &(uint32_t){0}, sizeof(bits));
	if_equal(r, &bits, sizeof(bits));
}

void if_vip(struct rule *r, bool is)
{
	EXPRESSION(r, "lookup", U32(NFTNL_EXPR_LOOKUP_SREG, NFT_REG_1),
		{NFTNL_EXPR_LOOKUP_SET, SET, sizeof(SET)},
		U32(NFTNL_EXPR_LOOKUP_FLAGS, is ? 0 : NFT_LOOKUP_F_INV));
}

void if_backend(struct rule *r, bool asked)
{
	if (asked)
		load_asked_address(r);
	else
		load_address(r, false);
	r->into = NFT_REG32_00 + (uint32_t)ip_addr_len(r->writer->family) / NFT_REG32_SIZE;
	load_meta(r, NFT_META_L4PROTO);
	r->into++;
	if (asked)
		load_original(r, NFT_CT_PROTO_DST);
	else
		load_source_port(r);
	r->into = NFT_REG_1;
	EXPRESSION(r, "lookup", U32(NFTNL_EXPR_LOOKUP_SREG, NFT_REG_1),
		{NFTNL_EXPR_LOOKUP_SET, BACKENDS, sizeof(BACKENDS)});
}

void if_to_backend(struct rule *r)
{
	r->into = NFT_REG32_00 + (uint32_t)ip_addr_len(r->writer->family) / NFT_REG32_SIZE;
	load_meta(r, NFT_META_L4PROTO);
	r->into++;
	load_bytes(
		r, NFT_PAYLOAD_TRANSPORT_HEADER, offsetof(struct tcphdr, dest), sizeof(uint16_t));
	r->into = NFT_REG_1;
	EXPRESSION(r, "lookup", U32(NFTNL_EXPR_LOOKUP_SREG, NFT_REG_1),
		{NFTNL_EXPR_LOOKUP_SET, BACKENDS, sizeof(BACKENDS)});
}

void if_protocol(struct rule *r, uint8_t protocol)
{
	load_meta(r, NFT_META_L4PROTO);
	if_equal(r, &protocol, sizeof(protocol));
}

void if_icmp(struct rule *r)
{
	if_protocol(r, r->writer->family == AF_INET ? IPPROTO_ICMP : IPPROTO_ICMPV6);
}

void if_direction(struct rule *r, uint8_t direction)
{
	load_tracked(r, NFT_CT_DIRECTION);
	if_equal(r, &direction, sizeof(direction));
}

void if_reply(struct rule *r)
{
	if_direction(r, IP_CT_DIR_REPLY);
}

void if_connection_to_vip(struct rule *r)
{
	load_asked_address(r);
	if_vip(r, true);
}

/* The load ends the rule if there is no socket. The comparison is always true; the program nft needs one. */
void if_socket(struct rule *r)
{
	EXPRESSION(r, "socket", U32(NFTNL_EXPR_SOCKET_KEY, NFT_SOCKET_TRANSPARENT),
		U32(NFTNL_EXPR_SOCKET_DREG, NFT_REG_1));
	if_compares(r, NFT_CMP_LTE, &(uint8_t){1}, sizeof(uint8_t));
}

void change_mark(struct rule *r, uint32_t keep, uint32_t flip)
{
	load_meta(r, NFT_META_MARK);
	mask_and_flip(r, &keep, &flip, sizeof(keep));
	EXPRESSION(r, "meta", U32(NFTNL_EXPR_META_KEY, NFT_META_MARK),
		U32(NFTNL_EXPR_META_SREG, NFT_REG_1));
}

void set_mark(struct rule *r, uint32_t bits, bool on)
{
	change_mark(r, ~bits, on ? bits : 0);
}

void send_copy(struct rule *r)
{
	load_address(r, true);
	EXPRESSION(r, "dup", U32(NFTNL_EXPR_DUP_SREG_ADDR, NFT_REG_1));
}

struct rule rule_for_vips(struct nft_writer *w, const char *chain)
{
	struct rule r = rule_in(w, chain);

	load_address(&r, true);
	if_vip(&r, true);
	return r;
}

void then_accept(struct rule *r)
{
	EXPRESSION(r, "immediate", U32(NFTNL_EXPR_IMM_DREG, NFT_REG_VERDICT),
		U32(NFTNL_EXPR_IMM_VERDICT, NF_ACCEPT));
	put_rule(r);
}

void then_drop(struct rule *r)
{
	EXPRESSION(r, "immediate", U32(NFTNL_EXPR_IMM_DREG, NFT_REG_VERDICT),
		U32(NFTNL_EXPR_IMM_VERDICT, NF_DROP));
	put_rule(r);
}

void then_return(struct rule *r)
{
	EXPRESSION(r, "immediate", U32(NFTNL_EXPR_IMM_DREG, NFT_REG_VERDICT),
		U32(NFTNL_EXPR_IMM_VERDICT, (uint32_t)NFT_RETURN));
	put_rule(r);
}

void then_enter(struct rule *r, int how, const char *chain)
{
	EXPRESSION(r, "immediate", U32(NFTNL_EXPR_IMM_DREG, NFT_REG_VERDICT),
		U32(NFTNL_EXPR_IMM_VERDICT, (uint32_t)how),
		{NFTNL_EXPR_IMM_CHAIN, chain, strlen(chain) + 1});
	put_rule(r);
}

void then_reject(struct rule *r, uint32_t how, uint8_t code)
{
	EXPRESSION(r, "reject", U32(NFTNL_EXPR_REJECT_TYPE, how), U8(NFTNL_EXPR_REJECT_CODE, code));
	put_rule(r);
}

void then_translate(struct rule *r, uint32_t which)
{
	EXPRESSION(r, "nat", U32(NFTNL_EXPR_NAT_TYPE, which),
		U32(NFTNL_EXPR_NAT_FAMILY, r->writer->family),
		U32(NFTNL_EXPR_NAT_REG_ADDR_MIN, NFT_REG_1));
	put_rule(r);
}

struct rule rule_at(struct nft_writer *w, const char *chain, uint32_t hook, int32_t priority)
{
	put_chain(w, NFT_MSG_NEWCHAIN, chain, &(struct hook){"filter", hook, priority});
	return rule_in(w, chain);
}

void then_mark(struct rule *r, uint32_t mark)
{
	load_value(r, &mark, sizeof(mark));
	EXPRESSION(r, "meta", U32(NFTNL_EXPR_META_KEY, NFT_META_MARK),
		U32(NFTNL_EXPR_META_SREG, NFT_REG_1));
	put_rule(r);
}
