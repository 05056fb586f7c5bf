/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/check_rules.h"

#include "agent/sources/services/database.h"
#include "agent/sources/services/session.h"

/* So many failures in a row end a success. */
constexpr unsigned int FAILURES = 3;
/* While a service stays unhealthy, another problem is told only after this time: texts may contain the time of day. */
constexpr nsec_t PROBLEM_KEPT = 10 * NSEC_PER_SEC;
/* A database that was seen without a free connection slot counts as full for this long. A saturated server has a free
 * slot now and then, so one changes nothing. */
constexpr nsec_t FULL_HOLDS = 2 * SESSION_MAKE_WAY;
/* The kernel counts sockets from 1. */
constexpr uint64_t FORMER_SOCKET = UINT64_MAX;

static void set_text(char **to, const char *text)
{
	char *copy = text ? xstrdup(text) : nullptr;

	free(*to);
	*to = copy;
}

void checked_done(struct checked *c)
{
	free(c->problem);
	free(c->failure);
	free(c->gist);
	free(c->doubt);
	*c = (struct checked){};
}

/* ---- what an earlier answer still says ---- */

static bool counts(const struct instance *in, life_stamp stamp)
{
	return life_counts(&in->life, RESULT_ANSWER, stamp);
}

uint64_t check_rules_socket_of_pass(const struct instance *in)
{
	if (!in->check.vouched)
		return 0;
	return counts(in, in->check.vouched) ? in->life.signs[SIGN_SOCKET] : FORMER_SOCKET;
}

/* Returns whether the last answer in time was a pass, and a socket shows that the same server runs. */
static bool is_vouched_for(const struct instance *in)
{
	return counts(in, in->check.vouched) && in->life.signs[SIGN_SOCKET];
}

static bool asks_role(const struct instance *in)
{
	return in->wanted.options.primary || in->check.knows_standby;
}

/* Returns whether the check's success is about one database. A restart then ends it, because the next server may have
 * another one. */
static bool is_about_database(const struct instance *in)
{
	const struct checked *c = &in->check;

	return in->wanted.options.primary == PRIMARY_YES && (c->system_id || c->start.run) &&
	       c->state == CHECK_HEALTHY;
}

/* A slow check counts only while the name leads to this server. So a slow server can get the name, but loses it to a
 * newly promoted one. */
bool check_rules_is_shaky(const struct instance *in)
{
	return in->check.shaky || (in->check.slow && in->verdict.holds);
}

/* ---- results ---- */

/* `problem` is NULL for a success. */
static unsigned int set_result(struct checked *c, const char *problem, struct event_time at)
{
	const bool has_passed = c->last == OFFERED_PASSES || c->last == OFFERED_FAILS;
	const enum check_state state = problem ? CHECK_UNHEALTHY : CHECK_HEALTHY;
	const enum offered_state last = !problem     ? OFFERED_PASSES
					: has_passed ? OFFERED_FAILS
						     : OFFERED_NEVER_PASSED;
	const bool is_logged = problem || c->problem;

	if (last == c->last && state == c->state &&
		((c->told && at.now < c->told + PROBLEM_KEPT) || str_equal(c->problem, problem)))
		return 0;
	if (last != c->last)
		c->since = at.wall;
	set_text(&c->problem, problem);
	c->state = state;
	c->last = last;
	c->told = at.now;
	return EFFECT_TELL | (is_logged ? EFFECT_LOG_RESULT : 0);
}

/* Returns whether the service has had the whole time limit to answer. */
static bool was_waited_for(const struct checked *c, nsec_t now)
{
	const nsec_t took = now - c->began;

	return c->watched && took >= ATTEMPT_LIMIT && took < ATTEMPT_LIMIT + CHECK_STANDSTILL;
}

/* Counts one attempt. `problem` is NULL for a success. */
static unsigned int count_attempt(
	struct instance *in, const char *problem, bool standby, struct event_time at)
{
	struct checked *c = &in->check;
	const enum primary primary = in->wanted.options.primary;
	const bool was_shaky = c->shaky, was_slow = c->slow,
		   is_first = !c->tried || standby != c->standby;
	const bool is_spared = c->hung && primary == PRIMARY_YES && is_vouched_for(in);
	const bool has_restarted = is_about_database(in) && !counts(in, c->passed);
	const uint64_t socket = check_rules_socket_of_pass(in);
	unsigned int effects = 0;

	c->tried = true;
	if (standby != c->standby)
		c->told = 0; /* The old text would contradict the new answer. */
	c->standby = standby;
	if (!problem) {
		c->passed = c->vouched = c->asked;
		c->n_failed = 0;
	} else if (!is_spared) {
		c->n_failed = standby || has_restarted || c->is_deposed || was_waited_for(c, at.now)
				      ? FAILURES
				      : c->n_failed + 1;
	}
	if (problem && !c->hung && asks_role(in))
		c->vouched = 0;
	c->slow = is_spared || (primary && !problem && c->attempt.late);
	c->shaky = is_spared || (problem && c->n_failed < FAILURES && c->state == CHECK_HEALTHY);
	if (!c->shaky)
		effects = set_result(c, problem, at);
	if (check_rules_socket_of_pass(in) != socket ||
		(primary && (is_first || c->shaky != was_shaky || c->slow != was_slow)))
		effects |= EFFECT_TELL;
	set_text(&c->failure, problem);
	return effects;
}

/* The answer is overdue, or vipd could not ask. The last result holds, if it is about the server that runs now. */
static unsigned int take_silence(
	struct instance *in, const char *why, bool has_ended, struct event_time at)
{
	struct checked *c = &in->check;
	const bool is_primary = in->wanted.options.primary && c->state == CHECK_HEALTHY;
	unsigned int effects = !c->tried || (is_primary && !c->shaky) ? EFFECT_TELL : 0;

	if (c->state == CHECK_UNKNOWN || c->last == OFFERED_UNTRIED ||
		(is_primary && !counts(in, c->passed))) {
		c->hung = true;
		effects = count_attempt(in, why, false, at);
		c->told = 0; /* What the attempt ends with is told at once. */
		return effects;
	}
	c->tried = true;
	set_text(&c->failure, why);
	if (is_primary && !c->n_failed)
		c->shaky = c->slow = true;
	/* People must see that the result is old: a standby may have been promoted since. */
	if (has_ended && c->state == CHECK_UNHEALTHY)
		effects |= set_result(c, why, at);
	return effects;
}

unsigned int check_rules_overdue(struct instance *in, bool on_time, struct event_time at)
{
	in->check.watched = on_time;
	return take_silence(in, "no answer within 2 s", false, at);
}

unsigned int check_rules_stuck(struct instance *in, struct event_time at)
{
	in->check.hung = true;
	return count_attempt(in, "the command hangs, and cannot be killed", false, at);
}

/* `doubt` says why an attempt could not tell, if it counts as a success all the same. */
static unsigned int note_doubt(struct checked *c, const char *doubt, nsec_t now)
{
	const bool had_doubt = c->doubt;

	c->doubt_untold |= doubt && !str_equal(c->doubt, doubt);
	set_text(&c->doubt, doubt);
	if (had_doubt == !!doubt && !(c->doubt_untold && now >= c->told + PROBLEM_KEPT))
		return 0;
	c->doubt_untold = false;
	c->told = now;
	return EFFECT_TELL | (doubt && !had_doubt ? EFFECT_LOG_DOUBT : 0);
}

/* Measures for how long the server has kept running out of connection slots. */
void check_rules_slots(struct checked *c, enum slot_use slots, nsec_t now)
{
	if (slots == SLOTS_FULL || slots == SLOTS_OVERFULL) {
		c->full_since = c->full_since ?: now;
		c->last_full = now;
	} else if (now >= c->last_full + FULL_HOLDS) {
		c->full_since = c->last_full = 0;
	}
	c->attempt.full_for = c->last_full - c->full_since;
}

/* An attempt that runs out of time or cannot tell keeps the database's last identifier, and so does a failure while the
 * last success still counts. */
static unsigned int note_system_id(struct instance *in, uint64_t told)
{
	struct checked *c = &in->check;
	const bool keeps = c->attempt.answer == ANSWER_UNSURE ||
			   (c->attempt.answer == ANSWER_BROKEN && is_about_database(in));

	if (told == c->system_id || (!told && keeps))
		return 0;
	c->system_id = told;
	return EFFECT_TELL;
}

/* Notes the position with which a run of the server first passes. Later positions prove nothing: a server that has lost
 * data can write more of its own. */
static unsigned int note_start(struct instance *in)
{
	struct checked *c = &in->check;
	const struct position *p = &c->attempt.position;
	struct primary_start start = {};

	if (in->wanted.options.primary == PRIMARY_YES && c->attempt.run &&
		(position_reached(p) || p->applied))
		start = (struct primary_start){c->attempt.run, position_reached(p), p->applied};
	if (start.run ? c->start.run && life_counts(&in->life, RESULT_START, c->started)
		      : !c->start.run)
		return 0;
	c->start = start;
	c->started = in->life.now;
	return EFFECT_TELL;
}

static unsigned int note_history(struct checked *c, const struct attempt_result *a)
{
	const uint64_t history = a->answer == ANSWER_PASSES && a->history ? a->history : c->history;
	const bool is_deposed = a->is_deposed || (c->is_deposed && a->answer != ANSWER_PASSES);

	if (history == c->history && is_deposed == c->is_deposed)
		return 0;
	c->history = history;
	c->is_deposed = is_deposed;
	return EFFECT_TELL;
}

unsigned int check_rules_answer(
	struct instance *in, const struct attempt_result *a, struct event_time at)
{
	struct checked *c = &in->check;
	const bool is_primary = in->wanted.options.primary, standby = answer_is_standby(a->answer);
	const bool failed = a->problem && !standby;
	const char *problem = standby && !is_primary ? nullptr : a->problem;
	const nsec_t took = at.now - c->began;
	unsigned int effects;
	bool holds;

	if (!c->asked) /* The port has opened or closed since the attempt began. */
		return EFFECT_ASK;
	if (a->run)
		life_note(&in->life, SIGN_RUN, a->run);
	c->attempt = (struct check_attempt){at.now, a->answer, in->life.signs[SIGN_SOCKET],
		failed && !a->run ? c->attempt.run : a->run, a->parent,
		.late = took >= ATTEMPT_PROMPT, .position = a->position};
	c->hung = a->answer == ANSWER_BROKEN && took >= ATTEMPT_LIMIT;
	/* With another socket, nobody knows which server has answered. */
	if (c->hung || a->answer == ANSWER_UNASKED || !counts(in, c->asked))
		c->attempt.answer = ANSWER_UNSURE;
	/* A check that gets in does not prove that clients do: it may have got a reserved slot, or the one that vipd has
	 * just left. */
	check_rules_slots(c, a->is_full ? SLOTS_FULL : SLOTS_UNKNOWN, at.now);
	c->starts = false;
	c->not_durable = a->not_durable;
	set_text(&c->gist, a->answer == ANSWER_UNASKED ? nullptr : a->gist);
	effects = note_system_id(in, a->system_id) | note_history(c, a);
	if (a->answer == ANSWER_PASSES)
		effects |= note_start(in);
	if (a->is_sick && !c->is_sick)
		effects |= EFFECT_TELL;
	c->is_sick = failed && (c->is_sick || a->is_sick);
	if (a->answer == ANSWER_UNASKED)
		return effects |
		       take_silence(in,
			       "vipd cannot run the check; vipctl status on its host says why",
			       true, at);
	holds = a->answer == ANSWER_UNSURE && asks_role(in) && is_vouched_for(in);
	effects |= note_doubt(c, holds ? problem : nullptr, at.now);
	return effects | count_attempt(in, holds ? nullptr : problem, standby && is_primary, at);
}

unsigned int check_rules_confirmed(struct instance *in, const char *reply, struct event_time at)
{
	struct checked *c = &in->check;

	c->attempt.at = at.now;
	if (in->wanted.options.primary == PRIMARY_YES)
		c->attempt.position = position_read(reply, c->standby);
	return count_attempt(in, c->failure, c->standby, at);
}

/* ---- the port ---- */

/* The rules for primaries look at the port themselves, so the result stays, unless it is about a database. */
static unsigned int take_port_of_primary(struct instance *in, struct event_time at)
{
	struct checked *c = &in->check;

	c->starts = !c->closed;
	if (!c->closed)
		return EFFECT_ASK;
	if (!is_about_database(in))
		return 0;
	c->asked = 0;
	c->shaky = false;
	return set_result(c, "its port has closed", at);
}

unsigned int check_rules_port(struct instance *in, bool closed, struct event_time at)
{
	struct checked *c = &in->check;
	const unsigned int effects = EFFECT_LOG_OUT | (closed ? 0 : EFFECT_ASK);

	if (!c->is_current || closed == c->closed ||
		(in->wanted.options.primary && !c->knows_standby))
		return 0;
	c->closed = closed;
	if (in->wanted.options.primary)
		return take_port_of_primary(in, at);
	c->is_sick = false;
	if (c->last !=
		OFFERED_UNTRIED) /* This node tells no service until each check has a first result. */
		c->asked = 0;
	if (c->last != OFFERED_PASSES)
		return effects;
	c->shaky = false;
	return effects |
	       set_result(c, closed ? "its port has closed" : "no result since its port has opened",
		       at);
}

/* ---- a new or edited check ---- */

/* Keeps only what the state file has, so that an edit and a restart of vipd have the same effect. */
void check_rules_set(struct instance *in, bool at_start, struct event_time at)
{
	struct checked *c = &in->check;
	const char *file;
	struct checked fresh = {.is_current = true,
		.of_primary = in->wanted.options.primary,
		.knows_standby = database_of(in->wanted.check, &file),
		.last = c->last,
		.since = at.wall,
		.passed = c->passed,
		.vouched = c->vouched};

	if (fresh.of_primary && c->of_primary) {
		fresh.standby = c->standby;
		fresh.system_id = c->system_id;
		fresh.history = c->history;
		fresh.start = c->start;
		fresh.started = c->started;
		fresh.shaky = c->last == OFFERED_PASSES && check_rules_is_shaky(in);
		fresh.slow = fresh.shaky && check_rules_socket_of_pass(
						    in); /* A failure would have cleared that. */
	}
	if (c->last == OFFERED_PASSES) {
		fresh.state = CHECK_HEALTHY;
	} else if (!at_start || c->last != OFFERED_UNTRIED) {
		fresh.state = CHECK_UNHEALTHY;
		fresh.problem = xstrdup(
			c->last == OFFERED_UNTRIED ? "no result yet" : "it failed last time");
	}
	checked_done(c);
	*c = fresh;
}

/* Looks whether the server has restarted since a pass that the present check has not repeated. Behind a DNAT rule no
 * socket tells. Old state files have none either. */
void check_rules_kept(struct instance *in, bool at_start)
{
	struct checked *c = &in->check;
	const uint64_t socket = check_rules_socket_of_pass(in);
	const bool is_unseen = !socket && at_start && !in->life.signs[SIGN_SOCKET];

	if (c->tried || c->state != CHECK_HEALTHY)
		return;
	if (!in->wanted.options.primary && !in->wanted.address.family &&
		(socket == FORMER_SOCKET || is_unseen))
		c->state = CHECK_UNKNOWN;
	if (is_about_database(in) && socket == FORMER_SOCKET) {
		c->state = CHECK_UNHEALTHY;
		c->last = OFFERED_FAILS;
		c->shaky = false;
		set_text(&c->problem, "no result since its restart");
	}
}
