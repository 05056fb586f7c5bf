/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Who has each name, by the files and claims of all nodes (claims.h), and which nodes that concerns. Pure. */
#include "agent/sources/services/claims.h"

struct holder {
	const char *owner; /* NULL: the files */
	uint64_t since;
};

struct holders;
/* All that one node wants or claims. */
struct stakes;

struct holders *holders_new(void);
/* No stakes may be left. Takes NULL; returns NULL. */
struct holders *holders_free(struct holders *h);

/* Replaces the stakes of a node, which are NULL at first, and again after an empty list. */
void holders_set(
	struct holders *h, struct stakes **stakes, const struct offered_list *list, void *node);
/* Takes in these changes, and the claims that have ended. Calls concerns() for the nodes whose tags want a name that has
 * another holder now. */
void holders_decide(struct holders *h, uint64_t now, void (*concerns)(void *userdata, void *node),
	void *userdata);
/* After that. NULL: nobody has claimed it. */
const struct holder *holders_find(const struct holders *h, const char *what);
