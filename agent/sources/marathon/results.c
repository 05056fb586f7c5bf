/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/marathon/results.h"

#include "agent/base/checksum.h"
#include "agent/base/strset.h"
#include "agent/base/util.h"
#include "agent/sources/marathon/checks.h"

#define HASH_FUNCTION STRSET_UTHASH
#include <uthash.h>

/* The seconds for which the check results of a task or application are kept after Marathon last listed it. That is
 * longer than an election of Marathon's leader takes. */
#define KEPT 600

/* For this many polls of Marathon, a new task without a readiness result counts as not ready. The wait must end,
 * because Marathon drops these results at each step of a deployment, so vipd may never see one. vipd polls every
 * second, and a check may take 10 s by default. */
#define READINESS_PATIENCE 10

/* The seconds for which tasks that were not ready stay so after the first answer from a new Marathon leader. In this
 * time the leader should resume the deployment and repeat its readiness checks. */
#define READINESS_HOLD 60

/* This many successful deployments are remembered. One is needed only until the next list has been read. */
#define SUCCESSES_MAX 256

/* The check results of a task. An application has an entry too, which applies to its tasks that have none. Only the ids
 * of applications begin with a slash. */
struct entry {
	UT_hash_handle hh;
	enum weight_reason reason;
	/* Ignore `reason`, and keep the health that the task has in the last table of VIPs. */
	bool as_in_table;
	/* Whether the task is not ready: now, and after Marathon's last complete list. */
	bool unready, was_unready;
	/* For this many more polls of Marathon, the task is not ready while its first readiness result is missing. */
	uint8_t patience;
	bool listed; /* Marathon's current answer lists this id. */
	bool replaces; /* The task is of the latest deployment, and tasks of an earlier version still run. */
	uint64_t listed_at;
	/* After Marathon has lost its leader, `unready` stays set until this time unless a result comes. Otherwise this
	 * is 0. */
	uint64_t held_until;
	/* The checksum of the id of the deployment that checks the task's readiness; 0 if that is not known. */
	uint64_t deployment;
	char id[];
};

struct results {
	struct entry *entries;
	uint64_t now;  /* When the last complete list was read, in seconds. */
	bool has_list; /* A complete list has been read from Marathon. */
	bool trusts_table;
	/* Whether a deployment waits for readiness checks: in the list that is being read, and in the last one. */
	bool deploying, was_deploying;
	bool changed;
	/* The latest deployments that have succeeded, as in struct entry. The oldest is overwritten. */
	uint64_t successes[SUCCESSES_MAX];
	size_t n_successes;
};

static uint64_t sum_of(const char *deployment)
{
	return deployment ? checksum_add(CHECKSUM_START, deployment, strlen(deployment)) : 0;
}

/* A deployment succeeds only when all its tasks are ready, whatever an earlier list has said. */
static bool is_unready(const struct results *r, const struct entry *e)
{
	for (size_t i = 0; e->unready && e->deployment && i < SUCCESSES_MAX; i++)
		if (r->successes[i] == e->deployment)
			return false;
	return e->unready;
}

static struct entry *find(const struct results *r, const char *id)
{
	struct entry *e;

	HASH_FIND_STR(r->entries, id, e);
	return e;
}

static void set(struct results *r, const char *id, const struct entry *to)
{
	struct entry *e = find(r, id);
	size_t n = strlen(id);

	r->changed |= !e || e->reason != to->reason || e->as_in_table != to->as_in_table;
	if (!e) {
		e = xcalloc(1, sizeof(*e) + n + 1);
		memcpy(e->id, id, n + 1);
		HASH_ADD_KEYPTR(hh, r->entries, e->id, n, e);
	}
	e->reason = to->reason;
	e->as_in_table = to->as_in_table;
	e->unready = to->unready;
	e->patience = to->patience;
	e->replaces = to->replaces;
	e->deployment = to->deployment;
	e->held_until = to->unready ? to->held_until : 0;
	e->listed = true;
}

static void drop(struct results *r, struct entry *e)
{
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): the analyzer loses track of uthash's links */
	HASH_DEL(r->entries, e);
	free(e);
	r->changed = true;
}

/* Returns a task's health. As in Marathon, one failed check makes the task unhealthy. A check that has never run is not
 * "alive" either, but has no failures, and is ignored. */
static enum weight_reason result_of(const struct json_value *task)
{
	enum weight_reason reason = WEIGHT_NO_RESULT;

	JSON_EACH (result, json_member(task, "healthCheckResults")) {
		const struct json_value *alive = json_member(result, "alive");

		if (alive && alive->kind == JSON_TRUE)
			reason = WEIGHT_HEALTHY;
		else if (alive && json_number(json_member(result, "consecutiveFailures"), 1) > 0)
			return WEIGHT_UNHEALTHY;
	}
	return reason;
}

/* Returns whether a task is older than the last change of its application's definition, and so may have no health
 * check. Versions are ISO 8601 dates, which sort as strings. */
static bool is_outdated(const struct json_value *app, const struct json_value *task)
{
	const char *version = json_text(json_member(task, "version"));
	const char *changed =
		json_text(json_member(json_member(app, "versionInfo"), "lastConfigChangeAt"));

	return version && changed && strcmp(version, changed) < 0;
}

static bool has_elements(const struct json_value *list)
{
	return list && list->kind == JSON_ARRAY && list->n > 0;
}

/* Returns whether a task belongs to the latest deployment, which gives its tasks the application's version. */
static bool is_of_deployment(const struct json_value *app, const struct json_value *task)
{
	const char *version = json_text(json_member(task, "version"));

	return version && strcmp(version, str_or(json_text(json_member(app, "version")), "")) == 0;
}

static const char *version_of(const struct json_value *task)
{
	return str_or(json_text(json_member(task, "version")), "");
}

/* Returns the deployment that an application is in, as in struct entry. */
static uint64_t deployment_of(const struct json_value *app)
{
	JSON_EACH (deployment, json_member(app, "deployments"))
		return sum_of(json_text(json_member(deployment, "id")));
	return 0;
}

static void take_readiness(struct results *r, const struct json_value *results, uint64_t deployment)
{
	JSON_EACH (result, results) {
		struct entry *e = find(r, str_or(json_text(json_member(result, "taskId")), ""));
		const struct json_value *ready = json_member(result, "ready");

		if (e && ready) {
			e->unready = ready->kind != JSON_TRUE;
			e->patience = 0;
			e->held_until = 0;
			e->deployment = deployment ?: e->deployment;
		}
	}
}

/* Returns whether a task runs and passes its health checks, if any. Only then does Marathon begin its readiness
 * check. */
static bool has_started(const struct json_value *app, const struct json_value *task)
{
	return strcmp(str_or(json_text(json_member(task, "state")), "TASK_RUNNING"),
		       "TASK_RUNNING") == 0 &&
	       (!has_elements(json_member(app, "healthChecks")) ||
		       result_of(task) == WEIGHT_HEALTHY);
}

static bool stays_unready(const struct results *r, const struct entry *old, bool superseded)
{
	return old && is_unready(r, old) && (superseded || r->now < old->held_until);
}

void results_take_app(struct results *r, const char *id, const struct json_value *app)
{
	const struct json_value *tasks = json_member(app, "tasks");
	const struct json_value *readiness = json_member(app, "readinessCheckResults");
	const struct entry *old_app = find(r, id);
	bool checked = tasks && checks_are_marathons(app), strict = r->has_list;
	const char *oldest = NULL;
	bool has_readiness = has_elements(json_member(app, "readinessChecks"));
	bool has_deployment = has_elements(json_member(app, "deployments"));
	bool deploying = has_readiness && (has_deployment || has_elements(readiness));
	bool awaited = deploying || stays_unready(r, old_app, has_deployment);
	bool was_awaited = old_app && old_app->unready;

	r->deploying |= awaited;
	set(r, id,
		&(struct entry){.reason = checked ? WEIGHT_NO_RESULT : WEIGHT_HEALTHY,
			.unready = awaited,
			.held_until = old_app && !deploying ? old_app->held_until : 0});
	if (!checked && !has_readiness && !was_awaited)
		return;
	JSON_EACH (task, tasks) {
		strict |= result_of(task) != WEIGHT_NO_RESULT;
		if (!oldest || strcmp(version_of(task), oldest) < 0)
			oldest = version_of(task);
	}
	JSON_EACH (task, tasks) {
		const char *task_id = json_text(json_member(task, "id"));
		const struct entry *old = task_id ? find(r, task_id) : NULL;
		struct entry e = {.reason = checked ? result_of(task) : WEIGHT_HEALTHY};
		bool has_older = !str_equal(version_of(task), oldest);

		if (!task_id || *task_id == '/')
			continue;
		if (e.reason == WEIGHT_NO_RESULT && old) {
			e.reason = old->reason;
			e.as_in_table = old->as_in_table;
		} else if (e.reason == WEIGHT_NO_RESULT && is_outdated(app, task)) {
			e.reason = WEIGHT_HEALTHY;
		} else {
			e.as_in_table = e.reason == WEIGHT_NO_RESULT && !strict;
		}
		if (old && old->deployment)
			e.deployment = old->deployment;
		else if (is_of_deployment(app, task))
			e.deployment = deployment_of(app);
		if (deploying && old && is_unready(r, old))
			e.patience = old->patience - (old->patience && has_started(app, task));
		else if (deploying && !old && r->has_list && is_of_deployment(app, task))
			e.patience = READINESS_PATIENCE;
		e.replaces = has_older && is_of_deployment(app, task);
		e.held_until = old ? old->held_until : 0;
		/* A task may stay not ready without a new result, but not once Marathon has killed the old tasks that
		 * it replaces: the application would have no usable task. That also holds if the next deployment has
		 * begun since the last list. */
		if (awaited && old && (has_older || !old->replaces))
			e.unready = stays_unready(
				r, old, has_deployment && !is_of_deployment(app, task));
		e.unready |= e.patience > 0;
		set(r, task_id, &e);
	}
	take_readiness(r, readiness, deployment_of(app));
}

void results_finish(struct results *r, uint64_t now)
{
	struct entry *e, *next;

	HASH_ITER (hh, r->entries, e, next) {
		if (e->listed)
			e->listed_at = now;
		e->listed = false;
		if (e->held_until == UINT64_MAX)
			e->held_until = now + READINESS_HOLD;
		r->changed |= e->unready != e->was_unready;
		e->was_unready = e->unready;
		if (now > e->listed_at + KEPT)
			drop(r, e);
	}
	r->now = now;
	r->has_list = true;
	r->was_deploying = r->deploying;
	r->deploying = false;
}

void results_hold_unready(struct results *r)
{
	for (struct entry *e = r->entries; e; e = e->hh.next)
		/* results_finish() sets the real deadline after the next complete list. */
		if (e->unready && !e->held_until)
			e->held_until = UINT64_MAX;
}

void results_take_success(struct results *r, const char *deployment)
{
	const uint64_t sum = sum_of(deployment);

	r->successes[r->n_successes++ % SUCCESSES_MAX] = sum;
	for (const struct entry *e = r->entries; e; e = e->hh.next)
		r->changed |= e->unready && e->deployment == sum;
}

void results_forget(struct results *r)
{
	struct entry *e, *next;

	HASH_ITER (hh, r->entries, e, next)
		drop(r, e);
	r->has_list = r->was_deploying = false;
}

void results_trust_table(struct results *r, bool trust)
{
	r->changed |= r->trusts_table && !trust;
	r->trusts_table = trust;
}

bool results_await_readiness(const struct results *r)
{
	return r->was_deploying;
}

bool results_take_changed(struct results *r)
{
	bool changed = r->changed;

	r->changed = false;
	return changed;
}

enum weight_reason results_get(
	const struct results *r, const char *app, const char *task, enum weight_reason last)
{
	const struct entry *of_app = find(r, app), *e = NULL;

	if (of_app)
		e = find(r, task) ?: of_app;
	/* If Marathon does not check the application's health, old results do not count; only readiness does. */
	if (of_app && of_app->reason == WEIGHT_HEALTHY)
		return of_app->unready && is_unready(r, e) ? WEIGHT_NO_RESULT : WEIGHT_HEALTHY;
	if (!e || e->as_in_table)
		return r->trusts_table ? last : WEIGHT_HEALTHY;
	return e->reason == WEIGHT_HEALTHY && is_unready(r, e) ? WEIGHT_NO_RESULT : e->reason;
}

struct results *results_new(void)
{
	return xcalloc(1, sizeof(struct results));
}

struct results *results_free(struct results *r)
{
	if (r)
		results_forget(r);
	free(r);
	return NULL;
}
