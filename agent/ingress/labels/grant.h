/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Which applications get what their labels want: a pure function. The owners of applications do not know each other, so
 *
 *   1. who had a host name and path, or a port, keeps it, also for OWNERS_KEPT after its last task has ended; then only
 *      its group may have it;
 *   2. then the application comes first whose tasks are older;
 *   3. above and below a path that an application has, only those of its group get a path: "/shop/web" and "/shop/api" share a
 *      host, "/web" and "/api" only if the pool says so.
 *
 * The applications of a deployment group (deployment.h) count as one. None gets a host name that an allow rule keeps from it.
 *
 * What is not granted is refused with a reason, and changes nothing for the others.
 */
#include "agent/ingress/pool/pool.h"
#include "agent/table/selector.h"

/* Of one pool, and of one group of applications in it. Each costs HAProxy some memory, and time at a reload. */
#define GRANT_POOL_MAX 5000
#define GRANT_GROUP_MAX 2000

/* The service of an application's port is called "POOL.@FRAMEWORK-ID/my/app:0". */
#define GRANT_MARK ".@"

/* The port that Marathon has given to a port of an application such as "/my/app", and its health checks, which Mesos
 * does not know. */
struct service_ports {
	uint16_t (*get)(void *userdata, const char *app, size_t index); /* 0: not known */
	void *userdata;
	/* NULL: nothing is known. */
	struct port_check (*check)(void *userdata, const char *app, size_t index);
	enum weight_reason (*health)(
		void *userdata, const char *app, const char *task, enum weight_reason last);
};

/* `before` is vip_table.pools; it and `ports` may be NULL. */
void grant(const struct pool *const *pools, size_t n_pools, const struct running_task *tasks,
	size_t n_tasks, const struct service_ports *ports, const struct vip_table *before,
	const struct publication *to);
