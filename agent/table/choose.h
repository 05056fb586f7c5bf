/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Which table of tasks is in force. Tables come from two sides: this node polls Mesos, or follows a publisher. And a table that
 * would empty a large one is held back until it is repeated, since an empty answer is more often a fault than the truth.
 *
 * Pure. The caller reports what happens, and puts the table in force that a function returns (choice_take()).
 */
#include "agent/table/vip_table.h"

/* A table of at least this many backends is large. */
#define CHOICE_LARGE 10

struct choice {
	const char *
		zone; /* framework of services that nodes offer, which no document can empty; NULL: none */
	struct vip_table *table; /* in force; NULL until the first one */
	/* Held back; NULL: none. */
	struct vip_table *held_polled, *held_published;
	bool own;        /* `table` is what this node's own leading master said */
	uint64_t master; /* whose last word it is, as in struct polled; 0: no master's */
	bool anew;       /* the next document counts as news: the owners of addresses may change */
};

/* Where a polled table comes from. */
struct polled {
	bool own;        /* from this node's own master, which leads */
	uint64_t master; /* another number when another master may have answered */
	uint64_t now;    /* s since 1970 */
	/* Whether a polled table is used here. False while this node follows a publisher. */
	bool (*use)(void *userdata, const struct vip_table *table);
	void *userdata;
};

/* What the next document is compared with; NULL: it counts as news. */
const struct vip_table *choice_known(const struct choice *c);

static inline bool choice_is_holding(const struct choice *c)
{
	return c->held_polled || c->held_published;
}

/* These take `fresh` over, and return the table that comes into force now, or NULL if all stays as it is. */

/* A document was read. `fresh` is NULL if it says the same as choice_known(). */
struct vip_table *choice_polled(
	struct choice *c, struct vip_table *fresh, const struct polled *polled);
/* The publisher that this node follows has a new table; or repeats what it said. */
struct vip_table *choice_published(struct choice *c, struct vip_table *fresh);
struct vip_table *choice_confirmed(struct choice *c);

/* A poll failed: the table in force stays, and an empty document has to be repeated anew. */
void choice_failed(struct choice *c);

/* Puts a table in force, and forgets what was held back. Returns the one of before, which the caller frees. */
struct vip_table *choice_take(struct choice *c, struct vip_table *table);
void choice_done(struct choice *c);
