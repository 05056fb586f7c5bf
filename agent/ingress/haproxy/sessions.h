/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * How many requests and connections this node's HAProxy has under way at each server, in all its processes. They pass no VIP, so
 * IPVS does not count them. A thread asks, so that the loop never waits for HAProxy.
 */
#include "ipvs/model.h"

struct sessions;

/* `master` is the socket of HAProxy's master process, and is copied. */
struct sessions *sessions_new(const char *master);
struct sessions *sessions_free(struct sessions *s); /* takes NULL; returns NULL */

/* Takes the result of the last call, if it is there, and counts again. */
void sessions_renew(struct sessions *s);
/* The number of a server, and 0 from then on until it is renewed: it counts once, even if several VIPs have it. */
uint32_t sessions_take(struct sessions *s, const struct ip_addr *address, uint16_t port);
