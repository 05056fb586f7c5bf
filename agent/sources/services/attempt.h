/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Checks once whether a service of this node is healthy, beside the event loop. */
#include <systemd/sd-event.h>

#include "agent/base/util.h"
#include "ipvs/model.h"

/* An answer that takes longer is none. */
#define ATTEMPT_LIMIT (2 * NSEC_PER_SEC)

struct attempt;

/* Where a check by TCP or HTTP connects: to the first of the addresses that accepts. */
struct attempt_target {
	struct ip_addr addresses[3];
	size_t n_addresses;
	uint16_t port;
	bool names_port; /* problems say which port was asked */
};

/* `problem`: one printable line; NULL: it is healthy. `unsure`: the problem is that a command cannot tell, which it says
 * by status 75 (EX_TEMPFAIL). */
typedef void attempt_done(void *userdata, const char *problem, bool unsure);

/* `check` is "tcp": the port answers a handshake, which is never completed; "http:/PATH": it answers with a status from
 * 200 to 399; or a command line for the shell, which ends with status 0.
 * Calls done() once, later, from the loop, unless it is cancelled. */
struct attempt *attempt_start(sd_event *loop, const char *check,
	const struct attempt_target *target, attempt_done *done, void *userdata);
struct attempt *attempt_cancel(struct attempt *a); /* takes NULL; returns NULL */
