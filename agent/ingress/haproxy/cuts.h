/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* After a reload, the old process of HAProxy stays until its connections have ended. This module ends those that lead
 * to a server which clients must leave, such as a dead host or a former primary. It also ends whole processes when
 * there are too many. */
#include "agent/ingress/haproxy/slots.h"

/* The processes that have hung when they were asked. To ask one again would delay all other changes, and each question
 * would keep one of the master's ten connections. So one question to each stays open. Initialize it with zeros. */
struct cuts_hung {
	size_t n;
	struct hung_process *list;
};
void cuts_hung_done(struct cuts_hung *hung);
/* Forgets the processes that have answered or ended since, and returns whether there were any. The caller must then
 * repeat cuts_in_old_processes(). This does not wait. */
bool cuts_hung_have_woken(struct cuts_hung *hung, const char *master);

/* Ends the sessions that old processes have with servers whose connections must be cut. slots_plan_cuts() chooses these
 * servers, as for the current process. `master` is the path of HAProxy's master socket. Returns false if the call must
 * be repeated: for a moment after a reload, the master refuses connections. The processes in `hung` are left out,
 * and one that hangs now is added. */
bool cuts_in_old_processes(const char *master, const struct slots *wanted,
	const struct slot_group *dead, struct cuts_hung *hung);

/* Ends the sessions of one old process, and logs that. It chooses the aged process (reloads.h) with the fewest sessions, and of
 * equals the oldest. It does nothing if none is aged. `hung` is used as above. */
void cuts_make_room(const char *master, struct cuts_hung *hung);
