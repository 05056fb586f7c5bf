/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Asks this node's HAProxy twice a second whether it lives, and keeps the state that follows by pool/rules.h. It never waits, and
 * needs no job: one that talks to a hung HAProxy hangs, too. A question stays open until it is answered.
 */
#include <systemd/sd-event.h>

#include "agent/ingress/pool/rules.h"

struct pulse;

/* `socket` must outlive it. changed() is called when the state has. It is off at first. */
struct pulse *pulse_new(
	sd_event *loop, const char *socket, void (*changed)(void *userdata), void *userdata);
struct pulse *pulse_free(struct pulse *p); /* takes NULL; returns NULL */

/* While it is off, the state is PROXY_WORKS. */
void pulse_switch(struct pulse *p, bool on);
enum proxy_state pulse_state(const struct pulse *p);
/* Whether HAProxy has not ended, and its answer is overdue. */
bool pulse_is_silent(const struct pulse *p);
