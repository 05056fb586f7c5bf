/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A site is a host name or port that a pool, a load balancer for outside clients, serves.
 *
 * The standing of a site says what its visitors get. It follows from the reports of the pool's
 * nodes, so every node reaches the same verdict:
 *
 *	down      all visitors fail
 *	failing   its servers are used, although they fail their checks
 *	unsure    this node cannot tell, or the site waits for its first certificate or for its address to move
 *	degraded  it fails on some nodes or paths, one of its servers or all
 *	          its last visitors have failed, or its certificate cannot be renewed from its file
 *
 * A backend that a pool reaches only by `defaultBackend`, a path or `hostReg` is no site.
 * A site whose service is down is degraded while a raw server works (ingress/haproxy/faults.h).
 * A site is unsure if both its address and a server of its VIP are beyond a split of the network. Without a VIP,
 * it counts as down then, although it may be served.
 * A site whose only visitor keeps asking for a broken page is degraded.
 * If a backend's own certificate expires, the site is down, but `vipctl why` speaks only of a failed check.
 *
 * This module is pure.
 */
#include "agent/ingress/pool/report.h"
#include "agent/inspect/sites/list.h"
#include "agent/inspect/standing/standing.h"

#define SITE_FIX_BEYOND \
	"it may still serve visitors, so run vipctl status there, and repair its network"
#define SITE_FIX_AUTHORITY \
	"put the certificate of the servers' CA into that file; vipd then loads it"

/* This describes a node that may run the pool, with what it reports about the pool. */
struct site_node {
	const char *host;              /* Texts call the node by this name. */
	const struct ip_addr *address; /* The address is NULL for this node. */
	struct pool_report report;
	/* The node's vipd has been away for so long that its kernel has dropped the pool's
	 * address. */
	bool is_unattended;
};

/* This is all that is known about the sites of one pool. */
struct site_input {
	const struct pool_sites *pool;
	size_t n_nodes;
	const struct site_node *nodes;
	const struct why_input *vips;
	/* This text says why the nodes' reports may be missing or old. It is NULL if they are
	 * current. */
	const char *why_unsure;
	/* The pool is new or was served a moment ago, so a node may be about to take it over. */
	bool may_be_moving;
	int64_t now; /* The time is in seconds since 1970. */
	struct arena *texts;
};

struct site_standing {
	const char *pool;
	const struct site *site;
	enum verdict verdict;
	const char *text, *fix; /* Each text is NULL if there is nothing to say. */
	/* These hosts cause the verdict. The set is NULL or empty if none is known. */
	const struct culprits *culprits;
	const char *errors; /* As in struct site_errors (answers.h), also if the site is ok. */
	bool has_lowered_server;
};

/* Returns whether the pool's visitors arrive at a node that runs the pool. */
bool site_has_entrance(const struct site_input *in);
struct site_standing site_judge(const struct site_input *in, const struct site *site);
