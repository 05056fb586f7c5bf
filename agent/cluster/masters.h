/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The addresses that no VIP may have because the cluster itself uses them: those of Mesos masters and of the
 * overlay's members. (The table has those of the agents.) If a VIP had a master's address, the task behind it would
 * get all polls, and could answer with a table of its own.
 *
 * Masters may be configured by name, and a redirect may lead to one that is not configured. So each node remembers
 * the masters that it has connected to. A publisher tells them to its followers, which connect to no master.
 */
#include "agent/base/resolve.h"
#include "agent/cluster/liveness.h"
#include "agent/config.h"
#include "agent/table/vip_table.h"

enum {
	MASTERS_MET_MAX = 32, /* that this node remembers */
};

struct masters {
	size_t n_met;
	struct ip_addr met[MASTERS_MET_MAX]; /* the latest first */
};

/* This node connects to a master at this address. True if that is new. */
bool masters_meet(struct masters *m, const struct ip_addr *address);

struct masters_sources {
	const struct masters *masters;
	const struct config *config;
	struct resolver *resolver;      /* of the masters' names; NULL: names are not resolved */
	const struct vip_table *table;  /* may be NULL */
	const struct liveness *members; /* may be NULL */
	size_t n_ip_vips;
	const struct ip_addr *ip_vips;
};

/* All known masters, and the members whose address an IP VIP has; sorted and unique. Caller frees. */
struct ip_addr *masters_addresses(const struct masters_sources *s, size_t *ret_n);

/* Adds the masters to a table that is about to be published: those that this node has connected to, and its own. */
void masters_publish(const struct masters *m, const struct node *node, struct vip_table *table);
