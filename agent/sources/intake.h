/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The table in force. Opens the sources, has the builder make tables of them, and hands these on. Whoever makes the next
 * table has to know who owns which address, and whose addresses no VIP may have: that is kept here as well.
 *
 * For up to a second, a starting vipd may use a backend that was drained while this node was off.
 */
#include "agent/sources/builder.h"
#include "agent/sources/local/locals.h"
#include "agent/sources/mesos/source.h"
#include "agent/sources/services/services.h"
#include "agent/table/consumer.h"
#include "agent/table/ownership.h"

struct intake_handler {
	/* Another table is in force, or the same one was said again (change->diff is empty then). */
	void (*take)(void *userdata, const struct table_change *change);
	/* No table is in force yet. This one is from the disk, and waits for something newer. It is lent. */
	void (*preview)(void *userdata, const struct vip_table *table);
	/* This node has other addresses than before; told before take(). */
	void (*node_changed)(void *userdata);
	/* What is programmed depends on something else that is new: a master's address. */
	void (*masters_changed)(void *userdata);
	/* Before this node connects to a master: no VIP may be at this address. False: one is, so do not connect. */
	bool (*evict)(void *userdata, const struct ip_addr *address);
	/* The source began to fail, for this reason; NULL: it answers again. */
	void (*source)(void *userdata, const char *error);
	/* As in struct mesos_source_handler, but only while a table is in force. */
	void (*makes_tables)(void *userdata);
	/* As for locals_new(). */
	void (*ports_read)(void *userdata);
	void *userdata;
};

/* Others may read it; only intake.c changes it. */
struct intake {
	const struct config *config;
	struct node *node;
	struct cluster *cluster;
	struct checker *checker;
	struct intake_handler handler;
	struct mesos_source mesos;
	struct services *services;
	struct locals *locals;
	size_t n_sources;
	const struct source *sources[BUILDER_SOURCES_MAX]; /* those of them that are open */
	struct builder *builder;
	struct vip_table *table;   /* in force; NULL until the first one */
	struct vip_table *waiting; /* see preview(); NULL: none */
	nsec_t changed_at;         /* when the meaning of the table in force last changed */
	uint64_t n_changes;
	size_t n_ip_vips;
	struct ip_addr *ip_vips; /* of the table in force, or until then of that of the tasks */
	struct ownership *ownership;
	struct vip_table *saved_owners; /* from the disk, until a table is in force; NULL: none */
	struct state_file *owners_file;
	nsec_t opened;
	sd_event_source *wait_over, *look;
};

/* All that it is handed must outlive it. Logs errors. 0 or a negative errno. */
int intake_init(struct intake *in, sd_event *loop, const struct config *config, struct node *node,
	struct cluster *cluster, struct facts *facts, struct checker *checker,
	const struct selector *selector, const struct intake_handler *handler);
void intake_done(struct intake *in);

/* The configuration was reloaded. */
void intake_reload(struct intake *in);
/* Where no VIP may be, beside agents: the addresses of masters and members. Sorted; the caller frees. */
struct ip_addr *intake_reserved(const struct intake *in, size_t *ret_n);
