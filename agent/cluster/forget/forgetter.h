/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Makes all nodes forget a host, if an operator asks for that or the host shuts down for good. A tombstone is the note
 * that a node is forgotten. This module connects tombstones.h with the shared documents, the overlay and the clock.
 *
 * The tombstones are one document of the whole cluster. So every node keeps them on disk and gets them when it joins. If
 * two nodes write the document at once, one version wins; a node that misses one of its tombstones in it writes it again
 * with both.
 *
 * While a tombstone is in force, this node drops and refuses the node's documents, and the overlay forgets the node
 * whenever no path leads to it. A node that starts again has a later incarnation, which no tombstone covers. A node that
 * returns without a restart revokes its tombstone.
 *
 * The overlay is the gossip network by which nodes learn who is up. A document is a value with a key, which gossip
 * copies to all nodes. An incarnation is one run of a node's vipd.
 */
#include "agent/cluster/facts/facts.h"
#include "agent/cluster/forget/tombstones.h"

struct forgetter;

struct forgetter_handler {
	/* Called with a message when this node learns that a node was forgotten. It is not called for tombstones that
	 * this node had before its start. */
	void (*forgotten)(void *userdata, const char *text);
	void *userdata;
};

/* Call this after facts_keep(), which loads the stored documents. `config`, `cluster` and `facts` must outlive the
 * result. */
struct forgetter *forgetter_new(sd_event *loop, const struct config *config,
	struct cluster *cluster, struct facts *facts, const struct forgetter_handler *handler);
struct forgetter *forgetter_free(struct forgetter *f); /* takes NULL; returns NULL */

/* The result is valid until the caller returns to the event loop. */
const struct tombstones *forgetter_tombstones(const struct forgetter *f);

/* Forgets these nodes at once. Each tombstone covers the node's known incarnation, or that of its latest document if
 * that is later. The caller has made sure that the nodes are gone. Returns 0, or an error of facts_write(). */
[[nodiscard]] int forgetter_forget(struct forgetter *f, const struct overlay_node *nodes, size_t n);
