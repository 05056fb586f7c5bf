/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds the servers and backends of a pool that fail on this node, according to HAProxy itself.
 *
 * A pool is one load balancer within this node's HAProxy.
 */
#include "agent/ingress/haproxy/slots.h"
#include "agent/ingress/pool/pool.h"
#include "agent/ingress/pool/report.h"

/* Returns the faults of a pool's servers, except for `unreached`. `have` are the servers that HAProxy has, `tasks` are
 * those that it should have, and `folder` has HAProxy's files. The caller calls pool_faults_done(). */
struct pool_faults faults_find(const char *folder, const struct pool *pool,
	const struct slots *have, const struct slots *tasks);
