/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Merges the timeline's events that have the same text into one, which keeps the names of all (event_filter.h). */
#include "agent/inspect/history/events.h"

struct merger;

struct merger *merger_new(void (*tell)(void *userdata, struct event *e), void *userdata);
struct merger *merger_free(struct merger *b); /* Takes NULL, and returns NULL. */

/* Copies the texts. `more` is appended to the text only if this stays the only subject. It may be NULL. */
void merger_add(struct merger *b, enum event_kind kind, const char *subject, const char *text,
	const char *more);
/* Tells the events that were added. */
void merger_end(struct merger *b);
