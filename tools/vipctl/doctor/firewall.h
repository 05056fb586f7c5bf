/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module tells `vipctl doctor` and `why` whether this host's firewall lets its containers
 * reach VIPs. A VIP is an address of the host, so the rules for incoming connections apply.
 */
#include <net/if.h>

#include "agent/base/prefix.h"
#include "agent/inspect/findings.h"

struct host_firewall {
	/* A bridge is listed if it has a container, and no address by which the cluster knows
	 * this node. */
	size_t n_bridges;
	struct guest_bridge {
		char name[IF_NAMESIZE];
		/* network.address is this host's address on the bridge. */
		struct prefix network;
	} *bridges;
	/* These are the outputs of iptables-save and nft, for filter.h. Each is NULL if there is
	 * no bridge, or if its program has failed. */
	char *iptables;
	json_object *nftables;
};

/* `node` is this node's IPv4 address. */
void host_firewall_read(struct host_firewall *f, const char *node);
void host_firewall_done(struct host_firewall *f);
/* Adds a finding for each bridge whose containers cannot reach `vip`, an object with "address",
 * "protocol" and "port". The suggested firewall rule opens all of `named_range` if that is not
 * NULL and contains the VIP. Returns whether it has added any finding. The function is pure. */
bool host_firewall_check(const struct host_firewall *f, json_object *vip, const char *named_range,
	struct findings *out);
