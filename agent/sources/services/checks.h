/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The health checks of this node's services. Each runs once per second, or less often if it takes long, if there
 * are many, or with `check_interval`.
 *
 * A service is healthy after one success, and then unhealthy after three failures in a row, or one attempt that
 * runs out of time. While vipd cannot ask, the last result holds. A server that
 * says "standby" is healthy, unless it has the option `primary`: then it fails at once. Without that option, a success also
 * ends when the service closes or opens its port: the next program there may open it before it is ready. Unless the same
 * socket listens when vipd starts, the first attempt decides. A primary's success ends with a restart only if its check has told
 * a system identifier or a position.
 *
 * A primary's command may say that it cannot tell, as when PostgreSQL has no slot for it. That counts as a success if the
 * last attempt that ended in time was one, and the same socket has listened ever since; else as a failure. A server that has been
 * restarted may be a standby now, or empty.
 *
 * With `primary = yes` and under the same condition, an attempt that runs out of time makes the service shaky, but never unhealthy:
 * a promoted server can take over, and until then a slow primary is better than none. Any primary is shaky as soon as its
 * answer is overdue (ATTEMPT_PROMPT), or vipd cannot ask.
 *
 * The checks of a database share a session (session.h). Each of its confirmations puts the next attempt off by the usual pause, and
 * one a second counts as an attempt. So a session that is late or broken delays nothing.
 *
 * A service whose check runs out of time ranks no better than one whose check says no. So if all
 * are that slow, they leave and return one by one, and a backup takes over meanwhile. A command
 * that cannot start a process or thread itself has failed, unless a shell says in time that it
 * cannot fork.
 */
#include <systemd/sd-event.h>

#include "agent/base/util.h"
#include "agent/readiness/ports/listeners.h"
#include "agent/sources/services/attempt.h"
#include "agent/sources/services/service.h"

enum check_state {
	CHECK_UNKNOWN, /* vipd has just started: what the cluster knows stays valid */
	CHECK_HEALTHY,
	CHECK_UNHEALTHY, /* also a new service before the first result */
};

struct check_result {
	char name[SERVICE_NAME_MAX + 1];
	uint8_t protocol;
	uint16_t port;
	enum check_state state;
	enum offered_state last;
	bool unclear;        /* as in struct offered */
	bool shaky;          /* it is healthy, but has failed last */
	bool slow;           /* a primary has passed last, but late, or its next answer is overdue */
	bool standby;        /* that was its last answer */
	bool sick;           /* as in struct offered */
	bool not_durable;    /* The last attempt has found that: attempt_found_not_durable(). */
	bool closed;         /* its port was, so a success ends as soon as that opens */
	uint64_t since;      /* us since 1970 */
	uint64_t listener;   /* as in struct offered */
	uint64_t system_id;  /* The database's identifier, as in struct primary_words. */
	struct primary_start start;
	const char *gist;    /* of the last attempt (attempt.h); NULL: it has passed */
	const char *problem; /* one printable line, also if it cannot tell; NULL: none */
	const char *latest;  /* why its last attempt is no success, or that there was none; or NULL */
};

/* One run of a primary's check. */
struct check_attempt {
	uint64_t serial; /* no other has it */
	enum answer answer;
	uint64_t socket; /* that listens at its port; 0: this host has none */
	uint64_t run;    /* as attempt_done() gets it; a failure without one keeps the last */
	bool late;       /* it took ATTEMPT_PROMPT or more */
	nsec_t full_for; /* For this long, the server has had no free connection slot. */
	struct position position;
};

struct checks;

/* changed() is called from the loop after a result has changed; never from within checks_set(). */
struct checks *checks_new(sd_event *loop, void (*changed)(void *userdata), void *userdata);
struct checks *checks_free(struct checks *c); /* takes NULL; returns NULL */

/* Sets this node's services. Results stay for those that are still the same; the others begin with the `state` that
 * the list gives them. */
void checks_set(struct checks *c, const struct offered_list *own);
/* Call it when one of this host's ports may have opened or closed. NULL: they do not count. */
void checks_follow_ports(struct checks *c, const struct listeners *ports);
/* Whether the check of a primary has not run yet. changed() is called when that ends. */
bool checks_await_primary(const struct checks *c);
/* Of one of the services; NULL: there was none yet. */
const struct check_attempt *checks_last_attempt(const struct checks *c, const struct offered *o);
/* The result of each service with a check, in their order. Valid until the loop goes on; the caller frees the list. */
struct check_result *checks_list(const struct checks *c, size_t *ret_n);
