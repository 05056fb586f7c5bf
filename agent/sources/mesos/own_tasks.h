/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What this node knows of its own Mesos tasks better than the master does. The checker (readiness/checker.h) tells it
 * to the other nodes.
 *
 * An agent sends a task's next update only when the scheduler has acknowledged the last one. So while a scheduler is away, the master
 * keeps an old result of a health check; and without a master nobody hears of any. The agent's own list is current, and vipd asks
 * for it every 2 s. If the agent does not answer, its last word on a task holds for a minute, or until the master says something new of that task.
 *
 * No task outlives a boot of its host, but the master lists it until the agent registers again. So the state file `own-tasks` has the
 * boot in which each task was first seen.
 *
 * That file lacks a task that started while no vipd ran. After a reboot without the agent, a port
 * of such a task that vipd cannot see counts as open.
 *
 * While the vipd beside a task is stopped or restarts, the master's result counts, even if it is old.
 */
#include "agent/readiness/checker.h"

struct own_tasks;

/* All arguments must outlive the result. Returns NULL if no Mesos masters are configured, or if the HTTP client cannot
 * be set up. The other functions accept that NULL. */
struct own_tasks *own_tasks_new(sd_event *loop, const struct config *config,
	const struct node *node, struct checker *checker);
struct own_tasks *own_tasks_free(struct own_tasks *o); /* takes NULL; returns NULL */
/* Call this with each new table, after the checker has got it. */
void own_tasks_set_table(struct own_tasks *o, const struct vip_table *table);
/* Asks the agent now, also in the pause after a refused login. */
void own_tasks_reload(struct own_tasks *o);
/* Returns the agent's URL that was asked last, or NULL if no agent is asked. *ret_error says why that request has
 * failed, or is NULL. */
const char *own_tasks_get_agent(const struct own_tasks *o, const char **ret_error);
