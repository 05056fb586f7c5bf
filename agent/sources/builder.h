/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Joins what all sources have (table/source.h) into one table, in a thread. The builder treats all sources alike. A
 * source that knows nothing yet delays no other: the table says which sources it lacks. Changes that come while a table
 * is made go into the next one together.
 *
 * A source, such as Mesos, says which backends exist. The table lists all VIPs with their backends.
 */
#include <systemd/sd-event.h>

#include "agent/table/source.h"

#define BUILDER_SOURCES_MAX 8

struct builder;

struct builder_handler {
	/* Called with each new table, which the handler then owns. `since` is when vipd learned of the table's earliest
	 * change. The calls begin with the first table that has some content, or lacks no source. */
	void (*table)(void *userdata, struct vip_table *table, nsec_t since);
	void *userdata;
};

/* `basis` and `zone` must be set in `options`. Returns 0 or a negative errno. */
int builder_new(sd_event *loop, const struct vip_table_options *options,
	const struct builder_handler *handler, struct builder **ret);
struct builder *builder_free(struct builder *b); /* takes NULL; returns NULL */

/* The source must outlive the builder. */
void builder_add(struct builder *b, struct source *source);
/* Makes the table again although no source has changed, for example because the rules for addresses have changed. */
void builder_kick(struct builder *b);
/* Returns whether all changes so far are in a finished table. */
bool builder_is_idle(const struct builder *b);
