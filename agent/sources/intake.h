/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The sources of tables, up to the one in force: the feed polls Mesos or reads a file, nodes offer services of their own, the publisher says what the leading
 * master's node has published, and choose.h decides which of their tables counts. Whoever makes the next table has to know who
 * owns which address, and whose addresses no VIP may have: that is kept here as well.
 */
#include "agent/base/resolve.h"
#include "agent/cluster/masters.h"
#include "agent/cluster/publish/publisher.h"
#include "agent/readiness/checker.h"
#include "agent/sources/mesos/feed.h"
#include "agent/sources/services/services.h"
#include "agent/table/choose.h"
#include "agent/table/consumer.h"
#include "agent/table/ownership.h"

struct intake_handler {
	/* Another table is in force, or the same one was said again (change->diff is empty then). */
	void (*take)(void *userdata, const struct table_change *change);
	/* This node has other addresses than before; told before take(). */
	void (*node_changed)(void *userdata);
	/* What is programmed depends on something else that is new: a master's address. */
	void (*masters_changed)(void *userdata);
	/* Before this node connects to a master: no VIP may be at this address. False: one is, so do not connect. */
	bool (*evict)(void *userdata, const struct ip_addr *address);
	/* The source began to fail, for this reason; NULL: it answers again. */
	void (*source)(void *userdata, const char *error);
	void *userdata;
};

/* Others may read it; only intake.c changes it. */
struct intake {
	sd_event *loop;
	const struct config *config;
	struct node *node;
	struct cluster *cluster;
	struct checker *checker;
	const struct selector *selector;
	struct intake_handler handler;
	struct feed *feed;
	struct services *services;
	struct publisher *publisher;
	struct resolver *resolver;
	struct masters masters;
	struct ownership *ownership;
	struct saver *saver; /* of the owners */
	struct choice choice;
	nsec_t changed_at; /* when the meaning of the table in force last changed */
	uint64_t n_changes;
	bool failing; /* the feed failed last time, and that was told */
	sd_event_source *owners_tick;
	sd_event_source *unreachable_tick;
};

/* All that it is handed must outlive it. Logs errors. 0 or a negative errno. */
int intake_init(struct intake *in, sd_event *loop, const struct config *config, struct node *node,
	struct cluster *cluster, struct facts *facts, struct checker *checker,
	const struct selector *selector, const struct intake_handler *handler);
void intake_done(struct intake *in);

/* What tasks publish may be something else now. */
void intake_publish_anew(struct intake *in);
/* The selector selects other tasks than before. */
void intake_select_anew(struct intake *in);
/* The configuration was reloaded. */
void intake_reload(struct intake *in);
/* Where no VIP may be, beside agents: the addresses of masters and members. Sorted; the caller frees. */
struct ip_addr *intake_reserved(const struct intake *in, size_t *ret_n);
