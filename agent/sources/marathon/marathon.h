/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The service ports of Marathon's applications, and the health checks that Marathon runs itself. Mesos knows neither.
 *
 * The node that makes the table reads them: it asks the Marathons of the configuration until one answers, follows the
 * events of that one, and reads the list again every so often, because events can stop without an error. It shares what it
 * knows in documents of the whole cluster. So all nodes know the ports, also after a restart, and while no Marathon answers.
 * The results of checks are not shared: they are in the table. A node that polls because the publisher is gone, or has just started,
 * keeps the failures of its last table until it has new ones.
 *
 * Without a publisher, a node that restarts without the setting `marathon` uses failed tasks, and a
 * task that recovers gets no connections. While the publisher restarts, tasks that have not passed
 * Marathon's check yet get connections. A check that fails while no master leads counts only when
 * one leads again.
 */
#include <systemd/sd-event.h>

#include "agent/cluster/facts/facts.h"
#include "agent/cluster/publish/publish.h"
#include "agent/config.h"
#include "agent/sources/marathon/apps.h"
#include "agent/table/selector.h"

struct marathon;

/* `changed` is called when a port, a check or its result is another one than before, never from within these functions. `config` and `facts` must
 * outlive it; facts_keep() comes first. 0 or a negative errno. */
int marathon_new(sd_event *loop, const struct config *config, struct facts *facts,
	void (*changed)(void *userdata), void *userdata, struct marathon **ret);
struct marathon *marathon_free(struct marathon *m); /* takes NULL; returns NULL */

/* This node reads them while it leads or polls. Call it for each table, and when it begins to lead or poll. */
void marathon_follow(struct marathon *m, enum publish_mode mode);
/* The configuration was reloaded. */
void marathon_reload(struct marathon *m);

/* The service port with this index of an application such as "/dcos-101/app2"; 0: not known. Any thread may ask. */
uint16_t marathon_service_port(struct marathon *m, const char *app, size_t index);
/* The same for the port's health check, and for what the application's checks say about one of its tasks. */
struct port_check marathon_check(struct marathon *m, const char *app, size_t index);
enum weight_reason marathon_health(
	struct marathon *m, const char *app, const char *task, enum weight_reason last);

struct marathon_status {
	bool follows;       /* this node reads them */
	bool subscribed;    /* to events */
	size_t n_apps;      /* whose ports are known */
	const char *url;    /* who answered last; NULL: nobody yet */
	const char *error;  /* why no Marathon answers; NULL: one does */
	nsec_t last_answer; /* monotonic; 0: never */
	uint64_t n_reads, n_failures;
	struct apps_left_out left_out;
	size_t n_not_shared; /* applications whose ports only this node knows */
};
void marathon_status(const struct marathon *m, struct marathon_status *ret);
