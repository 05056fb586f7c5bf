/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A peer is another node with this node's role, which could run the same pools. The state file `pool-peers` has a line
 * with the address of each. By it, a vipd that starts in a split of the network knows whether there are peers on the
 * other side, although it has got no report from them (stranded.h).
 */
#include "agent/cluster/liveness.h"
#include "agent/ingress/pool/pools.h"

struct peers;

struct peers *peers_new(const char *state_dir);
/* Takes NULL; returns NULL. */
struct peers *peers_free(struct peers *p);

/* Returns the node that has sent this report if it is a peer, and otherwise NULL. A node that has announced its
 * shutdown is none. */
const struct overlay_node *peers_sender(
	const struct liveness *nodes, const struct node_report *r, const char *role);
/* Remembers the peers among the senders of `reports`, in place of the earlier ones. */
void peers_remember(struct peers *p, const struct liveness *nodes, const struct reports *reports,
	const char *role);
/* Returns whether `nodes` lacks a peer that is remembered. */
bool peers_are_missed(const struct peers *p, const struct liveness *nodes);
