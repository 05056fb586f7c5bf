/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * When the cluster's interface goes down, its routes go too. Linux then sends clients' data,
 * checks and gossip by the default route. So on a node with a public interface, each private
 * network of the cluster gets a fallback: routing rules that make the network unreachable while
 * only the default route leads there (ipvs/fib.h).
 *
 * The state file `networks` lists these networks, for a boot at which the cluster's interface
 * comes up late.
 */
#include "agent/base/node.h"
#include "agent/base/state_file.h"
#include "agent/table/vip_table.h"

struct networks {
	size_t n;
	struct prefix *list;
};

struct fallbacks {
	struct state_file *file;  /* The file is NULL if no fallbacks are wanted. */
	struct networks networks; /* The state file lists these networks. */
	int error; /* The last change of the kernel returned this: 0 or a negative errno. */
};

/* Restores the fallbacks from the state file, or removes all if none are wanted. Call it before
 * vipd sends anything. */
void fallbacks_open(struct fallbacks *f, const char *state_dir, bool are_wanted);
void fallbacks_done(struct fallbacks *f);
/* Updates the fallbacks from the routes of the cluster's interface. While the interface has no routes, all fallbacks
 * stay. A fallback also stays while its network contains another node, as listed in table->agents. `table` may be NULL,
 * and `f` may be all zeros. */
void fallbacks_follow(struct fallbacks *f, const struct node *node, const struct vip_table *table);
/* Removes all fallbacks from the kernel. Returns 0 or a negative errno. */
[[nodiscard]] int fallbacks_flush(void);
