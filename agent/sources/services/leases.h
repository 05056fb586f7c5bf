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
#include "agent/sources/services/instances.h"

/* How often to call leases_check() while leases_are_watched(). A new dockerd needs several times as long from the end of
 * the last container until another one listens. */
#define LEASES_CHECK_EVERY (50 * NSEC_PER_MSEC)
/* The end of each message that says why a backend has lost its lease. */
#define LEASES_DOUBT "its port may be another service's"

/* Returns whether a lease depends on a process that only leases_check() looks at. */
bool leases_are_watched(const struct instances *all);
/* Tells the instances which processes their containers have, and which of the watched ones have ended. Returns whether
 * that has ended or renewed a lease. */
bool leases_check(const struct instances *all);
