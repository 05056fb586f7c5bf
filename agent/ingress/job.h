/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A job checks the new documents of this node's pools, and then changes HAProxy so that it runs these pools. A thread,
 * the worker, runs the jobs. It starts with vipd, because HAProxy must learn of a new primary even when the host cannot
 * start another thread. Between two jobs it looks for slow servers of sites (haproxy/site_guards.h).
 *
 * A pool is a load balancer for outside clients, and a JSON document defines it. A primary is the one server of a
 * database that takes writes.
 */
#include "agent/ingress/acme/acme.h"
#include "agent/ingress/haproxy/haproxy.h"
#include "agent/ingress/instance.h"
#include "agent/ingress/leftovers.h"

/* The input and the results of one job. The worker gets copies, so that the main loop can go on. */
struct job {
	struct haproxy_settings settings;
	bool may_reload;
	bool previous_failed; /* The previous job has failed. */
	bool thorough;        /* The job compares all of HAProxy's state with the wanted one. */
	bool silent;          /* HAProxy runs, but its answer to vipd's last question is overdue. */
	/* HAProxy serves a pool's address. If the job fails, it then waits for HAProxy before it looks at the ports.
	 * While somebody else reloads HAProxy, these would seem to be another program's. */
	bool serves_address;
	/* If this is not NULL, the job changes nothing. It only stores here which servers the pools have in HAProxy. */
	struct pool_leftovers *leftovers;
	struct haproxy_memory *memory;
	size_t n;
	struct pool_instance *instances;
	struct site_guards *guards; /* The worker lends its guards to the job. */
	struct slots *tasks;        /* The job sets the `slow_factor` of these tasks. */
	size_t n_ports;
	uint16_t *ports; /* The TCP ports of this host's servers that have the option `primary`. */
	size_t n_own;
	struct ip_addr *own; /* All addresses of this host. */
	struct acme_news news;
	bool answers_challenges; /* The job sets this if HAProxy now answers the ACME challenges in `news`. */
	/* The job sets this to a negative errno if it could not write the files for `news`. */
	int write_error;
	struct haproxy_report report;
};

struct worker;

/* Starts the worker's thread. Returns 0 or a negative errno. */
int worker_new(struct worker **ret);
/* Ends the worker, which must have no job. Takes NULL; returns NULL. */
struct worker *worker_free(struct worker *w);
/* Hands a job to the worker, which must have no other. Nobody may touch the job until worker_wait() has returned
 * true. */
void worker_start(struct worker *w, struct job *j);
/* Returns a descriptor that becomes readable when the job may be done. */
int worker_fd(const struct worker *w);
/* Waits for the job until the time `until`, or not at all if that is 0. Returns whether the job is done. */
bool worker_wait(struct worker *w, nsec_t until);

/* Frees the job with its instances, tasks, ports, addresses, leftovers, news and report. */
void job_free(struct job *j);
