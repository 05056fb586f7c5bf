/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/streams.h"

#include "agent/base/util.h"
#include "agent/ingress/haproxy/haproxy_config.h"

struct pool_backend streams_backend(const struct pool_backend *site, char **ret_name)
{
	struct pool_backend twin = *site;

	*ret_name = xasprintf("%s" STREAMS_ENDING, site->name);
	twin.name = *ret_name;
	twin.is_exposed = false;
	return twin;
}

static void copy_tasks(
	const struct pool *pool, const struct pool_backend *site, struct slots *tasks)
{
	AUTO_FREE char *name = NULL;
	const struct pool_backend twin = streams_backend(site, &name);
	AUTO_FREE char *from = haproxy_group_name(pool, site, 0);
	AUTO_FREE char *to = haproxy_group_name(pool, &twin, 0);
	const struct slot_group *found = slots_find(tasks, from);
	struct slot_group group;

	if (!found)
		return;
	/* Copy the struct, because adding a group can move the array that `found` points into. */
	group = *found;
	slot_group_append(slots_add_group(tasks, to), &group);
}

void streams_add_tasks(const struct pool *pool, struct slots *tasks)
{
	for (size_t i = 0; i < pool->haproxy->n_backends; i++)
		if (pool->haproxy->backends[i].is_exposed)
			copy_tasks(pool, &pool->haproxy->backends[i], tasks);
}
