/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What vipd and vipctl both know about the offer of a systemd unit: its file, and whether the unit has crashed. Pure. */
#include <stdbool.h>

/* If a unit withdraws its offer because of a crash, vipctl appends this comment to the file, with the name of the unit
 * that has crashed. */
#define UNIT_OFFER_CRASHED "\n# crashed: "
/* The command that tells how units are. Their names follow. */
#define UNIT_OFFER_SHOW "systemctl", "show", "--property=Id,Type,Result", "--"

/* Returns the unit of an offer's file NAME@UNIT.conf, such as "app@8080.service", or NULL. Caller frees. */
char *unit_offer_owner(const char *path);
/* Returns whether the output of UNIT_OFFER_SHOW says that the unit's last run has ended by an error or a kill. A unit
 * with Type=oneshot does not count, because it is a script and not the service that it has offered. */
bool unit_offer_has_failed(const char *shown, const char *unit);
