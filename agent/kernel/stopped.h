/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A stopped vipd leaves IPVS and HAProxy with the addresses and ports that its host's containers had. When Docker
 * restarts, other containers get them. So vipd leaves rules that keep those clients from all containers that start
 * later (struct nft_stopped). They last until the next vipd has put its table into IPVS.
 *
 * A vipd that is killed leaves none, but systemd starts it again within a second. Nor are there any with iptables, or for
 * containers that are not behind a bridge.
 */
#include "agent/kernel/ruleset.h"
#include "agent/table/vip_table.h"

/* Writes the rules if `table` has containers of this node. `ruleset` and `table` may be NULL. */
void stopped_leave_rules(struct ruleset *ruleset, const struct node *node,
	const struct vip_table *table, const struct host_ports *ports);
