/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Drains nodes and backends for operators, and undrains them: connects maintenance.h with a file, the overlay and the clock.
 *
 * The drained node keeps a drain, so it holds while its vipd or the host is down. Another node passes a request on in a
 * document of its own, for links lead to neighbours only; it sees in the drained node's document that it is done. If that
 * node does not answer, all others keep the drain for it (pending_drains.h).
 */
#include "agent/readiness/checker.h"
#include "agent/readiness/drains/maintenance.h"

/* What is drained on a node. Nodes get a node's documents in the order of their keys: this one before CHECKER_DOCUMENT, so a
 * vipd that starts never takes a drained backend for one that takes connections. */
#define MAINTAINER_DOCUMENT "drains"
/* That document has one more line while it is not on its node's disk: this word, and why if the write has failed or is late.
 * Versions that do not know the line skip it. */
#define MAINTAINER_UNSAVED "unsaved"
/* What a node asks others to do: "NODE INCARNATION drain", or undrain, and a line of maintenance.h. */
#define MAINTAINER_REQUESTS "drain-requests"

struct maintainer;

/* All must outlive it. Reads the file "maintenance" in `state_dir`. */
struct maintainer *maintainer_new(sd_event *loop, const char *state_dir, struct cluster *cluster,
	struct facts *facts, const struct node *node, struct checker *checker);
struct maintainer *maintainer_free(struct maintainer *m); /* takes NULL; returns NULL */
const struct maintenance *maintainer_maintenance(const struct maintainer *m);
/* This node's file, to wait for it. */
struct state_file *maintainer_file(const struct maintainer *m);

/* The checker has another table: the drain of a backend ends with its task. */
void maintainer_table_changed(struct maintainer *m);

/* This host is about to shut down: says so, and drains the node until vipd starts again or an operator undrains it. */
void maintainer_say_goodbye(struct maintainer *m);

struct maintainer_request {
	struct ip_addr agent; /* an address of the node; AF_UNSPEC: this node */
	bool undo;            /* undrain it; of `what`, only address, port and `by` count */
	struct drained what;
};

/* `error` is NULL, or says why nothing was changed. `unsaved` is NULL, or says why another node has the change only in memory. */
typedef void (*maintainer_done_t)(void *userdata, const char *error, const char *unsaved);

/* Calls done() once, perhaps before it returns. It waits for the disk of another node, but not for this one's. */
void maintainer_request(struct maintainer *m, const struct maintainer_request *request,
	maintainer_done_t done, void *userdata);
