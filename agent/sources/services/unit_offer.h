/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What vipd and vipctl both know about the offer of a systemd unit: its file, and how the unit has ended. Pure. */
#include <stdbool.h>

/* If a unit withdraws its offer because of a crash, vipctl appends this comment to the file, with the name of the unit
 * that has crashed. */
#define UNIT_OFFER_CRASHED "\n# crashed: "
/* The command that tells how units are. Their names follow. */
#define UNIT_OFFER_SHOW \
	"systemctl", "show", "--property=Id,Type,Result,ActiveState,ExecStartPost,ExecStop", "--"

/* Returns the unit of an offer's file NAME@UNIT.conf, such as "app@8080.service", or NULL. Caller frees. */
char *unit_offer_owner(const char *path);
/* Returns whether the output of UNIT_OFFER_SHOW says that the unit's last run has ended by an error or a kill. A unit
 * with Type=oneshot does not count, because it is a script and not the service that it has offered. */
bool unit_offer_has_failed(const char *shown, const char *unit);

enum unit_course {
	UNIT_UNKNOWN, /* The output does not have the unit. */
	UNIT_STARTS,
	UNIT_STOPS,
	/* The unit was stopped without a crash, and its ExecStop withdraws the VIP. If the offer is still there, systemd
	 * has skipped that command, as it does for a unit that is still starting. */
	UNIT_STOPPED,
	UNIT_SETTLED, /* The unit runs, has crashed, or has ended and means to leave its offer. */
};
/* Returns what the output of UNIT_OFFER_SHOW means for the unit's offer of `vip`. It misses a `withdraw` that is in a
 * script, or has the VIP from a variable, and the stop of a unit whose KillSignal is not TERM. */
enum unit_course unit_offer_course(const char *shown, const char *unit, const char *vip);
