/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * vipd repeats a check of Nomad or Consul that has run out of time, because the agent's next run may be a minute away. The
 * agent's error names what it has asked. Only TCP and plain HTTP are repeated, and only at an IP address or localhost.
 */
#include "agent/sources/services/attempt.h"

struct rechecks;

enum recheck_result {
	RECHECK_PASSES, /* so far */
	/* It cannot be repeated, or was for long enough. Or it fails, which may be because it lacks the agent's headers. */
	RECHECK_UNKNOWN,
	RECHECK_HANGS,
};

/* What attempt_start() needs to repeat the check that has failed with `error`. NULL: it cannot. The caller frees it. */
char *recheck_parse(const char *error, struct attempt_target *ret);

/* changed() is called from the loop when a result has changed. */
struct rechecks *rechecks_new(sd_event *loop, void (*changed)(void *userdata), void *userdata);
struct rechecks *rechecks_free(struct rechecks *r); /* takes NULL; returns NULL */

/* Repeats that check every second, until it returns something else than RECHECK_PASSES. */
enum recheck_result rechecks_ask(struct rechecks *r, const char *error);
/* Ends those that rechecks_ask() has not been asked about since the last call. */
void rechecks_drop_unwanted(struct rechecks *r);
