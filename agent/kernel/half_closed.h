/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A client may send its request, shut its socket down for writing, and wait long for the answer.
 * IPVS forgets such a connection after a quiet minute, which no setting changes, and the client
 * would wait for ever. So vipd renews the IPVS entries of this host's clients for as long as
 * they wait. If the server has finished sending instead, IPVS forgets the connection after two
 * minutes, and the client's next write would be lost. Those entries come second, because programs
 * leak sockets in that state.
 *
 * Two connections to one backend can also have the same client port (collisions/protection.h).
 * When the older one ends, IPVS takes the newer one for closed. vipd renews those entries, too.
 */
#include "agent/kernel/audit.h"
#include "agent/kernel/collisions/protection.h"
#include "agent/kernel/reconcile.h"

struct half_closed;

/* Call half_closed_stop() before `reconcile` and `protection` are freed, and half_closed_free()
 * after the auditor is freed. */
struct half_closed *half_closed_new(sd_event *loop, struct auditor *auditor,
	const struct reconcile *reconcile, const struct protection_state *protection);
/* Accepts NULL. */
void half_closed_stop(struct half_closed *h);
/* Accepts NULL, and always returns NULL. */
struct half_closed *half_closed_free(struct half_closed *h);
