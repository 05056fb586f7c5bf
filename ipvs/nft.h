/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The socket to nftables: writes vipd's tables (nft_rules.h), and hears what other programs change. Each write is one
 * transaction for each table, so there is no moment without rules. No rule is read back: whoever has heard that a
 * table was touched writes it again.
 */
#include "nft_rules.h"

struct nft;

/* Connects in the calling thread's network namespace. 0; -EPROTONOSUPPORT if the kernel has no nf_tables, or one
 * before Linux 4.18, whose NAT does not work beside that of iptables; -EPERM; ... */
int nft_open(struct nft **ret);
/* The kernel then removes NFT_TABLE_HELD. Takes NULL; returns NULL. */
struct nft *nft_free(struct nft *n);

/* These return 0 or a negative errno. They skip addresses of the other family. */

/* Replaces the tables of one family. */
int nft_write(struct nft *n, const struct nft_rules *rules, const struct nft_elements *elements);
/* Adds addresses to the tables that nft_write() has made, or deletes some that they have. */
int nft_change(struct nft *n, uint8_t family, bool add, const struct ip_addr *vips, size_t n_vips);
/* Adds backends to a table that has their set, or replaces all. */
int nft_add_backends(
	struct nft *n, uint8_t family, bool replace, const struct service_key *list, size_t n_list);
/* Writes NFT_TABLE_PORTS, which nft_write() leaves alone. */
int nft_write_ports(struct nft *n, uint8_t family, const struct nft_ports *ports);
int nft_remove(struct nft *n, uint8_t family);

/* How many first packets from containers to VIPs the host's firewall has dropped since nft_write(); it may count too few. */
uint64_t nft_count_blocked(struct nft *n, uint8_t family);

/* What the kernel holds for one family. */
struct nft_survey {
	bool protects;     /* vipd's table has the chain NFT_CHAIN_PROTECT */
	bool answers;      /* and NFT_CHAIN_ANSWERS */
	bool corrects;     /* and NFT_CHAIN_CORRECT */
	bool hides_own;    /* and NFT_CHAIN_HIDE_INPUT */
	bool foreign_dnat; /* another table has rules in a chain that can translate destinations */
	bool notrack;      /* another table can keep the host's own packets from being tracked */
	bool old_rules;    /* iptables has put the rules of rules.h into nftables */
};
int nft_survey(struct nft *n, uint8_t family, struct nft_survey *ret);
/* Removes those old rules. That works where iptables cannot print the table, too. */
int nft_sweep(struct nft *n, uint8_t family);

/* What other programs have changed. The first two have a bit for each family, as netconf_bit() gives them. */
struct nft_news {
	unsigned int touched; /* vipd's table */
	unsigned int unknown; /* anything: reports were lost */
	bool rules;           /* rules of other tables */
};
/* Readable while there is news. */
int nft_news_fd(const struct nft *n);
/* Adds what has been reported since the last call. Call it after a write, too. */
void nft_take_news(struct nft *n, struct nft_news *news);
