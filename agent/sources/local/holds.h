/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * After a restart of the agent of Nomad or Consul, or a pause of the host, a check can look failed although it has no
 * new result. Its last result then holds for a limited time (`enum hold`). `origin` identifies an instance of a
 * service. Pure.
 *
 * So an instance whose check runs out of time right after a pause is only weak until the agent's
 * next run, also if it hangs. Docker sends no event when an unhealthy container's check stops
 * timing out and says no, so that container stays the last resort for up to 30 s.
 *
 * Docker needs no hold after a pause, because it waits for several failures in a row, unless `retries` is 1. If the
 * checks of only some instances run out of time, the others or a backup get all new connections; a longer time-out in
 * the check avoids that.
 */
#include "agent/sources/local/tags.h"

/* A hold can begin only within this time after a restart or a pause, since vipd has read the checks by then. A backup
 * backend waits just as long before it takes over from a silent host. */
#define HOLDS_BEGIN (3 * NSEC_PER_SEC)
/* The interval and the time-out that are assumed if a check's own are not known: a usual long interval, and Consul's
 * default time-out. */
#define HOLDS_INTERVAL (30 * NSEC_PER_SEC)
#define HOLDS_TIMEOUT (10 * NSEC_PER_SEC)
/* A check's interval or time-out counts as not known if it is longer than this. */
#define HOLDS_DURATION_MAX (86400 * NSEC_PER_SEC)

/* Begins or continues a hold for an instance, and returns whether it still lasts. It lasts for `limit` from its
 * beginning, and is forgotten after a reading that does not call this. */
bool holds_keep(struct reading *r, const char *origin, nsec_t limit);
/* Returns whether the agent may just have restarted, or the last reading has called holds_keep() for this instance. */
bool holds_follows_restart(const struct reading *r, const char *origin);
/* Returns whether `error` says that a check has timed out. It must be the agent's own text, because a server's reply
 * may contain the same words. */
bool holds_is_timeout(const char *error);
/* Decides about an instance whose checks have timed out. Right after a pause of the host it returns HOLD_UNCLEAR, for
 * up to `limit`, within which the checks run again. Otherwise it returns HOLD_LAST_RESORT. */
enum hold holds_after_timeout(struct reading *r, const char *origin, nsec_t limit);
