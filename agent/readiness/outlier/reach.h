/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds the backends that this node cannot reach, whatever their own node says. A backend becomes a suspect if IPVS
 * counts packets to it, and none back or only errors. Test handshakes (probe.h) confirm that, and show when the backend
 * is reachable again, so no client has to try. This is for TCP; udp_reach.h is for UDP.
 *
 * IPVS updates its counters every 2 s. If a client gives up its handshake sooner, earlier answers in the same step can
 * hide that. IPVS then counts the handshake as active for a minute and avoids the backend; the next client shows it.
 *
 * While the overlay cannot tell which hosts are up, more backends get handshakes:
 * - All backends of a suspect's VIP. Otherwise a sticky client would move from one to the next, and wait at each.
 * - All backends of a VIP that has had clients here, if one may be on this side of a split. Counters take up to 5 s.
 * Without a suspect, a failed handshake is only marked as "foreseen": perhaps no client needs that backend, and a
 * firewall may treat clients better than handshakes.
 *
 * A firewall that stops only new connections is missed while older ones from this node are busy. A
 * primary stays in use even if this node cannot reach it.
 *
 * The overlay is the gossip network by which nodes learn who is up. It cannot tell on a node that is cut off: one that
 * reaches no other node, or by default less than a third of the cluster.
 */
#include "agent/readiness/ports/probe.h"
#include "ipvs/traffic.h"

struct reach;
struct readiness;
struct unreachable;

/* changed() is called when the result of reach_list() has changed, either from the loop or from reach_counted(). */
struct reach *reach_new(
	sd_event *loop, void (*changed)(void *userdata), probes_far_fn is_far, void *userdata);
struct reach *reach_free(struct reach *r); /* takes NULL; returns NULL */

/* Looks for suspects in two successive readings of IPVS' counters, among the services in `ours`. `before` may be NULL.
 * If `now` is NULL, all suspects are forgotten. A backend whose port `readiness` knows to be closed is no suspect,
 * since no handshake could clear it. */
void reach_counted(struct reach *r, const struct traffic_table *before,
	const struct traffic_table *now, const struct kernel_state *ours,
	const struct readiness *readiness);
/* Returns whether clients have sent to a destination since the reading before, and got nothing back or only errors. For UDP it is
 * enough that most datagrams got nothing. */
bool reach_gives_no_answer(const struct service_traffic *before,
	const struct destination_traffic *d, uint8_t protocol);
/* Forgets the backends at `address`. Call it when that host is up again, since its absence explains why they were
 * unreachable. */
void reach_forget(struct reach *r, const struct ip_addr *address);
/* Returns the unreachable backends, sorted. */
const struct unreachable *reach_list(const struct reach *r, size_t *ret_n);
