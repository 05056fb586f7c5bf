/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Turns the documents of all nodes into offers: of those that have changed, and of those whose names have another
 * holder. Pure. */
#include "agent/cluster/facts/documents.h"
#include "agent/sources/services/service.h"
#include "agent/table/source.h"

/* In place of this node's id. Its text is from offered_to_state(). */
#define OFFERING_SELF 0

struct offering_node {
	uint64_t id;
	const char *text; /* its document */
	size_t n;         /* 0: it offers nothing */
	bool remembered;  /* as in struct vip_backend */
	bool lapsed;      /* the successes of its checks have ended */
	bool unconfirmed; /* as in struct vip_backend, for those that pass */
	bool stale;       /* nobody has renewed their results for long */
	bool down;
	const struct document *document; /* that has the text; may be NULL */
};

struct offering;

/* `zone` must outlive it. With `ipv6`, IPv6 VIPs are wanted. */
struct offering *offering_new(const char *zone, bool ipv6);
/* After its contents. Takes NULL; returns NULL. */
struct offering *offering_free(struct offering *g);
/* Shares the document, or else copies the text. */
void offering_set(struct offering *g, const struct offering_node *node);
/* What was set since the last call. All contents must be added to one catalog, in their order. */
struct source_content offering_content(struct offering *g);
