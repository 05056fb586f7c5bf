/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/units.h"

#include <inttypes.h>
#include <sys/param.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/sources/services/unit_report.h"

/* systemd is first asked this long after an offer or a closed port. The pause then doubles: a unit may start slowly. */
#define PAUSE_FIRST (250 * NSEC_PER_MSEC)
#define PAUSE_MAX (8 * NSEC_PER_SEC)
/* `vipctl wait` must soon learn that somebody starts a crashed unit. */
#define PAUSE_AFTER_CRASH NSEC_PER_SEC
/* A late answer counts as none, and systemd is asked again. */
constexpr uint64_t TIME_LIMIT_US = 20'000'000;

struct units {
	sd_event *loop;
	const struct instances *all;
	void (*changed)(void *userdata);
	void *userdata;
	uint64_t suspects; /* The sum of their stamps. When it changes, systemd is asked soon. */
	nsec_t pause;
	sd_event_source *ask;
	sd_bus *bus; /* It is open for one round of questions. */
	size_t n_awaited;
	bool has_answer;
};

/* ---- asking systemd ---- */

static bool may_have_crashed(const struct instance *in)
{
	return in->wanted.unit && in->port == SEEN_CLOSED && in->run.state < RUN_CRASHED &&
	       !in->wanted.options.primary;
}

static bool may_be_starting(const struct instance *in)
{
	return in->wanted.unit && in->run.state == RUN_MAY_START;
}

static bool has_crashed(const struct instance *in)
{
	return in->wanted.unit && in->run.state == RUN_CRASHED;
}

static int count_doubts(const struct instance *in)
{
	return may_have_crashed(in) + may_be_starting(in) + 3 * has_crashed(in);
}

static struct run_report read_answer(const struct instance *in, const struct unit_report *r)
{
	const bool stops = strcmp(r->state, "deactivating") == 0;
	const bool rests = strcmp(r->state, "inactive") == 0, has_job = strcmp(r->job, "/") != 0;
	struct run_report run = {RUN_STARTED, .is_activating = strcmp(r->state, "activating") == 0,
		.n_restarts = r->n_restarts};

	if ((may_be_starting(in) && unit_was_stopped(r, in->wanted.vip)) ||
		(has_crashed(in) && in->run.is_activating && rests && !has_job))
		return (struct run_report){RUN_GONE};
	if (!has_crashed(in) &&
		(!may_have_crashed(in) || !unit_has_failed(r) || (stops && may_be_starting(in)))) {
		if (stops || run.is_activating)
			run.state = RUN_MAY_START;
		return run;
	}
	run.state = RUN_CRASHED;
	run.ended = r->ended;
	run.is_final = !has_job && (rests || strcmp(r->state, "failed") == 0);
	if (unit_has_failed(r) && r->status)
		snprintf(run.why, sizeof(run.why), "unit %.130s has failed with %s %d%s", r->id,
			r->code == CLD_EXITED ? "status" : "signal", r->status,
			strcmp(r->result, "oom-kill") == 0 ? ", out of memory" : "");
	return run;
}

static bool deliver(struct instance *in, struct run_report run)
{
	const enum run_state before = in->run.state;
	const struct offered *o = &in->wanted;

	if (!instances_deliver(in, (struct instance_event){ON_UNIT_TOLD, .run = run}))
		return false;
	if (in->run.state == RUN_GONE)
		log_notice("service %s: its unit %s was stopped before it could withdraw it",
			o->name, o->unit);
	else if (in->run.state == RUN_CRASHED && before != RUN_CRASHED)
		log_warning("service %s: its unit %s has crashed", o->name, o->unit);
	return true;
}

static void end_round(struct units *u)
{
	u->bus = sd_bus_close_unref(u->bus);
	/* A host without systemd never tells. */
	EACH_INSTANCE (in, u->all)
		if (!u->has_answer && u->pause == PAUSE_MAX && may_be_starting(in))
			(void)deliver(in, (struct run_report){RUN_STARTED});
	units_follow(u);
}

static int on_answer(sd_bus_message *answer, void *userdata, sd_bus_error *error)
{
	struct units *u = userdata;
	CLEANUP(unit_report_done) struct unit_report r = unit_report_read(answer);
	bool has_changed = false;

	EACH_INSTANCE (in, u->all)
		if (count_doubts(in) && strcmp(in->wanted.unit, r.id) == 0) {
			u->has_answer = true;
			has_changed |= deliver(in, read_answer(in, &r));
		}
	if (--u->n_awaited == 0)
		end_round(u);
	if (has_changed)
		u->changed(u->userdata);
	return 0;
}

static int on_ask(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct units *u = userdata;

	u->pause = MIN(2 * u->pause, PAUSE_MAX);
	EACH_INSTANCE (in, u->all)
		if (has_crashed(in))
			u->pause = MIN(u->pause, PAUSE_AFTER_CRASH);
	timer_at(u->ask, now_ns() + u->pause);
	if (u->n_awaited)
		return 0;
	u->has_answer = false;
	u->bus = unit_connect();
	if (u->bus && sd_bus_attach_event(u->bus, u->loop, SD_EVENT_PRIORITY_NORMAL) < 0)
		u->bus = sd_bus_close_unref(u->bus);
	EACH_INSTANCE (in, u->all)
		if (count_doubts(in)) {
			CLEANUP(sd_bus_message_unrefp)
			sd_bus_message *m = unit_question(u->bus, in->wanted.unit);

			(void)instances_deliver(in, (struct instance_event){ON_UNIT_ASKED});
			u->n_awaited += m && sd_bus_call_async(u->bus, nullptr, m, on_answer, u,
						     TIME_LIMIT_US) >= 0;
		}
	if (!u->n_awaited)
		end_round(u);
	return 0;
}

void units_follow(struct units *u)
{
	uint64_t suspects = 0;

	EACH_INSTANCE (in, u->all)
		suspects += (uint64_t)count_doubts(in) * in->wanted.stamp;
	if (suspects != u->suspects) {
		u->suspects = suspects;
		u->pause = PAUSE_FIRST;
		timer_at(u->ask, suspects ? now_ns() + u->pause : UINT64_MAX);
	}
}

/* ---- the state file ---- */

#define STATE_LINE "unit %016" PRIx64 " "

void units_to_state(const struct instances *all, FILE *f)
{
	EACH_INSTANCE (in, all)
		if (in->wanted.unit && in->run.state >= RUN_CRASHED)
			fprintf(f, STATE_LINE "%s\n", in->wanted.stamp,
				in->run.state == RUN_GONE ? "replaced" : "crashed");
}

void units_from_state(const struct instances *all, const char *text)
{
	EACH_INSTANCE (in, all) {
		AUTO_FREE char *head = xasprintf("\n" STATE_LINE, in->wanted.stamp);
		const char *line = in->wanted.unit ? strstr(text, head) : NULL;

		if (line)
			(void)instances_deliver(
				in, (struct instance_event){ON_RUN_KNOWN,
					    .run = {str_starts_with(line + strlen(head), "replaced")
							    ? RUN_GONE
							    : RUN_CRASHED}});
	}
}

/* ---- creating and freeing ---- */

struct units *units_new(sd_event *loop, const struct instances *all,
	void (*changed)(void *userdata), void *userdata)
{
	struct units *u = xcalloc(1, sizeof(*u));

	*u = (struct units){.loop = loop,
		.all = all,
		.changed = changed,
		.userdata = userdata,
		.ask = loop_timer(loop, on_ask, u)};
	return u;
}

struct units *units_free(struct units *u)
{
	if (!u)
		return NULL;
	sd_bus_close_unref(u->bus);
	sd_event_source_disable_unref(u->ask);
	free(u);
	return NULL;
}
