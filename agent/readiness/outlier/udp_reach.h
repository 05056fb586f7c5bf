/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds the UDP backends that this node cannot reach while the overlay cannot tell which hosts are up. Many protocols
 * over UDP have no answers, so TCP handshakes (probe.h) test the backends' hosts. That is done for each VIP that has
 * had clients here, and may have a backend on this side of a split.
 *
 * A failure is only marked as "foreseen" until a client has sent to one of the VIP's silent hosts, and got no answer.
 *
 * The handshakes go to the backend's port number and to `overlay_port`. Even a refusal shows that
 * the host can be reached, and a firewall that blocks both ports looks like a partition.
 *
 * The overlay is the gossip network by which nodes learn who is up. It cannot tell on a node that is cut off: one that
 * reaches no other node, or by default less than a third of the cluster.
 */
#include "agent/cluster/cluster.h"
#include "ipvs/traffic.h"

struct readiness;
struct udp_reach;
struct unreachable;

/* All arguments must outlive the result. changed() is called when the unreachable backends may have changed, either
 * from the loop or from udp_reach_counted(). */
struct udp_reach *udp_reach_new(sd_event *loop, struct cluster *cluster, const struct node *node,
	const struct readiness *readiness, void (*changed)(void *userdata), void *userdata);
struct udp_reach *udp_reach_free(struct udp_reach *u); /* takes NULL; returns NULL */

/* Chooses the hosts to test from two successive readings of IPVS' counters. `before` may be NULL. If `now` is NULL, all
 * hosts are forgotten. */
void udp_reach_counted(
	struct udp_reach *u, const struct traffic_table *before, const struct traffic_table *now);
/* Appends the unreachable UDP backends to *list, in sorted order. */
void udp_reach_add(const struct udp_reach *u, struct unreachable **list, size_t *n);
