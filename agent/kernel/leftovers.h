/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What the last vipd has left in the kernel, and no source has spoken for yet. While a table is incomplete, this stays as
 * it is: it may belong to a source that does not know, and the kernel may be newer than a memory. Pure.
 */
#include "agent/base/node.h"
#include "agent/cluster/health.h"
#include "agent/kernel/drain.h"
#include "agent/table/vip_table.h"

/* The services of `have` that are vipd's, without the destinations that drain. Only the services of the result mean
 * something. */
struct kernel_state *leftovers_new(const struct kernel_state *have, const struct drains *drains);

/* Takes out what the table speaks for: its backends, and whole VIPs whose source is complete. From then on the sources
 * decide about these, also when they withdraw them. A backend stays if only a memory says that it gets no connections.
 * Returns `leftovers` (may be NULL), or frees it and returns NULL if nothing is left. `zone` is the framework of
 * services. */
struct kernel_state *leftovers_settle(struct kernel_state *leftovers, const struct vip_table *table,
	const struct node *node, const char *zone);

/* Adds the destinations of a leftover to the wanted service. `vip` is the table's for it, or NULL. A host that is not up
 * gets no connections while another destination does, and a VIP with a primary does not get a second one. `healths` is
 * sorted. */
void leftovers_add(const struct service *leftover, const struct vip *vip,
	const struct node_health *healths, size_t n_healths, struct service *to);
