/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A survey counts all VIPs by their verdict, for the views that show totals. Its result is a
 * tally. A large table takes several turns of the event loop, so its VIPs are not all counted at
 * the same moment.
 *
 * A returned tally is valid until the next call, or until control returns to the event loop.
 *
 * A VIP's standing says whether it works on this node, and why not. Its verdict is the one word for that, such as
 * "down".
 */
#include "agent/inspect/problems/problems.h"

/* Adds the VIP's short name to the objects of `group`. */
void survey_note_vip(struct problems *to, struct problem *group, const struct vip *vip);

/* Both functions may be NULL. */
struct survey_handler {
	/* The survey calls this for each VIP. If a name has an IPv4 and an IPv6 VIP, there is
	 * one call, with the IPv4 VIP and the worse of the two standings. */
	void (*vip)(void *userdata, const struct vip *vip, struct standing *s);
	/* The survey calls this at its end. The tally is valid until the next one is complete.
	 * It is NULL if survey_start() was told to skip unchanged VIPs. */
	void (*done)(void *userdata, const struct vip_tally *tally);
	void *userdata;
};

struct survey *survey_new(const struct daemon *d, struct survey_handler handler);
/* Accepts NULL, and always returns NULL. */
struct survey *survey_free(struct survey *s);

/* Begins a survey for the handler, in the next turn of the event loop. Unless `stamp` is 0, it
 * skips the VIPs that have not changed since readiness_stamp() had that value. */
void survey_start(struct survey *s, uint64_t stamp);
/* Returns a tally that was begun after the request arrived. If none is ready, it returns NULL
 * and defers the reply; the server then calls the view again later. */
const struct vip_tally *survey_get(
	struct survey *s, const struct control_request *request, struct control_reply *reply);
/* Makes a new tally at once, however long that blocks the event loop. */
const struct vip_tally *survey_now(struct survey *s);
/* Returns the VIP's verdict in the last tally, or VERDICT_OK if the VIP is newer. */
enum verdict survey_verdict(const struct survey *s, const struct vip *vip);
