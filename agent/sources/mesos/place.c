/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/mesos/place.h"

#include "agent/base/arena.h"
#include "agent/base/util.h"
#include "agent/sources/mesos/task_pool.h"

void placer_init(struct placer *p, struct task_pool *pool, struct arena *arena, size_t n_frameworks,
	size_t n_agents, size_t n_tasks)
{
	struct mesos_state *s = xcalloc(1, sizeof *s);

	s->arena = s->rejects.arena = arena;
	*p = (struct placer){.state = s,
		.framework_ids = &pool->frameworks,
		.agent_ids = &pool->agents,
		.scratch = arena_new(),
		.n_seen = 16};
	while (p->n_seen < 4 * n_tasks)
		p->n_seen *= 2;
	p->seen = arena_array(p->scratch, p->n_seen, sizeof *p->seen);
	p->frameworks =
		arena_array(s->arena, p->framework_ids->n + n_frameworks, sizeof *p->frameworks);
	p->agents = arena_array(p->scratch, p->agent_ids->n + n_agents, sizeof *p->agents);
	s->pool = task_pool_ref(pool);
	s->n_ids = n_frameworks + n_agents;
	s->master = "";
	s->agents = arena_array(s->arena, n_agents, sizeof *s->agents);
	s->recovered = arena_array(s->arena, n_agents, sizeof *s->recovered);
	s->tasks = arena_array(s->arena, n_tasks, sizeof *s->tasks);
}

/* A framework chooses its name, which is then looked at for each of its labels. It is also
 * published with each backend. A longer one is cut: DNS has no room for it either. */
#define FRAMEWORK_NAME_MAX 255

void placer_add_framework(struct placer *p, struct offering_framework f)
{
	struct arena *arena = p->state->arena;
	uint32_t id = strset_number(p->framework_ids, f.id);

	if (!f.id)
		return;
	p->frameworks[id] = (struct offering_framework){.id = p->framework_ids->strings[id],
		.principal = arena_strdup(arena, f.principal ?: "")};
	if (f.name)
		p->frameworks[id].name = arena_printf(arena, "%.*s", FRAMEWORK_NAME_MAX, f.name);
}

struct mesos_agent *placer_add_agent(struct placer *p, struct element_agent a, bool recovered)
{
	struct mesos_state *s = p->state;
	uint32_t id = strset_number(p->agent_ids, a.id);
	struct mesos_agent *agent;

	if (!a.id || (recovered && p->agents[id]))
		return NULL;
	agent = recovered ? &s->recovered[s->n_recovered++] : p->agents[id];
	if (!agent)
		agent = p->agents[id] = &s->agents[s->n_agents++];
	*agent = (struct mesos_agent){.id = p->agent_ids->strings[id],
		.hostname = arena_strdup(s->arena, a.hostname ? a.hostname : ""),
		.zone = a.zone && *a.zone ? arena_printf(s->arena, "%.*s", ZONE_NAME_MAX, a.zone)
					  : NULL,
		.address = element_agent_address(a.hostname, a.pid)};
	return agent;
}

static const char *text_of(const struct strset *set, uint32_t id)
{
	return id == MESOS_NO_ID ? NULL : set->strings[id];
}

static bool reject(struct placer *p, const struct rejection *r, const char *what, const char *id)
{
	reject_add(&p->state->rejects, r,
		id ? "%s %.100s is not known to the master" : "the task names no %s", what, id);
	return false;
}

/* Where a task of the same framework and id is among the state's, or the place of a new one. */
static struct mesos_placed *find_place(
	struct placer *p, const struct mesos_placed *t, uint32_t framework)
{
	struct mesos_state *s = p->state;
	size_t h =
		strset_hash(p->framework_ids->seed + framework, t->task->id, strlen(t->task->id));

	for (;; h++) {
		uint32_t *slot = &p->seen[h & (p->n_seen - 1)];
		struct mesos_placed *found = &s->tasks[*slot - 1];

		if (!*slot) {
			*slot = (uint32_t)++s->n_tasks;
			return &s->tasks[s->n_tasks - 1];
		}
		if (found->framework == t->framework && strcmp(found->task->id, t->task->id) == 0)
			return found;
	}
}

bool placer_add_task(struct placer *p, const struct mesos_task *task, uint32_t framework)
{
	struct mesos_placed t = {.task = task}, *place;
	struct rejection r = {REJECT_NO_FRAMEWORK, task->id, text_of(p->framework_ids, framework)};

	if (!r.framework || !p->frameworks[framework].name)
		return reject(p, &r, "framework", r.framework);
	t.framework = &p->frameworks[framework];
	t.agent = task->agent == MESOS_NO_ID ? p->self : p->agents[task->agent];
	r.reason = REJECT_NO_AGENT;
	if (!t.agent)
		return reject(p, &r, "agent", text_of(p->agent_ids, task->agent));
	place = find_place(p, &t, framework);
	if (place->task)
		task_pool_release(p->state->pool, place->task);
	*place = t;
	return true;
}

struct mesos_state *placer_finish(struct placer *p)
{
	struct mesos_state *s = p->state;

	/* People know frameworks by their names. */
	for (size_t i = 0; i < s->rejects.n; i++) {
		const char **framework = &s->rejects.list[i].framework;
		uint32_t id = strset_find(p->framework_ids, *framework, strlen(*framework));

		if (id != STRSET_NONE && p->frameworks[id].name)
			*framework = p->frameworks[id].name;
	}
	arena_free(p->scratch);
	return s;
}
