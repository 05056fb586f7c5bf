/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Makes a state: puts tasks together with the frameworks and agents that they name. Those come first, and
 * agents that have registered before recovered ones; of several with one id the last counts.
 */
#include "agent/sources/mesos/element.h"
#include "agent/sources/mesos/mesos.h"
#include "agent/table/reject.h"

struct placer {
	struct mesos_state *state;
	struct strset *framework_ids, *agent_ids; /* the pool's */
	struct arena *scratch;
	struct mesos_agent **agents; /* by number of id; only those that have registered */
	struct offering_framework *frameworks; /* by number of id */
	struct mesos_agent *self; /* if a task names no agent: the only one, in its own document */
	uint32_t *seen;           /* open addressing: 1 + place among the state's tasks */
	size_t n_seen;            /* slots, a power of two, at most a quarter full */
};

/* With room for so many of each. The arena becomes the state's. */
void placer_init(struct placer *p, struct task_pool *pool, struct arena *arena, size_t n_frameworks,
	size_t n_agents, size_t n_tasks);
void placer_add_framework(struct placer *p, struct offering_framework f);
/* NULL if it has no id, or if it is recovered and has registered as well. */
struct mesos_agent *placer_add_agent(struct placer *p, struct element_agent a, bool recovered);
/* `framework` is the number of its id, or MESOS_NO_ID. If true the state has taken over the reference. */
bool placer_add_task(struct placer *p, const struct mesos_task *task, uint32_t framework);
struct mesos_state *placer_finish(struct placer *p);
