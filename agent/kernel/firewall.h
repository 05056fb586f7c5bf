/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Keeps vipd's iptables rules (ipvs/rules.h) in place: reads them with iptables-save, and if they are wrong, writes
 * them with one iptables-restore --noflush. The sets that the rules name must exist.
 */
#include <stdbool.h>
#include <systemd/sd-event.h>

#include "agent/base/util.h"
#include "agent/table/vip_table.h"
#include "ipvs/bridges.h"
#include "ipvs/netconf.h"

struct firewall;

struct firewall_options {
	bool ipv6;
	uint32_t mark;
	bool close_public; /* only with nftables */
	bool sysctls;      /* vipd may size the table of connection tracking */
	struct address_range names[2]; /* of IPv4 and IPv6 */
	const char *state_dir;
};

/* `n_checks` and `error` change only when a check ends. The rules are in place if there was one, without an error. */
struct firewall_stats {
	uint64_t n_checks, n_writes; /* per family */
	uint64_t n_repairs;          /* writes because others had changed them */
	const char *error;           /* why the last check failed, or NULL */
	unsigned int masqueraded;    /* the families (NETCONF_*) whose rules masquerade */
	unsigned int answered;       /* those with NFT_CHAIN_ANSWERS */
	unsigned int corrected;      /* those with NFT_CHAIN_CORRECT */
	unsigned int hidden_own;     /* those with NFT_CHAIN_HIDE_INPUT */
	unsigned int blocked;        /* those in which the host's firewall keeps containers from VIPs */
	unsigned int foreign_dnat;   /* those in which other programs' rules can translate destinations */
	bool notrack;                /* theirs can keep the host's IPv4 packets from being tracked */
	struct bridges internal;     /* those that Docker's rules in iptables isolate, or did */
};

struct firewall *firewall_new(sd_event *loop, const struct firewall_options *options,
	void (*checked)(void *userdata), void *userdata);
struct firewall *firewall_free(struct firewall *f); /* takes NULL; returns NULL */
/* The families (NETCONF_*) that the next checks masquerade. At first there are none. */
void firewall_set_masquerade(struct firewall *f, unsigned int families);
/* Whether the next checks write the rules for IPsec (rules.h). */
void firewall_set_reroute(struct firewall *f, bool on);
/* An interface has come or changed. If it may be an internal network's, that takes another check. */
void firewall_note_links(struct firewall *f);
/* Whether the next checks remove the rules instead. */
void firewall_set_removing(struct firewall *f, bool removing);
/* Whether the last check began with other wishes or interfaces, so that it takes another one. */
bool firewall_is_behind(const struct firewall *f);
/* Checks and repairs the rules, and then calls `checked`. Does nothing during another check. */
void firewall_check(struct firewall *f);
/* Removes all rules before it returns, after some 50 ms. 0 or a negative errno (logged). */
[[nodiscard]] int firewall_remove(void);
const struct firewall_stats *firewall_stats(const struct firewall *f);

static inline const char *family_name(uint8_t family)
{
	return family == AF_INET6 ? "IPv6" : "IPv4";
}
