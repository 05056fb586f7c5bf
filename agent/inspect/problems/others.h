/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The problems of the other nodes, as they have told them (told.h). What many nodes share stands once. An id that this
 * release does not know is shown as it is.
 *
 * A node without problems has no document. So a node that is silent, or too old to tell, is "not known", never OK.
 */
#include "agent/inspect/problems/told.h"

enum node_state { NODE_OK, NODE_WARNING, NODE_PROBLEM, NODE_NOT_KNOWN, _NODE_STATE_N };
const char *node_state_text(enum node_state s); /* "ok", "warning", "problem", "not known" */

/* Of any node, also of this one. `ret_told` is empty if the state is not known, and then *ret_why says why. */
enum node_state others_state_of(
	const struct daemon *d, uint64_t id, struct told_list *ret_told, const char **ret_why);

struct shared_problem {
	struct told told;     /* with the earliest time */
	struct problem nodes; /* as its objects */
};

struct others {
	struct problems texts; /* only for its arena */
	const char *why_blind; /* this node does not even know who they are; NULL: it does */
	size_t n_nodes, by_state[_NODE_STATE_N];
	struct problem by_node_state[_NODE_STATE_N]; /* the nodes, as objects */
	size_t n, n_dropped;
	struct shared_problem *list; /* the worst first, then those of most nodes */
	size_t n_ids;
	struct {
		char id[sizeof((struct told){0}.id)];
		size_t n_nodes;
	} ids[TOLD_MAX];
	size_t n_unknown;
	struct unknown_nodes {
		const char *why;
		struct problem nodes;
	} * unknown;
};

struct others others_find(const struct daemon *d);
void others_done(struct others *o);
/* {"summary", "known", "nodes", "ok", "warning", "problem", "not_known", "problems": [...], "more_problems", "unknown": [...]} */
json_object *others_to_json(struct others *o);
