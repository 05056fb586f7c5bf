/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/rollout/images.h"

#include "tools/vipctl/answer.h"
#include "tools/vipctl/client.h"
#include "tools/vipctl/rollout/child.h"

enum fetch : uint8_t {
	FETCH_PULL,
	FETCH_TRY_PULL, /* The image can be built if the pull fails. */
	FETCH_BUILD,
};

static const char *image_of(const struct rollout *r, const struct service_plan *s)
{
	return plan_image(r->config, s->name, r->arena);
}

static void inspect(struct rollout *r)
{
	json_object_put(r->images);
	r->images = json_object_new_object();
	EACH_PLANNED (s, &r->plan) {
		AUTO_FREE char *escaped = client_escape(image_of(r, s));
		AUTO_FREE char *path = xasprintf("/images/%s/json", escaped);
		json_object *details = nullptr;

		if (!get(r->images, image_of(r, s)) &&
			client_try(r->docker_socket, "GET", path, &details) == 0)
			json_object_object_add(r->images, image_of(r, s), details);
	}
}

/* One service often builds an image that others run, too. */
static bool can_be_built(const struct rollout *r, const struct service_plan *s)
{
	EACH_PLANNED (other, &r->plan)
		if (other->is_chosen && get(other->spec, "build") &&
			strcmp(image_of(r, other), image_of(r, s)) == 0)
			return true;
	return false;
}

static bool needs_fetch(const struct rollout *r, const struct service_plan *s, enum fetch how)
{
	const char *policy = text_at(s->spec, "pull_policy");
	const bool is_missing = !get(r->images, image_of(r, s));
	const bool is_built = strcmp(policy, "build") == 0;
	const bool refreshes = strcmp(policy, "always") == 0 || strcmp(policy, "daily") == 0 ||
			       strcmp(policy, "weekly") == 0 || str_starts_with(policy, "every_");

	if (how == FETCH_BUILD)
		return get(s->spec, "build") && (is_missing || is_built);
	return get(s->spec, "image") && (is_missing || refreshes) && !is_built &&
	       strcmp(policy, "never") != 0 && can_be_built(r, s) == (how == FETCH_TRY_PULL);
}

static bool fetch(struct rollout *r, enum fetch how, bool does_it)
{
	const char *verb = how == FETCH_BUILD ? "build" : "pull", *names = "";
	AUTO_JSON json_object *words = words_new(r->compose, "--progress=plain", verb, nullptr);
	bool is_ok;

	EACH_PLANNED (s, &r->plan)
		if (s->is_chosen && needs_fetch(r, s, how)) {
			words_add(words, s->name);
			names = arena_printf(r->arena, "%s %s", names, s->name);
		}
	if (*names)
		rollout_say(r, "%s docker compose %s%s",
			does_it ? "Running" : "A real run begins with", verb, names);
	r->would_fetch |= *names && !does_it;
	if (!*names || !does_it)
		return true;
	is_ok = child_run(r, STEAL(words), CHILD_SHOWN).is_ok;
	inspect(r);
	return rollout_goes_on(r) && (is_ok || how == FETCH_TRY_PULL ||
					     rollout_fail(r, "docker compose %s has failed", verb));
}

bool images_get(struct rollout *r, bool fetches)
{
	inspect(r);
	if (!fetch(r, FETCH_PULL, fetches) || !fetch(r, FETCH_TRY_PULL, fetches) ||
		!fetch(r, FETCH_BUILD, fetches))
		return false;
	EACH_PLANNED (s, &r->plan)
		if (fetches && s->is_chosen && !get(r->images, image_of(r, s)) &&
			!get(s->spec, "provider"))
			return rollout_fail(
				r, "the image %s of %s is missing", image_of(r, s), s->name);
	return true;
}
