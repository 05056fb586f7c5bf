/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The first seconds of the names. Many programs look a name up once, and give up if that fails. So DNS denies no name
 * while vipd may still learn it, and systemd hears that vipd is ready, and reaches nss-lookup.target, only when the
 * known names resolve. Both waits have a limit.
 */
#include <systemd/sd-event.h>

#include "agent/dns/dns.h"
#include "agent/table/vip_table.h"

struct startup;

struct startup_progress {
	const struct vip_table *table; /* in force; NULL: none yet */
	bool programmed;     /* the kernel has all of it, and no newer one is being made */
	bool names_resolve;  /* from a memory, because the kernel has the VIPs of the last vipd */
	bool resolver_waits; /* resolved_is_pending() */
};

/* `dns` must outlive it. */
struct startup *startup_new(sd_event *loop, struct dns *dns);
struct startup *startup_free(struct startup *s); /* takes NULL; returns NULL */
/* Call this after each event of the loop. Returns `s`, or frees it and returns NULL when both waits are over. */
struct startup *startup_look(struct startup *s, const struct startup_progress *progress);
