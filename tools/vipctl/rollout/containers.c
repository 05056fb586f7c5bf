/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/rollout/containers.h"

#include <strings.h>

#include "agent/base/array.h"
#include "agent/traefik/traefik.h"
#include "tools/vipctl/answer.h"

constexpr size_t SHORT_ID = 12;

void containers_done(struct containers *all)
{
	EACH_CONTAINER (c, all) {
		json_object_put(c->details);
		json_object_put(c->offers);
	}
	free(all->list);
	arena_free(all->arena);
	*all = (struct containers){};
}

struct container *containers_find(const struct containers *all, const char *id)
{
	EACH_CONTAINER (c, all)
		if (strcmp(c->id, id) == 0)
			return c;
	return nullptr;
}

/* ---- Docker ---- */

enum request labels_request(json_object *labels)
{
	struct json_object_iter i;

	if (get(labels, "vipd.vip") || get(labels, "vipd.host"))
		return REQUEST_NAME;
	if (!json_object_is_type(labels, json_type_object) ||
		strcasecmp(text_at(labels, "traefik.enable"), "false") == 0)
		return REQUEST_NONE;
	json_object_object_foreachC (labels, i)
		if (traefik_is_of_router(i.key))
			return REQUEST_ROUTER;
	return REQUEST_NONE;
}

static enum container_state state_of(const char *status)
{
	static const char *const words[] = {"created", "running", "paused", "restarting"};

	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		if (strcmp(status, words[i]) == 0)
			return (enum container_state)i;
	return CONTAINER_ENDED;
}

void containers_add(struct containers *all, json_object *details)
{
	json_object *state = get(details, "State"), *labels = get(get(details, "Config"), "Labels");
	const char *id = text_at(details, "Id"), *name = text_at(details, "Name");

	all->arena = all->arena ?: arena_new();
	*ARRAY_ADD(all->list, all->n) = (struct container){.details = json_object_get(details),
		.id = arena_strndup(all->arena, id, strnlen(id, SHORT_ID)),
		.name = name + (*name == '/'),
		.service = text_at(labels, COMPOSE_LABEL "service"),
		.health = text_at(get(state, "Health"), "Status"),
		.state = state_of(text_at(state, "Status")),
		.request = labels_request(labels),
		.status = (int)get_int(state, "ExitCode"),
		.n_restarts = (int)get_int(details, "RestartCount"),
		.offers = json_object_new_array()};
}

const char *container_release(const struct container *c, struct arena *arena)
{
	json_object *config = get(c->details, "Config");
	const char *image = text_at(c->details, "Image"), *colon = strchr(image, ':');

	return arena_printf(arena, "%s (image %.12s, settings %.6s)", text_at(config, "Image"),
		colon ? colon + 1 : image,
		text_at(get(config, "Labels"), COMPOSE_LABEL "config-hash"));
}

/* ---- vipd ---- */

void containers_take_offers(struct containers *all, json_object *offers)
{
	all->has_offers = true;
	FOR_ITEMS (offer, offers) {
		struct container *c = containers_find(all, text_at(offer, "container"));

		if (!c)
			continue;
		json_object_array_add(c->offers, json_object_get(offer));
		c->is_backend |= get(offer, "backend") != nullptr;
		c->is_held |= get_bool(offer, "held");
		if (!get(offer, "problem") || c->is_mistaken)
			continue;
		c->problem = arena_printf(
			all->arena, "%s: %s", text_at(offer, "vip"), text_at(offer, "problem"));
		c->fix = get_text(offer, "fix", nullptr);
		c->is_mistaken = get_bool(offer, "is_mistake");
		c->is_starting = get_bool(offer, "is_starting");
	}
}

/* ---- Compose ---- */

static enum fate fate_of(const char *word)
{
	if (strcmp(word, "Recreate") == 0)
		return FATE_RECREATED;
	if (strcmp(word, "Stopping") == 0)
		return FATE_RESTARTS;
	return strcmp(word, "Running") == 0 ? FATE_STAYS : FATE_UNTOLD;
}

/* A line has a kind, a name and what happens, as in "Container shop-web-1 Running". Compose 2 has a prefix before that. */
static const char *take_line(struct containers *all, char *line)
{
	char *save = nullptr, *kind = strtok_r(line, " \t\r", &save), *name, *word;

	while (kind && strcmp(kind, "Container") != 0 && strcmp(kind, "Network") != 0 &&
		strcmp(kind, "Volume") != 0)
		kind = strtok_r(nullptr, " \t\r", &save);
	name = kind ? strtok_r(nullptr, " \t\r\"", &save) : nullptr;
	word = name ? strtok_r(nullptr, " \t\r", &save) : nullptr;
	if (!word)
		return nullptr;
	EACH_CONTAINER (c, all)
		if (*kind == 'C' && strcmp(c->name, name) == 0 && fate_of(word) > c->fate)
			c->fate = fate_of(word);
	/* About a volume that has changed, Compose asks a question that begins "Volume NAME exists". */
	if (*kind == 'C' || (!str_starts_with(word, "Remov") && strcmp(word, "exists") != 0))
		return nullptr;
	return arena_printf(all->arena,
		"the %s %s has changed, so all its containers would have to stop. Undo that "
		"change, or "
		"run docker compose up -d",
		*kind == 'N' ? "network" : "volume", name);
}

const char *containers_take_dry_run(struct containers *all, const char *output)
{
	AUTO_FREE char *copy = xstrdup(output);
	bool is_understood = false;

	all->arena = all->arena ?: arena_new();
	for (char *rest = copy, *line; (line = strsep(&rest, "\n"));) {
		const char *refusal = take_line(all, line);

		if (refusal)
			return refusal;
	}
	EACH_CONTAINER (c, all) {
		if (container_runs(c) && c->fate == FATE_UNTOLD)
			return arena_printf(all->arena,
				"the dry run of Compose does not say whether %s has changed",
				c->name);
		is_understood |= c->fate != FATE_UNTOLD;
	}
	/* Nothing runs, and silence proves nothing. These containers all go through `up`, which decides for itself. */
	EACH_CONTAINER (c, all)
		if (!is_understood)
			c->fate = FATE_RESTARTS;
	return nullptr;
}
