/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What the last vipd has left in HAProxy, and no source has spoken for yet. HAProxy may be newer than a memory, so while a table
 * is incomplete, it may add and never remove. agent/kernel/leftovers.h does the same for the kernel. Pure.
 *
 * A server stays until its source is complete or confirms it, or until the table has it and the judge either uses it, too, or
 * has evidence against it. From then on the table decides. Of a server that the table lacks, only its host is known: it rests
 * while that is down or drained. A VIP with a primary keeps the one of HAProxy until a node itself tells of another.
 *
 * An application keeps its options, and a host name its routes, until their source is complete. The table adds other
 * applications and host names.
 */
#include "agent/ingress/haproxy/slots.h"
#include "agent/ingress/pool/pool.h"
#include "agent/readiness/readiness.h"

struct pool_leftovers;

struct pool_leftovers *pool_leftovers_new(void);
struct pool_leftovers *pool_leftovers_free(struct pool_leftovers *l); /* takes NULL; returns NULL */

/* Takes both over: a pool as HAProxy runs it, and its served_read(). */
void pool_leftovers_adopt(struct pool_leftovers *l, struct pool *pool, struct slots *served);
/* The latest document of a pool. Servers follow their service to another place in it, and go with it. `l` may be NULL. */
void pool_leftovers_update(struct pool_leftovers *l, const struct pool *pool);
/* A pool has left this node. `l` may be NULL. */
void pool_leftovers_forget(struct pool_leftovers *l, const char *pool);

struct pool_leftovers_input {
	const struct vip_table *table; /* NULL: there is none yet */
	const char *zone;              /* of services */
	const struct node *node;
	const struct liveness *liveness;
	const struct readiness *readiness;
};

/* Takes out what the table speaks for, and adds the rest to `tasks`, which are the table's (tasks.h). Returns `l` (may be NULL),
 * or frees it and returns NULL if the table is complete. */
struct pool_leftovers *pool_leftovers_add(
	struct pool_leftovers *l, const struct pool_leftovers_input *in, struct slots *tasks);
