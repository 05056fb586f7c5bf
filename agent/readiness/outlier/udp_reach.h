/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Which UDP backends are out of reach while the overlay cannot tell which hosts are up. Many protocols over UDP have no
 * answers, so TCP handshakes (probe.h) test the backends' hosts. That concerns each VIP that has had clients here, and
 * may have a backend on this side.
 *
 * A failure is only foreseen until a client has sent to one of the VIP's silent hosts, and got no answer.
 */
#include "agent/cluster/cluster.h"
#include "ipvs/traffic.h"

struct readiness;
struct udp_reach;
struct unreachable;

/* All must outlive it. changed() is called when the list may have changed: from the loop, or from udp_reach_counted(). */
struct udp_reach *udp_reach_new(sd_event *loop, struct cluster *cluster, const struct node *node,
	const struct readiness *readiness, void (*changed)(void *userdata), void *userdata);
struct udp_reach *udp_reach_free(struct udp_reach *u); /* takes NULL; returns NULL */

/* Two readings in a row; `before` may be NULL. Without `now` it forgets all. */
void udp_reach_counted(
	struct udp_reach *u, const struct traffic_table *before, const struct traffic_table *now);
/* Appends them to a list, sorted. */
void udp_reach_add(const struct udp_reach *u, struct unreachable **list, size_t *n);
