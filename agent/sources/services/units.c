/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/units.h"

#include <inttypes.h>
#include <sys/param.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/process.h"
#include "agent/sources/services/unit_offer.h"

/* systemd is first asked this long after an offer or a closed port. The pause then doubles: a unit may start slowly. */
#define PAUSE_FIRST (250 * NSEC_PER_MSEC)
#define PAUSE_MAX (8 * NSEC_PER_SEC)
/* A late answer counts as none, and systemd is asked again. */
#define TIME_LIMIT (20 * NSEC_PER_SEC)

struct units {
	sd_event *loop;
	const struct instances *all;
	void (*changed)(void *userdata);
	void *userdata;
	uint64_t suspects; /* The sum of their stamps. When it changes, systemd is asked soon. */
	nsec_t pause;
	sd_event_source *ask;
	struct process *process;
};

/* ---- asking systemd ---- */

static bool may_have_crashed(const struct instance *in)
{
	return in->wanted.unit && in->port == SEEN_CLOSED && !instance_is_crashed(in) &&
	       !in->wanted.options.primary;
}

static bool may_be_starting(const struct instance *in)
{
	return in->wanted.unit && in->unit.state == UNIT_MAY_START;
}

static bool is_suspect(const struct instance *in)
{
	return may_have_crashed(in) || may_be_starting(in);
}

static enum unit_state read_answer(
	const struct units *u, const struct instance *in, const char *shown)
{
	const struct offered *o = &in->wanted;
	enum unit_course course =
		may_be_starting(in) ? unit_offer_course(shown, o->unit, o->vip) : UNIT_UNKNOWN;

	if (course == UNIT_STOPPED)
		return UNIT_GONE;
	if (course != UNIT_STOPS && may_have_crashed(in) && unit_offer_has_failed(shown, o->unit))
		return UNIT_CRASHED;
	/* Without D-Bus, systemd never tells. */
	if (course == UNIT_SETTLED || (course == UNIT_UNKNOWN && u->pause == PAUSE_MAX))
		return UNIT_STARTED;
	return UNIT_MAY_START;
}

static void on_shown(void *userdata, const struct process_result *result)
{
	struct units *u = userdata;
	bool has_changed = false;

	EACH_INSTANCE (in, u->all) {
		const struct offered *o = &in->wanted;

		if (!is_suspect(in) ||
			!instances_deliver(in,
				(struct instance_event){ON_UNIT_TOLD,
					.unit = read_answer(u, in, str_or(result->output, ""))}))
			continue;
		has_changed = true;
		if (in->unit.state == UNIT_GONE)
			log_notice(
				"service %s: its unit %s was stopped before it could withdraw it",
				o->name, o->unit);
		else
			log_warning("service %s: its unit %s has crashed", o->name, o->unit);
	}
	u->process = process_free(u->process);
	if (has_changed)
		u->changed(u->userdata);
	else
		(void)units_follow(u);
}

static int on_ask(sd_event_source *source, uint64_t usec, void *userdata)
{
	static const char *const command[] = {UNIT_OFFER_SHOW};
	struct units *u = userdata;
	AUTO_FREE const char **argv = xcalloc(ARRAY_SIZE(command) + u->all->n + 1, sizeof(*argv));
	const struct process_options options = {
		.argv = argv, .time_limit = TIME_LIMIT, .unprivileged = true};
	size_t n = ARRAY_SIZE(command);

	u->pause = MIN(2 * u->pause, PAUSE_MAX);
	timer_at(u->ask, now_ns() + u->pause);
	if (u->process)
		return 0;
	memcpy(argv, command, sizeof(command));
	EACH_INSTANCE (in, u->all)
		if (is_suspect(in)) {
			argv[n++] = in->wanted.unit;
			(void)instances_deliver(in, (struct instance_event){ON_UNIT_ASKED});
		}
	(void)process_new(u->loop, &options, on_shown, u, &u->process);
	return 0;
}

/* ---- the node's services ---- */

/* A read replica that lags counts, too, although offered_set_backups() then gives it no connections. */
static bool has_successor(const struct instances *all, const struct offered *crashed)
{
	EACH_INSTANCE (in, all)
		if (in->port == SEEN_OPEN && offered_have_same_vip(&in->wanted, crashed)) {
			char why[SERVICE_PROBLEM_MAX + 1];
			const struct offered told = instance_tell(in, why);

			if (offered_is_well(&told))
				return true;
		}
	return false;
}

bool units_follow(struct units *u)
{
	uint64_t suspects = 0;
	bool has_changed = false;

	EACH_INSTANCE (in, u->all) {
		suspects += (may_have_crashed(in) + may_be_starting(in)) * in->wanted.stamp;
		if (in->unit.state == UNIT_CRASHED && has_successor(u->all, &in->wanted))
			has_changed |= instances_deliver(
				in, (struct instance_event){ON_UNIT_KNOWN, .unit = UNIT_GONE});
	}
	if (suspects != u->suspects) {
		u->suspects = suspects;
		u->pause = PAUSE_FIRST;
		timer_at(u->ask, suspects ? now_ns() + u->pause : UINT64_MAX);
	}
	return has_changed;
}

/* ---- the state file ---- */

#define STATE_LINE "unit %016" PRIx64 " "

void units_to_state(const struct instances *all, FILE *f)
{
	EACH_INSTANCE (in, all)
		if (in->unit.state >= UNIT_CRASHED)
			fprintf(f, STATE_LINE "%s\n", in->wanted.stamp,
				in->unit.state == UNIT_GONE ? "replaced" : "crashed");
}

void units_from_state(const struct instances *all, const char *text)
{
	EACH_INSTANCE (in, all) {
		AUTO_FREE char *head = xasprintf("\n" STATE_LINE, in->wanted.stamp);
		const char *line = in->wanted.unit ? strstr(text, head) : NULL;

		if (line)
			(void)instances_deliver(
				in, (struct instance_event){ON_UNIT_KNOWN,
					    .unit = str_starts_with(line + strlen(head), "replaced")
							    ? UNIT_GONE
							    : UNIT_CRASHED});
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
	process_free(u->process);
	sd_event_source_disable_unref(u->ask);
	free(u);
	return NULL;
}
