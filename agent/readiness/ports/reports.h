/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The last report of each other node about its ports (ports.h).
 *
 * A report is current only while the start of vipd that wrote it is linked to this node, under the id that has the address.
 * That one test covers a reboot, a replaced host and a restart of vipd. Pure.
 */
#include "agent/cluster/liveness.h"
#include "agent/readiness/ports/ports.h"

/* All zero: there is none. */
struct port_reports {
	struct node_report *by_node;
};

void port_reports_done(struct port_reports *r);
/* Takes a node's document; n = 0: it has none any more. 0; -EINVAL: it is no such document, and the last one stays. */
int port_reports_set(struct port_reports *r, uint64_t node, const uint8_t *bytes, size_t n);
/* The current report of the node with this address; NULL: there is none. */
const struct ports *port_reports_find_current(const struct port_reports *r,
	const struct liveness *liveness, const struct ip_addr *address);
