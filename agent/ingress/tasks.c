/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/tasks.h"

#include "agent/table/names.h"

static enum slot_state state_of(const struct ruling *r)
{
	if (r->out)
		return SLOT_OFF;
	return r->weight ? SLOT_READY : SLOT_DRAINS;
}

/* No memory says these. */
#define REASONS_SEEN                                                                              \
	(REASONS_HOST | REASONS_CLOSED | REASONS_FAILING | REASON_QUEUE_FULL | REASON_DRAINED | \
		REASON_FORCED_OUT | REASON_BACKUP | REASON_FAR)

/* The overlay's word counts, because no host is down for a node that is cut off. */
static bool is_away(
	const struct tasks_input *in, const struct vip *service, const struct vip_backend *task)
{
	const struct overlay_node *node = liveness_find(in->liveness, &task->agent);

	return (node && node->status == GOSSIP_STATUS_DOWN) ||
	       port_state_refuses(readiness_get(in->readiness, service, task).state);
}

static struct slot slot_of(const struct tasks_input *in, const struct vip *service,
	const struct vip_backend *task, const struct ruling *r)
{
	bool withheld = in->withholds && in->withholds(in->userdata, task);
	bool out = withheld || r->cut || (r->out && r->reasons & REASONS_HOST);
	const struct judge_options options = readiness_options(in->readiness);
	uint32_t faults = (REASONS_HOST | REASON_DRAINED | REASONS_CLOSED | REASON_CHECK_FAILS) &
			  ~judge_options_waive(&options);

	return (struct slot){.address = task->address,
		.port = task->port,
		.state = out ? SLOT_OFF : state_of(r),
		.share = options_or_none(task->options)->weight,
		.host = task->agent,
		.cut = r->cut,
		.away = !out && is_away(in, service, task),
		.stopgap = r->waived & faults,
		.remembered = task->remembered,
		.hearsay = task->remembered && !withheld && r->reasons &&
			   !(r->reasons & REASONS_SEEN)};
}

bool tasks_add_as(const struct tasks_input *in, const struct vip *service, const char *group,
	struct slots *to)
{
	struct slot_group *g = slots_add_group(to, group);
	AUTO_FREE struct judgement *j = readiness_judge(in->readiness, service);
	size_t i;

	if (service->wish && !g->wish)
		g->wish = xstrdup(service->wish);
	for (i = 0; i < service->n_backends && g->n < TASKS_MAX; i++) {
		const struct vip_backend *task = &service->backends[i];
		struct slot slot;

		if (j->backends[i].reasons & REASON_REFUSED)
			continue;
		slot = slot_of(in, service, task, &j->backends[i]);
		g->primary |= options_or_none(task->options)->primary;
		slot_group_add(g, &slot);
		if (slot.cut)
			slot_group_add(&to->dead, &slot);
	}
	return i == service->n_backends;
}

bool tasks_add(const struct tasks_input *in, const struct vip *service, struct slots *to)
{
	AUTO_FREE char *group = xstrndup(service->name, names_bare_length(service->name));

	return tasks_add_as(in, service, group, to);
}
