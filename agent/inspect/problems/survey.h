/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Counts all VIPs by their verdict, for the views that show totals. A large table takes
 * several turns of the loop, and each VIP is counted as it is in its turn.
 *
 * A tally is valid until the next call, or until the loop goes on.
 */
#include "agent/inspect/problems/problems.h"

/* As problem_note(), with the short name of a VIP. */
void survey_note_vip(struct problems *to, struct problem *group, const struct vip *vip);

/* Both functions may be NULL. */
struct survey_handler {
	/* `vip` is the first of twins, and `s` the standing of the worse one. */
	void (*vip)(void *userdata, const struct vip *vip, struct standing *s);
	/* The tally is valid until the next one is done. NULL: the survey has left VIPs out. */
	void (*done)(void *userdata, const struct vip_tally *tally);
	void *userdata;
};

struct survey *survey_new(const struct daemon *d, struct survey_handler handler);
struct survey *survey_free(struct survey *s); /* takes NULL; returns NULL */

/* Begins a tally for the handler, in the next turn of the loop. Unless `stamp` is 0, it leaves out the VIPs that have not
 * changed since that readiness_stamp(). */
void survey_start(struct survey *s, uint64_t stamp);
/* A tally that was begun after the request came. NULL: the reply is promised, and the view will be called again. */
const struct vip_tally *survey_get(
	struct survey *s, const struct control_request *request, struct control_reply *reply);
/* A new tally, however long that holds the loop. */
const struct vip_tally *survey_now(struct survey *s);
/* What the last tally has found for a VIP; VERDICT_OK for one that has come since. */
enum verdict survey_verdict(const struct survey *s, const struct vip *vip);
