/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A thread that tells both ends of connections that IPVS has forgotten (ipvs/tickle.h), for the host and for the
 * namespaces of containers. Nobody reports whether a tickle has worked, so each end gets a few.
 */
#include "agent/base/queue.h"
#include "agent/kernel/cut/listing.h"

struct tickler;

struct tickler *tickler_new(void); /* NULL: no thread or descriptor left */
/* Waits until every connection has had its first tickles. Takes NULL; returns NULL. */
struct tickler *tickler_free(struct tickler *t);

/* These take the listing, whose destinations were just deleted, and work in the calling thread's network namespace. Any
 * thread may call them. */

/* Pushes `token` to `done` after the last tickle. Until then the addresses of the VIPs must stay local. */
void tickler_add(struct tickler *t, struct listing *l, struct queue *done, void *token);
/* Tickles the clients before it returns, so their VIPs may go at once. With `vips_stay` they get the later tickles,
 * too. */
void tickler_add_now(struct tickler *t, struct listing *l, bool vips_stay);
/* Only the backends, of connections that it has had before. */
void tickler_add_late(struct tickler *t, struct listing *l);

/* How many connections it has taken, without handshakes, and guesses beyond IPVS' count. */
uint64_t tickler_count(const struct tickler *t);
