/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Which tasks HAProxy sends connections to: what agent/readiness/judge.h says, as states of slots. Pure.
 */
#include "agent/cluster/liveness.h"
#include "agent/ingress/haproxy/slots.h"
#include "agent/readiness/readiness.h"

/* Tasks of one service that HAProxy gets, as each slot costs it memory, and time at each reload. */
#define TASKS_MAX 4096

struct tasks_input {
	const struct liveness *liveness;
	const struct readiness *readiness; /* of the table with the service */
	/* Whether a backend must get no requests; NULL: all may. */
	bool (*withholds)(const void *userdata, const struct vip_backend *b);
	const void *userdata;
};

/*
 * Adds a group with the tasks of a service of vip_table.pools. Those that are cut, or on hosts that stay down, are off
 * but keep their slots: HAProxy ends connections by the slot.
 * Drained ones, and those that do not listen, get nothing new (SLOT_OFF) while others can take connections. A task that
 * is not out (judge.h), as while its host pauses, keeps the requests with its cookie (SLOT_DRAINS). False: there are
 * more than TASKS_MAX.
 *
 * While no task is known to work, all of the best rank get requests, or else every request would fail. A request can then
 * use up its three tries on tasks that do not listen yet.
 */
bool tasks_add(const struct tasks_input *in, const struct vip *service, struct slots *to);
/* The same for any VIP of the table, in a group of this name. */
bool tasks_add_as(const struct tasks_input *in, const struct vip *service, const char *group,
	struct slots *to);
