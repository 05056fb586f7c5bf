/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The tasks and labels that are not in the table, and why. Only a node that reads Mesos' documents knows them. So the
 * publisher tells the others in a document of its own (cluster/facts), with as many texts as fit.
 *
 * The document; numbers in network order, texts end with a zero byte:
 *
 *	tasks (4) tasks-with-VIPs (4) reasons (1) [count (4)] * reasons
 *	[reason (1) task framework key value detail] * any
 *
 * An entry with the reason 255 has the fix of the one before it as its detail. An entry with the reason 254 says that the last
 * rejection has `closes`, and one with 253 that it has `waits`.
 */
#include "agent/table/vip_table.h"

#define LEFT_OUT_DOCUMENT "left-out"

struct daemon;
struct pool;

struct left_out {
	bool known;
	size_t n_tasks, n_with_vips;          /* that run */
	size_t n_by_reason[_REJECT_N], n_all; /* all are counted */
	size_t n;                             /* with texts; the others are only counted */
	struct rejection *list;               /* owned; its texts live until the loop goes on */
	struct arena *arena;                  /* owned; of texts that were made for this list */
};

/* From this node's table, or the document of the publisher that it follows. */
struct left_out left_out_get(const struct daemon *d);
/* The same with the routers that this pool leaves out, whatever the others do. */
struct left_out left_out_of_pool(const struct daemon *d, const struct pool *pool);
void left_out_done(struct left_out *l);

/* Brings this node's document up to date: it has one while it is the publisher. Cheap if nothing has changed. */
void left_out_tell(struct daemon *d);

/* Of a node's table. */
struct left_out left_out_of_table(const struct vip_table *t);
/* Returns the length. */
size_t left_out_encode(const struct left_out *l, uint8_t *bytes, size_t max);
/* What is malformed, or from a later version and not known here, is left out. */
struct left_out left_out_decode(const uint8_t *bytes, size_t n);
