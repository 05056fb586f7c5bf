/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Leftovers are the servers and routes that the previous vipd has left in HAProxy, and that no source has confirmed or
 * withdrawn yet. They may be newer than what vipd remembers on disk. So an incomplete table may add to them, but never
 * removes any. agent/kernel/leftovers.h does the same for the kernel. Pure.
 *
 * A server stays until its source is complete or confirms it, or until the table has it and the judge
 * (readiness/judge.h) either uses it, too, or has evidence against it. From then on the table decides. A server that
 * the table lacks is switched off while its host is down or drained. A VIP with a primary keeps HAProxy's primary until
 * a node itself reports another.
 *
 * An application keeps its options, and a host name its routes, until their source is complete. The table adds other
 * applications and host names.
 *
 * The table lists all VIPs with their backends. It is made from sources, such as Mesos. A source is complete once it
 * has told all that it has since vipd started.
 */
#include "agent/ingress/haproxy/slots.h"
#include "agent/ingress/pool/pool.h"
#include "agent/readiness/readiness.h"

struct pool_leftovers;

struct pool_leftovers *pool_leftovers_new(void);
struct pool_leftovers *pool_leftovers_free(struct pool_leftovers *l); /* takes NULL; returns NULL */

/* Adds a pool as HAProxy runs it, with its servers from served_read(). Takes ownership of `pool` and `served`. */
void pool_leftovers_adopt(struct pool_leftovers *l, struct pool *pool, struct slots *served);
/* Adapts the leftovers to a pool's latest document. If a service has moved within the document, its servers move, too.
 * If it was removed, they are dropped. `l` may be NULL. */
void pool_leftovers_update(struct pool_leftovers *l, const struct pool *pool);
/* Drops the leftovers of a pool that has left this node. `l` may be NULL. */
void pool_leftovers_forget(struct pool_leftovers *l, const char *pool);

struct pool_leftovers_input {
	const struct vip_table *table; /* The table in force; NULL if there is none yet. */
	const char *zone;              /* The DNS zone of the services that nodes offer. */
	const struct node *node;
	const struct liveness *liveness;
	const struct readiness *readiness;
};

/* Drops the leftovers about which the table decides now, and adds the others to `tasks`, the servers from the table
 * (tasks.h). Returns `l`, which may be NULL. If the table is complete, it frees `l` and returns NULL. */
struct pool_leftovers *pool_leftovers_add(
	struct pool_leftovers *l, const struct pool_leftovers_input *in, struct slots *tasks);
