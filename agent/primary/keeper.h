/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Connects the rules for primaries (rules.h) with the daemon. A name with the option `primary` leads to only one of its
 * servers, the holder, and the name's record says which. The keeper shares each record as a document of the cluster,
 * applies the rules to this node's own servers, and tells the judge which server is the holder.
 *
 * If two nodes write a document at once, only one version survives. So each node merges all versions that it sees into
 * a copy of its own, and writes that copy when the document lacks something.
 *
 * A document is a value with a key, which gossip copies to all nodes. The judge (readiness/judge.h) chooses the
 * backends that get connections. The checker collects its input.
 */
#include "agent/primary/own_server.h"
#include "agent/readiness/checker.h"
#include "agent/sources/services/services.h"

struct keeper;

/* All arguments must outlive the keeper. */
struct keeper *keeper_new(sd_event *loop, const struct config *config, const struct node *node,
	struct cluster *cluster, struct facts *facts, struct checker *checker,
	struct services *services);
/* Records how far this node's holders have come, since nobody will until vipd is back. Takes NULL. */
void keeper_stop(struct keeper *k);
struct keeper *keeper_free(struct keeper *k); /* takes NULL; returns NULL */

/* Hands over a new table, right after the checker has got it. The table must live until the next one is set. */
void keeper_set_table(
	struct keeper *k, const struct vip_table *table, const struct vip_table_diff *diff);

/* Returns whether names with a primary refuse connections only because this node, after its start, has met a neighbour
 * but not yet most other nodes. */
bool keeper_awaits_members(const struct keeper *k);

/* The state of one name in both address families, as this node sees it now. It is valid until the caller returns to the
 * event loop. */
struct primary_report {
	const struct vip *vip; /* The name's VIP; the one of IPv4 if it has two. */
	const struct primary_record *record;
	struct primary_view view;
	/* The table's backend for each server in `view`, in the same order. */
	const struct vip_backend **backends;
	struct primary_outcome outcome;
	bool slow; /* The holder's health check has been timing out for a while. */
};
void primary_report_done(struct primary_report *r);

/* Makes the report for the name of `vip`. Returns false if that VIP does not have the option `primary`. */
bool keeper_report(const struct keeper *k, const struct vip *vip, struct primary_report *ret);
/* Iterates over the names with the option `primary`, and returns one VIP of each, then NULL. Set *at to 0 before the
 * first call. */
const struct vip *keeper_next(const struct keeper *k, size_t *at);

/* Makes `server`, one of a report's servers, the holder, by order of the operator `by`. Returns 0, or the error of
 * facts_write(). */
int keeper_give(
	struct keeper *k, const struct vip *vip, const struct service_key *server, const char *by);
