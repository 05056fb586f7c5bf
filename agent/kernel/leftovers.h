/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Leftovers are the services and destinations that the previous vipd has left in the kernel, and
 * that no source has confirmed or withdrawn yet. They stay while the table is incomplete: their
 * source may not have answered yet, and the kernel may be newer than what vipd has saved. This
 * module is pure.
 *
 * The table lists all VIPs with their backends. It is made from sources, such as Mesos. A source is complete once it
 * has told all that it has since vipd started.
 */
#include "agent/base/node.h"
#include "agent/cluster/health.h"
#include "agent/kernel/drain.h"
#include "agent/table/vip_table.h"

/* Returns vipd's own services in `have`, without the destinations that are draining. Only the
 * services in the result are meaningful. */
struct kernel_state *leftovers_new(const struct kernel_state *have, const struct drains *drains);

/* Removes from the leftovers the table's backends, and whole VIPs whose source is complete. From then on the sources
 * decide about these, and can withdraw them. There is one exception: if the table has a backend as unusable only from a
 * state file, the kernel may know better, so it stays a leftover. Returns `leftovers`, which may be NULL; if nothing is
 * left, frees it and returns NULL. `zone` is the setting `services_zone`. */
struct kernel_state *leftovers_settle(struct kernel_state *leftovers, const struct vip_table *table,
	const struct node *node, const char *zone);

/* Adds the destinations of a leftover to the wanted service `to`. `vip` is the same VIP in the
 * table, or NULL. A host that is not up gets no connections while another destination does, and
 * a VIP with a primary gets no second primary. `healths` must be sorted. */
void leftovers_add(const struct service *leftover, const struct vip *vip,
	const struct node_health *healths, size_t n_healths, struct service *to);
