/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Lists the servers of a pool from which this node's HAProxy has recently got a status of 5xx, and the times of their
 * answers. */
#include <json-c/json.h>

#include "agent/cluster/liveness.h"
#include "agent/ingress/haproxy/statistics.h"
#include "agent/table/vip_table.h"

/* Returns the list for pool_report.server_errors, with the most errors first, or NULL if it would be empty. `lowered` (balancer_slowed())
 * and `table` may be NULL. The caller releases the list. */
json_object *server_errors_find(const struct statistics *statistics, const char *pool,
	const struct slots *lowered, const struct vip_table *table, const struct liveness *hosts);
/* The same for pool_report.answer_times. */
json_object *server_times_find(const struct statistics *statistics, const char *pool);
