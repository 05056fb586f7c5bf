/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Logs the changes of other nodes. Only a few of each second are logged by name, and the others are counted, so that a
 * rack that goes down does not fill the log.
 */
#include "agent/cluster/liveness.h"

/* Set `liveness`, and leave the rest 0. */
struct node_log {
	const struct liveness *liveness;
	nsec_t second; /* The second in which `n_changes` were counted. */
	size_t n_changes;
};

/* Logs the node's new status. `since` is when the links to it were lost, or 0. `own_id` is this node's id. */
void node_log_status(
	struct node_log *log, const struct overlay_node *n, nsec_t since, uint64_t own_id);
/* Logs that the node has left, if it is down. */
void node_log_left(struct node_log *log, const struct overlay_node *n);
/* Logs that the overlay forgets a node. Call it before liveness_forgotten(). */
void node_log_forgotten(struct node_log *log, uint64_t id);
