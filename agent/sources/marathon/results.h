/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What Marathon's own health checks and its readiness checks say about tasks. Pure.
 *
 * A new task gets no connections before its first result, as with a check of Mesos. But a Marathon that has just been elected
 * has no results at all, or no tasks. So a task keeps its last result. One that vipd finds in its first list without any keeps that
 * of the last table, unless others of its application have one.
 *
 * Marathon runs readiness checks only during a deployment, and only for the tasks that this starts.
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
/* Nothing is known any more. */
void results_forget(struct results *r);
/* Whether a task of which nothing is known keeps the result of the last table; otherwise it is healthy. At first it does not. */
void results_trust_table(struct results *r, bool trust);
/* Whether the last list had a deployment with readiness checks. No event tells of their results. */
bool results_await_readiness(const struct results *r);
/* Whether results_get() can say something else than at the last call. */
bool results_take_changed(struct results *r);

/* `last`: the result in the last table. */
enum weight_reason results_get(
	const struct results *r, const char *app, const char *task, enum weight_reason last);
