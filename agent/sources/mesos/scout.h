/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds out why a request to a Mesos master is silent, with cheap requests beside it. The master may be idle, slow or
 * dead, and only in the last case does another one take over. So the silent request goes on all the time.
 *
 * The scout asks the silent master for /health. If that has no answer for a second, it asks the other masters in turn
 * whether they lead, and follows no redirect. A master answers in order. So if `masters` has the slow one under another
 * name, its answer to /health comes first.
 *
 * A master of Mesos ends its process when it loses the lead. So one that answers beside an open subscription still
 * leads. That does not hold behind a proxy that turns to the new leader; there only missing heartbeats show the change.
 */
#include "agent/sources/mesos/request.h"

struct scout;

struct scout_handler {
	/* The silent master has answered. The scout has stopped. */
	void (*alive)(void *userdata);
	/* Whether other masters may be asked now. */
	bool (*may_search)(void *userdata);
	/* The master with this index in `masters` leads. The scout has stopped. */
	void (*found)(void *userdata, size_t master);
	/* As in struct request_handler. */
	bool (*connecting)(void *userdata, const struct ip_addr *address);
	void *userdata;
};

/* `config` and `silent` must outlive it. 0 or a negative errno. */
int scout_new(sd_event *loop, const struct config *config, const struct requester *silent,
	const struct scout_handler *handler, struct scout **ret);
struct scout *scout_free(struct scout *s); /* takes NULL; returns NULL */

/* Starts at this time, unless it is at work already. A later call replaces the time. */
void scout_start_at(struct scout *s, nsec_t when);
void scout_stop(struct scout *s);
