/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The steps:
 *
 * 1. Start the services that go beside their old containers, and all that they need, wave by wave. vipd holds the new
 *    containers out.
 * 2. When all are ready, let them have clients, and watch them.
 * 3. Drain the old ones, and look again. That is the verdict; until here, a failure goes back.
 * 4. Remove the old ones, and replace the remaining services.
 */
#include "tools/vipctl/rollout/deploy.h"

#include "tools/vipctl/answer.h"
#include "tools/vipctl/rollout/engine.h"
#include "tools/vipctl/rollout/observe.h"
#include "tools/vipctl/rollout/traffic.h"

constexpr nsec_t READY_WITHIN = 60 * NSEC_PER_SEC;
constexpr nsec_t WATCH_FOR = 10 * NSEC_PER_SEC;
/* New containers fail the watch if they are not ready for this much of it. */
constexpr nsec_t WATCH_PATIENCE = WATCH_FOR / 2;

/* ---- which containers ---- */

static bool is_in(
	const struct rollout *r, const struct container *c, enum way way, enum stage stage)
{
	const struct service_plan *s = service_of(r, c);

	return s->way == way && progress_of(r, s)->stage == stage;
}

static bool is_wanted(const struct rollout *r, const struct container *c)
{
	return !rollout_is_old(r, c);
}

static bool is_replaced_now(const struct rollout *r, const struct container *c)
{
	return is_in(r, c, WAY_STOP_FIRST, STAGE_STARTING) && rollout_is_old(r, c);
}

static bool is_restarted_now(const struct rollout *r, const struct container *c)
{
	return is_replaced_now(r, c) && containers_find(&r->before, c->id)->fate == FATE_RESTARTS;
}

static bool is_discarded_now(const struct rollout *r, const struct container *c)
{
	return is_in(r, c, WAY_BESIDE, STAGE_STARTING) && rollout_is_old(r, c) &&
	       plan_discards(&r->now, c);
}

static bool is_held_now(const struct rollout *r, const struct container *c)
{
	return is_in(r, c, WAY_BESIDE, STAGE_STARTING) && service_of(r, c)->holds &&
	       is_wanted(r, c) && !container_serves(c);
}

static bool is_leaving(const struct rollout *r, const struct container *c)
{
	return is_in(r, c, WAY_BESIDE, STAGE_BEGUN) && rollout_is_old(r, c);
}

/* Returns whether this run has made the container, or a run that was killed. The oldest release that runs never counts. */
static bool is_newcomer(const struct rollout *r, const struct container *c)
{
	const struct container *before = containers_find(&r->before, c->id);

	if (!is_in(r, c, WAY_BESIDE, STAGE_BEGUN) || rollout_is_old(r, c))
		return false;
	for (const struct container *older = r->before.list; before && older < before; older++)
		if (strcmp(older->service, c->service) == 0 && older->fate == FATE_RECREATED &&
			container_runs(older))
			return true;
	return !before;
}

static int rank_of(const struct container *c)
{
	return container_runs(c) ? 1 + (!c->problem && strcmp(c->health, "unhealthy") != 0) : 0;
}

/* A newcomer stays if the service has nothing as good to go back to. */
static bool is_undone(const struct rollout *r, const struct container *c)
{
	EACH_CONTAINER (other, &r->now)
		if (strcmp(other->service, c->service) == 0 && rank_of(other) >= rank_of(c) &&
			!is_newcomer(r, other))
			return is_newcomer(r, c);
	return false;
}

static bool stays(const struct rollout *r, const struct container *c)
{
	return !is_undone(r, c);
}

/* ---- waves ---- */

/* With --no-deps, Compose does not wait for the conditions of depends_on. A service that was stopped must also work again
 * behind its VIP. */
static bool await_needs(struct rollout *r)
{
	bool is_any = false, has_new_backend = false;

	EACH_PLANNED (need, &r->plan) {
		const bool returns = need->way == WAY_STOP_FIRST && need->has_vip;
		bool *is_awaited = &progress_of(r, need)->is_awaited;

		*is_awaited = false;
		EACH_PLANNED (s, &r->plan) {
			const char *condition = plan_condition(s, need);
			json_object *required =
				get(get(get(s->spec, "depends_on"), need->name), "required");

			*is_awaited |=
				condition && progress_of(r, s)->stage == STAGE_STARTING &&
				(need->way || !required || json_object_get_boolean(required)) &&
				(returns || strcmp(condition, "service_started") != 0);
		}
		is_any |= *is_awaited;
		has_new_backend |= *is_awaited && returns;
	}
	if (!is_any)
		return observe_once(r);
	return observe(r, (struct observation){.steady = has_new_backend ? OBSERVE_STEADY : 0,
				  .patience = READY_WITHIN});
}

static void mark_begun(struct rollout *r, enum way way)
{
	EACH_PLANNED (s, &r->plan)
		if (s->way == way && progress_of(r, s)->stage == STAGE_STARTING)
			progress_of(r, s)->stage = STAGE_BEGUN;
}

/* Returns the services of the present wave that get containers this way, with commas between them. */
static const char *list_starting(const struct rollout *r, enum way way)
{
	const char *names = "";

	EACH_PLANNED (s, &r->plan)
		if (s->way == way && progress_of(r, s)->stage == STAGE_STARTING && !s->only_shrinks)
			names = arena_printf(
				r->arena, "%s%s%s", names, *names ? ", " : "", s->name);
	return names;
}

/* Other hosts may have the service, too, and then take the clients first. A new container can have the port and the name of
 * the old one, and so its drain. */
static bool replace(struct rollout *r)
{
	bool is_ok;

	if (!*list_starting(r, WAY_STOP_FIRST))
		return true;
	if (!observe_earlier_jobs(r) || !observe_drain(r, is_replaced_now, true) ||
		!rollout_goes_on(r))
		return false;
	rollout_say(r, "Starting %s.", list_starting(r, WAY_STOP_FIRST));
	is_ok = engine_stop(r, is_restarted_now) && engine_create(r, WAY_STOP_FIRST) &&
		engine_start(r, WAY_STOP_FIRST);
	mark_begun(r, WAY_STOP_FIRST);
	return is_ok;
}

static bool start_beside(struct rollout *r)
{
	const char *names = list_starting(r, WAY_BESIDE);
	bool is_ok;

	if (*names)
		rollout_say(r, "Starting %s beside the old containers.", names);
	is_ok = observe_once(r) && engine_remove(r, is_discarded_now) && observe_once(r);
	if (is_ok && *names)
		is_ok = engine_create(r, WAY_BESIDE) && observe_once(r) &&
			traffic_hold(r, is_held_now) && engine_start(r, WAY_BESIDE);
	mark_begun(r, WAY_BESIDE);
	return is_ok;
}

/* Marks the services that have changed in this part of the rollout as awaited. Returns whether there is one. */
static bool await_changed(struct rollout *r, bool early)
{
	bool is_any = false;

	EACH_PLANNED (s, &r->plan) {
		progress_of(r, s)->is_awaited = s->way && s->is_early == early && !s->only_shrinks;
		is_any |= progress_of(r, s)->is_awaited;
	}
	return is_any;
}

static bool is_watched(const struct rollout *r, const struct container *c)
{
	return progress_of(r, service_of(r, c))->is_awaited && is_wanted(r, c) && container_runs(c);
}

static bool has_run_once(const struct rollout *r, const struct container *c)
{
	const struct service_plan *s = service_of(r, c);

	return progress_of(r, s)->is_awaited && !s->is_job && is_wanted(r, c) && !container_runs(c);
}

static bool start_waves(struct rollout *r, bool early)
{
	for (unsigned int wave = 0; wave < r->plan.n_waves; wave++) {
		bool is_any = false;

		EACH_PLANNED (s, &r->plan)
			if (s->way && s->is_early == early && s->wave == wave) {
				progress_of(r, s)->stage = STAGE_STARTING;
				is_any = true;
			}
		if (is_any && !(await_needs(r) && replace(r) && start_beside(r)))
			return false;
	}
	return true;
}

/* A run that was killed may have drained what is now wanted again. */
static bool start_and_watch(struct rollout *r, bool early)
{
	if (!start_waves(r, early))
		return false;
	if (!await_changed(r, early))
		return observe_once(r) && traffic_undrain(r, is_wanted);
	if (!observe(r, (struct observation){.steady = OBSERVE_STEADY, .patience = READY_WITHIN}) ||
		!traffic_undrain(r, is_wanted) || !traffic_release(r))
		return false;
	if (*rollout_names(r, has_run_once))
		rollout_say(r, "Ended with 0: %s.", rollout_names(r, has_run_once));
	if (!*rollout_names(r, is_watched))
		return true;
	rollout_say(r, "Ready: %s. Watching for %d s.", rollout_names(r, is_watched),
		(int)(WATCH_FOR / NSEC_PER_SEC));
	return observe(r, (struct observation){.at_least = WATCH_FOR, .patience = WATCH_PATIENCE});
}

/* ---- the end ---- */

static bool remove_all(struct rollout *r, container_filter filter)
{
	if (*rollout_names(r, filter))
		rollout_say(r, "Removing %s.", rollout_names(r, filter));
	return engine_remove(r, filter);
}

const char *deploy_release(const struct rollout *r, const struct service_plan *s)
{
	EACH_CONTAINER (c, &r->now)
		if (strcmp(c->service, s->name) == 0 && is_wanted(r, c))
			return container_release(c, r->arena);
	return nullptr;
}

/* A cause has no lines of a log, which may have secrets: the events are on the HTTP port, too. */
static void tell_events(struct rollout *r, bool early, bool is_refused)
{
	EACH_PLANNED (s, &r->plan) {
		const char *release = deploy_release(r, s), *text;
		const bool is_undone_service =
			is_refused && s->way == WAY_BESIDE && !progress_of(r, s)->stays;

		if (!s->way || s->is_early != early || progress_of(r, s)->stage != STAGE_BEGUN ||
			!release || (s->only_shrinks && !is_refused))
			continue;
		if (is_undone_service)
			text = arena_printf(r->arena,
				"the release %s is refused, and %s goes on: %s", release,
				str_or(s->old_release, "the old one"), r->error);
		else if (s->old_release && strcmp(s->old_release, release) != 0)
			text = arena_printf(r->arena, "the release %s has replaced %s", release,
				s->old_release);
		else
			text = arena_printf(r->arena,
				"the release %s has started, with %zu container%s", release,
				s->count, plural((int64_t)s->count));
		if (r->error && !is_undone_service)
			text = arena_printf(
				r->arena, "%s, but the rollout has failed: %s", text, r->error);
		traffic_tell(r, s, text);
	}
}

static bool go_back(struct rollout *r)
{
	r->ignores_interrupts = true;
	rollout_say(r, "Going back.");
	if (!observe_once(r))
		return false;
	EACH_CONTAINER (c, &r->now)
		progress_of(r, service_of(r, c))->stays |= is_newcomer(r, c) && stays(r, c);
	tell_events(r, true, true);
	return traffic_undrain(r, stays) && observe_drain(r, is_undone, false) &&
	       remove_all(r, is_undone) && traffic_release(r);
}

/* An earlier run may have left a service that has stopped first, and never worked. The next host must not get it. */
static bool check_kept(struct rollout *r)
{
	EACH_PLANNED (s, &r->plan)
		progress_of(r, s)->is_awaited = s->is_chosen;
	return observe(r, (struct observation){.patience = WATCH_PATIENCE,
				  .asks_vipd_about_kept = true}) &&
	       traffic_undrain(r, is_wanted);
}

enum outcome deploy(struct rollout *r)
{
	bool is_ok;

	if (!start_and_watch(r, true) || !observe_drain(r, is_leaving, true) ||
		!observe(r, (struct observation){.patience = WATCH_PATIENCE}))
		return go_back(r) ? OUTCOME_WENT_BACK : OUTCOME_STUCK;
	tell_events(r, true, false);
	is_ok = remove_all(r, is_leaving) && start_and_watch(r, false);
	tell_events(r, false, false);
	r->ignores_interrupts = !is_ok;
	if (!is_ok) {
		(void)(observe_once(r) && traffic_undrain(r, is_wanted) &&
			traffic_undrain(r, is_replaced_now));
		return OUTCOME_FAILED_LATE;
	}
	return check_kept(r) ? OUTCOME_DONE : OUTCOME_NOT_WORKING;
}
