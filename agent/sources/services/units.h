/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Asks systemd about the units that offer services. A unit that crashes runs no ExecStop, so its file stays. So vipd asks
 * while the port of a unit's offer is closed, and after a crash to learn whether the unit will start again.
 *
 * A unit that is stopped while it starts runs no ExecStop either. So vipd also asks after each offer, until the unit has
 * started. If it was stopped instead, and its ExecStop would have withdrawn the offer, the offer goes. So does that
 * of a crashed unit which is stopped while it waits for its restart.
 *
 * vipd cannot change the file, so the instance remembers all that until the unit's next offer changes the file's
 * stamp. The offer of a primary never counts as crashed: its check tells which server is there, and its record must not
 * be lost.
 */
#include <systemd/sd-event.h>

#include "agent/sources/services/instances.h"

struct units;

/* `all` must outlive the result. changed() is called after each answer that has news. */
struct units *units_new(sd_event *loop, const struct instances *all,
	void (*changed)(void *userdata), void *userdata);
struct units *units_free(struct units *u); /* takes NULL; returns NULL */

/* Call this when an instance has changed. */
void units_follow(struct units *u);

/* Writes what must survive a restart of vipd, as lines "unit STAMP crashed|replaced". */
void units_to_state(const struct instances *all, FILE *f);
/* Takes these lines from a text, and skips all others. Call it after a reading, which tells the stamps. */
void units_from_state(const struct instances *all, const char *text);
