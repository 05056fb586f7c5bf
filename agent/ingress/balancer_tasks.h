/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Selects the backends from the table of VIPs that become the servers of this node's pools in HAProxy. */
#include "agent/ingress/balancer_state.h"
#include "agent/table/consumer.h"

/* Returns the tasks that are the servers of this node's pools. Caller frees. */
struct slots *balancer_find_tasks(struct balancer *b);
/* Returns whether a new table of VIPs may change the servers or routes of this node's pools. */
bool balancer_is_affected(const struct balancer *b, const struct table_change *change);
/* Returns until when `p`, the latest version of the pool `i`, should wait for tasks of Mesos that the table may still
 * lack. Without them HAProxy would answer 503. The time is in the past if there is nothing to wait for. */
nsec_t balancer_awaits_tasks_until(
	const struct balancer *b, const struct pool_instance *i, const struct pool *p);
