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

/* Returns whether a server that the operator's raw line names is healthy, and not at one of this host's addresses `own`.
 * On this host, such a server mostly just shows an outage page. */
bool faults_raw_server_works(const struct raw_server *s, const struct ip_addr *own, size_t n_own);

/* Returns the faults of a pool's servers, except for `unreached`. `have` are the servers that HAProxy has, `tasks` are
 * those that it should have, and `folder` has HAProxy's files. The caller calls pool_faults_done(). */
struct pool_faults faults_find(const char *folder, const struct pool *pool,
	const struct slots *have, const struct slots *tasks, const struct ip_addr *own,
	size_t n_own);
