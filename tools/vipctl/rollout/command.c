/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl rollout: its arguments, its lock, and what it prints before and after the steps. */
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>

#include "agent/base/disarm.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/rollout/child.h"
#include "tools/vipctl/rollout/deploy.h"
#include "tools/vipctl/rollout/engine.h"
#include "tools/vipctl/rollout/images.h"
#include "tools/vipctl/rollout/observe.h"
#include "tools/vipctl/rollout/refusals.h"
#include "tools/vipctl/rollout/traffic.h"

static void rollout_done(struct rollout *r)
{
	json_object_put(r->compose);
	json_object_put(r->selected);
	json_object_put(r->config);
	json_object_put(r->images);
	json_object_put(r->held);
	containers_done(&r->before);
	containers_done(&r->now);
	arena_free(r->arena);
	cleanup_close(&r->lock);
}

/* Returns false if an option lacks its value, which it has told. */
static bool parse(struct rollout *r, int argc, char **argv, bool *ret_dry_run)
{
	for (int i = 0; i < argc; i++) {
		const char *value = strchr(argv[i], '=');

		if (strcmp(argv[i], "--dry-run") == 0) {
			*ret_dry_run = true;
		} else if (!*argv[i] || (*argv[i] == '-' && (!value || !value[1])) ||
			   str_starts_with(argv[i], "--dry-run")) {
			fprintf(stderr, "vipctl rollout: %s%s\n", argv[i],
				!*argv[i] ? "the name of a service is empty"
				: str_starts_with(argv[i], "--dry-run") ? " takes no value"
									: " needs a value");
			return false;
		} else {
			words_add(*argv[i] == '-' ? r->compose : r->selected, argv[i]);
		}
	}
	return true;
}

/* The file is not in vipd's own folder, which a restart of vipd may remove. Children inherit the descriptor (child.h). */
static bool lock(struct rollout *r)
{
	const char *path = arena_printf(r->arena, "/run/vipd-rollout-%s.lock", r->project);

	r->lock = open(path, O_RDWR | O_CREAT | O_NOFOLLOW, 0600);
	if (r->lock < 0)
		return rollout_fail(r, "%s: %s", path, strerror(errno));
	if (flock(r->lock, LOCK_EX | LOCK_NB) == 0)
		return true;
	rollout_say(r, "Waiting for another rollout of %s.", r->project);
	if (flock(r->lock, LOCK_EX) < 0)
		return rollout_fail(r, "%s: %s", path, strerror(errno));
	return engine_read_config(r); /* The file may have changed meanwhile. */
}

static bool is_held(const struct rollout *r, const struct container *c)
{
	return c->is_held;
}

/* The holds of a run that was killed go on, also during a long pull. */
static bool make_plan(struct rollout *r, bool is_dry_run)
{
	CLEANUP(containers_done) struct containers others = {};
	const char *refusal;

	r->plan = plan_begin(r->config, r->selected, r->arena);
	r->progress = arena_array(r->arena, r->plan.n + 1, sizeof(*r->progress));
	if (!observe_once(r) || (!is_dry_run && !traffic_hold(r, is_held)) ||
		!images_get(r, !is_dry_run) || !observe_once(r))
		return false;
	r->before = r->now;
	r->now = (struct containers){};
	if (!engine_dry_run(r) || !engine_list(r, &others, true) || !rollout_goes_on(r))
		return false;
	plan_decide(&r->plan, r->config, r->images, &r->before, r->arena);
	refusal = refusals_find(&r->plan, r->config, &r->before, &others, r->arena);
	r->is_planned = !refusal;
	return !refusal || rollout_fail(r, "%s", refusal);
}

/* ---- output ---- */

static void show_plan(const struct rollout *r)
{
	bool has_verdict = false;

	EACH_PLANNED (s, &r->plan)
		has_verdict |= s->way == WAY_BESIDE;
	EACH_PLANNED (s, &r->plan) {
		const char *when = !has_verdict  ? ""
				   : s->is_early ? ", before the verdict"
						 : ", after the verdict";

		if (s->way == WAY_BESIDE && (s->n_well || !s->count))
			rollout_say(r, "%s: keep %zu, start %zu, remove %zu", s->name, s->n_well,
				s->count - s->n_well, s->n_old);
		else if (s->way == WAY_BESIDE)
			rollout_say(r, "%s: start %zu beside %zu old", s->name, s->count, s->n_old);
		else if (s->way && (s->is_job || !s->was_running))
			rollout_say(r, "%s: %s %zu%s", s->name, s->is_job ? "run" : "start",
				s->count, when);
		else if (s->way)
			rollout_say(r, "%s: stop first%s: %s", s->name, when, s->reason);
	}
}

static bool is_not_undone(const struct rollout *r, const struct service_plan *s)
{
	return r->error && progress_of(r, s)->stage == STAGE_BEGUN &&
	       (s->way == WAY_STOP_FIRST || progress_of(r, s)->stays);
}

static void show_failure(const struct rollout *r, const char *result)
{
	char *log = arena_strdup(r->arena, str_or(r->log, ""));

	fprintf(stderr, "vipctl: %s\n", r->error);
	for (char *line; *str_or(r->log, "") && (line = strsep(&log, "\n"));)
		fprintf(stderr, "  | %.*s\n", (int)strcspn(line, "\r"), line);
	fprintf(stderr, "%s\n", result);
}

static bool is_running_job(const struct rollout *r, const struct container *c)
{
	return service_of(r, c)->is_job && container_runs(c);
}

static const char *describe_failure(const struct rollout *r, enum outcome outcome)
{
	static const char *const results[] = {
		[OUTCOME_WENT_BACK] = "The old containers go on.",
		[OUTCOME_STUCK] = "Going back has failed, too. Run the rollout again.",
		[OUTCOME_FAILED_LATE] =
			"Nothing is undone. To go back, roll out the previous file.",
		[OUTCOME_NOT_WORKING] = "This host has what the file says, but not all is ready.",
	};
	const char *text = results[outcome], *names = "", *jobs = rollout_names(r, is_running_job);

	EACH_PLANNED (s, &r->plan)
		if (is_not_undone(r, s) &&
			(outcome <= OUTCOME_STUCK ||
				(outcome == OUTCOME_FAILED_LATE && s->was_running)))
			names = arena_printf(
				r->arena, "%s%s%s", names, *names ? ", " : "", s->name);
	if (*names)
		text = arena_printf(r->arena, "%s %s: %s.", text,
			outcome == OUTCOME_FAILED_LATE ? "These have lost their old containers"
						       : "Not undone",
			names);
	return *jobs ? arena_printf(r->arena, "%s Still running: %s.", text, jobs) : text;
}

static json_object *describe_service(const struct rollout *r, const struct service_plan *s)
{
	static const char *const ways[] = {"keep", "start-first", "stop-first"};
	json_object *o = json_object_new_object();

	put_string(o, "name", s->name);
	put_string(o, "action", ways[s->way]);
	put_string(o, "reason", s->reason);
	put_int(o, "count", s->count);
	put_bool(o, "before_verdict", s->way && s->is_early);
	put_string(o, "old_release", s->old_release);
	put_string(o, "release", deploy_release(r, s));
	put_bool(o, "not_undone", is_not_undone(r, s));
	return o;
}

static int finish(const struct rollout *r, int status, bool is_changed)
{
	AUTO_JSON json_object *answer = json_object_new_object();
	json_object *services = json_object_new_array();

	EACH_PLANNED (s, &r->plan)
		if (s->is_chosen && r->is_planned)
			json_object_array_add(services, describe_service(r, s));
	put_bool(answer, "ok", !status);
	put_string(answer, "project", r->project);
	put_bool(answer, "changed", is_changed);
	json_object_object_add(answer, "services", services);
	put_string(answer, "error", r->error);
	put_string(answer, "log", r->log);
	if (r->options->json)
		print_json(answer);
	return status;
}

static int give_up(const struct rollout *r, int status)
{
	show_failure(r, "No container has changed.");
	return finish(r, status, false);
}

static bool has_changed(const struct rollout *r, enum outcome outcome)
{
	EACH_PLANNED (s, &r->plan)
		if (outcome == OUTCOME_WENT_BACK ? is_not_undone(r, s) : s->way != WAY_KEEP)
			return true;
	return r->would_fetch;
}

int run_rollout(const struct options *o, int argc, char **argv)
{
	CLEANUP(rollout_done)
	struct rollout r = {o, arena_new(), words_new(nullptr, "docker", "compose", nullptr),
		json_object_new_array(), .lock = -1, .held = json_object_new_array()};
	bool is_dry_run = false;
	enum outcome outcome;
	int status = parse(&r, argc, argv, &is_dry_run) ? traffic_connect(&r) : STATUS_USAGE;

	if (status)
		return status;
	if (!engine_check(&r) || !engine_read_config(&r) || (!is_dry_run && !lock(&r)))
		return give_up(&r, STATUS_USAGE);
	rollout_catch_signals();
	if (!make_plan(&r, is_dry_run))
		return give_up(&r, STATUS_FAILED);
	show_plan(&r);
	outcome = is_dry_run ? OUTCOME_DONE : deploy(&r);
	if (outcome)
		show_failure(&r, describe_failure(&r, outcome));
	else if (!r.plan.n_waves)
		rollout_say(&r, "Nothing %shas changed.", r.would_fetch ? "else " : "");
	else if (!is_dry_run)
		rollout_say(&r, "Done.");
	return finish(&r, outcome ? STATUS_FAILED : 0, has_changed(&r, outcome));
}
