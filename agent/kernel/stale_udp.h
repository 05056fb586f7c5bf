/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A datagram to a VIP without a backend can leave an entry in connection tracking, which each later datagram renews. IPVS cannot
 * change that entry, so NAT takes a backend's answers for a new flow and gives them a port that the client does not expect. vipd
 * therefore deletes the entries that lead to no backend: at its start, and whenever a UDP VIP begins to work.
 */
#include "agent/kernel/audit.h"
#include "agent/kernel/reconcile.h"

struct stale_udp;

/* Stop it before the last two are freed, and free it after the auditor. */
struct stale_udp *stale_udp_new(
	sd_event *loop, struct auditor *auditor, const struct reconcile *reconcile);

/* These take NULL. */

/* The kernel has taken this step, and reconcile_have() does not have it yet. */
void stale_udp_note(struct stale_udp *s, const struct step *step);
void stale_udp_stop(struct stale_udp *s);
struct stale_udp *stale_udp_free(struct stale_udp *s); /* returns NULL */
