/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The events on disk, for `vipctl events`: one line of JSON each, as /v1/events gives them, also from before the last
 * restart. They are in two files, PATH and the older PATH.1, of at most JOURNAL_BYTES each.
 */
#include <systemd/sd-event.h>

#include "agent/inspect/control.h"
#include "agent/inspect/history/events.h"

/* Some 10,000 events: weeks of a quiet cluster, a day of a busy one. */
#define JOURNAL_BYTES (4 << 20)
/* The timeline in memory has at most so many lines and bytes, and an answer has at most JOURNAL_TIMELINE of them. */
#define JOURNAL_KEPT 4096
#define JOURNAL_KEPT_BYTES (1 << 20)
#define JOURNAL_TIMELINE 200

struct journal;

/* `events` must outlive it. line() makes a line with its end, malloced. */
struct journal *journal_new(sd_event *loop, const char *path, const struct events *events,
	char *(*line)(const struct event *e));
/* Writes what is left. Takes NULL; returns NULL. */
struct journal *journal_free(struct journal *j);
/* There are new events. They are written soon, and a few at a time. Takes NULL. */
void journal_wake(struct journal *j);

/* The last JOURNAL_TIMELINE lines that have a text and match `filter` (event_filter.h), the oldest first. They are
 * kept in memory, so neither details nor a full disk take them away. A merged event has only its first names. If a search
 * has reached the limit of what is kept, the first line says so. The caller frees the result. */
char *journal_timeline(const struct journal *j, const char *filter);
/* All lines, the oldest first. */
struct control_stream journal_stream(const struct journal *j);
