/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * How many connections drained backends still have. Connections to VIPs are in the kernels of the nodes that they come from.
 * So each node counts its own every second while something is drained, and tells the others in a document, with a line
 * for each backend that has some:
 *
 *	PROTOCOL VIP PORT BACKEND PORT CONNECTIONS
 *
 * No line could also mean that the node has not counted yet. So in a small cluster the document begins with the drains that
 * the node has applied, and has counted after, each by its `since` (maintenance.h) between spaces:
 *
 *	counted SINCE ...
 *
 * A node that is drained as a whole also names the pools that its HAProxy serves, or still has connections for:
 *
 *	pools NAME ...
 *
 * IPVS counts a refused handshake as an active connection for a minute, and so does a drain.
 */
#include "agent/cluster/facts/facts.h"
#include "agent/kernel/forwarding.h"
#include "agent/readiness/drains/maintenance.h"

#define REMAINING_DOCUMENT "drain-connections"

struct remaining;

/* This node's connections to backends that pass no VIP: those of its pools. */
struct direct_connections {
	nsec_t (*renew)(void *userdata); /* Called before each count. Returns when its figures were taken. */
	bool (*is_in_step)(void *userdata); /* Returns whether the pools obey all drains. */
	uint32_t (*take)(void *userdata, const struct ip_addr *address, uint16_t port);
	const char *(*pools)(void *userdata); /* Returns the names for the line "pools", each after a space. */
	void *userdata;
};

/* All must outlive it. */
struct remaining *remaining_new(sd_event *loop, struct facts *facts,
	const struct forwarding *forwarding, const struct maintenance *maintenance,
	struct direct_connections direct);
struct remaining *remaining_free(struct remaining *r); /* takes NULL; returns NULL */
/* Something may have been drained: counts now. */
void remaining_look(struct remaining *r);

/* Established connections from all nodes to this backend of the VIP. */
uint64_t remaining_count(
	const struct remaining *r, const struct service_key *vip, const struct vip_backend *b);
/* Returns whether every node has said that it obeys this drain, and has counted since. If not, only time can tell. */
bool remaining_is_counted(const struct remaining *r, const struct drained *drain);
/* Returns the names in a node's line "pools", each after a space; "" without one. `node` may be MAINTENANCE_SELF.
 * Caller frees. */
char *remaining_pools(const struct remaining *r, uint64_t node);
