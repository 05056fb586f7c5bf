/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Notices that the machine may have been restored from a snapshot of its memory. It would then repeat the nonces that
 * it has used since the snapshot. A pause or a step of the clock looks the same, so nothing here may disturb a healthy
 * node. docs/dev/encryption.md says why the kernel does not help, and what remains.
 */
#include "agent/cluster/overlay/engine.h"

#include <syslog.h>

/* A smaller leap of the clocks is ignored. Busy hosts pause for less, and hardly anybody restores so young a snapshot. */
#define LEAP_MIN (5 * NSEC_PER_SEC)
/* The least time between two boot nonces for neighbours that get no datagrams. The cause may be a firewall, which stays. */
#define UNHEARD_INTERVAL (60 * NSEC_PER_SEC)

/*
 * Returns how much more time has passed than the thread wanted to sleep. Some hypervisors move the uptime ahead. Others
 * move only the wall clock, as a hibernation does.
 */
static nsec_t measure_leap(const struct restored *r, nsec_t now, uint64_t wall)
{
	nsec_t by_wall =
		wall > r->checked_wall_us ? (wall - r->checked_wall_us) * NSEC_PER_USEC : 0;
	nsec_t passed = by_wall > now - r->checked ? by_wall : now - r->checked;

	return passed > r->sleep ? passed - r->sleep : 0;
}

void restored_check_clocks(struct engine *e, nsec_t now)
{
	struct restored *r = &e->restored;
	uint64_t wall = wall_us();
	nsec_t leap = r->checked ? measure_leap(r, now, wall) : 0;
	char text[32];

	r->checked = now;
	r->checked_wall_us = wall;
	if (leap < LEAP_MIN)
		return;
	seal_renew(e->seal, now, wall);
	links_renew(e);
	engine_say(e, LOG_INFO,
		"overlay: the clock has leapt by %s, so this host may have been restored from a "
		"snapshot; using a new boot nonce and new links",
		time_text((double)leap / (double)NSEC_PER_SEC, text));
}

/* The links need no renewal: the neighbour's report has come by a link that works, so that link is younger than a restore. */
void restored_note_unheard(struct engine *e)
{
	nsec_t now = now_ns();

	if (now < e->restored.next_for_unheard)
		return;
	e->restored.next_for_unheard = now + UNHEARD_INTERVAL;
	seal_renew(e->seal, now, wall_us());
}
