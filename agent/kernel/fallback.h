/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * When the cluster's link goes down, its routes go too, and Linux sends its packets by the default route: clients' data, checks and
 * gossip. So on a node with a public link, each private network of the cluster's link has a fallback (ipvs/fib.h).
 *
 * For a boot at which that link is late, the state file `networks` has a line for each.
 */
#include "agent/base/node.h"
#include "agent/base/state_file.h"
#include "agent/table/vip_table.h"

struct networks {
	size_t n;
	struct prefix *list;
};

struct fallbacks {
	struct state_file *file;  /* NULL: none are wanted */
	struct networks networks; /* of the file */
	int error;                /* the last one */
};

/* Puts back those of the file, or removes all if none are wanted. Call it before vipd sends anything. */
void fallbacks_open(struct fallbacks *f, const char *state_dir, bool are_wanted);
void fallbacks_done(struct fallbacks *f);
/* Follows the routes of the node's link. While that has none, the fallbacks stay; so does one that has other hosts of the table.
 * `table` may be NULL, and `f` may be all zeros. */
void fallbacks_follow(struct fallbacks *f, const struct node *node, const struct vip_table *table);
/* Removes all from the kernel. 0 or a negative errno. */
int fallbacks_flush(void);
