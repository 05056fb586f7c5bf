/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The tickler is a thread that resets both ends of connections that IPVS has forgotten, on the
 * host and in containers. It sends each end a tickle: a TCP segment with a wrong sequence
 * number, whose answer provokes a reset (ipvs/tickle.h). Nothing confirms that a tickle has
 * worked, so each end gets several.
 */
#include "agent/base/queue.h"
#include "agent/kernel/cut/listing.h"

struct tickler;

/* Returns NULL if no thread or file descriptor is available. */
struct tickler *tickler_new(void);
/* Waits until every connection has had its first tickles, and frees the tickler. It accepts
 * NULL, and always returns NULL. */
struct tickler *tickler_free(struct tickler *t);

/* The next three functions take ownership of the listing, whose destinations were just deleted.
 * Any thread may call them, and they work in that thread's network namespace. */

/* Tickles in the background, and then pushes `token` to `done`. Until then the VIPs must keep
 * their local routes. */
void tickler_add(struct tickler *t, struct listing *l, struct queue *done, void *token);
/* Tickles the clients before it returns, so their VIPs may be removed at once. With `vips_stay`,
 * the clients also get the repeated tickles. */
void tickler_add_now(struct tickler *t, struct listing *l, bool vips_stay);
/* Tickles only the backends, for connections that were first tickled while their host was down. */
void tickler_add_late(struct tickler *t, struct listing *l);

/* Returns how many connections the tickler was given. It leaves out unfinished handshakes, and connections that vipd
 * has only guessed although IPVS counted no more (`surplus` in ipvs/connections.h). */
uint64_t tickler_count(const struct tickler *t);
