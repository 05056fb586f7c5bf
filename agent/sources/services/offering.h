/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Each node lists its services in a document, which gossip copies to all nodes. This module turns these documents into
 * offers, each one backend for one VIP. The catalog makes the table of all VIPs from them. A document is read anew only
 * if it has changed, or wants a name whose owner has changed. Pure. */
#include "agent/cluster/facts/documents.h"
#include "agent/sources/services/service.h"
#include "agent/table/source.h"

/* This id stands for this node itself, whose text has the format of offered_to_state(). */
#define OFFERING_SELF 0

struct offering_node {
	uint64_t id;
	const char *text; /* The text of the node's document. */
	size_t n;         /* The length of `text`; 0 if the node offers nothing. */
	/* The document was saved before this vipd started, and gossip has not told of its node since. */
	bool remembered;
	/* The node may have rebooted, so the earlier successes of its checks no longer count. */
	bool lapsed;
	/* The node's host has left, so another machine may have its address. */
	bool left;
	/* The node was down for a short time, and has not confirmed the successes of its checks since. */
	bool unconfirmed;
	bool stale; /* The node's vipd has long not renewed the results of its checks. */
	bool down;
	bool unwatched; /* The node's vipd is away, so nobody there watches the ports that Docker has chosen. */
	const struct document *document; /* The document that contains `text`. It may be NULL. */
};

struct offering;

/* `zone` must outlive the result. With `ipv6`, IPv6 VIPs are wanted. */
struct offering *offering_new(const char *zone, bool ipv6);
/* Call this only after all results of offering_content() were dropped. Takes NULL; returns NULL. */
struct offering *offering_free(struct offering *g);
/* Sets what a node offers. It takes a reference to the node's `document`, or copies the text if that is NULL. */
void offering_set(struct offering *g, const struct offering_node *node);
/* Returns the changes that offering_set() has made since the last call. All results must be added to the same catalog,
 * in their order. */
struct source_content offering_content(struct offering *g);
