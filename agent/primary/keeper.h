/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Connects the rules for primaries with the daemon. It keeps the record of each name as a document of the cluster, applies the
 * rules to this node's own servers, and tells the judge which server has the name.
 *
 * Of two versions of a document, the exchange keeps one. So each node merges all that it sees into a copy of its own, and writes
 * that when the document lacks something.
 */
#include "agent/primary/rules.h"
#include "agent/readiness/checker.h"
#include "agent/sources/services/services.h"

struct keeper;

/* All that it is handed must outlive it. */
struct keeper *keeper_new(sd_event *loop, const struct config *config, const struct node *node,
	struct cluster *cluster, struct facts *facts, struct checker *checker,
	struct services *services);
struct keeper *keeper_free(struct keeper *k); /* takes NULL; returns NULL */

/* The table that the checker has just got; it must live until the next one is set. */
void keeper_set_table(
	struct keeper *k, const struct vip_table *table, const struct vip_table_diff *diff);

/* Whether names refuse only because this node has met a neighbour, and not yet most of the others. */
bool keeper_awaits_members(const struct keeper *k);

/* A name in both address families, as this node sees it now. Valid until the loop goes on. */
struct primary_report {
	const struct vip *vip; /* of IPv4, if it has one */
	const struct primary_record *record;
	struct primary_view view;
	const struct vip_backend **backends; /* one for each server of the view */
	struct primary_outcome outcome;
	bool slow; /* the holder's check has been running out of time for a while */
};
void primary_report_done(struct primary_report *r);

/* Of the name that has this VIP of the table. False: it has no option `primary`. */
bool keeper_report(const struct keeper *k, const struct vip *vip, struct primary_report *ret);
/* The next VIP with that option, one for each name; *at is 0 at first. NULL at the end. */
const struct vip *keeper_next(const struct keeper *k, size_t *at);

/* For an operator: gives the name to one of a report's servers. 0, or the error of facts_write(). */
int keeper_give(
	struct keeper *k, const struct vip *vip, const struct service_key *server, const char *by);
