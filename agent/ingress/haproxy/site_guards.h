/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Connects a guard (guard.h) for each site of `vipctl expose`, and for each application with labels, with this
 * node's HAProxy. An application is guarded only against errors.
 *
 * Only the thread that runs the jobs (job.h) uses this module, and it reads HAProxy between two jobs. Both a job and a
 * reading get their weights from slots_plan_weights(), with the same factors, so neither undoes the other's work.
 */
#include "agent/base/util.h"
#include "agent/ingress/haproxy/haproxy_config.h"

struct site_guards;

struct site_guards *site_guards_new(void);
/* Gives the servers with errors their weights back. */
void site_guards_free(struct site_guards *g);

/* Takes the sites of these pools with their servers, and sets `slow_factor` for the slow ones in `tasks`. */
void site_guards_follow(struct site_guards *g, const struct pool *const *pools, size_t n_pools,
	struct slots *tasks);
/* Ends a job. The readings pause while HAProxy does not answer the jobs. */
void site_guards_end_job(
	struct site_guards *g, const struct haproxy_settings *settings, bool answers);

/* Returns when site_guards_read() is due, or UINT64_MAX. */
nsec_t site_guards_due(const struct site_guards *g);
/* Reads HAProxy's counters, and changes the weights of the sites that have a slow server, or just had one. */
void site_guards_read(struct site_guards *g);
