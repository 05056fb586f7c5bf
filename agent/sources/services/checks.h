/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Runs the health checks of this node's instances, and delivers the answers to them; check_rules.h says what these mean.
 * Each check runs once per second, or less often if it takes long, if there are many, or with `check_interval`.
 *
 * The checks of a database share a session (session.h). Each of its confirmations puts the next attempt off by the usual pause, and
 * one a second counts as an attempt. So a session that is late or broken delays nothing.
 */
#include <systemd/sd-event.h>

#include "agent/sources/services/instances.h"

/* An instance's check, for those who show or report it. */
struct check_result {
	char name[SERVICE_NAME_MAX + 1];
	uint8_t protocol;
	uint16_t port;
	enum check_state state;
	enum offered_state last;
	bool unclear;        /* as in struct offered */
	bool not_durable;    /* as in struct attempt_result */
	bool closed;         /* its port was, so a success ends as soon as that opens */
	uint64_t since;      /* us since 1970 */
	const char *gist;    /* of the last attempt (attempt.h); NULL: it has passed */
	const char *problem; /* one printable line, also if it cannot tell; NULL: none */
	const char *latest;  /* why its last attempt is no success, or that there was none; or NULL */
};

struct checks;

/* changed() is called from the loop after a result has changed; never from within checks_set(). */
struct checks *checks_new(sd_event *loop, void (*changed)(void *userdata), void *userdata);
struct checks *checks_free(struct checks *c); /* takes NULL; returns NULL */

/* Starts and ends checks, after each reading of the files and each crash. Only the addresses of `node` count. */
void checks_set(struct checks *c, const struct instances *all, const struct offered_list *node);
/* Carries out the effects of an event that others have delivered, except EFFECT_TELL. */
void checks_follow(struct checks *c, const struct instance *in, unsigned int effects);
/* Whether the check of a primary has not run yet. changed() is called when that ends. */
bool checks_await_primary(const struct checks *c);
/* Whether each check has a result, which may be a stored one. */
bool checks_are_tried(const struct checks *c);
/* The result of each service with a check, in their order. Valid until the loop goes on; the caller frees the list. */
struct check_result *checks_list(const struct checks *c, size_t *ret_n);
