/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * After a restart of the agent or a pause of the host, a check can look failed although it has said nothing. Its last result
 * then holds for a limited time (`enum hold`). An instance is named by its origin. Pure.
 */
#include "agent/sources/local/tags.h"

/* After such an event, vipd has read the checks within this time. Backups wait as long for a silent host. */
#define HOLDS_BEGIN (3 * NSEC_PER_SEC)
/* For a check whose times are not known: a usual long interval, and Consul's default time-out. */
#define HOLDS_INTERVAL (30 * NSEC_PER_SEC)
#define HOLDS_TIMEOUT (10 * NSEC_PER_SEC)
/* A longer interval or time-out counts as not known. */
#define HOLDS_DURATION_MAX (86400 * NSEC_PER_SEC)

/* True for `limit` from the first of the readings in a row that ask this. */
bool holds_keep(struct reading *r, const char *origin, nsec_t limit);
/* Whether the agent may just have restarted, or holds_keep() has been asked since. */
bool holds_follows_restart(const struct reading *r, const char *origin);
/* Whether a check has run out of time. `error` must be the agent's own text: a server may say no with the same words. */
bool holds_is_timeout(const char *error);
/* For an instance whose checks have run out of time. Right after a pause they are unclear until their next run, within `limit`.
 * Otherwise it is the last resort. */
enum hold holds_after_timeout(struct reading *r, const char *origin, nsec_t limit);
