/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Asks a program on this node the questions of its driver, again and again, and keeps the last good answer to each. A
 * failure never replaces an answer, so a program that is away removes nothing. It sends no other method than GET.
 *
 * A request that is under way at a reload goes on with the old token and certificates.
 */
#include <systemd/sd-event.h>

#include "agent/config.h"
#include "agent/sources/local/driver.h"

struct poller;

/* changed() is called from the loop after an answer or the result of poller_trouble() has changed. All arguments must
 * outlive the poller. */
struct poller *poller_new(sd_event *loop, const struct driver *driver,
	const struct local_config *config, void (*changed)(void *userdata), void *userdata);
struct poller *poller_free(struct poller *p); /* takes NULL; returns NULL */

/* Sets r->ask, runs the driver's read(), and returns its result. */
bool poller_read(struct poller *p, struct reading *r);
/* Returns whether a question has had neither an answer nor a failure. Streams and optional ones do not count. */
bool poller_is_waiting(const struct poller *p);
/* Returns whether the program may be starting services unknown to vipd: the question that `lists` them fails, or has not
 * been answered since the stream of events ended. A Nomad without a leader starts none. */
bool poller_is_unheard(const struct poller *p);
/* Returns what is wrong with the first question that fails, or TROUBLE_NONE. *ret_detail is valid until the caller
 * returns to the event loop. */
enum trouble poller_trouble(const struct poller *p, const char **ret_detail);
