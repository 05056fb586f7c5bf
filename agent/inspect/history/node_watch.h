/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Turns what the cluster knows of the other nodes into events: a host goes down or comes back, its vipd is gone, its
 * backends are out of the kernel. It remembers what it has told, so that each change is told once. It stores no events:
 * each goes to the caller's sink.
 */
#include "agent/cluster/liveness.h"
#include "agent/inspect/history/events.h"

struct node_watch;

struct event_sink {
	/* The event and its texts are valid only during the call. */
	void (*tell)(void *userdata, struct event *e);
	void *userdata;
};

struct node_watch *node_watch_new(void);
/* Accepts NULL, and always returns NULL. */
struct node_watch *node_watch_free(struct node_watch *w);

/* Tells which nodes have gone down or have come back since the last call. */
void node_watch_healths(struct node_watch *w, const struct liveness *l, enum event_cause cause,
	struct event_sink sink);
/* Tells that the nodes which went down are out of the kernel since `now`. vipd decided that at `decided`. */
void node_watch_settled(struct node_watch *w, const struct liveness *l, nsec_t decided, nsec_t now,
	struct event_sink sink);
/* Tells of a new status that moves no backend. `node`, `before` and `since` are as in struct cluster_listener. */
void node_watch_status(const struct node_watch *w, const struct liveness *l,
	const struct overlay_node *node, enum gossip_status before, nsec_t since,
	struct event_sink sink);
