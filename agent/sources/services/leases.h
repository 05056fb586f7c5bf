/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A port that Docker or Nomad has chosen belongs to a service only for a time, its lease. Afterwards the program may give
 * the port to another service. While vipd hears the program, it learns that in time. Otherwise it watches for itself:
 *
 * - The lease of Docker's container lasts as long as the container's first process. A new dockerd ends all old containers
 *   before it starts any, and answers only after it has started all.
 * - Without a known process, as with Nomad, the lease lasts until the port closes.
 *
 * A service whose lease has ended is OFFERED_STOPPING. So a program that is away costs running services nothing.
 * readiness/news.h and offering.c have the rules for a node whose vipd is away.
 */
#include "agent/base/util.h"
#include "agent/readiness/ports/listeners.h"
#include "agent/sources/services/service.h"

/* How often to call leases_check() while leases_are_watched(). A new dockerd needs several times as long from the end of
 * the last container until another one listens. */
#define LEASES_CHECK_EVERY (50 * NSEC_PER_MSEC)
/* The end of each message that says why a backend has lost its lease. */
#define LEASES_DOUBT "its port may be another service's"

/* Takes over what is known of the leases in `before`, finds the processes of new containers, and takes each service out
 * whose lease has ended. */
void leases_update(struct offered_list *l, const struct offered_list *before);

/* Returns whether a lease depends on a process that only leases_check() looks at. */
bool leases_are_watched(const struct offered_list *l);
/* These note the processes that have ended, and the ports that have opened or closed. They return true if that calls for
 * leases_update(). */
bool leases_check(struct offered_list *l);
bool leases_follow_ports(struct offered_list *l, const struct listeners *ports);
