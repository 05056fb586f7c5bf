/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Makes one table of tasks and services. The tasks come as a table whose addresses are decided. The services come as
 * offers, and get the addresses that are left. Pure.
 *
 * The tasks' table may contain services: stored tables have them. They are left out here, since each node
 * knows better.
 *
 * A table lists VIPs with their backends. Tasks are the backends that Mesos runs, and services are those that nodes
 * offer themselves. An offer is one backend for one VIP.
 */
#include "agent/table/vip_table.h"

/* Tells the services' `offers` which addresses the agents and tasks have, so that no VIP takes one. The caller must
 * build these offers with `tasks` as the previous table of their struct owners_basis. */
void vip_table_prepare_merge(const struct vip_table *tasks, struct offers *offers);
/* Returns the merged table, which holds references to both tables. `services` was built from offers that
 * vip_table_prepare_merge() has seen. `zone` is the services' DNS zone, which serves as their framework. `last` is an
 * earlier result that saves time, or NULL. */
struct vip_table *vip_table_merge(struct vip_table *tasks, struct vip_table *services,
	const struct vip_table *last, const char *zone, uint64_t now);
/* Adds the rejections of another table, whose texts must live as long as `t`. */
void vip_table_add_rejections(struct vip_table *t, const struct vip_table *from);
