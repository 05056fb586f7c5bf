/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The kernel notifies all listeners of each change in nftables, with the netlink port of the socket that made it. A
 * socket filter drops the notifications of vipd's own changes. But the kernel still builds them, with a page of memory
 * for each address. So vipd stops listening during a large transaction. The ruleset's generation number then tells
 * whether another program has made a change meanwhile.
 */
#include "nft.h"

#include "netconf.h"
#include "rules.h"

#include <errno.h>
#include <libmnl/libmnl.h>
#include <libnftnl/chain.h>
#include <libnftnl/expr.h>
#include <libnftnl/rule.h>
#include <linux/filter.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/xt_CT.h>
#include <stdlib.h>
#include <unistd.h>

/* The most netlink messages in one nftables transaction. */
#define MESSAGES_MAX 4096
/*
 * The most chains of one address family whose rules nft_survey() inspects. A typical host has only a few that matter.
 */
#define CHAINS_MAX 64
/* The most recv() calls in one nft_take_news(), so that a flood of notifications does not block the caller. */
#define RECEIVES_MAX 256
/* Change notifications are turned off during a transaction of at least this many bytes, or about 250 addresses. */
#define LARGE 4096
/* The value of NF_IP_PRI_CONNTRACK. Only a chain that runs before connection tracking can exempt a packet from it. */
#define PRIORITY_CONNTRACK (-200)
/* If Docker uses nftables, it has this table, and in it a chain for what leaves each bridge, whose name begins so. */
#define DOCKER_TABLE "docker-bridges"
#define DOCKER_OUT "filter-forward-out__"

struct nft {
	int news;
	/* `batch` is for transactions, and `questions` for queries. They share one socket. */
	struct batch batch, questions;
	/*
	 * The address families (NETCONF_* bits) in which the table NFT_TABLE_HELD exists, a copy of the NAT chains that
	 * other programs cannot flush.
	 */
	unsigned int held;
	unsigned int held_backends; /* Those in which that table has the set `backends`. */
	unsigned int held_names;    /* Those in which NFT_TABLE_HELD_NAMES exists. */
	/* A notification of another program's change may have been lost. */
	bool missed;
	char buffer[NFT_MESSAGE_SIZE] __attribute__((aligned(NLMSG_ALIGNTO)));
};

/* --- writing --------------------------------------------------------------- */

static struct nft_writer begin(struct nft *n, uint8_t family, const char *table)
{
	return (struct nft_writer){&n->batch, n->buffer, family, table,
		batch_add(&n->batch, nftnl_batch_begin(n->buffer, 0), 0)};
}

static int on_generation(void *userdata, const struct nlmsghdr *message)
{
	const struct nlattr *a;

	mnl_attr_for_each(a, message, sizeof(struct nfgenmsg))
	{
		if (mnl_attr_get_type(a) == NFTA_GEN_ID && mnl_attr_validate(a, MNL_TYPE_U32) == 0)
			*(uint32_t *)userdata = ntohl(mnl_attr_get_u32(a));
	}
	return 0;
}

/* Reads the generation number of the nftables ruleset, which grows by one with each transaction. */
static int read_generation(struct nft *n, uint32_t *ret)
{
	return batch_request(&n->questions,
		nftnl_nlmsg_build_hdr(n->buffer, NFT_MSG_GETGEN, NFPROTO_UNSPEC, NLM_F_ACK, 0),
		on_generation, ret);
}

static int set_listening(struct nft *n, bool on)
{
	int option = on ? NETLINK_ADD_MEMBERSHIP : NETLINK_DROP_MEMBERSHIP;
	int group = NFNLGRP_NFTABLES;

	if (setsockopt(n->news, SOL_NETLINK, option, &group, sizeof(group)) < 0)
		return -errno;
	return 0;
}

static int transact_unsubscribed(struct nft *n)
{
	uint32_t before = 0, after = 0;
	int r;

	(void)read_generation(n, &before);
	(void)set_listening(n, false);
	r = batch_transact(&n->batch);
	n->missed |= set_listening(n, true) < 0 || read_generation(n, &after) < 0 ||
		     after != before + (r == 0);
	return r;
}

static int commit(struct nft *n, struct nft_writer *w)
{
	if (!w->error && batch_full(w->batch))
		w->error = -E2BIG;
	if (!w->error)
		w->error = batch_add(w->batch, nftnl_batch_end(w->buffer, 0), 0);
	if (!w->error)
		return w->batch->used < LARGE ? batch_transact(w->batch) : transact_unsubscribed(n);
	batch_clear(w->batch);
	return w->error;
}

/*
 * Replaces a table with these rules and set elements, in one transaction. If `rules` is NULL, only removes the table.
 */
static int replace(struct nft *n, uint8_t family, const char *table, const struct nft_rules *rules,
	const struct nft_elements *e, const struct look_ups *look_ups)
{
	struct nft_writer w = begin(n, family, table);

	nft_put_removal(&w);
	if (rules) {
		nft_put_table(&w, rules);
		nft_put_addresses(&w, true, e->vips, e->n_vips);
	}
	if (look_ups) {
		look_ups_put(&w, look_ups);
		look_ups_put_input(&w, look_ups);
	}
	if (rules &&
		(strcmp(table, NFT_TABLE) == 0 ? nft_rules_have_backends(rules) : rules->reroute))
		nft_put_backends(&w, false, e->backends, e->n_backends);
	return commit(n, &w);
}

static int release(struct nft *n, uint8_t family)
{
	bool is_held = n->held & netconf_bit(family);

	n->held &= ~netconf_bit(family);
	return is_held ? replace(n, family, NFT_TABLE_HELD, NULL, NULL, NULL) : 0;
}

static int write_held_names(struct nft *n, uint8_t family, const struct look_ups *look_ups)
{
	struct nft_writer w = begin(n, family, NFT_TABLE_HELD_NAMES);

	look_ups_put_held(&w, look_ups);
	return commit(n, &w);
}

void nft_hold_look_ups(struct nft *n, uint8_t family, const struct look_ups *look_ups)
{
	const bool was_held = n->held_names & netconf_bit(family);

	n->held_names &= ~netconf_bit(family);
	if (look_ups->n_zones && write_held_names(n, family, look_ups) == 0)
		n->held_names |= netconf_bit(family);
	else if (was_held)
		(void)write_held_names(n, family, &(struct look_ups){0});
}

/* Only one table may disguise answers, since a second swap would undo the first. */
static struct look_ups for_main_table(const struct nft *n, uint8_t family, const struct look_ups *l)
{
	struct look_ups rest = *l;

	rest.disguises &= !(n->held_names & netconf_bit(family));
	return rest;
}

/*
 * A failure to write NFT_TABLE_HELD is no error. That table is only a copy of the NAT chains that other programs cannot
 * flush, and kernels before 5.12 refuse it.
 */
int nft_write(struct nft *n, const struct nft_rules *rules, const struct nft_elements *elements,
	const struct look_ups *look_ups)
{
	const struct look_ups rest = for_main_table(n, rules->family, look_ups);
	int r = replace(n, rules->family, NFT_TABLE, rules, elements, &rest);

	if (r < 0)
		return r;
	n->held_backends &= ~netconf_bit(rules->family);
	if ((!nft_rules_have_nat(rules) && !rules->reroute) ||
		replace(n, rules->family, NFT_TABLE_HELD, rules, elements, NULL) < 0)
		return release(n, rules->family);
	n->held |= netconf_bit(rules->family);
	n->held_backends |= rules->reroute ? netconf_bit(rules->family) : 0;
	return 0;
}

int nft_write_look_ups(struct nft *n, uint8_t family, const struct look_ups *look_ups)
{
	const struct look_ups rest = for_main_table(n, family, look_ups);
	struct nft_writer w = begin(n, family, NFT_TABLE);

	look_ups_put_anew(&w, &rest);
	return commit(n, &w);
}

int nft_change(struct nft *n, uint8_t family, bool add, const struct ip_addr *vips, size_t n_vips)
{
	struct nft_writer w = begin(n, family, NFT_TABLE);

	nft_put_addresses(&w, add, vips, n_vips);
	w.table = NFT_TABLE_HELD;
	if (n->held & netconf_bit(family))
		nft_put_addresses(&w, add, vips, n_vips);
	return commit(n, &w);
}

/* The held table has a transaction of its own, so that it gets new backends even while the other one is flushed. */
int nft_add_backends(
	struct nft *n, uint8_t family, bool replace, const struct service_key *list, size_t n_list)
{
	struct nft_writer w;
	int r = 0;

	if (n->held & n->held_backends & netconf_bit(family)) {
		w = begin(n, family, NFT_TABLE_HELD);
		nft_put_backends(&w, replace, list, n_list);
		r = commit(n, &w);
	}
	w = begin(n, family, NFT_TABLE);
	nft_put_backends(&w, replace, list, n_list);
	return commit(n, &w) ?: r;
}

int nft_write_ports(struct nft *n, uint8_t family, const struct nft_ports *ports)
{
	struct nft_writer w = begin(n, family, NFT_TABLE_PORTS);

	nft_put_ports(&w, ports);
	return commit(n, &w);
}

int nft_read_ports(struct nft *n, uint8_t family, struct nft_ports *ports)
{
	return batch_request(
		&n->questions, nft_put_ports_request(n->buffer, family), nft_take_ports, ports);
}

static bool has_family(const struct nft_elements *e, uint8_t family)
{
	for (size_t i = 0; i < e->n_backends; i++)
		if (e->backends[i].address.family == family)
			return true;
	return false;
}

int nft_write_stopped(struct nft *n, const struct nft_stopped *stopped)
{
	static const uint8_t families[] = {NFPROTO_BRIDGE, NFPROTO_IPV4, NFPROTO_IPV6};
	struct nft_writer w = begin(n, NFPROTO_UNSPEC, NFT_TABLE_STOPPED);

	for (size_t i = 0; i < sizeof(families); i++) {
		w.family = families[i];
		nft_put_removal(&w);
		if (stopped &&
			(w.family == NFPROTO_BRIDGE || has_family(&stopped->known, w.family)))
			nft_put_stopped(&w, stopped);
	}
	return commit(n, &w);
}

int nft_remove(struct nft *n, uint8_t family)
{
	int r = release(n, family);

	nft_hold_look_ups(n, family, &(struct look_ups){0});
	r = r < 0 ? r : replace(n, family, NFT_TABLE_PORTS, NULL, NULL, NULL);
	return r < 0 ? r : replace(n, family, NFT_TABLE, NULL, NULL, NULL);
}

/* --- counters -------------------------------------------------------------- */

static int on_counter(struct nftnl_expr *e, void *packets)
{
	if (strcmp(nftnl_expr_get_str(e, NFTNL_EXPR_NAME), "counter") == 0)
		*(int64_t *)packets = (int64_t)nftnl_expr_get_u64(e, NFTNL_EXPR_CTR_PACKETS);
	return 0;
}

static int on_counting_rule(void *packets, const struct nlmsghdr *message)
{
	struct nftnl_rule *rule = nftnl_rule_alloc();

	if (!rule)
		return -ENOMEM;
	if (nftnl_rule_nlmsg_parse(message, rule) == 0)
		nftnl_expr_foreach(rule, on_counter, packets);
	nftnl_rule_free(rule);
	return 0;
}

/* Builds a request to dump the rules of `chain`, or those of the whole table if `chain` is NULL. */
static struct nlmsghdr *put_rules_request(
	struct nft *n, uint16_t family, const char *table, const char *chain)
{
	struct nlmsghdr *h =
		nftnl_nlmsg_build_hdr(n->buffer, NFT_MSG_GETRULE, family, NLM_F_DUMP, 0);

	mnl_attr_put_strz(h, NFTA_RULE_TABLE, table);
	if (chain)
		mnl_attr_put_strz(h, NFTA_RULE_CHAIN, chain);
	return h;
}

/* Returns the packet count of the counter in a chain of vipd's table, or -1 if it cannot be read. */
static int64_t read_counter(struct nft *n, uint8_t family, const char *chain)
{
	struct nlmsghdr *h = put_rules_request(n, family, NFT_TABLE, chain);
	int64_t packets = -1;

	return batch_request(&n->questions, h, on_counting_rule, &packets) < 0 ? -1 : packets;
}

/*
 * The two counters lie before and after the host's firewall. `arrived` is read first, so that a packet that passes
 * between the two readings does not look dropped.
 */
uint64_t nft_count_blocked(struct nft *n, uint8_t family)
{
	int64_t arrived = read_counter(n, family, NFT_CHAIN_ARRIVED);
	int64_t admitted = read_counter(n, family, NFT_CHAIN_ADMITTED);

	return admitted >= 0 && arrived > admitted ? (uint64_t)(arrived - admitted) : 0;
}

/* --- other tables ---------------------------------------------------------- */

/* For a moment, the load of a saved ruleset makes twins of the held tables, whose names lack the space. */
static bool is_own_table(const char *name)
{
	return strcmp(name, NFT_TABLE) == 0 || strcmp(name, NFT_TABLE_PORTS) == 0 ||
	       strcmp(name, NFT_TABLE_STOPPED) == 0 ||
	       strncmp(name, NFT_TABLE_HELD, strlen(NFT_TABLE_HELD) - 1) == 0;
}

struct survey {
	uint8_t family;
	struct nft_survey found;
	size_t n_chains;
	/* The chains to inspect: vipd's old iptables chains, Docker's for internal networks, and other programs' chains
	 * that can do DNAT or NOTRACK. */
	struct nftnl_chain *chains[CHAINS_MAX];
	bool has_docker_table;
};

static const char *table_of(const struct nftnl_chain *c)
{
	return nftnl_chain_get_str(c, NFTNL_CHAIN_TABLE);
}

static const char *name_of(const struct nftnl_chain *c)
{
	return nftnl_chain_get_str(c, NFTNL_CHAIN_NAME);
}

static bool can_dnat(const struct nftnl_chain *c)
{
	const char *type = nftnl_chain_get_str(c, NFTNL_CHAIN_TYPE);
	uint32_t hook = nftnl_chain_get_u32(c, NFTNL_CHAIN_HOOKNUM);

	return type && strcmp(type, "nat") == 0 &&
	       (hook == NF_INET_PRE_ROUTING || hook == NF_INET_LOCAL_OUT);
}

static bool can_untrack(const struct nftnl_chain *c)
{
	return nftnl_chain_is_set(c, NFTNL_CHAIN_HOOKNUM) &&
	       nftnl_chain_get_u32(c, NFTNL_CHAIN_HOOKNUM) == NF_INET_LOCAL_OUT &&
	       nftnl_chain_get_s32(c, NFTNL_CHAIN_PRIO) <= PRIORITY_CONNTRACK;
}

static bool is_docker_chain(const struct nftnl_chain *c)
{
	return strcmp(table_of(c), "filter") == 0 && bridges_is_docker_chain(name_of(c));
}

static bool needs_inspection(struct survey *s, const struct nftnl_chain *c)
{
	uint32_t family = nftnl_chain_get_u32(c, NFTNL_CHAIN_FAMILY);

	if (!table_of(c) || !name_of(c) || (family != s->family && family != NFPROTO_INET))
		return false;
	if (is_own_table(table_of(c))) {
		s->found.protects |= strcmp(name_of(c), NFT_CHAIN_PROTECT) == 0;
		s->found.corrects |= strcmp(name_of(c), NFT_CHAIN_CORRECT) == 0;
		s->found.hides_own |= strcmp(name_of(c), NFT_CHAIN_HIDE_INPUT) == 0;
		s->found.stopped |= strcmp(table_of(c), NFT_TABLE) == 0 &&
				    strcmp(name_of(c), NFT_CHAIN_STOPPED) == 0;
		s->found.answers |= strcmp(name_of(c), NFT_CHAIN_ANSWERS) == 0;
		return false;
	}
	if (family == s->family && strcmp(table_of(c), DOCKER_TABLE) == 0)
		s->has_docker_table = true;
	return can_dnat(c) || can_untrack(c) || (family == s->family && is_docker_chain(c)) ||
	       (family == s->family && rules_parent_of(table_of(c), name_of(c)));
}

static int on_chain(void *userdata, const struct nlmsghdr *message)
{
	struct survey *s = userdata;
	struct nftnl_chain *c = nftnl_chain_alloc();

	if (!c)
		return -ENOMEM;
	if (nftnl_chain_nlmsg_parse(message, c) == 0 && needs_inspection(s, c) &&
		s->n_chains < CHAINS_MAX)
		s->chains[s->n_chains++] = c;
	else
		nftnl_chain_free(c);
	return 0;
}

/* What list_rules() has found among the rules of a chain or a table. */
struct listing {
	const char *table;
	bool any_foreign, any_untracks;
	size_t n_jumps;
	/* The handles of the rules that jump to one of vipd's old iptables chains, as many as fit. */
	uint64_t jumps[MESSAGES_MAX / 2];
};

/*
 * Returns whether an expression turns connection tracking off: `notrack` of nftables, or the iptables targets NOTRACK
 * and CT --notrack. The flags are the first field in the data of the target CT.
 */
static bool is_notrack(const struct nftnl_expr *e, const char *name)
{
	const char *target =
		strcmp(name, "target") == 0 ? nftnl_expr_get_str(e, NFTNL_EXPR_TG_NAME) : NULL;
	uint32_t size = 0;
	const uint16_t *flags;

	if (!target)
		return strcmp(name, "notrack") == 0;
	flags = strcmp(target, "CT") == 0 ? nftnl_expr_get(e, NFTNL_EXPR_TG_INFO, &size) : NULL;
	return strcmp(target, "NOTRACK") == 0 ||
	       (flags && size >= sizeof(*flags) && (*flags & XT_CT_NOTRACK));
}

struct rule_kind {
	const char *table;
	bool is_old_jump, untracks;
};

static int on_expression(struct nftnl_expr *e, void *userdata)
{
	const char *name = nftnl_expr_get_str(e, NFTNL_EXPR_NAME);
	struct rule_kind *kind = userdata;

	if (strcmp(name, "immediate") == 0)
		kind->is_old_jump |= rules_parent_of(kind->table,
					     nftnl_expr_get_str(e, NFTNL_EXPR_IMM_CHAIN)) != NULL;
	kind->untracks |= is_notrack(e, name);
	return 0;
}

static int on_rule(void *userdata, const struct nlmsghdr *message)
{
	struct listing *l = userdata;
	struct nftnl_rule *rule = nftnl_rule_alloc();
	struct rule_kind kind = {l->table};

	if (!rule)
		return -ENOMEM;
	/* libnftnl cannot parse a rule with an unknown expression. vipd makes no such rule, so it counts as foreign. */
	if (nftnl_rule_nlmsg_parse(message, rule) == 0)
		nftnl_expr_foreach(rule, on_expression, &kind);
	l->any_foreign |= !kind.is_old_jump;
	l->any_untracks |= kind.untracks;
	if (kind.is_old_jump && l->n_jumps < sizeof(l->jumps) / sizeof(*l->jumps))
		l->jumps[l->n_jumps++] = nftnl_rule_get_u64(rule, NFTNL_RULE_HANDLE);
	nftnl_rule_free(rule);
	return 0;
}

/* Summarises in `l` the rules of `chain` in the table to which `c` belongs. A NULL `chain` means the whole table. */
static int list_rules(
	struct nft *n, const struct nftnl_chain *c, const char *chain, struct listing *l)
{
	struct nlmsghdr *h = put_rules_request(
		n, (uint16_t)nftnl_chain_get_u32(c, NFTNL_CHAIN_FAMILY), table_of(c), chain);

	l->any_foreign = l->any_untracks = false;
	l->n_jumps = 0;
	l->table = table_of(c);
	return batch_request(&n->questions, h, on_rule, l);
}

/*
 * Removes a chain that a vipd has made through iptables, and the jumps to it. If another program's rule refers to the
 * chain, the chain is only emptied.
 */
static int sweep_chain(
	struct nft *n, uint8_t family, const struct nftnl_chain *c, struct listing *l)
{
	const char *parent = rules_parent_of(table_of(c), name_of(c));
	struct nft_writer w;
	int r = list_rules(n, c, parent, l);

	if (r < 0)
		return r;
	w = begin(n, family, table_of(c));
	nft_put_rule_removal(&w, name_of(c), 0);
	for (size_t i = 0; i < l->n_jumps; i++)
		nft_put_rule_removal(&w, parent, l->jumps[i]);
	r = commit(n, &w);
	if (r == 0) {
		w = begin(n, family, table_of(c));
		nft_put_chain_removal(&w, name_of(c));
		r = commit(n, &w);
	}
	return r == -EBUSY || r == -ENOENT ? 0 : r;
}

/* What the expressions of a rule have shown so far. */
struct isolation {
	/* The last expression has loaded an interface's name, and a comparison of this kind means "from this bridge". */
	bool has_name;
	uint32_t comparison;
	const char *bridge;
	uint32_t length;
	bool drops;
};

/* A rule for an internal network drops what comes by its bridge, or in Docker's own table, what leaves by another. */
static int on_isolating_expression(struct nftnl_expr *e, void *userdata)
{
	const char *name = nftnl_expr_get_str(e, NFTNL_EXPR_NAME);
	struct isolation *i = userdata;

	if (i->has_name && strcmp(name, "cmp") == 0 &&
		nftnl_expr_get_u32(e, NFTNL_EXPR_CMP_OP) == i->comparison)
		i->bridge = nftnl_expr_get(e, NFTNL_EXPR_CMP_DATA, &i->length);
	i->has_name = false;
	if (strcmp(name, "meta") == 0) {
		uint32_t key = nftnl_expr_get_u32(e, NFTNL_EXPR_META_KEY);

		i->has_name = key == NFT_META_IIFNAME || key == NFT_META_OIFNAME;
		i->comparison = key == NFT_META_IIFNAME ? NFT_CMP_EQ : NFT_CMP_NEQ;
	}
	i->drops |= strcmp(name, "immediate") == 0 &&
		    nftnl_expr_is_set(e, NFTNL_EXPR_IMM_VERDICT) &&
		    nftnl_expr_get_u32(e, NFTNL_EXPR_IMM_VERDICT) == NF_DROP;
	return 0;
}

struct bridge_search {
	const char *chains; /* Only the chains whose names begin so count. */
	struct bridges *found;
};

static int on_isolating_rule(void *userdata, const struct nlmsghdr *message)
{
	const struct bridge_search *search = userdata;
	struct nftnl_rule *rule = nftnl_rule_alloc();
	struct isolation found = {0};
	const char *chain;

	if (!rule)
		return -ENOMEM;
	chain = nftnl_rule_nlmsg_parse(message, rule) == 0
			? nftnl_rule_get_str(rule, NFTNL_RULE_CHAIN)
			: NULL;
	if (chain && strncmp(chain, search->chains, strlen(search->chains)) == 0)
		nftnl_expr_foreach(rule, on_isolating_expression, &found);
	if (found.bridge && found.drops)
		bridges_add(search->found, found.bridge, found.length);
	nftnl_rule_free(rule);
	return 0;
}

/* Adds the bridges that the rules of `chain` isolate. A NULL `chain` means those of DOCKER_OUT. */
static int find_internal(
	struct nft *n, uint8_t family, const char *table, const char *chain, struct bridges *found)
{
	return batch_request(&n->questions, put_rules_request(n, family, table, chain),
		on_isolating_rule, &(struct bridge_search){chain ?: DOCKER_OUT, found});
}

int nft_read_internal(struct nft *n, struct bridges *found)
{
	return find_internal(n, AF_INET, NFT_TABLE, NFT_CHAIN_INTERNAL, found);
}

static int walk_chains(struct nft *n, uint8_t family, bool sweep, struct nft_survey *ret)
{
	struct survey s = {.family = family};
	struct listing *l = calloc(1, sizeof(*l));
	struct nlmsghdr *h =
		nftnl_nlmsg_build_hdr(n->buffer, NFT_MSG_GETCHAIN, NFPROTO_UNSPEC, NLM_F_DUMP, 0);
	int r = l ? batch_request(&n->questions, h, on_chain, &s) : -ENOMEM;

	for (size_t i = 0; i < s.n_chains; i++) {
		const struct nftnl_chain *c = s.chains[i];

		if (r == 0 && is_docker_chain(c)) {
			r = find_internal(n, family, table_of(c), name_of(c), &s.found.internal);
		} else if (r == 0 && can_untrack(c)) {
			r = list_rules(n, c, NULL, l);
			s.found.notrack |= l->any_untracks;
		} else if (r == 0 && !can_dnat(c)) {
			s.found.old_rules = true;
			r = sweep ? sweep_chain(n, family, c, l) : 0;
		} else if (r == 0 && !s.found.foreign_dnat) {
			r = list_rules(n, c, name_of(c), l);
			s.found.foreign_dnat = l->any_foreign;
		}
		nftnl_chain_free(s.chains[i]);
	}
	free(l);
	if (r == 0 && s.has_docker_table)
		r = find_internal(n, family, DOCKER_TABLE, NULL, &s.found.internal);
	if (r == 0)
		*ret = s.found;
	return r;
}

int nft_survey(struct nft *n, uint8_t family, struct nft_survey *ret)
{
	return walk_chains(n, family, false, ret);
}

int nft_sweep(struct nft *n, uint8_t family)
{
	return walk_chains(n, family, true, &(struct nft_survey){0});
}

/* --- change notifications -------------------------------------------------- */

int nft_news_fd(const struct nft *n)
{
	return n->news;
}

/* Returns the message's string attribute of this type, or "" if it has none. */
static const char *text_in(const struct nlmsghdr *h, uint16_t type)
{
	const struct nlattr *a;

	mnl_attr_for_each(a, h, sizeof(struct nfgenmsg))
	{
		if (mnl_attr_get_type(a) == type && mnl_attr_validate(a, MNL_TYPE_NUL_STRING) == 0)
			return mnl_attr_get_str(a);
	}
	return "";
}

/*
 * Notes one change notification in `news`. NFTA_TABLE_NAME works for tables, chains, rules, sets and set elements
 * alike, because all have the table's name as attribute number 1.
 */
static void take_report(const struct nlmsghdr *h, struct nft_news *news)
{
	const struct nfgenmsg *g = mnl_nlmsg_get_payload(h);
	uint16_t type = NFNL_MSG_TYPE(h->nlmsg_type);
	bool is_ip;

	if (mnl_nlmsg_get_payload_len(h) < sizeof(*g) || type == NFT_MSG_NEWGEN)
		return;
	is_ip = g->nfgen_family == NFPROTO_IPV4 || g->nfgen_family == NFPROTO_IPV6;
	if (is_ip && is_own_table(text_in(h, NFTA_TABLE_NAME)))
		news->touched |= netconf_bit(g->nfgen_family);
	else if (type == NFT_MSG_NEWRULE || type == NFT_MSG_DELRULE)
		news->rules = true;
}

void nft_take_news(struct nft *n, struct nft_news *news)
{
	for (int i = 0; i < RECEIVES_MAX; i++) {
		int left = (int)recv(nft_news_fd(n), n->buffer, sizeof(n->buffer), MSG_DONTWAIT);

		if (left < 0 && errno != ENOBUFS)
			break;
		n->missed |= left < 0;
		for (const struct nlmsghdr *h = (const struct nlmsghdr *)n->buffer;
			left > 0 && mnl_nlmsg_ok(h, left); h = mnl_nlmsg_next(h, &left))
			take_report(h, news);
	}
	if (n->missed) {
		news->unknown = NETCONF_IPV4 | NETCONF_IPV6;
		news->rules = true;
	}
	n->missed = false;
}

/* --- opening and closing --------------------------------------------------- */

static uint32_t port_id(int fd)
{
	struct sockaddr_nl own = {0};

	(void)getsockname(fd, (struct sockaddr *)&own, &(socklen_t){sizeof(own)});
	return own.nl_pid;
}

/*
 * Subscribes to changes of nftables, with a BPF filter that drops those made through vipd's own socket. The port id
 * needs htonl(), because BPF loads words in network byte order.
 */
static int listen_to_others(struct nft *n)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct nlmsghdr, nlmsg_pid)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, htonl(port_id(n->batch.fd)), 0, 1),
		BPF_STMT(BPF_RET | BPF_K, 0),
		BPF_STMT(BPF_RET | BPF_K, UINT32_MAX),
	};
	const struct sock_fprog program = {sizeof(code) / sizeof(*code), code};
	const int size = BATCH_SOCKET_BUFFER;
	int r;

	n->news = batch_socket(NETLINK_NETFILTER, 0, 1U << (NFNLGRP_NFTABLES - 1));
	if (n->news < 0)
		return n->news;
	(void)setsockopt(n->news, SOL_SOCKET, SO_RCVBUFFORCE, &size, sizeof(size));
	r = setsockopt(n->news, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof(program));
	return r < 0 ? -errno : 0;
}

int nft_open(struct nft **ret)
{
	struct nft *n = calloc(1, sizeof(*n));
	int r;

	if (!n)
		return -ENOMEM;
	n->news = -1;
	r = nft_kernel_is_before("4.18") ? -EPROTONOSUPPORT
					 : batch_open(&n->batch, NETLINK_NETFILTER, MESSAGES_MAX);
	if (r == 0)
		r = batch_init(&n->questions, n->batch.fd, 4);
	if (r == 0)
		r = read_generation(n, &(uint32_t){0});
	if (r == -EINVAL) /* A kernel without nf_tables answers with EINVAL. */
		r = -EPROTONOSUPPORT;
	if (r == 0)
		r = listen_to_others(n);
	if (r < 0) {
		nft_free(n);
		return r;
	}
	*ret = n;
	return 0;
}

struct nft *nft_free(struct nft *n)
{
	if (!n)
		return NULL;
	batch_done(&n->batch);
	batch_done(&n->questions);
	if (n->news >= 0)
		close(n->news);
	free(n);
	return NULL;
}
