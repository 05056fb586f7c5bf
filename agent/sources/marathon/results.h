/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What Marathon's own health checks and its readiness checks say about tasks. Pure.
 *
 * A new task gets no connections before its first result, as with a check of Mesos. But a Marathon that has just been elected
 * has no results at all, or no tasks. So a task keeps its last result. One that vipd finds in its first list without any keeps that
 * of the last table, unless others of its application have one.
 *
 * Marathon runs readiness checks only during a deployment, and only for the tasks that this starts. It drops the results at each
 * step, so a result that is gone means "ready". But it also drops them when it loses its leader, and when another deployment is
 * forced. So "not ready" holds for a minute in the first case, and until that deployment ends in the second.
 */
#include "agent/sources/mesos/json.h"
#include "agent/table/offers.h"

struct results;

struct results *results_new(void);
struct results *results_free(struct results *r); /* takes NULL; returns NULL */

/* An application of the list that is being read, with its tasks. */
void results_take_app(struct results *r, const char *id, const struct json_value *app);
/* The list was whole; `now` is a time in seconds. */
void results_finish(struct results *r, uint64_t now);
/* Marathon may have lost its leader, and with it the results of readiness checks. */
void results_hold_unready(struct results *r);
/* Nothing is known any more. */
void results_forget(struct results *r);
/* Whether a task of which nothing is known keeps the result of the last table; otherwise it is healthy. At first it does not. */
void results_trust_table(struct results *r, bool trust);
/* Whether the last list had a deployment with readiness checks, or "not ready" may still hold. No event tells of their results. */
bool results_await_readiness(const struct results *r);
/* Whether results_get() can say something else than at the last call. */
bool results_take_changed(struct results *r);

/* `last`: the result in the last table. */
enum weight_reason results_get(
	const struct results *r, const char *app, const char *task, enum weight_reason last);
