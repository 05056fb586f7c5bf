/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Compares the members that this node remembers from its last run with those that the overlay knows now. A member is
 * *missed* if the overlay knows no node at its address. This node itself never counts.
 */
#include "agent/cluster/members_file.h"

/* Set the three pointers, and leave the rest 0. */
struct roll_call {
	const struct members_file *members;
	const struct node *node;
	const struct liveness *liveness;
	bool is_counted; /* The two counts are up to date. */
	size_t n_others, n_missed;
};

/* Notes a node that is new to the overlay. Call it before liveness_node(). It updates the counts, so that thousands of
 * nodes that arrive after a start do not each cause a new count. */
void roll_call_arrive(struct roll_call *r, const struct overlay_node *node);
/* Drops the counts. Call it when a node is forgotten, or when any node's addresses may have changed. */
void roll_call_reset(struct roll_call *r);

/* Returns how many members are remembered, and how many of these are missed. */
size_t roll_call_count(struct roll_call *r, size_t *ret_n_missed);
/* Gives the addresses of the missed members one by one. `*at` is 0 at first. Returns false at the end. */
bool roll_call_next_missed(const struct roll_call *r, size_t *at, struct ip_addr *ret);
/* Returns how many remembered members have left, or are off after a goodbye. With `recalled`, a missed member counts if
 * the file has its goodbye. */
size_t roll_call_count_departed(const struct roll_call *r, bool recalled);
