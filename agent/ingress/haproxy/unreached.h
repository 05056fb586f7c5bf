/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds the servers to which HAProxy gets no connection although vipd takes them for working, as behind a firewall.
 * HAProxy avoids such a server, so nobody misses it until the other servers are gone. The result has no effect on
 * the choice of backends, but can lower the node's rank for a pool's address (pool/rules.h). The module is pure.
 *
 * It does not find a resting backup, a fixed address, or a server without checks. Nor can it tell
 * at which end the firewall is.
 */
#include "agent/base/util.h"
#include "agent/ingress/haproxy/slots.h"
#include "agent/ingress/pool/report.h"

/* Within this time, vipd itself learns of a server that has stopped, or of a host that has died. */
#define UNREACHED_AFTER (20 * NSEC_PER_SEC)
/* A report names at most this many servers of one pool. */
#define UNREACHED_MAX 20

/* The servers of one pool whose connections fail. Initialize it with zeros. */
struct unreached {
	size_t n;
	struct unreached_server {
		struct ip_addr address, host;
		uint16_t port;
		nsec_t first_failure, last_failure;
	} list[UNREACHED_MAX];
};

/* Brings the list up to date. `have` are the servers that HAProxy has, and `tasks` those that it should have. */
void unreached_update(struct unreached *u, const char *pool, const struct slots *have,
	const struct slots *tasks, nsec_t now);
/* Adds the servers that have failed for UNREACHED_AFTER to `faults->unreached`. */
void unreached_report(const struct unreached *u, struct pool_faults *faults);
