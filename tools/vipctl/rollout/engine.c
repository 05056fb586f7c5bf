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
		"of the containers, or set DOCKER_HOST",
		host, r->docker_socket);
}

static json_object *ask_config(struct rollout *r, json_object *named)
{
	json_object *words = words_new(r->compose, "config", "--format=json", nullptr);
	AUTO_JSON json_object *config = nullptr;
	struct child_result result;

	words_add_all(words, named);
	result = child_run(r, words, CHILD_QUIET);
	if (!check(r, "compose config", result))
		return nullptr;
	config = json_tokener_parse(result.output);
	if (*text_at(config, "name") && !strchr(text_at(config, "name"), '/') &&
		json_object_is_type(get(config, "services"), json_type_object))
		return STEAL(config);
	(void)rollout_fail(r, "docker compose config has printed no project with services");
	return nullptr;
}

/* Only the whole file says whether a named service is a job, or lends its namespace. */
bool engine_read_config(struct rollout *r)
{
	AUTO_JSON json_object *part = length_of(r->selected) ? ask_config(r, r->selected) : nullptr;
	json_object *services = get(part, "services");
	struct json_object_iter i;

	json_object_put(r->config);
	r->config = r->error ? nullptr : ask_config(r, nullptr);
	r->project = get_text(r->config, "name", nullptr);
	if (r->config && services)
		json_object_object_foreachC (services, i)
			json_object_object_add(
				get(r->config, "services"), i.key, json_object_get(i.val));
	return r->config;
}

static int try_list(struct rollout *r, struct containers *to, bool of_others)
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
		const struct service_plan *s =
			plan_find(&r->plan, text_at(get(c, "Labels"), COMPOSE_LABEL "service"));
		int error;

		if ((s && s->is_chosen) == of_others)
			continue;
		error = client_try(r->docker_socket, "GET", path, &details);
		if (error)
			return error;
		containers_add(to, details);
	}
	return 0;
}

bool engine_list(struct rollout *r, struct containers *to, bool of_others)
{
	for (int i = 0; i < LIST_TRIES; i++) {
		struct containers fresh = {};

		if (try_list(r, &fresh, of_others) == 0) {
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
	words_add(words, arena_printf(r->arena, "--scale=%s=%zu", service, n));
}

static void show_warnings(const char *errors)
{
	AUTO_FREE char *copy = xstrdup(errors);

	for (char *rest = copy, *line; (line = strsep(&rest, "\n"));)
		if (strstr(line, " level=warning "))
			fprintf(stderr, "%s\n", line);
	if (strstr(errors, "--remove-orphans"))
		fputs("vipctl: after the rollout, docker compose up -d --remove-orphans removes "
		      "them\n",
			stderr);
}

/* Without --scale, Compose would call some containers surplus, and not say whether they have changed. The plain form of its
 * output is the one that Debian's Compose has, too. */
bool engine_dry_run(struct rollout *r)
{
	json_object *words = words_new(
		r->compose, "--progress=plain", "--dry-run", "create", SAME_IMAGES, nullptr);
	struct child_result result;
	const char *refusal;

	EACH_PLANNED (s, &r->plan) {
		const size_t n = count_containers(r, &r->before, s->name, false);

		if (n)
			add_scale(r, words, s->name, n);
		if (s->is_chosen && length_of(r->selected))
			words_add(words, s->name);
	}
	result = child_run(r, words, CHILD_QUIET);
	show_warnings(result.errors);
	refusal = containers_take_dry_run(
		&r->before, arena_printf(r->arena, "%s\n%s", result.output, result.errors));
	return check(r, "compose --dry-run create", result) &&
	       (!refusal || rollout_fail(r, "%s", refusal));
}

/* ---- changing ---- */

static bool is_starting(const struct rollout *r, const struct service_plan *s, enum way way)
{
	return s->way == way && progress_of(r, s)->stage == STAGE_STARTING && !s->only_shrinks;
}

/* Returns for each service whether a starting one needs it, or with `only_lenders` borrows from it, also through others. */
static bool *find_needed(const struct rollout *r, enum way way, bool only_lenders)
{
	const struct service_plan *list = r->plan.list;
	bool *is_needed = arena_array(r->arena, r->plan.n, sizeof(bool));

	for (size_t i = r->plan.n; i-- > 0;)
		for (size_t k = 0; k < i && (is_needed[i] || is_starting(r, &list[i], way)); k++)
			is_needed[k] |= only_lenders
						? plan_borrows(&list[i], &list[k])
						: plan_condition(&list[i], &list[k]) != nullptr;
	return is_needed;
}

/* With --no-deps, Compose finds the containers from which a service borrows only if their service is named, too. So a job
 * that lends its volumes runs once more. */
static bool run_up(
	struct rollout *r, enum way way, const char *mode, bool with_needs, bool recreates)
{
	json_object *words =
		words_new(r->compose, "--progress=plain", "up", mode, SAME_IMAGES, nullptr);
	const bool *is_needed = find_needed(r, way, !with_needs);

	if (!with_needs)
		words_add(words, "--no-deps");
	if (!recreates)
		words_add(words, "--no-recreate");
	EACH_PLANNED (s, &r->plan) {
		if (!is_starting(r, s, way) && !is_needed[s - r->plan.list])
			continue;
		add_scale(r, words, s->name,
			s->count + (s->way == WAY_BESIDE
						   ? count_containers(r, &r->now, s->name, true)
						   : 0));
		words_add(words, s->name);
	}
	return check(r, "compose up", child_run(r, words, CHILD_QUIET));
}

/* Before 2.29, a container that Compose makes with --no-deps counts as changed ever after, if it has dependencies. But without
 * that option, Compose would recreate the old containers of a needed service, too. */
static bool creates_with_needs(const struct rollout *r, enum way way)
{
	const bool *is_needed = find_needed(r, way, false);
	bool needs_any = false;

	EACH_PLANNED (s, &r->plan) {
		if (!is_needed[s - r->plan.list])
			continue;
		if (way == WAY_STOP_FIRST && s->way == WAY_BESIDE &&
			count_containers(r, &r->now, s->name, true))
			return false;
		needs_any = true;
	}
	return needs_any;
}

/* One command replaces and starts a database, so that it runs again even if this program is killed meanwhile. */
bool engine_create(struct rollout *r, enum way way)
{
	const bool with_needs = creates_with_needs(r, way);

	return (way == WAY_STOP_FIRST && !with_needs) ||
	       run_up(r, way, "--no-start", with_needs, way == WAY_STOP_FIRST);
}

bool engine_start(struct rollout *r, enum way way)
{
	return run_up(
		r, way, "--detach", false, way == WAY_STOP_FIRST && !creates_with_needs(r, way));
}

/* `docker compose config` writes each dollar sign twice. */
static void add_unescaped(
	struct rollout *r, json_object *words, const char *prefix, json_object *value)
{
	char *text =
		arena_printf(r->arena, "%s%s", prefix, str_or(json_object_get_string(value), ""));

	for (char *at = text; (at = strstr(at, "$$")); at++)
		memmove(at, at + 1, strlen(at));
	words_add(words, text);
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
	words_add(words, c->id);
	FOR_ITEMS (word, get(hook, "command"))
		add_unescaped(r, words, "", word);
	if (!child_run(r, words, CHILD_QUIET).is_ok)
		rollout_say(r, "Warning: a hook pre_stop has failed in %s.", c->name);
}

static bool run_for(struct rollout *r, const char *verb, json_object *ids)
{
	json_object *words = length_of(ids) ? words_new(nullptr, "docker", verb, nullptr) : nullptr;

	words_add_all(words, ids);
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
			words_add(ids, c->id);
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
			words_add(ids, c->id);
	return engine_stop(r, filter) && run_for(r, "rm", ids);
}

const char *engine_log(struct rollout *r, const struct container *c)
{
	json_object *checks = get(get(get(c->details, "State"), "Health"), "Log");
	json_object *last = length_of(checks) && strcmp(c->health, "unhealthy") == 0
				    ? json_object_array_get_idx(checks, length_of(checks) - 1)
				    : nullptr;
	const char *check_says = last_lines(text_at(last, "Output"), ERROR_LINES, r->arena);
	/* A job keeps its log from one rollout to the next. Docker's time of the start can be later than the first line. */
	const struct container *before = containers_find(&r->before, c->id);
	const bool had_ended = before && before->state == CONTAINER_ENDED;
	const char *since = had_ended ? text_at(get(before->details, "State"), "FinishedAt") : "0";
	const struct child_result log = child_run(r,
		words_new(nullptr, "docker", "logs", "--tail=10", "--since", since, c->id, nullptr),
		CHILD_QUIET);

	return last_lines(arena_printf(r->arena, "%s%s%s%s", log.output, log.errors,
				  *check_says ? "health check: " : "", check_says),
		SIZE_MAX, r->arena);
}
