/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds what an event, as a line of /v1/events has it, says about a text that somebody has typed. Pure.
 *
 * An event about several VIPs, sites or nodes has all their names in "detail", with ", " between them. Its subject is then
 * "FIRST and N more".
 */
#include <json-c/json.h>

enum event_match {
	/* A word, or the first part of a name: 10.0.0.1 is not in 10.0.0.12, but redis is in redis.marathon. */
	EVENT_BY_WORD,
	EVENT_BY_PART, /* Any part, as while somebody types. */
};

/* Returns NULL unless the event is about `text`, which may also be NAME:PORT with the first part of a name. Otherwise it
 * returns the subject to show, which begins with the names that match. Caller frees. */
char *event_filter(json_object *event, const char *text, enum event_match how);
/* Returns whether the event is about several things. */
bool event_is_merged(json_object *event);
