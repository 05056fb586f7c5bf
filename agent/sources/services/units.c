/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/units.h"

#include <inttypes.h>
#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/process.h"
#include "agent/sources/services/unit_offer.h"

/* systemd is first asked this long after an offer or a closed port. The pause then doubles: a unit may start slowly. */
#define PAUSE_FIRST (250 * NSEC_PER_MSEC)
#define PAUSE_MAX (8 * NSEC_PER_SEC)
/* A late answer counts as none, and systemd is asked again. */
#define TIME_LIMIT (20 * NSEC_PER_SEC)

struct crash {
	uint64_t stamp;
	bool is_replaced; /* The offer is gone. That is also set if its unit was stopped. */
};

struct units {
	sd_event *loop;
	const struct offered_list *own;
	void (*changed)(void *userdata);
	void *userdata;
	size_t n;
	struct crash *crashes;
	/* The stamps of the offers whose units are known to have finished starting. */
	size_t n_started;
	uint64_t *started;
	/* The sum of the stamps of the suspects: now, and when systemd was last asked. */
	uint64_t suspects, asked;
	nsec_t pause;
	sd_event_source *ask;
	struct process *process;
};

static struct crash *find_crash(const struct units *u, uint64_t stamp)
{
	for (size_t i = 0; i < u->n; i++)
		if (u->crashes[i].stamp == stamp)
			return &u->crashes[i];
	return NULL;
}

/* ---- asking systemd ---- */

static bool may_have_crashed(const struct offered *o)
{
	return o->unit && o->port_state == OFFERED_PORT_CLOSED && o->state != OFFERED_CRASHED &&
	       !o->options.primary;
}

static bool may_be_starting(const struct units *u, const struct offered *o)
{
	for (size_t i = 0; i < u->n_started; i++)
		if (u->started[i] == o->stamp)
			return false;
	return o->unit && o->state != OFFERED_CRASHED;
}

static bool is_suspect(const struct units *u, const struct offered *o)
{
	return may_have_crashed(o) || may_be_starting(u, o);
}

static void take_answer(struct units *u, const struct offered *o, const char *shown)
{
	enum unit_course course =
		may_be_starting(u, o) ? unit_offer_course(shown, o->unit, o->vip) : UNIT_UNKNOWN;

	if (course == UNIT_STOPPED) {
		log_notice("service %s: its unit %s was stopped before it could withdraw it",
			o->name, o->unit);
		*ARRAY_ADD(u->crashes, u->n) = (struct crash){o->stamp, .is_replaced = true};
		return;
	}
	/* Without D-Bus, systemd never tells. */
	if (course == UNIT_SETTLED ||
		(course == UNIT_UNKNOWN && u->pause == PAUSE_MAX && may_be_starting(u, o)))
		*ARRAY_ADD(u->started, u->n_started) = o->stamp;
	if (course != UNIT_STOPS && may_have_crashed(o) && unit_offer_has_failed(shown, o->unit)) {
		log_warning("service %s: its unit %s has crashed", o->name, o->unit);
		*ARRAY_ADD(u->crashes, u->n) = (struct crash){o->stamp};
	}
}

static void on_shown(void *userdata, const struct process_result *result)
{
	struct units *u = userdata;
	size_t before = u->n;

	/* The answer may be about an earlier run of a unit that has offered again meanwhile. */
	for (size_t i = 0; u->asked == u->suspects && i < u->own->n; i++)
		if (is_suspect(u, &u->own->list[i]))
			take_answer(u, &u->own->list[i], str_or(result->output, ""));
	u->process = process_free(u->process);
	units_follow(u);
	if (u->n > before)
		u->changed(u->userdata);
}

static int on_ask(sd_event_source *source, uint64_t usec, void *userdata)
{
	static const char *const command[] = {UNIT_OFFER_SHOW};
	struct units *u = userdata;
	AUTO_FREE const char **argv = xcalloc(ARRAY_SIZE(command) + u->own->n + 1, sizeof(*argv));
	const struct process_options options = {
		.argv = argv, .time_limit = TIME_LIMIT, .unprivileged = true};
	size_t n = ARRAY_SIZE(command);

	u->pause = MIN(2 * u->pause, PAUSE_MAX);
	timer_at(u->ask, now_ns() + u->pause);
	if (u->process)
		return 0;
	memcpy(argv, command, sizeof(command));
	for (size_t i = 0; i < u->own->n; i++)
		if (is_suspect(u, &u->own->list[i]))
			argv[n++] = u->own->list[i].unit;
	u->asked = u->suspects;
	(void)process_new(u->loop, &options, on_shown, u, &u->process);
	return 0;
}

/* ---- the node's services ---- */

static bool has_successor(const struct offered_list *own, const struct offered *crashed)
{
	for (size_t i = 0; i < own->n; i++) {
		const struct offered *o = &own->list[i];

		if (offered_is_well(o) && o->port_state == OFFERED_PORT_OPEN &&
			offered_have_same_vip(o, crashed))
			return true;
	}
	return false;
}

void units_follow(struct units *u)
{
	uint64_t suspects = 0;

	for (size_t i = 0; i < u->own->n; i++) {
		const struct offered *o = &u->own->list[i];
		struct crash *c = o->state == OFFERED_CRASHED ? find_crash(u, o->stamp) : NULL;

		suspects += may_have_crashed(o) ? o->stamp : 0;
		suspects += may_be_starting(u, o) ? o->stamp : 0;
		if (c && !c->is_replaced && has_successor(u->own, o)) {
			c->is_replaced = true;
			u->changed(u->userdata);
		}
	}
	if (suspects == u->suspects)
		return;
	u->suspects = suspects;
	u->pause = PAUSE_FIRST;
	timer_at(u->ask, suspects ? now_ns() + u->pause : UINT64_MAX);
}

/* Keeps the service's place in the list. */
static void mark_crashed(struct offered_list *l, size_t i)
{
	AUTO_FREE char *why = xasprintf("unit %.150s has failed", l->list[i].unit);
	struct offered rest = offered_after_crash(&l->list[i], why);

	rest.outlasts_others = l->list[i].state != OFFERED_CRASHED && !l->list[i].options.primary;
	if (rest.outlasts_others) { /* All backends of a VIP must agree on some options. */
		rest.options = l->list[i].options;
		/* Its site stays, and is down. */
		memcpy(rest.host, l->list[i].host, sizeof(rest.host));
	}
	if (offered_add_copy(l, &rest)) {
		const struct offered added = l->list[l->n - 1];

		l->list[l->n - 1] = l->list[i];
		l->list[i] = added;
		i = l->n - 1;
	}
	offered_remove(l, i);
}

/* Keeps only the stamps of offers that still exist. */
static void prune_started(struct units *u, const struct offered_list *files)
{
	uint64_t *started = NULL;
	size_t n = 0;

	for (size_t i = 0; i < files->n; i++)
		if (files->list[i].unit && !may_be_starting(u, &files->list[i]))
			*ARRAY_ADD(started, n) = files->list[i].stamp;
	free(u->started);
	u->started = started;
	u->n_started = n;
}

void units_apply(struct units *u, struct offered_list *files)
{
	struct crash *crashes = NULL;
	size_t n = 0;

	prune_started(u, files);
	for (size_t i = files->n; i-- > 0;) {
		const struct offered *o = &files->list[i];
		const struct crash *known = o->unit ? find_crash(u, o->stamp) : NULL;

		if (!known && o->state != OFFERED_CRASHED)
			continue;
		*ARRAY_ADD(crashes, n) = known ? *known : (struct crash){o->stamp};
		if (known && known->is_replaced)
			offered_remove(files, i);
		else if (o->unit)
			mark_crashed(files, i);
	}
	free(u->crashes);
	u->crashes = crashes;
	u->n = n;
}

/* ---- the state file ---- */

char *units_to_state(const struct units *u)
{
	char *text = xstrdup("");

	for (size_t i = 0; i < u->n; i++) {
		AUTO_FREE char *before = text;

		text = xasprintf("%sunit %016" PRIx64 " %s\n", before, u->crashes[i].stamp,
			u->crashes[i].is_replaced ? "replaced" : "crashed");
	}
	return text;
}

void units_from_state(struct units *u, const char *text)
{
	while ((text = strstr(text, "\nunit "))) {
		char *word;
		uint64_t stamp = strtoull(text + strlen("\nunit "), &word, 16);

		*ARRAY_ADD(u->crashes, u->n) =
			(struct crash){stamp, str_starts_with(word, " replaced")};
		text = word;
	}
}

/* ---- creating and freeing ---- */

struct units *units_new(sd_event *loop, const struct offered_list *own,
	void (*changed)(void *userdata), void *userdata)
{
	struct units *u = xcalloc(1, sizeof(*u));

	*u = (struct units){.loop = loop,
		.own = own,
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
	free(u->crashes);
	free(u->started);
	free(u);
	return NULL;
}
