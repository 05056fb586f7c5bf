/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The state of the balancer, and what all its steps ask of it. The steps are balancer_place.h, balancer_tasks.h,
 * balancer_jobs.h and balancer_report.h. All of them run in the main loop. They change HAProxy through jobs (job.h),
 * which a worker thread runs one at a time.
 *
 * Calls go one way, from balancer.c to the steps and from these to this file. A step that needs another round asks for
 * it by balancer_arm().
 *
 * A pool is a load balancer for outside clients: a part of HAProxy's configuration that some nodes run. The balancer
 * decides which pools this node runs.
 */
#include "agent/cluster/cluster.h"
#include "agent/ingress/address.h"
#include "agent/ingress/haproxy/statistics.h"
#include "agent/ingress/job.h"
#include "agent/ingress/pool/pools.h"
#include "agent/ingress/pulse.h"
#include "agent/ingress/stranded.h"
#include "agent/ingress/uplinks.h"
#include "agent/readiness/checker.h"

/* After its start, a node takes no new pools for the time SETTLE, in which it hears which pools the others run. Each
 * node that joins begins this wait anew, but only until SETTLE_MAX after the start. */
#define SETTLE (3 * NSEC_PER_SEC)
#define SETTLE_MAX (20 * NSEC_PER_SEC)

struct balancer {
	const struct config *config;
	const struct node *node;
	struct cluster *cluster;
	struct facts *facts;
	struct checker *checker;
	void (*on_servers)(void *userdata, struct service_key *servers, size_t n);
	void *userdata;
	struct haproxy_settings settings;
	/* Orders certificates; NULL if this node uses no certificate authority. */
	struct acme *acme;
	/* What vipd remembers about HAProxy between jobs. While a job runs, only that job may use it. */
	struct haproxy_memory *memory;
	struct addresses *addresses;
	struct uplinks *uplinks;
	struct peers *peers;
	const struct statistics *statistics;
	struct pulse *pulse;
	struct watchdog *watchdog;
	const struct vip_table *table; /* The table of VIPs in force; NULL if there is none yet. */
	/* The servers that the previous vipd left in HAProxy. It is NULL before they are read, and once the table is
	 * complete. */
	struct pool_leftovers *leftovers;
	size_t n;
	struct pool_instance *instances;
	/* This node's last report to the other nodes. Its `json` is NULL before the first report. */
	struct node_report report;
	nsec_t started;
	nsec_t settles_at; /* When the wait after the start (SETTLE) ends; 0 once it has ended. */
	nsec_t pools_changed_at; /* When this node last got a new document of any pool. */
	/* Since when this node has been cut off, or in a small partition; 0 if it is neither. */
	nsec_t doubts_since;
	/* When this node can expect to have the other nodes' reports again, after it was cut off. */
	nsec_t caught_up_at;
	/* This node reaches no other node, and has been drained at some time since it lost them. */
	bool was_drained_alone;
	/* When the rate limit allows the next reload of HAProxy. A few reloads may come earlier, as a burst. */
	nsec_t reload_at;
	/* When a job is next to compare all of HAProxy's state with the wanted one. */
	nsec_t watch_at;
	struct job *job;      /* The job that runs now; NULL if none does. */
	struct slots *slowed; /* These groups had a slow task in the last job. It may be NULL. */
	uint64_t n_reloads[_RELOAD_N];
	bool needs_another_job; /* Something has changed during the current job, so another job must follow. */
	struct worker *worker;
	sd_event_source *done_source, *timer, *watch;
	enum haproxy_outcome outcome;
	/* The log has warned that a service has more than TASKS_MAX tasks, and that still holds. */
	bool warned_of_crowding;
	/* The log has warned that reloads of HAProxy are postponed, and that still holds. */
	bool warned_of_reloads;
	/* The earliest time at which vipd may change HAProxy. It is UINT64_MAX until `leftovers` has been read. */
	nsec_t first_change_at;
	/* A pool on this node takes its servers from VIPs, so a change of the VIPs needs a new job. */
	bool follows_vips;
	size_t n_routed; /* The number of VIPs in the table that ask pools for a host name. */
};

/* Sets the timer, so that all pools are placed again at `when` or earlier. */
void balancer_arm(struct balancer *b, nsec_t when);
/* Adds an instance for the pool with this name. */
struct pool_instance *balancer_add(struct balancer *b, const char *name);

const char *balancer_role(const struct config *c);
struct stranded_input balancer_stranded_input(const struct balancer *b);
/* Returns how much of the cluster this node sees. */
enum sight balancer_sight(const struct balancer *b);
/* Returns whether this node has heard the other nodes, and reaches enough of them to decide where pools run. */
bool balancer_can_judge(const struct balancer *b);
/* Returns whether an operator has drained this whole node. */
bool balancer_is_drained(const struct balancer *b);
/* Returns whether this node is ready to take an address over: balancer_can_judge() holds, and HAProxy's answer is not
 * late. */
bool balancer_is_ready(const struct balancer *b);
uint64_t balancer_clients_since(const struct balancer *b, const struct pool_instance *i);
/* Returns a message that says why visitors should not come to this node, and how to fix that; NULL if they may come.
 * Caller frees. */
char *balancer_hindrance(const struct balancer *b, const struct pool_instance *i);
