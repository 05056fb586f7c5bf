/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/primary/rules.h"

#include <limits.h>
#include <sys/param.h>

/* Between the reigns of two terms: more than the take-overs that nodes of earlier releases can count in one. */
#define REIGN_STEP 1000
#define REIGN_MAX 999999000 /* they read nine digits */

/* NOLINTBEGIN(bugprone-macro-parentheses): `s` is the name that it declares */
#define EACH_SERVER(s, v) \
	for (const struct primary_server *s = (v)->servers; s && s < (v)->servers + (v)->n; s++)
/* NOLINTEND(bugprone-macro-parentheses) */

/* In a majority, some node has probably seen the last change, and has told its neighbours. */
bool primary_has_heard(bool compared, size_t n_up, size_t n_members, bool waited)
{
	return waited || (compared && 2 * (n_up + 1) > n_members + 1);
}

/* The next holder after `e`, or the first one; NULL: there is none. */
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

enum primary_standing primary_standing(
	const struct primary_record *r, const struct primary_view *v, const struct service_key *id)
{
	const struct primary_entry *first = v->any ? next_holder(r, NULL) : NULL;

	if (!v->any)
		return primary_record_standing(r, id);
	return first && service_key_equal(&first->server, id) ? STANDING_HOLDS : STANDING_FREE;
}

/* The first one that is offered, other than `but`. */
static const struct primary_server *find_holder(const struct primary_record *r,
	const struct primary_view *v, const struct primary_server *but)
{
	EACH_SERVER (s, v)
		if (s != but && primary_standing(r, v, &s->id) == STANDING_HOLDS)
			return s;
	return NULL;
}

/* Whether it could take connections now. With `yes`, one failed check may be a demotion. */
static bool works(const struct primary_view *v, const struct primary_server *s)
{
	return s && s->passes && (v->any || !s->shaky) && !s->down && !s->forced;
}

/* ---- what every node does ---- */

/* Another server that says that it is the primary; one that is not barred comes first, and then one that is not stale. */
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

/* The stored record may be old, and the kernel is not older. After a boot it has nothing. */
static struct primary_outcome keep_kernel(const struct primary_view *v)
{
	EACH_SERVER (s, v)
		if (s->in_kernel && s->passes && !s->forced)
			return (struct primary_outcome){PRIMARY_SERVED, s};
	return (struct primary_outcome){PRIMARY_STARTING};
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
	/* Among servers of earlier releases, their nodes have moved before the new reign is told. */
	if (!holder || !holder->passes || holder->forced ||
		(holder->old && holder->shaky && other && other->old))
		return (struct primary_outcome){!other    ? PRIMARY_MISSING
						: is_free ? PRIMARY_UNTAKEN
							  : PRIMARY_BARRED,
			holder, other};
	if (v->any || !other)
		return (struct primary_outcome){PRIMARY_SERVED, holder};
	if (holder->stale && !holder->down && is_free && !other->stale)
		return (struct primary_outcome){PRIMARY_UNCHECKED, holder, other};
	return (struct primary_outcome){PRIMARY_DOUBLED, holder, other};
}

/* Connections end only where the record says that the name has gone to another server. */
enum role primary_role(const struct primary_record *r, const struct primary_view *v,
	const struct primary_outcome *outcome, const struct primary_server *s)
{
	bool holds = primary_standing(r, v, &s->id) == STANDING_HOLDS;

	if (s == outcome->holder && primary_is_served(outcome->state))
		return ROLE_PRIMARY;
	if (!v->heard || !primary_record_term(r))
		return primary_is_served(outcome->state) ? ROLE_STANDBY : ROLE_WAITING;
	if (holds)
		return outcome->state == PRIMARY_CONFLICT ? ROLE_TIED : ROLE_WAITING;
	return !v->any && works(v, s) && !s->drained ? ROLE_RIVAL : ROLE_STANDBY;
}

/* ---- what a server's own node does ---- */

/* Whether a failure of its check says nothing, because the check would say "standby". */
static bool has_the_word(const struct primary_watch *w, const struct primary_record *r,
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
	       (!has_the_word(w, r, own) && w->n_beside >= enough);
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
	w->last = *attempt;
	w->term_before = w->term_after;
	w->term_after = primary_record_term(r);
	w->n_failed += failed;
	w->n_beside = failed && beside ? w->n_beside + 1 : 0;
	if (failed ? has_the_word(w, r, own) : attempt->answer == ANSWER_UNSURE && !v->any)
		w->n_unclear += !own->closed;
	else
		w->n_unclear = 0;
	if (attempt->socket != w->standby_socket)
		w->standby_socket = 0;
	if (answer_is_standby(attempt->answer) ||
		(!has_the_word(w, r, own) && w->n_failed >= PRIMARY_FAILURES))
		w->standby_socket = attempt->socket;
	if (attempt->answer != ANSWER_PASSES)
		w->n_doubled = 0;
	else if (beside && !holder->unwatched && ++w->n_doubled >= PRIMARY_PASSES_BESIDE &&
		 !attempt->elected)
		w->standby_socket = 0;
	w->n_detached = attempt->answer == ANSWER_DETACHED && beside ? w->n_detached + 1 : 0;
	if (attempt->answer == ANSWER_DETACHED)
		w->behind |= w->n_detached >= PRIMARY_FAILURES ||
			     primary_standing(r, v, &own->id) >= STANDING_LOST;
	if (attempt->answer == ANSWER_STANDBY || attempt->answer == ANSWER_PASSES)
		w->behind = false;
}

/* The greater, the better its claim to the next term. 0: it has none. */
static unsigned int rank_of(const struct primary_record *r, const struct primary_view *v,
	const struct primary_server *s)
{
	enum primary_standing standing = primary_standing(r, v, &s->id);

	/* Each of the two may have writes that the other lacks. Only an operator or a demotion chooses. */
	if (standing == STANDING_HOLDS && has_conflict(r, v))
		return s->drained ? 0 : UINT_MAX;
	if (!works(v, s) || (standing != STANDING_HOLDS && standing != STANDING_FREE))
		return 0;
	/* It could not take its turn. */
	if (v->any && standing == STANDING_FREE && s->unwatched)
		return 0;
	return s->drained ? 1 : 2;
}

/* With `any`, the first of equals is. With `yes`, none of them. `ignored` may be NULL. */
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

/* A failover tool points the standbys to the new primary. Else a barred server may have followers, also if it has just died. */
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
	bool lifts = standing == STANDING_HOLDS
			     ? has_conflict(r, v)
			     : standing != STANDING_FREE &&
				       !primary_may_follow_another(w, r, v, own, wall);
	bool speaks = w->last.answer == ANSWER_STANDBY && !w->last.built_in &&
		      r->spoken < primary_record_term(r);

	if (lifts)
		primary_record_state(r, &own->id, false);
	if (speaks)
		r->spoken = primary_record_term(r);
	return lifts || speaks;
}

bool primary_step(struct primary_watch *w, struct primary_record *r, const struct primary_view *v,
	const struct primary_server *own, uint64_t wall)
{
	const struct primary_server *holder = find_holder(r, v, own);
	enum primary_standing standing = primary_standing(r, v, &own->id);
	/* The name has been another's, offered now or not, and no promotion was seen. */
	bool restarted = !v->any && standing == STANDING_FREE && primary_record_term(r) &&
			 !w->standby_socket;
	/* A failover tool has chosen this server since the holder was last checked. */
	bool overrules = w->last.elected && !w->n_doubled && !own->drained && holder &&
			 holder->unwatched && !has_conflict(r, v);

	if (!v->heard)
		return false;
	w->saw_holder |= works(v, holder);
	if (!v->any && is_standby(w, r, own))
		return note_standby(w, r, v, own, wall);
	if (w->last.answer != ANSWER_PASSES)
		return false;
	if (standing == STANDING_HOLDS && !has_conflict(r, v)) {
		w->standby_socket = w->last.socket; /* its host's address may change */
		return false;
	}
	if (restarted && (works(v, holder) || (has_the_word(w, r, own) && !w->last.elected))) {
		primary_record_state(r, &own->id, true);
		return true;
	}
	/* The holder's next checks tell whether it was demoted. */
	if (restarted && holder && holder->passes && !holder->down && !holder->forced)
		return false;
	/* After a power cut of all hosts, the holder may only be the slower one. */
	if (!v->waited && ((holder && holder->unknown) || (restarted && !w->saw_holder)))
		return false;
	/* Its next answer is overdue, or its pass may be from before another server got the name. */
	if (own->shaky || (w->last.late && w->term_before != primary_record_term(r)))
		return false;
	if (v->cut_off || !is_next(r, v, own, overrules ? holder : NULL))
		return false;
	primary_record_give(r, &own->id, wall, "");
	return true;
}

/* ---- beside earlier releases ---- */

uint32_t primary_reign(const struct primary_record *r)
{
	return MIN(primary_record_term(r), REIGN_MAX / REIGN_STEP) * REIGN_STEP;
}

bool primary_follow_old(struct primary_record *r, const struct primary_view *v)
{
	const struct primary_server *holder = find_holder(r, v, NULL), *heir = NULL;
	uint32_t reign = !holder ? 0 : holder->old ? holder->reign : primary_reign(r);

	EACH_SERVER (s, v)
		if (s->old && s->reign > reign && works(v, s)) {
			heir = s;
			reign = s->reign;
		}
	if (!v->heard || !heir)
		return false;
	primary_record_give(r, &heir->id, 0, "");
	return true;
}
