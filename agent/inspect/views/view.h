/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The views, by subject: each file view_*.c has what views.c lists of it. A view reads the
 * daemon's state and writes JSON; it changes nothing.
 *
 * Times are in seconds, as numbers; -1 means never.
 */
#include <json-c/json.h>

#include "agent/base/state_file.h"
#include "agent/inspect/daemon.h"
#include "agent/inspect/history/watch.h"
#include "agent/inspect/problems/survey.h"
#include "agent/inspect/standing/standing.h"
#include "agent/inspect/standing/why_input.h"
#include "agent/inspect/why/query.h"
#include "agent/inspect/why/why.h"

/* The answer to one request. */
typedef void (*view_t)(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);

/* view_saved.c: answers a command when the files that it has changed are on the disk, or after 2 s. Both may be NULL. Takes
 * the answer over, and adds "unsaved": null, or a warning. */
void view_answer_when_saved(struct daemon *d, struct control_promise *promise, json_object *answer,
	struct state_file *file, struct state_file *other);
/* Answers at once that the change is not on the disk of this node. */
void view_answer_unsaved(struct control_promise *promise, json_object *answer,
	const struct ip_addr *node, const char *why);

void view_status(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_tasks(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
/* view_table.c */
void view_table(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_vips(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_top(struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_metrics(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_prometheus(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
/* view_kernel.c */
void view_why(struct daemon *d, const struct control_request *request, struct control_reply *reply);
/* view_url.c; the same for a URL. */
void view_why_url(struct daemon *d, const struct control_request *request,
	struct control_reply *reply, const char *url);
void view_diff(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_flush(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_resume(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
/* view_clients.c */
void view_clients(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
/* view_doctor.c */
void view_doctor(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
/* view_drains.c */
void view_drains(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_drain(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_undrain(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
/* Puts "drained": who asked for it, and when; null if `drained` is NULL. */
void view_put_drained(json_object *o, const struct drained *drained, const struct liveness *l,
	const struct ip_addr *node);
/* view_goodbye.c */
void view_goodbye(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);

/* view_primary.c */
void view_primaries(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_give_primary(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);

/* view_forget.c */
void view_forget(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
/* view_gone.c */
void view_gone(struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_forget_gone(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
/* view_rollout.c */
void view_rollout(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_rollout_hold(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_rollout_event(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
/* view_overlay.c */
void view_nodes(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_links(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
/* Of a node; zeroed: it is not known. */
struct ip_addr view_member_address(const struct overlay_snapshot *s, uint64_t id);
void view_namespaces(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);

/* view_renewal.c */
void view_renew(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_renewal(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);

/* view_pools.c */
void view_pools(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_pool_vip(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_pool_put(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
void view_pool_delete(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);

/* Has the auditor's thread read the kernel, and then answers with the text that `answer` gives.
 * `have` is NULL if the kernel cannot be read, for that errno; *status is 200 unless set. */
typedef char *(*view_of_kernel_t)(struct daemon *d, const struct kernel_state *have, int error,
	const char *query, unsigned int *status);
void view_read_kernel(struct daemon *d, const struct control_request *request,
	struct control_reply *reply, const char *query, view_of_kernel_t answer);
/* The same for an answer in pieces, which owns `have` until its end; NULL: what the reconcile has, as it
 * changes. `failed` answers if the kernel cannot be read. */
typedef struct control_stream (*view_stream_of_kernel_t)(
	struct daemon *d, struct kernel_state *have, const char *query);
void view_stream_kernel(struct daemon *d, const struct control_request *request,
	struct control_reply *reply, const char *query, view_of_kernel_t failed,
	view_stream_of_kernel_t stream);

/* view_problems.c */
void view_problem_metrics(FILE *f, const struct daemon *d, const struct vip_tally *vips);

/* Adds the keys of a VIP that a command of vipctl needs (view_brief.c). `q` is what was asked for, or NULL. */
typedef void (*view_brief_t)(json_object *o, struct standing *s, const struct query *q);
/* Returns NULL if `command` is NULL, or has no such form. */
view_brief_t view_brief_form(const char *command);

/* Parts that several views show (view_table.c). */
/* `svc` is what the kernel has, NULL for nothing; `fresh`: with its connections. */
json_object *view_backend(struct standing *s, size_t backend, const struct service *svc, bool fresh);
/* One array, in pieces, of the elements of all arrays that `parts` makes. It is called for each VIP; with `vip_text`
 * only for those with this name or address. */
typedef json_object *(*view_parts_t)(const struct daemon *d, const struct vip *vip);
struct control_stream view_list_parts(
	const struct daemon *d, const char *vip_text, view_parts_t parts);
/* Puts "state", "verdict", "reason" and "usable", and what standing_put() does. */
void view_put_verdict(json_object *o, struct standing *s);
/* An entity tag for a whole answer that often stays the same (views.c). Caller frees. */
char *view_etag(const char *body);
/* For views that need a reading of the counters: they are called again when there is one. */
void view_wait_for_meter(
	struct daemon *d, const struct control_request *request, struct control_reply *reply);
