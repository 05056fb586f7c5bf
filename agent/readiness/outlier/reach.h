/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Which backends cannot be reached from this node, whatever their own node says. IPVS gives the suspicion: it counts
 * packets to a destination, and none back or only errors. Handshakes (probe.h) confirm it and find the end, so no client
 * has to try. Many protocols over UDP have no answers, so a node that knows which hosts are up suspects no UDP backend.
 *
 * While the overlay cannot tell which hosts are up, UDP counts, too: there a handshake tests the backend's host. And more
 * backends get handshakes:
 * - All of a suspect's VIP. Otherwise a sticky client would be moved from one to the next, and wait at each.
 * - All of a VIP that has had clients here, if one of them may be on this side. The counters take up to 5 s.
 *   Without a suspect such a result is only foreseen: nobody may miss that backend, and a firewall may treat clients better.
 */
#include "agent/readiness/ports/listeners.h"
#include "ipvs/traffic.h"

struct reach;
struct readiness;
struct unreachable;

/* changed() is called when the list has changed: from the loop, or from reach_counted(). */
struct reach *reach_new(
	sd_event *loop, uint16_t overlay_port, void (*changed)(void *userdata), void *userdata);
struct reach *reach_free(struct reach *r); /* takes NULL; returns NULL */

/* Two readings in a row; `before` may be NULL. Only services that `ours` has count. Without `now` it forgets all.
 * A backend is no suspect unless a handshake could clear it; see readiness_may_ask(). */
void reach_counted(struct reach *r, const struct traffic_table *before,
	const struct traffic_table *now, const struct kernel_state *ours,
	const struct readiness *readiness);
/* A host is back: its backends were out of reach for that reason. */
void reach_forget(struct reach *r, const struct ip_addr *address);
/* Sorted. */
const struct unreachable *reach_list(const struct reach *r, size_t *ret_n);
