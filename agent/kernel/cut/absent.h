/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Connections that were cut while their backend's host was down. If it was only cut off, its servers still have them,
 * with their locks. So they are kept until the host is back. Pure.
 */
#include "agent/cluster/health.h"
#include "agent/kernel/cut/listing.h"

/* Connections that are kept: 5 MB. */
#define ABSENT_MAX 65536

/* All zero: no host is down. */
struct absent {
	size_t n_hosts;
	struct ip_addr *hosts; /* sorted */
	struct listing kept;
};

void absent_done(struct absent *a);
/* Keeps those of these connections whose backend is on a host that is down. */
void absent_keep(struct absent *a, const struct listing *cut);
/* Takes the hosts that are not up, sorted. Returns the connections of those that answer again; the caller frees the
 * list. */
struct listing absent_set_hosts(struct absent *a, const struct node_health *healths, size_t n);
