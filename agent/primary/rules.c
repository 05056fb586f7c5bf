/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/primary/rules.h"

#include <limits.h>
#include <sys/param.h>

/* A jump in the delay that a standby reports counts after this time. A real delay needs as long for its second minute. */
#define DELAY_LASTS (PRIMARY_PROGRESS_EVERY * NSEC_PER_SEC)

/* NOLINTBEGIN(bugprone-macro-parentheses): `s` is the name that it declares */
#define EACH_SERVER(s, v) \
	for (const struct primary_server *s = (v)->servers; s && s < (v)->servers + (v)->n; s++)
/* NOLINTEND(bugprone-macro-parentheses) */

/*
 * Returns whether a node that has just started may trust its records of who is primary: it has waited long enough, or
 * has got another node's records (`compared`) and reaches a majority. In a majority, some node has probably seen the
 * last failover, and has passed it on.
 */
bool primary_has_heard(bool compared, size_t n_up, size_t n_members, bool waited)
{
	return waited || (compared && 2 * (n_up + 1) > n_members + 1);
}

/*
 * Returns the next entry after `e` whose server is recorded as the current primary, or NULL. If `e` is NULL, returns
 * the first.
 */
static const struct primary_entry *next_holder(
	const struct primary_record *r, const struct primary_entry *e)
{
	for (size_t i = e ? (size_t)(e - r->entries) + 1 : 0; i < r->n; i++)
		if (primary_record_standing(r, &r->entries[i].server) == STANDING_HOLDS)
			return &r->entries[i];
	return NULL;
}

static bool has_conflict(const struct primary_record *r, const struct primary_view *v)
{
	const struct primary_entry *first = next_holder(r, NULL);

	return !v->any && first && next_holder(r, first);
}

const struct primary_entry *primary_holder(
	const struct primary_record *r, const struct primary_view *v)
{
	return has_conflict(r, v) ? NULL : next_holder(r, NULL);
}

/* Returns the identifier of the database that the name leads to in its latest term, or 0 if none is recorded. */
static uint64_t recorded_id(const struct primary_record *r)
{
	return r->database.term == primary_record_term(r) ? r->database.system_id : 0;
}

const struct primary_server *primary_find_database(
	const struct primary_record *r, const struct primary_view *v)
{
	const struct primary_server *found = NULL;
	uint64_t wanted = recorded_id(r);

	EACH_SERVER (s, v)
		if (wanted && s->system_id == wanted && (!found || found->down))
			found = s;
	return found;
}

/* Returns how far the server has come as the holder of the latest term; all zero if that is not recorded. */
static struct primary_progress progress_of(
	const struct primary_record *r, const struct service_key *id)
{
	if (r->progress.term == primary_record_term(r) &&
		service_key_equal(&r->progress.server, id))
		return r->progress;
	return (struct primary_progress){0};
}

/*
 * Returns whether a position lacks writes that no power cut can have taken back. `stored` finds that early. `applied`
 * also finds an old copy of another server, whose own log may be longer. But a server that begins where the holder has
 * stopped is the same one. Its GTIDs are lower if its binary log was reset, or if it also replicates from elsewhere.
 */
static bool falls_short(const struct primary_progress *p, uint64_t stored, uint64_t applied)
{
	if (stored && stored < p->stored)
		return true;
	return applied && applied < p->earlier &&
	       (!stored || stored - p->stored >= PRIMARY_RESTART_BYTES);
}

/*
 * As progress_of(), but with what the standbys have copied since, as while the holder's vipd was stopped. After a reset,
 * a copy may be of the log that was given up.
 */
static struct primary_progress known_progress(
	const struct primary_record *r, const struct primary_view *v, const struct service_key *id)
{
	struct primary_progress p = progress_of(r, id);

	EACH_SERVER (s, v)
		if (p.run && !p.resets && s->copied.term == p.term)
			p.stored = MAX(p.stored, s->copied.stored);
	return p;
}

/* The holder is compared only with its earlier runs, because the samples of two hosts have no order. */
static bool started_short(const struct primary_record *r, const struct primary_view *v,
	const struct primary_server *s)
{
	const struct primary_progress p = known_progress(r, v, &s->id);

	return (s->start.run != p.run || p.stored == PRIMARY_DIVERGED) &&
	       falls_short(&p, s->start.stored, s->start.applied);
}

bool primary_has_data(const struct primary_record *r, const struct primary_view *v,
	const struct primary_server *s)
{
	return s->system_id == recorded_id(r) && (s->start.run || !progress_of(r, &s->id).run) &&
	       !started_short(r, v, s);
}

/*
 * Returns whether the holder `id` lacks data that another server may have. A database that was made anew normally starts
 * short. One that does not may have come from pg_upgrade, so its identifier counts only against a server that still has
 * the recorded one.
 */
static bool lacks_data(
	const struct primary_record *r, const struct primary_view *v, const struct service_key *id)
{
	EACH_SERVER (s, v) {
		if (!service_key_equal(&s->id, id) || v->n == 1 || has_conflict(r, v))
			continue;
		/* The start of a server that does not pass is that of an earlier run. */
		return (s->passes && started_short(r, v, s)) ||
		       (s->system_id && s->system_id != recorded_id(r) &&
			       primary_find_database(r, v));
	}
	return false;
}

/* Returns whether the latest term went to this server and to no other. */
static bool got_latest_term(const struct primary_record *r, const struct service_key *id)
{
	uint32_t term = primary_record_term(r);

	for (size_t i = 0; i < r->n; i++)
		if ((r->entries[i].held == term) != service_key_equal(&r->entries[i].server, id))
			return false;
	return true;
}

/*
 * Each node bars a holder that lacks data as soon as it sees one. The holder's own node then writes an ordinary
 * bar. Nothing else ends the term of a sole holder before the next term begins, so the
 * record needs no word for the reason.
 */
static enum primary_standing standing_with_data(
	const struct primary_record *r, const struct primary_view *v, const struct service_key *id)
{
	enum primary_standing standing = primary_record_standing(r, id);

	if (standing == STANDING_HOLDS && lacks_data(r, v, id))
		return STANDING_LACKS_DATA;
	if (standing == STANDING_RESTARTED && (recorded_id(r) || progress_of(r, id).run) &&
		got_latest_term(r, id))
		return STANDING_LACKS_DATA;
	return standing;
}

enum primary_standing primary_standing(
	const struct primary_record *r, const struct primary_view *v, const struct service_key *id)
{
	const struct primary_entry *first = v->any ? next_holder(r, NULL) : NULL;

	if (!v->any)
		return standing_with_data(r, v, id);
	return first && service_key_equal(&first->server, id) ? STANDING_HOLDS : STANDING_FREE;
}

/* Returns the first server of the view, other than `but`, that the record has as the primary; NULL if there is none. */
static const struct primary_server *find_holder(const struct primary_record *r,
	const struct primary_view *v, const struct primary_server *but)
{
	EACH_SERVER (s, v)
		if (s != but && primary_standing(r, v, &s->id) == STANDING_HOLDS)
			return s;
	return NULL;
}

/*
 * Returns whether the server could take connections now. One failed or slow health check (`shaky`) rules it out,
 * because it may just have been demoted. That does not apply if any server may act as the primary (`any`).
 */
static bool works(const struct primary_view *v, const struct primary_server *s)
{
	return s && s->passes && (v->any || !s->shaky) && !s->down && !s->forced;
}

/* ---- what every node does ---- */

/*
 * Returns a server other than the recorded primary `holder` whose health check says that it is a primary, or NULL. It
 * prefers a server that is allowed to take over (STANDING_FREE), and among those one with a current check result.
 */
static const struct primary_server *find_other(const struct primary_record *r,
	const struct primary_view *v, const struct primary_server *holder)
{
	const struct primary_server *found = NULL;

	EACH_SERVER (s, v)
		if (s != holder && works(v, s) && !(s->drained && works(v, holder)) &&
			(!found || primary_standing(r, v, &found->id) != STANDING_FREE ||
				(found->stale && primary_standing(r, v, &s->id) == STANDING_FREE)))
			found = s;
	return found;
}

/*
 * Chooses the primary until this node has heard from the others: the server that IPVS used when vipd started, since the
 * record on disk may be older than that. After a boot IPVS is empty, so no server is chosen.
 */
static struct primary_outcome keep_kernel(const struct primary_view *v)
{
	EACH_SERVER (s, v)
		if (s->in_kernel && s->passes && !s->forced)
			return (struct primary_outcome){PRIMARY_SERVED, s};
	return (struct primary_outcome){PRIMARY_STARTING};
}

/* A standby refuses to stream from a server that has another database, or less than the standby itself. */
bool primary_awaits_standby(const struct primary_record *r, const struct primary_view *v)
{
	const struct primary_server *holder =
		v->restarted_unchecked ? find_holder(r, v, NULL) : NULL;

	if (!holder || v->any || v->n == 1 || !progress_of(r, &holder->id).run)
		return false;
	EACH_SERVER (s, v)
		if (s->streams && !s->unwatched)
			return false;
	return true;
}

struct primary_outcome primary_decide(const struct primary_record *r, const struct primary_view *v)
{
	const struct primary_server *holder = find_holder(r, v, NULL);
	const struct primary_server *other = find_other(r, v, holder);
	bool is_free = other && primary_standing(r, v, &other->id) == STANDING_FREE;

	if (!v->heard)
		return keep_kernel(v);
	if (has_conflict(r, v))
		return (struct primary_outcome){
			PRIMARY_CONFLICT, holder, find_holder(r, v, holder)};
	if (holder && v->in_minority)
		return (struct primary_outcome){PRIMARY_CUT_OFF, holder};
	/* There is no usable primary. */
	if (!holder || !holder->passes || holder->forced || primary_awaits_standby(r, v)) {
		if (!other)
			return (struct primary_outcome){PRIMARY_MISSING, holder};
		if (is_free)
			return (struct primary_outcome){PRIMARY_UNTAKEN, holder, other};
		return (struct primary_outcome){PRIMARY_BARRED, holder, other};
	}
	if (v->any || !other)
		return (struct primary_outcome){PRIMARY_SERVED, holder};
	if (holder->stale && !holder->down && is_free && !other->stale)
		return (struct primary_outcome){PRIMARY_UNCHECKED, holder, other};
	return (struct primary_outcome){PRIMARY_DOUBLED, holder, other};
}

/*
 * The roles other than ROLE_PRIMARY and ROLE_WAITING end a server's open connections. So a server gets one of them only
 * when another server is known to be the primary, or may have become it beyond a cut.
 */
enum role primary_role(const struct primary_record *r, const struct primary_view *v,
	const struct primary_outcome *outcome, const struct primary_server *s)
{
	bool holds = primary_standing(r, v, &s->id) == STANDING_HOLDS;

	if (s == outcome->holder && primary_is_served(outcome->state))
		return ROLE_PRIMARY;
	if (!v->heard || !primary_record_term(r))
		return primary_is_served(outcome->state) ? ROLE_STANDBY : ROLE_WAITING;
	if (holds && outcome->state == PRIMARY_CUT_OFF)
		return ROLE_CUT_OFF;
	if (holds && s->deposed && !s->passes)
		return ROLE_STANDBY;
	if (holds)
		return outcome->state == PRIMARY_CONFLICT ? ROLE_TIED : ROLE_WAITING;
	return !v->any && works(v, s) && !s->drained ? ROLE_RIVAL : ROLE_STANDBY;
}

/* ---- what a server's own node does ---- */

/*
 * Returns whether the server's health check is known to be able to answer "standby": it is built in, or has given that
 * answer lately. A mere failure of such a check does not mean that the server is a standby.
 */
static bool can_say_standby(const struct primary_watch *w, const struct primary_record *r,
	const struct primary_server *own)
{
	const struct primary_entry *e = primary_record_find(r, &own->id);

	return w->last.built_in || (r->spoken && r->spoken >= (e ? e->held : 0));
}

static bool is_standby(const struct primary_watch *w, const struct primary_record *r,
	const struct primary_server *own)
{
	unsigned int enough =
		w->last.passed_before ? PRIMARY_FAILURES : PRIMARY_FAILURES_AFTER_BOOT;

	return w->last.answer == ANSWER_STANDBY ||
	       (!can_say_standby(w, r, own) && w->n_beside >= enough);
}

/* Returns whether the server shows another database than the name's. Its positions then say nothing. */
static bool has_other_database(const struct primary_record *r, const struct primary_server *s)
{
	return s->system_id && recorded_id(r) && s->system_id != recorded_id(r);
}

/* Updates `steady_since` and `prompt_at` with the attempt that follows `last`. */
static void time_delay(struct primary_watch *w, const struct primary_attempt *a)
{
	bool is_prompt = a->position.delay <= PRIMARY_PROGRESS_EVERY;
	bool has_lasted = w->last.at - w->prompt_at >= DELAY_LASTS;

	if (a->answer != ANSWER_STANDBY)
		w->steady_since = 0;
	else if (!w->steady_since || (is_prompt && has_lasted))
		w->steady_since = w->prompt_at = a->at;
	else if (is_prompt)
		w->prompt_at = a->at;
}

/*
 * A replica reports the age of the transaction that it applies. That is minutes for a moment after an idle time, a long
 * transaction, or a step of a clock. So the delay has to last. A replica also reports none until its backlog arrives,
 * so one that has just connected gets only as much patience as it has been steady.
 */
static bool reports_delay(const struct primary_watch *w)
{
	if (w->behind)
		return w->last.position.delay > PRIMARY_PROGRESS_EVERY;
	return w->last.position.delay > UINT64_C(2) * PRIMARY_PROGRESS_EVERY &&
	       w->last.at - w->prompt_at >= MIN(DELAY_LASTS, w->prompt_at - w->steady_since);
}

/*
 * Returns whether a standby lacks what the holder had a minute ago. One that is behind must reach the latest recorded
 * position, so that it does not come and go. A position can only speak against a standby: see position.c.
 */
static bool lags(const struct primary_watch *w, const struct primary_record *r,
	const struct primary_server *own)
{
	const struct primary_progress p = progress_of(r, &r->progress.server);
	uint64_t applied = w->last.position.applied;

	return (applied && applied < (w->behind ? p.applied : p.earlier)) || reports_delay(w) ||
	       has_other_database(r, own);
}

/*
 * Follows what a standby copies from `holder`, which may be NULL. `copied` is what this node knows, and `told` what the
 * others learn. Each row that applies takes effect, in this order:
 *
 *	#	the attempt finds						effect
 *	1	a higher position, in the term and run that `follows` is about	`copied` grows
 *	2	a stream from a holder whose run is not recorded yet		`copied` goes back to `told`
 *	3	no stream, or a holder that is missing, closed or down		`told` becomes `copied`
 *	4	a stream from a recorded run, and no second primary		`follows` is set
 *
 * 1. A connection alone proves nothing: after a failover or an accepted restore, a standby can be ahead of its holder.
 * 2. A restarted holder soon sends new writes. Compared with those, its start would look as if it had lost data.
 * 3. While the stream goes on, `told` would change with each write.
 * 4. Beside another primary, nobody knows which of them the standby follows.
 */
static void take_copy(struct primary_watch *w, const struct primary_record *r,
	const struct primary_view *v, const struct primary_server *holder,
	const struct primary_attempt *a)
{
	uint32_t term = primary_record_term(r);
	bool is_new_run = works(v, holder) && holder->start.run != progress_of(r, &holder->id).run;

	if (w->follows && term == w->term_after && a->run == w->last.run &&
		answer_is_standby(a->answer) && a->position.stored > w->last.position.stored)
		w->copied = (struct primary_copy){term, a->position.stored};
	if (is_new_run && a->answer == ANSWER_STANDBY)
		w->copied = w->told;
	if (a->answer == ANSWER_DETACHED || a->answer == ANSWER_BROKEN || !holder ||
		holder->closed || holder->down)
		w->told = w->copied;
	w->follows = a->answer == ANSWER_STANDBY && a->position.is_log_copied && works(v, holder) &&
		     !is_new_run;
	EACH_SERVER (s, v)
		w->follows &= s == holder || !s->passes || s->down;
}

/*
 * Returns whether `own` has the name's data at the attempt `last`, in whatever role. The first row that applies decides:
 *
 *	the server is			its attempt			its data is
 *	the only one, or one of `any`	any				presumed
 *	the holder			passes				presumed
 *	barred for a lack of data	passes				presumed if primary_has_data(), else lacking
 *	the last holder			has a position			lacking if that falls short of its own record
 *	the last holder			has none			as before, but unchecked once its port has closed
 *	another one, not lacking	fails, or receives nothing	lacking if it is below the holder's of a minute ago
 *	another one, not lacking	any other			presumed
 *	another one, lacking		passes				lacking
 *	another one, lacking		any, beside a new holder	lacking, until that has recorded its position
 *	another one, lacking		has a position to compare	lacking until it has reached the recorded one
 *	another one, lacking		has none to compare		presumed only if it streams
 */
static enum primary_data judge_data(const struct primary_watch *w, const struct primary_record *r,
	const struct primary_view *v, const struct primary_server *own)
{
	const struct primary_progress mine = known_progress(r, v, &own->id);
	const struct primary_progress latest = progress_of(r, &r->progress.server);
	const struct primary_server *holder = find_holder(r, v, NULL);
	const struct position *now = &w->last.position;
	uint64_t reached = position_reached(now);

	if (v->any || v->n == 1)
		return DATA_PRESUMED;
	if (w->last.answer == ANSWER_PASSES && holder && holder == own)
		return DATA_PRESUMED;
	if (w->last.answer == ANSWER_PASSES &&
		primary_standing(r, v, &own->id) == STANDING_LACKS_DATA)
		return primary_has_data(r, v, own) ? DATA_PRESUMED : DATA_LACKING;
	if (mine.run && (reached || now->applied))
		return falls_short(&mine, reached, now->applied) ? DATA_LACKING : DATA_PRESUMED;
	if (mine.run)
		return w->data == DATA_PRESUMED && own->closed ? DATA_UNCHECKED : w->data;
	if (w->data != DATA_LACKING) {
		bool is_idle = w->last.answer == ANSWER_DETACHED || w->last.answer == ANSWER_BROKEN;

		return is_idle && now->applied && now->applied < latest.earlier ? DATA_LACKING
										: DATA_PRESUMED;
	}
	if (w->last.answer == ANSWER_PASSES || (holder && holder->start.run && !latest.run))
		return DATA_LACKING;
	if (now->applied && latest.applied)
		return now->applied < latest.applied ? DATA_LACKING : DATA_PRESUMED;
	return w->last.answer == ANSWER_STANDBY ? DATA_PRESUMED : DATA_LACKING;
}

void primary_watch_take(struct primary_watch *w, const struct primary_record *r,
	const struct primary_view *v, const struct primary_server *own,
	const struct primary_attempt *attempt)
{
	bool failed = attempt->answer == ANSWER_BROKEN && attempt->socket;
	const struct primary_server *holder = find_holder(r, v, own);
	bool beside = works(v, holder);

	if (!failed || attempt->socket != w->last.socket)
		w->n_failed = w->n_beside = 0;
	take_copy(w, r, v, holder, attempt);
	w->follows &= !has_other_database(r, own);
	time_delay(w, attempt);
	w->last = *attempt;
	w->data = judge_data(w, r, v, own);
	w->term_before = w->term_after;
	w->term_after = primary_record_term(r);
	w->stored_before = w->stored_after;
	w->stored_after = progress_of(r, &own->id).stored;
	w->n_failed += failed;
	w->n_beside = failed && beside ? w->n_beside + 1 : 0;
	if (failed ? can_say_standby(w, r, own) : attempt->answer == ANSWER_UNSURE && !v->any)
		w->n_unclear += !own->closed;
	else
		w->n_unclear = 0;
	if (attempt->socket != w->standby_socket)
		w->standby_socket = 0;
	if (answer_is_standby(attempt->answer) ||
		(!can_say_standby(w, r, own) && w->n_failed >= PRIMARY_FAILURES))
		w->standby_socket = attempt->socket;
	if (attempt->answer != ANSWER_PASSES)
		w->n_doubled = 0;
	else if (beside && !holder->unwatched && ++w->n_doubled >= PRIMARY_PASSES_BESIDE &&
		 !attempt->elected)
		w->standby_socket = 0;
	/* A holder that waits for a standby takes no writes, so none is missed. */
	if (attempt->answer == ANSWER_DETACHED && beside && !primary_awaits_standby(r, v))
		w->n_detached++;
	else
		w->n_detached = 0;
	if (attempt->answer == ANSWER_DETACHED)
		w->behind |= w->n_detached >= PRIMARY_FAILURES ||
			     primary_standing(r, v, &own->id) >= STANDING_LOST;
	if (attempt->answer == ANSWER_STANDBY || attempt->answer == ANSWER_PASSES)
		w->behind = attempt->answer == ANSWER_STANDBY && lags(w, r, own);
	if (attempt->answer == ANSWER_PASSES)
		w->passed = *attempt;
}

/* Returns the strength of the server's claim to be the next primary. Greater is better, and 0 means no claim. */
static unsigned int rank_of(const struct primary_record *r, const struct primary_view *v,
	const struct primary_server *s)
{
	enum primary_standing standing = primary_standing(r, v, &s->id);

	/*
	 * If two servers are recorded as the primary at once, each may have writes that the other lacks. Both get the
	 * top rank, so that neither wins until an operator chooses or one is demoted.
	 */
	if (standing == STANDING_HOLDS && has_conflict(r, v))
		return s->drained ? 0 : UINT_MAX;
	if (!works(v, s) || (standing != STANDING_HOLDS && standing != STANDING_FREE))
		return 0;
	/* Only a server's own vipd can make it the primary, so do not wait for one whose vipd does not answer. */
	if (v->any && standing == STANDING_FREE && s->unwatched)
		return 0;
	return s->drained ? 1 : 2;
}

/*
 * Returns whether `own` has the best claim to be the next primary, leaving out `ignored`, which may be NULL. With
 * `primary = any`, a tie goes to the current primary, or else to the first server. Otherwise nobody wins a tie.
 */
static bool is_next(const struct primary_record *r, const struct primary_view *v,
	const struct primary_server *own, const struct primary_server *ignored)
{
	unsigned int rank = rank_of(r, v, own);

	EACH_SERVER (s, v) {
		bool gives_way = v->any && s > own && s != find_holder(r, v, NULL);

		if (s != own && s != ignored && rank_of(r, v, s) >= rank + gives_way)
			return false;
	}
	return rank > 0 && works(v, own);
}

/*
 * Returns whether the standby `own` may still replicate from a former primary: one that runs, or that died too recently
 * for the standby to notice. That is ruled out if a failover tool is in charge (`elected`), because the tool points all
 * standbys to the new primary.
 */
bool primary_may_follow_another(const struct primary_watch *w, const struct primary_record *r,
	const struct primary_view *v, const struct primary_server *own, uint64_t wall)
{
	const struct primary_entry *holder = next_holder(r, NULL);
	bool is_new = holder && wall < holder->since + PRIMARY_NOTICED_AFTER;

	if (w->last.answer != ANSWER_STANDBY || w->last.elected)
		return false;
	EACH_SERVER (s, v)
		if (s != own && (s->passes || s->adrift) && (!s->down || is_new) &&
			primary_standing(r, v, &s->id) >= STANDING_LOST)
			return true;
	return false;
}

static bool note_standby(struct primary_watch *w, struct primary_record *r,
	const struct primary_view *v, const struct primary_server *own, uint64_t wall)
{
	enum primary_standing standing = primary_standing(r, v, &own->id);
	bool lifts = false;
	bool speaks = w->last.answer == ANSWER_STANDBY && !w->last.built_in &&
		      r->spoken < primary_record_term(r);

	if (standing == STANDING_HOLDS)
		lifts = has_conflict(r, v);
	else if (standing != STANDING_FREE)
		lifts = !primary_may_follow_another(w, r, v, own, wall);
	if (lifts)
		primary_record_state(r, &own->id, false);
	if (speaks)
		r->spoken = primary_record_term(r);
	return lifts || speaks;
}

/*
 * Records the database of the holder `own`. A node that has just started replaces no recorded one, because the news of a
 * standby that has it may still come.
 */
static bool note_database(struct primary_record *r, const struct primary_view *v,
	const struct primary_server *own, uint64_t wall)
{
	if (v->any || !own->system_id || own->system_id == recorded_id(r) ||
		(recorded_id(r) && !v->waited))
		return false;
	primary_record_set_database(r, own->system_id, wall);
	return true;
}

static bool mark_diverged(struct primary_record *r)
{
	struct primary_progress p = r->progress;

	if (p.stored == PRIMARY_DIVERGED)
		return false;
	p.stored = p.run = PRIMARY_DIVERGED;
	primary_record_set_progress(r, p);
	return true;
}

/*
 * Records how far the holder `own`, which passes, has come: in a new term or run, after a step back, and every
 * PRIMARY_PROGRESS_EVERY while there are writes.
 */
static bool note_progress(struct primary_watch *w, struct primary_record *r,
	const struct primary_view *v, const struct primary_server *own, uint64_t wall)
{
	const struct position *now = &w->last.position;
	const struct primary_progress old = progress_of(r, &own->id);
	struct primary_progress p = {own->id, .run = w->last.run, .stored = now->stored,
		.applied = now->applied, .earlier = old.earlier <= now->applied ? old.earlier : 0};
	bool is_same_run = old.term && p.run == old.run;
	uint64_t reached = position_reached(now);

	if (reached >= old.stored)
		p.stored = MAX(p.stored, old.stored);
	/* The view may be older than the attempt, and then nobody has judged this run yet. */
	if (v->any || !(p.stored || p.applied) || p.run != own->start.run || !own->passes)
		return false;
	if (!w->noted || wall < w->noted)
		w->noted = wall;
	if (p.stored < old.stored) {
		/* Within one run, only a machine that was restored with its memory goes back. But an attempt may be older
		 * than the record, if another node has checked the server before. */
		if (is_same_run && v->n > 1)
			return reached && reached < w->stored_before && mark_diverged(r);
		if (!v->waited) /* The news of another server may still come. */
			return false;
	} else if (is_same_run && p.applied >= old.applied) {
		if (wall < w->noted + PRIMARY_PROGRESS_EVERY ||
			(p.stored == old.stored && p.applied == old.earlier))
			return false;
		p.earlier = old.applied;
	}
	w->noted = wall;
	primary_record_set_progress(r, p);
	return true;
}

bool primary_note_last(
	const struct primary_watch *w, struct primary_record *r, const struct service_key *own)
{
	struct primary_progress p = progress_of(r, own);

	if (!p.run || p.run != w->passed.run || w->passed.position.stored <= p.stored)
		return false;
	p.stored = w->passed.position.stored;
	primary_record_set_progress(r, p);
	return true;
}

/*
 * Returns whether the record says wrongly that `own` has gone back within its present run. vipd 0.11.0 wrote that when
 * the LSN of a Percona Server gained a digit. After a restart, nothing tells this from a real loss.
 * Without GTIDs, neither does anything if the machine was restored with its memory.
 */
static bool is_false_divergence(const struct primary_progress *p, const struct primary_server *own,
	const struct position *now)
{
	uint64_t turn = 1;

	while (turn <= now->flushed / 10)
		turn *= 10;
	return p->stored == PRIMARY_DIVERGED && p->run == own->start.run && now->flushed &&
	       own->start.stored < turn && now->applied >= p->applied;
}

/*
 * Writes the bar of a holder that lacks data, so that it lasts if the standbys stop. When the data is back, the server has
 * missed no write, and takes the name again unless another has a claim.
 */
static bool bar_or_readmit(const struct primary_watch *w, struct primary_record *r,
	const struct primary_view *v, const struct primary_server *own, uint64_t wall)
{
	const struct position *now = &w->last.position;
	struct primary_progress known = known_progress(r, v, &own->id);

	if (own->start.run && own->start.run != w->last.run)
		return false; /* The view is older than the attempt. */
	if (is_false_divergence(&known, own, now)) {
		known.stored = now->stored;
		primary_record_set_progress(r, known);
		return true;
	}
	if (primary_record_standing(r, &own->id) == STANDING_HOLDS) {
		if (known.stored > progress_of(r, &own->id).stored)
			primary_record_set_progress(r, known);
		primary_record_state(r, &own->id, true);
		return true;
	}
	/* Writes of its own have made up the difference, so after a restart the server would look complete. */
	if (own->system_id == recorded_id(r) && started_short(r, v, own) &&
		!falls_short(&known, position_reached(now), now->applied))
		return mark_diverged(r);
	if (!primary_has_data(r, v, own) || !works(v, own) || v->cut_off)
		return false;
	EACH_SERVER (s, v)
		if (rank_of(r, v, s) > 0)
			return false;
	primary_record_give(r, &own->id, wall, "");
	return true;
}

bool primary_step(struct primary_watch *w, struct primary_record *r, const struct primary_view *v,
	const struct primary_server *own, uint64_t wall)
{
	const struct primary_server *holder = find_holder(r, v, own);
	enum primary_standing standing = primary_standing(r, v, &own->id);
	/*
	 * If there has been a primary before, and this server's process was never seen as a standby, then a passing
	 * health check means that it has restarted as a primary, not that it was promoted.
	 */
	bool restarted = !v->any && standing == STANDING_FREE && primary_record_term(r) &&
			 !w->standby_socket;
	/* A failover tool's choice of this server overrules a primary whose vipd no longer reports its checks. */
	bool overrules = w->last.elected && !w->n_doubled && !own->drained && holder &&
			 holder->unwatched && !has_conflict(r, v);
	/* The tool has chosen this server, which has been the holder's standby, even if no check has seen that. */
	bool succeeds =
		w->last.elected && holder && holder->history && w->last.parent == holder->history;

	if (!v->heard)
		return false;
	w->saw_holder |= works(v, holder);
	/* A holder that has stopped passing may come back with less. */
	if (standing == STANDING_HOLDS && !(own->passes && w->last.answer == ANSWER_PASSES) &&
		primary_note_last(w, r, &own->id))
		return true;
	if (!v->any && is_standby(w, r, own))
		return note_standby(w, r, v, own, wall);
	if (w->last.answer != ANSWER_PASSES)
		return false;
	if (standing == STANDING_LACKS_DATA)
		return bar_or_readmit(w, r, v, own, wall);
	if (standing == STANDING_HOLDS && !has_conflict(r, v)) {
		bool wrote = note_database(r, v, own, wall);

		/*
		 * Remember the primary's listening socket. If its host gets a new address, it looks like a new server;
		 * the unchanged socket then shows that it has not restarted.
		 */
		w->standby_socket = w->last.socket;
		return note_progress(w, r, v, own, wall) || wrote;
	}
	if (succeeds && standing >= STANDING_LOST && (!holder->passes || holder->down)) {
		primary_record_state(r, &own->id, false);
		return true;
	}
	if (restarted && !succeeds &&
		(works(v, holder) || (can_say_standby(w, r, own) && !w->last.elected))) {
		primary_record_state(r, &own->id, true);
		return true;
	}
	/* Wait while the current primary still counts as healthy: its next checks tell whether it was demoted. */
	if (restarted && holder && holder->passes && !holder->down && !holder->forced)
		return false;
	/*
	 * Soon after vipd's start, do not replace a primary that has not been heard of yet. After a power cut its host
	 * may just boot more slowly.
	 */
	if (!v->waited && ((holder && holder->unknown) || (restarted && !w->saw_holder)))
		return false;
	/*
	 * Do not become the primary on an outdated result of the health check: the next run is overdue, or the last one
	 * was so slow that another server became the primary meanwhile.
	 */
	if (own->shaky || (w->last.late && w->term_before != primary_record_term(r)))
		return false;
	if (v->cut_off || !is_next(r, v, own, overrules ? holder : NULL))
		return false;
	primary_record_give(r, &own->id, wall, "");
	return true;
}
