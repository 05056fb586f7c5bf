/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Starts the jobs that update HAProxy (job.h), one at a time, and takes their results. Even while nothing changes, a
 * job checks HAProxy's state every few seconds, because people can restart or change HAProxy. */
#include "agent/ingress/balancer_state.h"

/* Starts the worker thread. Returns 0 or a negative errno. */
int balancer_open_jobs(struct balancer *b, sd_event *loop);

/* These two start a job, so call them only while no other job runs. The first job reads what the previous vipd has left
 * in HAProxy, and the second updates HAProxy. */
void balancer_read_leftovers(struct balancer *b);
void balancer_start_job(struct balancer *b);
