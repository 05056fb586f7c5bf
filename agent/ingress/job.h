/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* A job is a thread that checks the new documents of this node's pools, and brings HAProxy to what the instances are then. */
#include <pthread.h>

#include "agent/ingress/acme/acme.h"
#include "agent/ingress/haproxy/haproxy.h"
#include "agent/ingress/instance.h"
#include "agent/ingress/leftovers.h"

/* What the thread works on: copies. */
struct job {
	pthread_t thread;
	int done; /* an eventfd, which the thread writes to at its end */
	struct haproxy_settings settings;
	bool may_reload;
	bool failing;                     /* the last one failed */
	bool thorough;                    /* it compares all that HAProxy has */
	bool serves_address;              /* a moment without an answer must not cost it */
	bool only_asks;                   /* whether HAProxy runs: report.runs is its only result */
	struct pool_leftovers *leftovers; /* not NULL: it also adds what the instances have there */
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

/* Nobody may touch the job until job_wait() has returned. */
void job_start(struct job *j);
void job_wait(struct job *j);
/* With its instances, tasks, ports, news and report. */
void job_free(struct job *j);
