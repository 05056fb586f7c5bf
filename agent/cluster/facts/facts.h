/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What each node tells all others about itself: documents with a key, of at most 64,000 bytes each.
 *
 * A change reaches all nodes within milliseconds, and a node that joins has all documents within a second. A document
 * stays until its node replaces it, or the overlay forgets its node (`forget_after`). After a restart of a node's
 * vipd its old documents stay until vipd sets them again, for a minute at most. The reader decides how long the
 * content is valid; liveness.h says how the node is.
 *
 * Readers must accept any content: it may be from a later version of vipd.
 */
#include <systemd/sd-event.h>

#include "agent/cluster/cluster.h"
#include "agent/cluster/facts/exchange.h"

struct facts;

/* `cluster` must outlive it. */
struct facts *facts_new(sd_event *loop, struct cluster *cluster);
struct facts *facts_free(struct facts *f); /* takes NULL; returns NULL */

/* As exchange_set(). Works before the overlay is on, too. Cheap if nothing is new. */
[[nodiscard]] int facts_set(struct facts *f, const char *key, const uint8_t *bytes, size_t n);
/* Says why facts_set() or facts_write() has returned this negative errno. */
const char *facts_error_text(int r);

/* A document of any node; NULL: there is none. Valid until the event loop goes on. */
const uint8_t *facts_get(const struct facts *f, uint64_t node, const char *key, size_t *ret_n);
/* The same as a text, which the caller frees; NULL: there is none. */
char *facts_get_text(const struct facts *f, uint64_t node, const char *key);

#define FACTS_LISTENERS_MAX 20
/* Calls `changed` when a document of another node has changed or is gone; never from within facts_set(). */
void facts_listen(struct facts *f, void (*changed)(void *userdata, uint64_t node, const char *key),
	void *userdata);

/* As exchange_refuse(). The listeners hear of each document that goes. */
void facts_refuse(struct facts *f, const struct exchange_life *list, size_t n);

/* ---- for a memory of other nodes' documents ---- */

/* With its version; NULL: there is none. One that was removed has no bytes. Valid until the event loop goes on. */
const struct document *facts_find(const struct facts *f, uint64_t node, const char *key);
/* Takes over a document from before the start. It counts, and goes to the neighbours, if it is the newest. */
void facts_restore(struct facts *f, struct document *d);

struct facts_keeper {
	/* Whether the documents of a node stay although the overlay does not know it. */
	bool (*keeps)(void *userdata, uint64_t node);
	/* For the first time this node has got all that a neighbour has. */
	void (*compared)(void *userdata);
	void *userdata;
};
void facts_set_keeper(struct facts *f, const struct facts_keeper *keeper);

/* ---- documents of the whole cluster: their node is DOCUMENT_OF_CLUSTER ---- */

/* Every node can write them; exchange_write() says how. The listeners are told at once. */
[[nodiscard]] int facts_write(
	struct facts *f, const char *key, uint64_t replaces, const uint8_t *bytes, size_t n);
/* The version to be replaced next; 0: there is none. */
uint64_t facts_version(const struct facts *f, const char *key);
/* Every document of every node, also those that were deleted, without bytes. */
void facts_each(const struct facts *f, void (*each)(void *userdata, const struct document *d),
	void *userdata);
/* Takes those of the whole cluster from this file, and keeps it up to date. */
void facts_keep(struct facts *f, const char *path);
/* That file, to wait for it; NULL: there is none. */
struct state_file *facts_file(const struct facts *f);

/* False without an overlay. */
bool facts_status(const struct facts *f, struct exchange_status *ret);
