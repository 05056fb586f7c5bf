/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Shows events to people and programs: each as a line of JSON, and all as the answer to GET /v1/events. It only reads
 * the events.
 */
#include "agent/inspect/control.h"
#include "agent/inspect/history/events.h"

/* Returns the event as a JSON object and a newline. Caller frees. */
char *event_stream_line(const struct event *e);

/*
 * Answers GET /v1/events?since=SEQ|last=N&instance=ID&follow=1 with one JSON object a line. The first is
 * {"hello": ...}. {"gap": ...} says how many events were dropped before, and {"lagged": ...} is the last line for a
 * client that reads too slowly.
 *
 * `instance` names this process, because the numbers of events begin anew with each start. It and `events` must outlive
 * the reply.
 */
void event_stream_open(const struct events *events, const char *instance,
	const struct control_request *request, struct control_reply *reply);
