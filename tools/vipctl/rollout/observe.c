/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/rollout/observe.h"

#include <sys/param.h>

#include "tools/vipctl/answer.h"
#include "tools/vipctl/rollout/engine.h"
#include "tools/vipctl/rollout/traffic.h"

constexpr nsec_t DRAIN_FOR = 10 * NSEC_PER_SEC;
constexpr useconds_t LOOK_EVERY_US = 100'000;
/* A wait that lasts this long says what it is for. */
constexpr nsec_t EXPLAIN_AFTER = 5 * NSEC_PER_SEC;

/* A job with a restart policy may only be waiting for its database. Docker's pauses before so many restarts last a minute. */
constexpr int JOB_RESTARTS_MAX = 9;

/* The order is from best to worst. */
enum fitness : uint8_t {
	FIT,
	BUSY, /* Docker or the job itself will end this wait. */
	UNFIT,
	FAILED,
};

struct finding {
	enum fitness fitness;
	const struct container *culprit; /* It may be NULL. */
	const char *text;                /* It lives as long as r->now. */
};

bool observe_once(struct rollout *r)
{
	for (const nsec_t end = now_ns() + TRAFFIC_PATIENCE;; usleep(LOOK_EVERY_US)) {
		traffic_renew_holds(r);
		if (!rollout_goes_on(r) || !engine_list(r, &r->now, false))
			return false;
		traffic_describe(r, &r->now);
		if (r->now.has_offers)
			return true;
		if (now_ns() > end)
			return traffic_give_up(r);
	}
}

/* ---- one container ---- */

#define FINDING(fitness, r, c, format, ...) \
	((struct finding){fitness, c,       \
		arena_printf((r)->now.arena, "%s " format, (c)->name __VA_OPT__(, ) __VA_ARGS__)})

/* Without a label of vipd, it must be offered if an old one with the same kind of labels was. */
static bool must_be_offered(const struct service_plan *s, const struct container *c)
{
	return c->request == REQUEST_NAME || (s->was_backend && c->request == s->old_request);
}

/* Docker counts from 0 again when somebody starts a container. */
static bool has_restarted(const struct rollout *r, const struct container *c)
{
	const struct container *before = containers_find(&r->before, c->id);
	const bool goes_on = before && container_runs(before) && !before->is_old;

	return c->n_restarts > (goes_on ? before->n_restarts : 0);
}

/* Returns whether it may be a service that runs once at each `up`, although nothing waits for it. */
static bool runs_once(const struct service_plan *s, const struct container *c)
{
	return !s->was_running && !must_be_offered(s, c) && !get(s->spec, "ports") &&
	       !get(s->spec, "healthcheck");
}

static struct finding ask_docker(
	const struct rollout *r, const struct service_plan *s, const struct container *c)
{
	const bool has_ended = c->state == CONTAINER_ENDED;

	if (has_ended && !c->status && (s->is_job || runs_once(s, c)))
		return (struct finding){};
	if (s->is_job && c->n_restarts > JOB_RESTARTS_MAX)
		return FINDING(FAILED, r, c, "has restarted %d times", c->n_restarts);

	if (s->is_job && !has_ended)
		return FINDING(BUSY, r, c, "has not ended yet");
	if (has_ended || c->state == CONTAINER_RESTARTING)
		return FINDING(FAILED, r, c, "has ended with %d%s", c->status,
			get_bool(get(c->details, "State"), "OOMKilled") ? ", out of memory" : "");
	if (!container_runs(c))
		return FINDING(FAILED, r, c, "does not run");
	if (s->way && has_restarted(r, c))
		return FINDING(FAILED, r, c, "has restarted");
	if (strcmp(c->health, "unhealthy") == 0)
		return FINDING(FAILED, r, c, "is unhealthy");
	if (strcmp(c->health, "starting") == 0)
		return FINDING(BUSY, r, c, "has not passed its health check yet");
	return (struct finding){};
}

static struct finding ask_vipd(
	const struct rollout *r, const struct service_plan *s, const struct container *c)
{
	if (!container_runs(c) || s->is_job)
		return (struct finding){};
	if (c->problem)
		return FINDING(c->is_mistaken ? FAILED : UNFIT, r, c, "does not serve %s%s%s",
			c->problem, c->fix ? ". Fix: " : "", str_or(c->fix, ""));
	if (c->is_backend || !must_be_offered(s, c))
		return (struct finding){};
	FOR_ITEMS (offer, c->offers)
		if (get(offer, "remark"))
			return FINDING(UNFIT, r, c, "is not offered: %s", text_at(offer, "remark"));
	return FINDING(UNFIT, r, c, "is not offered; vipctl status may say why");
}

/* ---- all containers ---- */

static void take_worse(struct finding *worst, struct finding other)
{
	if (other.fitness > worst->fitness)
		*worst = other;
}

static struct finding examine_service(
	const struct rollout *r, const struct service_plan *s, bool asks_vipd)
{
	struct finding worst = {};
	size_t n = 0;

	EACH_CONTAINER (c, &r->now) {
		struct finding f;

		if (strcmp(c->service, s->name) != 0 || rollout_is_old(r, c))
			continue;
		n++;
		f = ask_docker(r, s, c);
		if (asks_vipd && (f.fitness == FIT || c->is_mistaken))
			take_worse(&f, ask_vipd(r, s, c));
		take_worse(&worst, f);
	}
	if (n < s->count)
		take_worse(&worst, (struct finding){FAILED,
					   .text = arena_printf(r->arena,
						   "a container of %s has been removed", s->name)});
	return worst;
}

/* Of a service that is not awaited, only a failure counts. */
static struct finding examine(const struct rollout *r, bool asks_vipd_about_kept)
{
	struct finding worst = {};

	EACH_PLANNED (s, &r->plan) {
		const struct progress *p = progress_of(r, s);
		struct finding f = {};

		if (p->is_awaited || (p->stage == STAGE_BEGUN && !s->only_shrinks))
			f = examine_service(r, s, s->way || asks_vipd_about_kept);
		if (p->is_awaited || f.fitness == FAILED)
			take_worse(&worst, f);
	}
	return worst;
}

static bool fail_for(struct rollout *r, struct finding f, nsec_t waited)
{
	if (f.culprit && !r->error)
		r->log = engine_log(r, f.culprit);
	if (f.fitness == FAILED)
		return rollout_fail(r, "%s", f.text);
	if (f.culprit && !*f.culprit->health && f.culprit->is_starting)
		return rollout_fail(r,
			"after %" PRIu64
			" s, %s does not listen on its port. If it needs longer, give it a "
			"healthcheck with start_period",
			waited / NSEC_PER_SEC, f.culprit->name);
	return rollout_fail(r, "after %" PRIu64 " s, %s", waited / NSEC_PER_SEC, f.text);
}

/* With many containers, a look takes long. Docker then gets as much time for its own work. */
static void pause_after(nsec_t began)
{
	usleep((useconds_t)MIN(MAX(LOOK_EVERY_US, (now_ns() - began) / NSEC_PER_USEC), 1'000'000));
}

bool observe(struct rollout *r, struct observation how)
{
	const nsec_t began = now_ns();
	nsec_t fit_since = 0, unfit_for = 0, last_unfit = 0;
	bool has_explained = false;

	for (nsec_t now = began;; pause_after(now), now = now_ns()) {
		struct finding f;

		if (!observe_once(r))
			return false;
		f = examine(r, how.asks_vipd_about_kept);
		fit_since = f.fitness == FIT ? fit_since ?: now : 0;
		unfit_for += last_unfit && now > last_unfit ? now - last_unfit : 0;
		last_unfit = f.fitness == UNFIT ? MAX(now, now_ns() - NSEC_PER_SEC) : 0;
		if (f.fitness == UNFIT)
			how.steady = OBSERVE_STEADY;
		if (f.fitness == FAILED || (f.fitness == UNFIT && unfit_for >= how.patience))
			return fail_for(r, f, how.patience);
		if (fit_since && now >= fit_since + how.steady && now >= began + how.at_least)
			return true;
		if (f.fitness && !has_explained && now >= began + EXPLAIN_AFTER) {
			rollout_say(r, "Waiting: %s", f.text);
			has_explained = true;
		}
	}
}

static bool is_earlier_job(const struct rollout *r, const struct container *c)
{
	const struct service_plan *s = service_of(r, c);

	return s->is_job && progress_of(r, s)->stage != STAGE_BEGUN && container_runs(c) &&
	       !c->n_restarts;
}

bool observe_earlier_jobs(struct rollout *r)
{
	if (*rollout_names(r, is_earlier_job))
		rollout_say(
			r, "Waiting for %s, which still runs.", rollout_names(r, is_earlier_job));
	for (; *rollout_names(r, is_earlier_job); usleep(LOOK_EVERY_US))
		if (!observe_once(r))
			return false;
	return true;
}

/* ---- draining ---- */

static bool has_backend(const struct rollout *r, container_filter filter)
{
	EACH_CONTAINER (c, &r->now)
		if (c->is_backend && container_runs(c) && !c->is_held && filter(r, c))
			return true;
	return false;
}

bool observe_drain(struct rollout *r, container_filter filter, bool watches)
{
	nsec_t end;
	int64_t n;

	if (!has_backend(r, filter))
		return true;
	rollout_say(r, "Draining %s.", rollout_names(r, filter));
	if (!traffic_drain(r, filter))
		return false;
	end = now_ns() + DRAIN_FOR;
	for (nsec_t now = now_ns(); (n = traffic_count(r, filter)) && now < end; now = now_ns()) {
		struct finding f;

		if (!observe_once(r))
			return false;
		f = examine(r, false);
		if (watches && f.fitness == FAILED)
			return fail_for(r, f, 0);
		pause_after(now);
	}
	if (n > 0)
		rollout_say(r, "%" PRId64 " connection%s left, for the programs to close.", n,
			n == 1 ? " is" : "s are");
	return true;
}
