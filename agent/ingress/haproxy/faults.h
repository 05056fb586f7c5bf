/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds the servers and backends of a pool that fail on this node, according to HAProxy itself.
 *
 * A pool is one load balancer within this node's HAProxy.
 */
#include <json-c/json.h>

#include "agent/ingress/haproxy/slots.h"
#include "agent/ingress/pool/pool.h"

#define FAULTS_ALL_DOWN "all_down"

/* Returns an object with the members "failing", "down", "all_down", "unchecked", "closed" and "incomplete" of the
 * pool's report (pool/report.h). `have` are the servers that HAProxy has, `tasks` are those that it should have, and
 * `folder` has HAProxy's files. */
json_object *faults_find(const char *folder, const struct pool *pool, const struct slots *have,
	const struct slots *tasks);
