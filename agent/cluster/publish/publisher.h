/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Connects the state machine (publish.h) with the overlay, the clock, the disk and the configuration. Without an
 * overlay, or with a file as source, the mode is always PUBLISH_POLLING.
 */
#include <systemd/sd-event.h>

#include "agent/cluster/cluster.h"
#include "agent/cluster/publish/publish.h"

struct publisher;

struct publisher_handler {
	/* The mode has changed, and so may whom to poll. */
	void (*mode)(void *userdata, enum publish_mode mode, enum publish_mode before);
	/* This is the published table now. The handler owns it. */
	void (*table)(void *userdata, struct vip_table *table);
	/* The publisher has announced that it is still the same. */
	void (*confirmed)(void *userdata);
	/* Ask the own master for a proof. */
	void (*lead)(void *userdata);
	void *userdata;
};

/* `config`, `node` and `cluster` must outlive it. */
void publisher_new(sd_event *loop, const struct config *config, const struct node *node,
	struct cluster *cluster, const struct publisher_handler *handler, struct publisher **ret);
struct publisher *publisher_free(struct publisher *p); /* takes NULL; returns NULL */

/* The node's addresses or the configuration may have changed. */
void publisher_update(struct publisher *p);

/* As publish_lead() and its like. */
bool publisher_lead(struct publisher *p, nsec_t proved, nsec_t slowness,
	const struct vip_table *table);
void publisher_stop_leading(struct publisher *p);
void publisher_polled(struct publisher *p, nsec_t at);

/* Of the table that the handler got last. This node may already hold a later one. */
struct version publisher_delivered(const struct publisher *p);
/* The time over which the nodes should spread their first polls. It grows with the cluster. */
nsec_t publisher_spread(const struct publisher *p);

/* These take NULL. */
enum publish_mode publisher_mode(const struct publisher *p);
/* Base URL of the master beside this vipd; NULL: there is none. */
const char *publisher_own_master(const struct publisher *p);
/* True while a published table is being made. */
bool publisher_is_busy(const struct publisher *p);
/* False if there is no state machine: no overlay. */
bool publisher_status(struct publisher *p, struct publish_status *ret);
