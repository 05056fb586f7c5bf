/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The socket to nftables: writes vipd's tables (nft_rules.h), and hears what other programs change. Each write is one
 * transaction for each table, so there is no moment without rules. No rule is read back: whoever has heard that a
 * table was touched writes it again.
 */
#include "look_ups.h"
#include "nft_rules.h"

struct nft;

/* Connects in the calling thread's network namespace. Returns 0 or a negative errno. -EPROTONOSUPPORT means that the
 * kernel has no nf_tables, or is older than Linux 4.18, where its NAT does not work beside that of iptables. */
int nft_open(struct nft **ret);
/* Closes the socket. The kernel then removes the held tables, which belong to that socket. Takes NULL; returns NULL. */
struct nft *nft_free(struct nft *n);

/* Replaces NFT_TABLE_HELD_NAMES, or removes it if there are no zones. Write the main table next, with the same
 * `look_ups`. A failure is no error, since kernels before 5.12 refuse such a table. */
void nft_hold_look_ups(struct nft *n, uint8_t family, const struct look_ups *look_ups);

/* The next six functions return 0 or a negative errno. Each works on one family, and skips addresses of the other. */

/* Replaces the tables of one family. */
[[nodiscard]] int nft_write(struct nft *n, const struct nft_rules *rules,
	const struct nft_elements *elements, const struct look_ups *look_ups);
/* Replaces only the chains of look_ups.h. It makes the table if that is missing, unless there are no zones. */
[[nodiscard]] int nft_write_look_ups(
	struct nft *n, uint8_t family, const struct look_ups *look_ups);
/* Adds addresses to the tables that nft_write() has made, or deletes some that they have. */
[[nodiscard]] int nft_change(
	struct nft *n, uint8_t family, bool add, const struct ip_addr *vips, size_t n_vips);
/* Adds backends to the set `backends`, which vipd's table must have. With `replace`, it empties the set first. */
[[nodiscard]] int nft_add_backends(
	struct nft *n, uint8_t family, bool replace, const struct service_key *list, size_t n_list);
/* Writes NFT_TABLE_PORTS, which nft_write() leaves alone. */
[[nodiscard]] int nft_write_ports(struct nft *n, uint8_t family, const struct nft_ports *ports);
/* Adds the ports in that table to `ports->list`, which is from malloc(). Returns 0 or a negative errno. */
int nft_read_ports(struct nft *n, uint8_t family, struct nft_ports *ports);
[[nodiscard]] int nft_remove(struct nft *n, uint8_t family);

/* Replaces the tables NFT_TABLE_STOPPED, or removes them if `stopped` is NULL. Returns 0 or a negative errno. */
[[nodiscard]] int nft_write_stopped(struct nft *n, const struct nft_stopped *stopped);

/* Returns how many first packets from containers to VIPs the host's firewall has dropped since nft_write(); it may count too few. */
uint64_t nft_count_blocked(struct nft *n, uint8_t family);

/* What the kernel holds for one family. */
struct nft_survey {
	bool protects;     /* vipd's table has the chain NFT_CHAIN_PROTECT. */
	bool answers;      /* vipd's table has the chain NFT_CHAIN_ANSWERS. */
	bool corrects;     /* vipd's table has the chain NFT_CHAIN_CORRECT. */
	bool hides_own;    /* vipd's table has the chain NFT_CHAIN_HIDE_INPUT. */
	bool stopped;      /* vipd's table has the chain NFT_CHAIN_STOPPED. */
	bool foreign_dnat; /* Another table has rules in a chain that can translate destinations. */
	bool notrack;      /* Another table can keep the host's own packets from being tracked. */
	bool old_rules;    /* nftables has rules that a vipd has made through iptables (rules.h). */
	struct bridges internal; /* Docker's rules isolate these. */
};
int nft_survey(struct nft *n, uint8_t family, struct nft_survey *ret);
/* Adds the bridges that vipd's own chain NFT_CHAIN_INTERNAL names. Returns 0 or a negative errno. */
int nft_read_internal(struct nft *n, struct bridges *found);
/* Removes the rules that a vipd has made through iptables. That works even if iptables cannot print their table. */
[[nodiscard]] int nft_sweep(struct nft *n, uint8_t family);

/* What other programs have changed in nftables. `touched` and `unknown` have a bit for each family, as from
 * netconf_bit(). */
struct nft_news {
	unsigned int touched; /* The families in which a table of vipd's was changed. */
	/* The families in which anything may have changed, because the kernel's reports were lost. */
	unsigned int unknown;
	bool rules; /* Rules of other tables were added or deleted. */
};
/* Returns a descriptor that is readable while nft_take_news() has something to read. */
int nft_news_fd(const struct nft *n);
/* Adds to `news` the changes that the kernel has reported since the last call. Call it after a write, too. */
void nft_take_news(struct nft *n, struct nft_news *news);
