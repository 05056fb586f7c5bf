/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Mesos as a source (table/source.h). Its content is the table of tasks: the feed polls it or reads a file, or the
 * publisher has sent it, and choose.h decides which one counts. Until the first of these, the last table counts that this
 * node or a neighbour remembers (memory.h, memory_sync.h).
 *
 * On the node of the leading master it also publishes the table of tasks.
 *
 * The table of tasks lists the VIPs of Mesos' tasks with their backends. The feed is the client of Mesos' API. The
 * publisher is the vipd beside the leading master, which sends its table to all nodes.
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
	/* Called when the table of tasks has changed, or a master is new. The handler must then update its list of
	 * which addresses are taken (struct owners_basis), since the next table's VIPs get their addresses by it. */
	void (*rebase)(void *userdata);
	/* Called when a master's address may be new, because what vipd programs into the kernel depends on these
	 * addresses. */
	void (*masters_changed)(void *userdata);
	/* Called before this node connects to a master, to remove any VIP at the master's address. It returns false if
	 * a VIP is still there, and the node then does not connect. */
	bool (*evict)(void *userdata, const struct ip_addr *address);
	/* Called with the reason when the source begins to fail, and with NULL when it answers again. */
	void (*failing)(void *userdata, const char *error);
	/* Called when this node begins to publish or to poll, since that may bring no new table. A follower whose first
	 * poll is put off to spare the masters makes no call: that poll always gives a new table. */
	void (*makes_tables)(void *userdata);
	void *userdata;
};

/* What the source works with. All of it must outlive the source. */
struct mesos_source_needs {
	sd_event *loop;
	const struct config *config;
	const struct node *node;
	struct cluster *cluster;
	struct checker *checker;
	/* The caller leaves `resolve` unset; the source sets it. */
	struct vip_table_options options;
	struct mesos_source_handler handler;
};

/* Other modules may read this struct, but only source.c changes it. It is all zeros if no masters are configured. */
struct mesos_source {
	struct source source;
	struct mesos_source_needs needs;
	struct feed *feed;
	struct publisher *publisher;
	struct resolver *resolver;
	struct masters masters;
	struct choice choice;
	/* This node may add running tasks that the publisher's table lacks. It then keeps the unchanged table here.
	 * Otherwise this is NULL. */
	struct vip_table *published;
	/* The feed's last attempt has failed, and the log and the handler were told. */
	bool failing;
	sd_event_source *unreachable_tick;

	/* What this node keeps over a restart. Its table is borrowed from `choice`. */
	struct memory memory;
	struct memory_file *file;
	struct memory_sync *sync;
	sd_event_source *memory_sync_tick;

	/* The table in force, with the VIPs of all sources; NULL if there is none yet. */
	const struct vip_table *whole;
	uint64_t serial; /* The serial number of the last table of tasks. */
	/* Tables from this serial number on come from the leading master on this node; 0 if they come from
	 * elsewhere. */
	uint64_t own_from;
	nsec_t opened;
};

/* Returns 0 or a negative errno. */
int mesos_source_init(struct mesos_source *m, const struct mesos_source_needs *needs);
void mesos_source_done(struct mesos_source *m);

/* The functions below also accept a source that is all zeros. */

/* Returns when a master or the publisher has last shown that the tasks are current, by now_ns(); 0 if never. */
nsec_t mesos_source_proved(const struct mesos_source *m);
/* Returns whether that is longer ago than it may be. */
bool mesos_source_is_overdue(const struct mesos_source *m);

/* Tells the source the table in force, which it may publish. The table must stay valid until the next call. */
void mesos_source_set_whole(struct mesos_source *m, const struct vip_table *whole);
/* Builds the table of tasks again, because the same tasks may now give another table, as after news from Marathon. */
void mesos_source_publish_anew(struct mesos_source *m);
/* Fetches the tasks again, because the load balancers now want other tasks as their servers. */
void mesos_source_select_anew(struct mesos_source *m);
/* Call this when this node's addresses have changed. */
void mesos_source_node_changed(struct mesos_source *m);
/* Call this when the configuration was reloaded. */
void mesos_source_reload(struct mesos_source *m);
