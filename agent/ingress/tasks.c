/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/tasks.h"

#include "agent/base/arena.h"
#include "agent/table/names.h"

static enum health health_of(const struct tasks_input *in, const struct vip_backend *task)
{
	const struct node_health *h = liveness_health(in->liveness, &task->agent);

	return h ? h->health : HEALTH_UP;
}

/* If all are down, rather this node is cut off. */
static bool are_all_down(const struct tasks_input *in, const struct vip *service)
{
	for (size_t i = 0; i < service->n_backends; i++)
		if (health_of(in, &service->backends[i]) == HEALTH_UP)
			return false;
	return true;
}

static enum slot_state state_of(const struct tasks_input *in, const struct vip *service,
	const struct vip_backend *task, int64_t best)
{
	if (!readiness_suffices(in->readiness, service, task, in->ports_ignored, best))
		return SLOT_OFF;
	return task->weight ? SLOT_READY : SLOT_DRAINS;
}

bool tasks_add(const struct tasks_input *in, const struct vip *service, struct slots *to)
{
	struct arena *arena = arena_new();
	struct slot_group *g = slots_add_group(to, names_bare(service->name, arena));
	bool all_down = are_all_down(in, service);
	size_t n_healths, i;
	const struct node_health *healths = liveness_healths(in->liveness, &n_healths);
	int64_t best = readiness_best(
		in->readiness, service, in->ports_ignored, healths, all_down ? 0 : n_healths);

	if (service->wish && !g->wish)
		g->wish = xstrdup(service->wish);
	for (i = 0; i < service->n_backends && g->n < TASKS_MAX; i++) {
		const struct vip_backend *task = &service->backends[i];
		enum health health = all_down ? HEALTH_UP : health_of(in, task);
		struct slot slot = {.address = task->address, .port = task->port};

		if (health == HEALTH_UP) {
			slot.state = state_of(in, service, task, best);
			slot_group_add(g, &slot);
		} else if (health == HEALTH_CONFIRMED) {
			slot_group_add(&to->dead, &slot);
		}
	}
	arena_free(arena);
	return i == service->n_backends;
}
