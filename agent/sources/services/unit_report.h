/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What vipd and vipctl both know about the offer of a systemd unit: its file, and what systemd says about the unit. */
#include <systemd/sd-bus.h>

/* If a unit withdraws its offer because of a crash, vipctl appends this comment to the file, with the name of the unit
 * that has crashed. */
#define UNIT_OFFER_CRASHED "\n# crashed: "

/* Returns the unit of an offer's file NAME@UNIT.conf, such as "app@8080.service", or NULL. Caller frees. */
char *unit_offer_owner(const char *path);

/* It points into systemd's answer. A text that the answer lacks is empty. */
struct unit_report {
	const char *id, *type, *result, *state;
	const char *job; /* The path of the unit's job; "/" if it has none. */
	char **binds_to;
	uint32_t n_restarts;
	int32_t code, status; /* How the main process has ended, as in siginfo_t. */
	uint64_t ended;       /* When it has, in microseconds since 1970. */
	bool was_interrupted; /* SIGTERM has ended an ExecStartPost. */
	char *withdrawals; /* Each ExecStop that has the word "withdraw", with spaces around each word. */
};
void unit_report_done(struct unit_report *r);

/* Connects to systemd, and does not wait for it. Returns NULL if this host has none. */
sd_bus *unit_connect(void);
/* Returns the call that asks for all properties of a unit, or NULL. */
sd_bus_message *unit_question(sd_bus *bus, const char *unit);
/* Reads the answer to that call, which may be an error or NULL. */
struct unit_report unit_report_read(sd_bus_message *answer);

/* Returns whether the unit's last run has ended by an error or a kill. A unit with Type=oneshot does not count, because
 * it is a script and not the service that it has offered. */
bool unit_has_failed(const struct unit_report *r);
/* Returns whether the unit was stopped without a crash, and its ExecStop withdraws `vip`. If the offer is still there,
 * systemd has skipped that command, as it does for a unit that is still starting. This misses a `withdraw` that is in a
 * script, or has the VIP from a variable, and the stop of a unit whose KillSignal is not TERM. */
bool unit_was_stopped(const struct unit_report *r, const char *vip);
