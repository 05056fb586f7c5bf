/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Decides which owner holds each name, from the service files and claims of all nodes (claims.h), and finds the nodes
 * that a new holder affects. Pure. */
#include "agent/sources/services/claims.h"

struct holder {
	const char *owner; /* The owner is NULL if the operator's service files hold the name. */
	uint64_t since;
	bool has_ended; /* The owner has no service with this name any more, only its claim. */
};

struct holders;
/* A node's references to all names that it wants or claims. */
struct name_refs;

struct holders *holders_new(void);
/* Before this, remove each node's references by holders_set() with an empty list. Takes NULL; returns NULL. */
struct holders *holders_free(struct holders *h);

/* Replaces a node's references with those in `list`. *refs is NULL at first, and becomes NULL again if the list is
 * empty. */
void holders_set(
	struct holders *h, struct name_refs **refs, const struct offered_list *list, void *node);
/* Decides the holders anew after holders_set(), and for claims that have expired. Calls concerns() for each node whose
 * tags want a name that has another holder now. */
void holders_decide(struct holders *h, uint64_t now, void (*concerns)(void *userdata, void *node),
	void *userdata);
/* With a rule that lets two owners share a name, this hides the crashes of the one that came later.
 * Returns whether a crashed service must stay out of the table: its VIP has another backend on some node, or another
 * owner uses its name. holders_decide() calls concerns() for its node when that changes. */
bool holders_hide_crashed(const struct holders *h, const struct offered *o, struct arena *arena);
/* Returns the holder of `what` as of the last holders_decide(), or NULL if nobody has claimed it. */
const struct holder *holders_find(const struct holders *h, const char *what);
