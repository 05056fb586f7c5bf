/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Notices backends that end again and again. Only people are told: who gets connections does not depend on it. Pure.
 *
 * A crash looks like a deployment if the backend gets a new task id each time, as in Mesos, or if
 * its unit withdraws the offer.
 */
#include "agent/table/vip_table.h"

/* A backend is in a crash loop if it ends CRASH_LOOP_ENDS times within CRASH_LOOP_TIME. The loop is over when the
 * backend has not ended for that time. */
#define CRASH_LOOP_ENDS 5
#define CRASH_LOOP_TIME (30 * NSEC_PER_SEC)

/* The backends that have ended lately. Initialize it with zeros. */
struct crash_loops {
	size_t n;
	struct ended_backend *list;
	nsec_t last_until; /* When the last of the current loops will be over. */
};
void crash_loops_done(struct crash_loops *c);

/* Notes that a backend has stopped listening although nobody had drained it. */
void crash_loops_note(struct crash_loops *c, const struct service_key *vip,
	const struct vip_backend *b, nsec_t now);
/* Returns the host of a backend of this VIP that is in a crash loop, or NULL. The result is valid until the next
 * crash_loops_note(). */
const struct ip_addr *crash_loops_find(
	const struct crash_loops *c, const struct service_key *vip, nsec_t now);
