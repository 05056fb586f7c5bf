/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A job checks the new documents of this node's pools, and brings HAProxy to what the instances are then. The worker does it. That
 * thread starts with vipd, because HAProxy must learn of a new primary also when the host has no thread to give.
 */
#include "agent/ingress/acme/acme.h"
#include "agent/ingress/haproxy/haproxy.h"
#include "agent/ingress/instance.h"
#include "agent/ingress/leftovers.h"

/* What the thread works on: copies. */
struct job {
	struct haproxy_settings settings;
	bool may_reload;
	bool failing;        /* the last one failed */
	bool thorough;       /* it compares all that HAProxy has */
	bool silent;         /* as in struct haproxy_wish */
	bool serves_address; /* a reload by somebody else must not cost a pool its ports */
	struct pool_leftovers
		*leftovers; /* not NULL: it only adds what the instances have in HAProxy */
	struct haproxy_memory *memory;
	size_t n;
	struct instance *instances;
	struct slots *tasks;
	size_t n_ports;
	uint16_t *ports; /* of this host's servers with the option `primary` */
	struct acme_news news;
	bool answers;    /* HAProxy does, as news.challenges say */
	int not_written; /* the news: a negative errno */
	struct haproxy_report report;
};

struct worker;

/* 0 or a negative errno. */
int worker_new(struct worker **ret);
/* It must have no job. Takes NULL; returns NULL. */
struct worker *worker_free(struct worker *w);
/* One at a time. Nobody may touch the job until worker_wait() has returned true. */
void worker_start(struct worker *w, struct job *j);
/* Readable when the job may be done. */
int worker_fd(const struct worker *w);
/* Whether it is done by this time; 0: now. */
bool worker_wait(struct worker *w, nsec_t until);

/* With its instances, tasks, ports, news and report. */
void job_free(struct job *j);
