/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds the offers of systemd units that have crashed. Such a unit runs no ExecStop, so its file stays. While the port of
 * a unit's offer is closed, vipd asks systemd how the unit is. If it has failed, the offer is OFFERED_CRASHED, and it
 * goes when another instance works on this node.
 *
 * A unit that is stopped while it starts runs no ExecStop either. So vipd also asks after each offer, until the unit has
 * started. If it was stopped instead, and its ExecStop would have withdrawn the offer, the offer goes.
 *
 * vipd cannot change the file, so it remembers all that by the file's stamp. The next offer of the unit has another
 * stamp. The offer of a primary never counts as crashed: its check tells which server is there, and its record must not
 * be lost.
 */
#include <systemd/sd-event.h>

#include "agent/sources/services/service.h"

struct units;

/* `own` is this node's list, and must outlive the result. changed() asks the caller to read the files again. */
struct units *units_new(sd_event *loop, const struct offered_list *own,
	void (*changed)(void *userdata), void *userdata);
struct units *units_free(struct units *u); /* takes NULL; returns NULL */

/* Marks the crashed services in a list that was just read from the files, and removes the replaced ones. */
void units_apply(struct units *u, struct offered_list *files);
/* Call this when the node's list, a check's result or a port has changed. */
void units_follow(struct units *u);

/* What must survive a restart of vipd, as lines "unit STAMP crashed|replaced". Caller frees. */
char *units_to_state(const struct units *u);
/* Takes these lines from a text, and skips all others. */
void units_from_state(struct units *u, const char *text);
