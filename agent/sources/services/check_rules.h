/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The part of instance_take() that says what the answers to a health check mean. Pure.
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
 * A service whose check runs out of time ranks no better than one whose check says no. So if all
 * are that slow, they leave and return one by one, and a backup takes over meanwhile. A command
 * that cannot start a process or thread itself has failed, unless a shell says in time that it
 * cannot fork.
 */
#include "agent/sources/services/instance.h"

/* An attempt that ends so much after its time limit shows that vipd has stood still, and probably the service with it. */
#define CHECK_STANDSTILL (3 * NSEC_PER_SEC / 2)

/* Each of these takes the event of its name, and returns the effects. */
void check_rules_set(struct instance *in, bool at_start, struct event_time at);
void check_rules_kept(struct instance *in, bool at_start);
unsigned int check_rules_port(struct instance *in, bool closed, struct event_time at);
unsigned int check_rules_overdue(struct instance *in, bool on_time, struct event_time at);
unsigned int check_rules_stuck(struct instance *in, struct event_time at);
unsigned int check_rules_answer(
	struct instance *in, const struct attempt_result *a, struct event_time at);
void check_rules_slots(struct checked *c, enum slot_use slots, nsec_t now);
unsigned int check_rules_confirmed(struct instance *in, const char *reply, struct event_time at);

/* Frees the texts, and clears all results. */
void checked_done(struct checked *c);

/* Returns the socket with which the check has passed, for the state file. It is 0 if none vouches for the service, and
 * one that no socket has if that pass is of an earlier life. */
uint64_t check_rules_socket_of_pass(const struct instance *in);
/* Returns whether other nodes are told that a primary may be failing. */
bool check_rules_is_shaky(const struct instance *in);
