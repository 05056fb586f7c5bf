/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A pool is stranded if it can serve nobody on this node, but may work on the other side of a split of the network. Its
 * health URL then fails. The URL does not fail if the servers fail everywhere: a load balancer in front would gain
 * nothing, and would be slow to use the node again.
 * The pool's address follows rule 4 of pool/rules.h, which gets its input from here.
 *
 * Nor does it fail if no node on the other side could run the pool (peers.h). Visitors then have no better node, and this
 * one can still serve redirects and its own pages.
 *
 * After a power cut, the first nodes cannot tell hosts that still boot from hosts beyond a split. So they are stranded
 * until they have a server, or have met more than half of the cluster.
 *
 * A raw server at the address of a container on this host counts as one on another machine.
 *
 * A pool is a load balancer for outside clients: a part of HAProxy's configuration that some nodes run.
 */
#include "agent/cluster/cluster.h"
#include "agent/cluster/facts/facts.h"
#include "agent/ingress/haproxy/slots.h"
#include "agent/ingress/instance.h"
#include "agent/ingress/peers.h"

struct stranded_input {
	struct cluster *cluster;
	const struct facts *facts;
	const struct node *node;
	const char *role; /* This node's role, which decides which pools it can run. */
	struct peers *peers;
};

/* Remembers the peers, unless this node has yet to meet half of the cluster. Call it once `reports` are complete. */
void stranded_remember(const struct stranded_input *in, const struct reports *reports);

/* Returns whether a pool is stranded. */
bool stranded_is(const struct stranded_input *in, const struct pool_instance *pool);

/* Returns whether this node is apart: it reaches at most half of the cluster, and a node that it has lost may have a
 * pool's address. A vipd that has met no other node since its start cannot tell whether any of them runs pools, and
 * `presumes` decides for it. */
bool stranded_is_apart(const struct stranded_input *in, bool presumes);
/* Finds out whether this node, which must be apart, has lost the servers of a pool. `tasks` has the servers of all
 * pools on this node. */
struct isolation stranded_isolation(const struct stranded_input *in,
	const struct pool_instance *pool, const struct slots *tasks);
