/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/rollout/engine.h"

#include <errno.h>

#include "tools/vipctl/answer.h"
#include "tools/vipctl/client.h"
#include "tools/vipctl/rollout/child.h"

/* A container can be removed between the list and the question for its details. */
constexpr int LIST_TRIES = 3;
constexpr size_t ERROR_LINES = 3;

/* Later commands must use the images that the plan has seen. */
#define SAME_IMAGES "--pull=never", "--no-build"

static void add_word(json_object *words, const char *word)
{
	json_object_array_add(words, json_object_new_string(word));
}

static void add_words(json_object *words, json_object *more)
{
	FOR_ITEMS (word, more)
		json_object_array_add(words, json_object_get(word));
}

static const char *last_lines(const char *text, size_t n_lines, struct arena *arena)
{
	size_t end = strlen(text), begin;

	while (end && strchr(" \r\n", text[end - 1]))
		end--;
	for (begin = end; begin && (text[begin - 1] != '\n' || --n_lines);)
		begin--;
	return arena_strndup(arena, text + begin, end - begin);
}

static bool check(struct rollout *r, const char *what, struct child_result result)
{
	if (result.is_ok || r->error)
		return result.is_ok;
	r->log = last_lines(result.errors, ERROR_LINES, r->arena);
	return rollout_fail(r, "docker %s has failed", what);
}

/* ---- reading ---- */

static bool is_same_file(const char *a, const char *b)
{
	struct stat x, y;

	return stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

bool engine_check(struct rollout *r)
{
	AUTO_JSON json_object *version = nullptr;
	const char *host = getenv("DOCKER_HOST");

	if (client_try(r->docker_socket, "GET", "/version", &version) < 0)
		return rollout_fail(r, "Docker does not answer at %s", r->docker_socket);
	if (!host || !*host) {
		const struct child_result context = child_run(r,
			words_new(nullptr, "docker", "context", "inspect",
				"--format={{.Endpoints.docker.Host}}", nullptr),
			CHILD_QUIET);

		if (!check(r, "context inspect", context))
			return false;
		host = last_lines(context.output, 1, r->arena);
	}
	if (str_starts_with(host, "unix://") &&
		is_same_file(host + strlen("unix://"), r->docker_socket))
		return true;
	return rollout_fail(r,
		"docker talks to %s, but this host's vipd reads %s. Run vipctl rollout on the host "
		"of "
		"the containers, or set DOCKER_HOST",
		host, r->docker_socket);
}

bool engine_read_config(struct rollout *r)
{
	json_object *words = words_new(r->compose, "config", "--format=json", nullptr);
	struct child_result result;

	add_words(words, r->selected);
	result = child_run(r, words, CHILD_QUIET);
	if (!check(r, "compose config", result))
		return false;
	json_object_put(r->config);
	r->config = json_tokener_parse(result.output);
	r->project = text_at(r->config, "name");
	if (!*r->project || strchr(r->project, '/') ||
		!json_object_is_type(get(r->config, "services"), json_type_object))
		return rollout_fail(
			r, "docker compose config has printed no project with services");
	return true;
}

static int try_list(struct rollout *r, struct containers *to)
{
	AUTO_FREE char *filters =
		xasprintf("{\"label\":[\"" COMPOSE_LABEL "project=%s\",\"" COMPOSE_LABEL
			  "oneoff=False\",\"" COMPOSE_LABEL "config-hash\"]}",
			r->project);
	AUTO_JSON json_object *list =
		client_get(r->docker_socket, "/containers/json?all=1&filters=", filters);

	if (!json_object_is_type(list, json_type_array))
		return -EIO;
	for (size_t i = length_of(list); i-- > 0;) { /* Docker lists the newest first. */
		json_object *c = json_object_array_get_idx(list, i);
		AUTO_FREE char *path = xasprintf("/containers/%s/json", text_at(c, "Id"));
		AUTO_JSON json_object *details = nullptr;
		int error;

		if (!get(get(r->config, "services"),
			    text_at(get(c, "Labels"), COMPOSE_LABEL "service")))
			continue;
		error = client_try(r->docker_socket, "GET", path, &details);
		if (error)
			return error;
		containers_add(to, details);
	}
	return 0;
}

bool engine_list(struct rollout *r, struct containers *to)
{
	for (int i = 0; i < LIST_TRIES; i++) {
		struct containers fresh = {};

		if (try_list(r, &fresh) == 0) {
			containers_done(to);
			*to = fresh;
			return true;
		}
		containers_done(&fresh);
	}
	return rollout_fail(r, "Docker at %s does not list the containers", r->docker_socket);
}

/* Counts the containers of a service that exist, or with `only_old` those that go. */
static size_t count_containers(
	const struct rollout *r, const struct containers *all, const char *service, bool only_old)
{
	size_t n = 0;

	EACH_CONTAINER (c, all)
		n += strcmp(c->service, service) == 0 && (!only_old || rollout_is_old(r, c));
	return n;
}

static void add_scale(struct rollout *r, json_object *words, const char *service, size_t n)
{
	add_word(words, arena_printf(r->arena, "--scale=%s=%zu", service, n));
}

static void show_warnings(const char *errors)
{
	AUTO_FREE char *copy = xstrdup(errors);

	for (char *rest = copy, *line; (line = strsep(&rest, "\n"));)
		if (strstr(line, " level=warning "))
			fprintf(stderr, "%s\n", line);
}

/* Without --scale, Compose would call some containers surplus, and not say whether they have changed. The plain form of its
 * output is the one that Debian's Compose has, too. */
bool engine_dry_run(struct rollout *r)
{
	json_object *services = get(r->config, "services");
	json_object *words = words_new(
		r->compose, "--progress=plain", "--dry-run", "create", SAME_IMAGES, nullptr);
	struct child_result result;
	struct json_object_iter i;
	const char *refusal;

	json_object_object_foreachC (services, i)
		if (count_containers(r, &r->before, i.key, false))
			add_scale(r, words, i.key, count_containers(r, &r->before, i.key, false));
	add_words(words, r->selected);
	result = child_run(r, words, CHILD_QUIET);
	show_warnings(result.errors);
	refusal = containers_take_dry_run(
		&r->before, arena_printf(r->arena, "%s\n%s", result.output, result.errors));
	return check(r, "compose --dry-run create", result) &&
	       (!refusal || rollout_fail(r, "%s", refusal));
}

/* ---- images ---- */

static void inspect_images(struct rollout *r)
{
	json_object *services = get(r->config, "services");
	struct json_object_iter i;

	json_object_put(r->images);
	r->images = json_object_new_object();
	json_object_object_foreachC (services, i) {
		const char *name = plan_image(r->config, i.key, r->arena);
		AUTO_FREE char *escaped = client_escape(name);
		json_object *details = nullptr;

		if (!get(r->images, name) &&
			client_try(r->docker_socket, "GET",
				arena_printf(r->arena, "/images/%s/json", escaped), &details) == 0)
			json_object_object_add(r->images, name, details);
	}
}

enum fetch : uint8_t { FETCH_PULL, FETCH_TRY_PULL, FETCH_BUILD };

/* An image that can be built is built if it is still missing after the pull. */
static bool needs_fetch(struct rollout *r, const char *service, enum fetch how)
{
	json_object *spec = get(get(r->config, "services"), service);
	const char *policy = text_at(spec, "pull_policy");
	const bool is_missing = !get(r->images, plan_image(r->config, service, r->arena));
	const bool is_built = strcmp(policy, "build") == 0;
	const bool refreshes = strcmp(policy, "always") == 0 || strcmp(policy, "daily") == 0 ||
			       strcmp(policy, "weekly") == 0 || str_starts_with(policy, "every_");

	if (how == FETCH_BUILD)
		return get(spec, "build") && (is_missing || is_built);
	return get(spec, "image") && (is_missing || refreshes) && !is_built &&
	       strcmp(policy, "never") != 0 && !get(spec, "build") == (how == FETCH_PULL);
}

static bool fetch(struct rollout *r, enum fetch how, bool does_it)
{
	const char *verb = how == FETCH_BUILD ? "build" : "pull", *names = "";
	json_object *services = get(r->config, "services");
	AUTO_JSON json_object *words = words_new(r->compose, "--progress=plain", verb, nullptr);
	struct json_object_iter i;
	bool is_ok;

	json_object_object_foreachC (services, i)
		if (needs_fetch(r, i.key, how)) {
			add_word(words, i.key);
			names = arena_printf(r->arena, "%s %s", names, i.key);
		}
	if (*names)
		rollout_say(r, "%s docker compose %s%s",
			does_it ? "Running" : "A real run begins with", verb, names);
	if (!*names || !does_it)
		return true;
	is_ok = child_run(r, STEAL(words), CHILD_SHOWN).is_ok;
	inspect_images(r);
	return rollout_goes_on(r) && (is_ok || how == FETCH_TRY_PULL ||
					     rollout_fail(r, "docker compose %s has failed", verb));
}

bool engine_get_images(struct rollout *r, bool fetches)
{
	json_object *services = get(r->config, "services");
	struct json_object_iter i;

	inspect_images(r);
	if (!fetch(r, FETCH_PULL, fetches) || !fetch(r, FETCH_TRY_PULL, fetches) ||
		!fetch(r, FETCH_BUILD, fetches))
		return false;
	json_object_object_foreachC (services, i) {
		const char *name = plan_image(r->config, i.key, r->arena);

		if (fetches && !get(r->images, name) && !get(i.val, "provider"))
			return rollout_fail(r, "the image %s of %s is missing", name, i.key);
	}
	return true;
}

/* ---- changing ---- */

static bool is_starting(const struct rollout *r, const struct service_plan *s, enum way way)
{
	return s->way == way && progress_of(r, s)->stage == STAGE_STARTING;
}

/* With --no-deps, Compose finds the containers from which a service borrows only if their service is named, too. */
static bool must_be_named(const struct rollout *r, const struct service_plan *s, enum way way)
{
	EACH_PLANNED (other, &r->plan)
		if (plan_borrows(other, s) && must_be_named(r, other, way))
			return true;
	return is_starting(r, s, way);
}

bool engine_up(struct rollout *r, enum way way, bool starts)
{
	AUTO_JSON json_object *words = words_new(r->compose, "--progress=plain", "up",
		starts ? "--detach" : "--no-start", "--no-deps", SAME_IMAGES,
		way == WAY_BESIDE ? "--no-recreate" : nullptr, nullptr);
	const size_t n_before = length_of(words);

	EACH_PLANNED (s, &r->plan) {
		if (!must_be_named(r, s, way))
			continue;
		add_scale(r, words, s->name,
			s->count + (way == WAY_BESIDE ? count_containers(r, &r->now, s->name, true)
						      : 0));
		add_word(words, s->name);
	}
	return length_of(words) == n_before ||
	       check(r, "compose up", child_run(r, STEAL(words), CHILD_QUIET));
}

/* `docker compose config` writes each dollar sign twice. */
static void add_unescaped(
	struct rollout *r, json_object *words, const char *prefix, json_object *value)
{
	char *text =
		arena_printf(r->arena, "%s%s", prefix, str_or(json_object_get_string(value), ""));

	for (char *at = text; (at = strstr(at, "$$")); at++)
		memmove(at, at + 1, strlen(at));
	add_word(words, text);
}

/* The container is drained by now, so it is stopped even if a hook fails. */
static void run_hook(struct rollout *r, const struct container *c, json_object *hook)
{
	json_object *words = words_new(nullptr, "docker", "exec",
		get_bool(hook, "privileged") ? "--privileged" : nullptr, nullptr);
	json_object *environment = get(hook, "environment");
	struct json_object_iter i;

	if (get(hook, "user"))
		add_unescaped(r, words, "--user=", get(hook, "user"));
	if (get(hook, "working_dir"))
		add_unescaped(r, words, "--workdir=", get(hook, "working_dir"));
	if (json_object_is_type(environment, json_type_object))
		json_object_object_foreachC (environment, i)
			add_unescaped(r, words, arena_printf(r->arena, "--env=%s=", i.key), i.val);
	add_word(words, c->id);
	FOR_ITEMS (word, get(hook, "command"))
		add_unescaped(r, words, "", word);
	if (!child_run(r, words, CHILD_QUIET).is_ok)
		rollout_say(r, "Warning: a hook pre_stop has failed in %s.", c->name);
}

static bool run_for(struct rollout *r, const char *verb, json_object *ids)
{
	json_object *words = length_of(ids) ? words_new(nullptr, "docker", verb, nullptr) : nullptr;

	add_words(words, ids);
	return !words || check(r, verb, child_run(r, words, CHILD_QUIET));
}

bool engine_stop(struct rollout *r, container_filter filter)
{
	for (unsigned int wave = r->plan.n_waves; wave-- > 0;) {
		AUTO_JSON json_object *ids = json_object_new_array();

		EACH_CONTAINER (c, &r->now) {
			if (service_of(r, c)->wave != wave || c->state == CONTAINER_ENDED ||
				c->state == CONTAINER_CREATED || !filter(r, c))
				continue;
			FOR_ITEMS (hook, container_runs(c) ? get(service_of(r, c)->spec, "pre_stop")
							   : nullptr)
				run_hook(r, c, hook);
			add_word(ids, c->id);
		}
		if (!run_for(r, "stop", ids))
			return false;
	}
	return true;
}

bool engine_remove(struct rollout *r, container_filter filter)
{
	AUTO_JSON json_object *ids = json_object_new_array();

	EACH_CONTAINER (c, &r->now)
		if (filter(r, c))
			add_word(ids, c->id);
	return engine_stop(r, filter) && run_for(r, "rm", ids);
}

const char *engine_log(struct rollout *r, const struct container *c)
{
	json_object *checks = get(get(get(c->details, "State"), "Health"), "Log");
	json_object *last = length_of(checks) && strcmp(c->health, "unhealthy") == 0
				    ? json_object_array_get_idx(checks, length_of(checks) - 1)
				    : nullptr;
	const char *check_says = last_lines(text_at(last, "Output"), ERROR_LINES, r->arena);
	const struct child_result log = child_run(
		r, words_new(nullptr, "docker", "logs", "--tail=10", c->id, nullptr), CHILD_QUIET);

	return last_lines(arena_printf(r->arena, "%s%s%s%s", log.output, log.errors,
				  *check_says ? "health check: " : "", check_says),
		SIZE_MAX, r->arena);
}
