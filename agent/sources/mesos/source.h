/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Mesos as a source (table/source.h). Its content is the table of tasks: the feed polls it or reads a file, or the
 * publisher has sent it, and choose.h decides which one counts. Until the first of these, the last table counts that this
 * node or a neighbour remembers (memory.h, memory_sync.h).
 *
 * On the node of the leading master it also publishes the whole table, services included, because nodes of version 0.1.0
 * have no other way to learn of these.
 */
#include "agent/base/resolve.h"
#include "agent/cluster/masters.h"
#include "agent/cluster/publish/publisher.h"
#include "agent/readiness/checker.h"
#include "agent/sources/mesos/feed.h"
#include "agent/sources/mesos/memory_sync.h"
#include "agent/table/choose.h"
#include "agent/table/source.h"

struct mesos_source_handler {
	/* The next table needs a new basis (table/owners.h): the last table is another one, or a master is new. */
	void (*rebase)(void *userdata);
	/* What is programmed depends on something else that is new: a master's address. */
	void (*masters_changed)(void *userdata);
	/* Before this node connects to a master: no VIP may be at this address. False: one is, so do not connect. */
	bool (*evict)(void *userdata, const struct ip_addr *address);
	/* The source began to fail, for this reason; NULL: it answers again. */
	void (*failing)(void *userdata, const char *error);
	void *userdata;
};

/* What it works with; all of it must outlive it. */
struct mesos_source_needs {
	sd_event *loop;
	const struct config *config;
	const struct node *node;
	struct cluster *cluster;
	struct checker *checker;
	struct vip_table_options options; /* without resolve() */
	struct mesos_source_handler handler;
};

/* Others may read it; only source.c changes it. Zeroed: there are no masters. */
struct mesos_source {
	struct source source;
	struct mesos_source_needs needs;
	struct feed *feed;
	struct publisher *publisher;
	struct resolver *resolver;
	struct masters masters;
	struct choice choice;
	struct vip_table
		*published; /* the last one, while the choice has more than that; else NULL */
	bool failing;       /* the feed failed last time, and that was told */
	sd_event_source *unreachable_tick;

	struct memory memory; /* its table is the choice's */
	struct memory_file *file;
	struct memory_sync *sync;
	sd_event_source *memory_sync_tick;

	const struct vip_table
		*whole;  /* the table of all sources that is in force; NULL: none yet */
	uint64_t serial; /* of the last table of tasks */
	uint64_t
		own_from; /* the serial from which on tables are those of the own, leading master; 0: none is */
	nsec_t opened;
};

/* 0 or a negative errno. */
int mesos_source_init(struct mesos_source *m, const struct mesos_source_needs *needs);
void mesos_source_done(struct mesos_source *m);

/* These do nothing with a zeroed one. */

/* This table of all sources is in force until the next call. */
void mesos_source_set_whole(struct mesos_source *m, const struct vip_table *whole);
/* What tasks publish may be something else now. */
void mesos_source_publish_anew(struct mesos_source *m);
/* The selector selects other tasks than before. */
void mesos_source_select_anew(struct mesos_source *m);
/* This node has other addresses. */
void mesos_source_node_changed(struct mesos_source *m);
/* The configuration was reloaded. */
void mesos_source_reload(struct mesos_source *m);
