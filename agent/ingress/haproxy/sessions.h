/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * How many requests and connections this node's HAProxy has under way at each server, in all its processes. They pass no VIP, so
 * IPVS does not count them. A thread asks, so that the loop never waits for HAProxy.
 */
#include "agent/base/util.h"
#include "ipvs/model.h"

struct sessions;

/* `master` is the socket of HAProxy's master process, and is copied. */
struct sessions *sessions_new(const char *master);
struct sessions *sessions_free(struct sessions *s); /* takes NULL; returns NULL */

/* Takes over the count that the previous call started, if it has ended, and then starts a new count. Returns when the
 * count began that sessions_take() now uses; 0 if there is none yet. */
nsec_t sessions_renew(struct sessions *s);
/* Returns the number of a server's sessions. Further calls for that server return 0 until sessions_renew(), so a server
 * of several VIPs counts only once. */
uint32_t sessions_take(struct sessions *s, const struct ip_addr *address, uint16_t port);
/* Returns the pools that HAProxy serves, or for which an old process still has sessions at a server, such as a
 * WebSocket. Each name follows a space. The text is valid until sessions_renew(). */
const char *sessions_pools(const struct sessions *s);
