/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/primary/own_server.h"

#include "agent/sources/services/database.h"

/*
 * This bit marks an id of a database process that the server has reported itself. Otherwise the kernel's id of its
 * listening socket is used; those count from 1 and never reach this bit.
 */
constexpr uint64_t TOLD_BY_SERVER = UINT64_C(1) << 63;

struct own_server own_server_new(
	const struct instance *in, const struct service_key *id, bool was_served)
{
	const struct primary_words *w = &in->verdict;

	return (struct own_server){*id, .watch = {.standby_socket = in->standby_socket,
						.saw_holder = was_served,
						.behind = w->behind,
						.data = w->data,
						.copied = w->copied,
						.told = w->copied}};
}

/*
 * Returns an id that changes when the checked server restarts; `known` is an earlier one. Unlike a life, it must outlast
 * a restart of vipd. The best id is one that the server reports itself, and the next best is that of its listening
 * socket. A socket in a container or on another machine cannot be seen; then the result is 1 while the port is open, and
 * 0 while it is closed.
 */
static uint64_t id_of_run(const struct checked *c, uint64_t known, bool closed)
{
	const bool listens = c->attempt.answer != ANSWER_BROKEN || !closed;

	if (c->attempt.run && listens)
		return c->attempt.run | TOLD_BY_SERVER;
	if (c->knows_standby && (known & TOLD_BY_SERVER))
		return known;
	return c->attempt.socket ?: listens;
}

void own_server_watch(struct own_server *own, const struct instance *in,
	const struct primary_record *r, const struct primary_view *v,
	const struct primary_server *s, nsec_t now)
{
	const struct checked *c = &in->check;
	const char *file;
	struct primary_attempt attempt;

	if (!c->attempt.at || c->attempt.at == own->taken)
		return;
	attempt = (struct primary_attempt){.answer = c->attempt.answer,
		.socket = id_of_run(c, own->watch.standby_socket, s->closed),
		.built_in = c->knows_standby,
		.passed_before = c->last == OFFERED_PASSES || c->last == OFFERED_FAILS,
		.elected = c->knows_standby && database_of(in->wanted.check, &file)->is_arbiter,
		.late = c->attempt.late,
		.run = c->attempt.run,
		.parent = c->attempt.parent,
		.position = c->attempt.position,
		.at = now};
	own->taken = c->attempt.at;
	own->is_full = c->attempt.full_for >= PRIMARY_FULL_AFTER;
	if (own->watch.standby_socket == OFFERED_SOME_SOCKET)
		own->watch.standby_socket = attempt.socket;
	primary_watch_take(&own->watch, r, v, s, &attempt);
}

struct instance_event own_server_verdict(const struct own_server *own, const struct instance *in,
	const struct primary_record *r, const struct primary_view *v,
	const struct primary_outcome *outcome, const struct primary_server *s, uint64_t wall)
{
	const struct primary_watch *w = &own->watch;
	const enum primary_standing standing = primary_standing(r, v, &s->id);
	/*
	 * A standby that may replicate from the wrong server ("astray") keeps that mark while its check shows no
	 * replication or no clear result, unless it is already known to have missed writes.
	 */
	const bool in_doubt =
		in->verdict.astray && !w->behind &&
		(w->last.answer == ANSWER_DETACHED || w->last.answer == ANSWER_UNSURE);
	const struct primary_words words = {.behind = w->behind,
		.detached = w->last.answer == ANSWER_DETACHED,
		.unclear = primary_is_unclear(w),
		.full = own->is_full,
		.copied = w->told,
		.data = w->data,
		.astray = primary_is_served(outcome->state) && outcome->holder &&
			  !outcome->holder->down &&
			  (in_doubt || primary_may_follow_another(w, r, v, s, wall)),
		.cut_off = own->is_cut_off,
		.holds = standing == STANDING_HOLDS,
		.replaced = standing >= STANDING_LOST};

	return (struct instance_event){ON_VERDICT, .verdict = {words, w->standby_socket}};
}
