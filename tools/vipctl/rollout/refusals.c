/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/rollout/refusals.h"

#include "tools/vipctl/answer.h"

static bool writes_to(const struct service_plan *s, json_object *config, json_object *mount)
{
	FOR_ITEMS (volume, get(s->spec, "volumes")) {
		const char *source = text_at(volume, "source");
		const char *name = get_text(get(get(config, "volumes"), source), "name", source);

		if (*name && !get_bool(volume, "read_only") &&
			(strcmp(name, text_at(mount, "Name")) == 0 ||
				strcmp(name, text_at(mount, "Source")) == 0))
			return true;
	}
	return false;
}

/* Compose leaves the container of a service that was renamed running. */
static const char *find_second_writer(const struct service_plan *s, json_object *config,
	const struct containers *others, struct arena *arena)
{
	EACH_CONTAINER (c, others)
		FOR_ITEMS (mount, container_runs(c) ? get(c->details, "Mounts") : nullptr)
			if (get_bool(mount, "RW") && writes_to(s, config, mount) &&
				get(get(get(c->details, "Config"), "Volumes"),
					text_at(mount, "Destination")))
				return arena_printf(arena,
					"%s would write to the volume of %s, which still runs. If "
					"you have "
					"renamed that service, stop its container first",
					s->name, c->name);
	return nullptr;
}

/* Once the old container has stopped, only the other project has the name, so vipd would refuse the new one. */
static const char *find_lost_name(
	const struct service_plan *s, const struct containers *all, struct arena *arena)
{
	json_object *labels = get(s->spec, "labels");

	EACH_CONTAINER (c, all) {
		const char *before = text_at(get(get(c->details, "Config"), "Labels"), "vipd.vip");

		if (strcmp(c->service, s->name) != 0 || c->fate != FATE_RECREATED ||
			get(labels, "vipd.project") ||
			strcmp(before, text_at(labels, "vipd.vip")) != 0)
			continue;
		FOR_ITEMS (offer, c->offers)
			if (get(offer, "rival"))
				return arena_printf(arena,
					"%s must stop first, and would then lose %s to the project "
					"%s. Give it "
					"another name, or the label vipd.project",
					s->name, text_at(offer, "vip"), text_at(offer, "rival"));
	}
	return nullptr;
}

const char *refusals_find(const struct plan *plan, json_object *config,
	const struct containers *all, const struct containers *others, struct arena *arena)
{
	EACH_PLANNED (s, plan) {
		const char *refusal = nullptr;

		if (s->way == WAY_STOP_FIRST)
			refusal = s->was_running ? find_lost_name(s, all, arena)
						 : find_second_writer(s, config, others, arena);
		if (refusal)
			return refusal;
	}
	return nullptr;
}
