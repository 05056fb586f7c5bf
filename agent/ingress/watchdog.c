/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/watchdog.h"

#include <inttypes.h>
#include <systemd/sd-daemon.h>

#include "agent/base/loop.h"

/* The time-out of systemd's watchdog while HAProxy may lead to a database's primary. A vipd that hangs cannot tell
 * HAProxy of a failover. With this time-out, a restarted vipd does so within 10 s. */
#define SHORT_US (6 * NSEC_PER_SEC / NSEC_PER_USEC)
#define FEED NSEC_PER_SEC

struct watchdog {
	uint64_t usual_us; /* The WatchdogSec of vipd's systemd unit, or 0 if it has none. */
	bool is_short;
	sd_event_source *timer;
};

/* Feeds systemd's watchdog while its time-out is shortened. The event loop feeds it, too, but only often enough for the
 * unit's usual time-out. */
static int on_timer(sd_event_source *s, uint64_t usec, void *userdata)
{
	(void)sd_notify(0, "WATCHDOG=1");
	timer_at(s, now_ns() + FEED);
	return 0;
}

void watchdog_set_short(struct watchdog *w, bool is_short)
{
	if (w->usual_us <= SHORT_US || is_short == w->is_short)
		return;
	w->is_short = is_short;
	(void)sd_notifyf(0, "WATCHDOG_USEC=%" PRIu64, is_short ? (uint64_t)SHORT_US : w->usual_us);
	timer_at(w->timer, is_short ? now_ns() + FEED : UINT64_MAX);
}

struct watchdog *watchdog_new(sd_event *loop)
{
	struct watchdog *w = xcalloc(1, sizeof(*w));

	(void)sd_watchdog_enabled(0, &w->usual_us);
	w->timer = loop_timer(loop, on_timer, w);
	return w;
}

struct watchdog *watchdog_free(struct watchdog *w)
{
	if (!w)
		return NULL;
	sd_event_source_disable_unref(w->timer);
	free(w);
	return NULL;
}
