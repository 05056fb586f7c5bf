/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/leases.h"

/* A search can take milliseconds, so the services of a container share one. */
static struct process find_process(const struct instances *all, const struct offered *o)
{
	EACH_INSTANCE (in, all)
		if (!in->lease.needs_process &&
			strcmp(in->wanted.lease.container, o->lease.container) == 0 &&
			str_equal(in->wanted.origin, o->origin))
			return in->lease.process;
	return process_find_container(o->lease.container, o->lease.told_pid);
}

static bool is_watched(const struct instance *in)
{
	return in->wanted.lease.unheard && in->lease.process.pid && !in->lease.process_ended;
}

bool leases_are_watched(const struct instances *all)
{
	EACH_INSTANCE (in, all)
		if (is_watched(in))
			return true;
	return false;
}

bool leases_check(const struct instances *all)
{
	unsigned int effects = 0;

	EACH_INSTANCE (in, all) {
		if (in->lease.needs_process)
			effects |= instances_deliver(
				in, (struct instance_event){ON_PROCESS_FOUND,
					    .process = find_process(all, &in->wanted)});
		if (is_watched(in) && process_has_ended(&in->lease.process))
			effects |= instances_deliver(in, (struct instance_event){ON_PROCESS_ENDED});
	}
	return effects & EFFECT_TELL;
}
