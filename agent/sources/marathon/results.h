/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What Marathon's own health checks and its readiness checks say about tasks. Pure.
 *
 * A new task gets no connections before its first result, as with a check of Mesos. But a Marathon that has just been
 * elected has no results at all, or no tasks. So a task keeps its last result. If a task has no result in the first
 * list that vipd reads, it keeps the result from the last table, unless other tasks of its application have one.
 *
 * Marathon runs readiness checks only during a deployment, and only for the tasks that this starts. It drops the results at each
 * step, so a result that is gone means "ready". But it also drops them when it loses its leader, and when another deployment is
 * forced. So "not ready" holds for a minute in the first case, and until that deployment ends in the second.
 *
 * The lists look the same if a deployment succeeds and the next one begins between two of them. Only Marathon's event
 * tells of the success. If vipd misses that, as in a failover, a ready task stays out for those times, unless it has
 * replaced all older tasks.
 *
 * A task that never was ready gets connections when its deployment ends, or when Marathon has not
 * answered for 30 s. Marathon kills an application's only old task before vipd has read that the
 * new one is ready, so connections are refused for the time of one reading.
 *
 * A check of Marathon or Mesos that runs out of time counts as a failure, also for a VIP's last task.
 *
 * A task is one running copy of an application. The last table is vipd's previous list of all VIPs and backends.
 */
#include "agent/sources/mesos/json.h"
#include "agent/table/offers.h"

struct results;

struct results *results_new(void);
struct results *results_free(struct results *r); /* takes NULL; returns NULL */

/* Takes the results of one application and its tasks, while Marathon's list is being read. */
void results_take_app(struct results *r, const char *id, const struct json_value *app);
/* Call this when Marathon's list has been read completely. `now` is a time in seconds. */
void results_finish(struct results *r, uint64_t now);
/* Keeps the tasks that are not ready in that state for a minute. Call it when Marathon may have lost its leader, and
 * with it the results of readiness checks. */
void results_hold_unready(struct results *r);
/* Notes that the deployment with this id has succeeded, so that its tasks are ready. */
void results_take_success(struct results *r, const char *deployment);
/* Forgets all results. */
void results_forget(struct results *r);
/* With `trust`, a task about which nothing is known keeps its result from the last table. Without it, which is the
 * default, such a task counts as healthy. */
void results_trust_table(struct results *r, bool trust);
/* Returns whether the last list had a deployment with readiness checks, or "not ready" may still hold. The caller must
 * then poll, because Marathon sends no event for these results. */
bool results_await_readiness(const struct results *r);
/* Returns whether a result of results_get() may have changed since the last call of this function. */
bool results_take_changed(struct results *r);

/* Returns a task's health. `last` is the result that the task has in the last table. */
enum weight_reason results_get(
	const struct results *r, const char *app, const char *task, enum weight_reason last);
