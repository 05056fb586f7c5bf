/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module collects the problems that the other nodes have reported (told.h). A problem that
 * many nodes share is listed once. An id that this release does not know is shown unchanged.
 *
 * A node without problems reports nothing. So a node that does not answer counts as "not known" and never as OK.
 */
#include "agent/inspect/problems/told.h"

enum node_state { NODE_OK, NODE_WARNING, NODE_PROBLEM, NODE_NOT_KNOWN, _NODE_STATE_N };
/* Returns "ok", "warning", "problem" or "not known". */
const char *node_state_text(enum node_state s);

/* Returns the state of the node `id`, which may be this node, and puts its problems into
 * `ret_told`. If the state is not known, that list is empty and *ret_why says why. */
enum node_state others_state_of(
	const struct daemon *d, uint64_t id, struct told_list *ret_told, const char **ret_why);

struct shared_problem {
	struct told told;     /* told.since is the earliest time that any node has reported. */
	struct problem nodes; /* nodes.objects lists the nodes that have the problem. */
};

struct others {
	struct problems texts; /* This list stays empty; its arena owns the texts. */
	/* This text says why this node does not know which other nodes exist, or is NULL. */
	const char *why_unknown;
	size_t n_nodes, by_state[_NODE_STATE_N];
	/* For each state, `objects` lists the nodes in that state. */
	struct problem by_node_state[_NODE_STATE_N];
	size_t n, n_dropped;
	/* The list is sorted by severity and then by number of nodes, both descending. */
	struct shared_problem *list;
	size_t n_ids;
	struct {
		char id[sizeof((struct told){0}.id)];
		size_t n_nodes;
	} ids[TOLD_MAX];
	size_t n_unknown;
	struct unknown_nodes {
		const char *why;
		struct problem nodes;
	} *unknown;
};

struct others others_find(const struct daemon *d);
void others_done(struct others *o);
/* Returns an object with the keys "summary", "known", "nodes", "ok", "warning", "problem",
 * "not_known" and "more_problems", and the arrays "problems" and "unknown". */
json_object *others_to_json(struct others *o);
