/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* After a reload, the old process of HAProxy stays until its connections have ended. This module ends those that lead
 * to a server which clients must leave, such as a dead host or a former primary. */
#include "agent/ingress/haproxy/slots.h"

/* Ends the sessions that old processes have with servers whose connections must be cut. slots_plan_cuts() chooses these
 * servers, as for the current process. `master` is the path of HAProxy's master socket. Returns false if the call must
 * be repeated: for a moment after a reload, the master refuses connections. A process that hangs gets no second try,
 * since each try would delay all other changes. */
bool cuts_in_old_processes(
	const char *master, const struct slots *wanted, const struct slot_group *dead);
