/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The daemon's observer: turns what happens (steps that the kernel acknowledged, refusals that
 * begin and end, a source that fails) into events, and keeps them. It decides nothing; without it
 * all would go the same way. node_watch.h makes the events about other nodes, and event_stream.h
 * serves them all.
 */
#include "agent/cluster/overlay/overlay.h"
#include "agent/inspect/control.h"
#include "agent/inspect/history/events.h"
#include "agent/inspect/gone.h"
#include "agent/table/consumer.h"
#include "ipvs/plan.h"

struct daemon;
struct watch;

struct watch *watch_new(struct daemon *d);
struct watch *watch_free(struct watch *w); /* takes NULL; returns NULL */
/* Keeps the events in files, too (journal.h). */
void watch_keep(struct watch *w, sd_event *loop, const char *path);
const struct events *watch_events(const struct watch *w);
const struct gone *watch_gone(const struct watch *w);
/* Names this process: another after every start. */
const char *watch_instance(const struct watch *w);

/* Adds an event that is complete but for its number and its time. */
void watch_tell(struct watch *w, struct event *e);

/* In the order in which they happen to a change: */

void watch_table(struct watch *w, const struct table_change *change, nsec_t now);
/* The daemon's desired state was made at `now`, and goes to the reconcile. `seen`: when its cause
 * came in. Before reconcile_want(). */
void watch_desired(struct watch *w, enum event_cause cause, nsec_t seen, nsec_t now);
/* As reconcile_handler.step. */
void watch_step(struct watch *w, const struct step *step, int error, bool repair);
/* The kernel holds what was wanted. */
void watch_settled(struct watch *w);

/* As in struct cluster_handler. Going down and coming back from it are told with the healths. */
void watch_status(
	struct watch *w, const struct overlay_node *node, enum gossip_status before, nsec_t since);
void watch_self(struct watch *w, enum gossip_self self, const char *text);
/* As in struct forgetter_handler. */
void watch_forgotten(struct watch *w, const char *text);

/* And beside it: the source failed with this error, or answers again (NULL); the rules were
 * checked; an operator had everything removed. */
void watch_source(struct watch *w, const char *error);
void watch_rules(struct watch *w, uint64_t n_repairs);
void watch_flushed(struct watch *w);

/* GET /v1/timeline: the last events that have a text, also from before a restart. */
void watch_view_timeline(struct watch *w, const char *filter, struct control_reply *reply);
/* GET /v1/history: all events in the files, one JSON object a line. */
void watch_view_history(struct watch *w, struct control_reply *reply);
