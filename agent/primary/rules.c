/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/primary/rules.h"

#include <limits.h>
#include <sys/param.h>

/*
 * Earlier releases choose the primary by a counter, the reign, which grows by 1 with each failover. This release tells
 * them its own counter, the term, times this factor, which is more than they can add within one term.
 */
#define REIGN_STEP 1000
/* The highest failover counter that is sent to earlier releases, which parse only nine digits. */
#define REIGN_MAX 999999000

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

/* Returns whether the server shows another database than the recorded one, while some server still has that. */
static bool shows_other_database(
	const struct primary_record *r, const struct primary_view *v, const struct service_key *id)
{
	EACH_SERVER (s, v)
		if (s->system_id && s->system_id != r->database.system_id &&
			service_key_equal(&s->id, id))
			return !has_conflict(r, v) && primary_find_database(r, v);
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
 * Each node bars a holder with another database as soon as it sees one. The holder's own node then writes an ordinary
 * bar, which earlier releases obey, too. Nothing else ends the term of a sole holder before the next term begins, so the
 * record needs no word for the reason.
 */
static enum primary_standing standing_with_database(
	const struct primary_record *r, const struct primary_view *v, const struct service_key *id)
{
	enum primary_standing standing = primary_record_standing(r, id);

	if (standing == STANDING_HOLDS && shows_other_database(r, v, id))
		return STANDING_OTHER_DATABASE;
	if (standing == STANDING_RESTARTED && recorded_id(r) && got_latest_term(r, id))
		return STANDING_OTHER_DATABASE;
	return standing;
}

enum primary_standing primary_standing(
	const struct primary_record *r, const struct primary_view *v, const struct service_key *id)
{
	const struct primary_entry *first = v->any ? next_holder(r, NULL) : NULL;

	if (!v->any)
		return standing_with_database(r, v, id);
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
	/*
	 * There is no usable primary. If the nodes of the recorded primary (`holder`) and of `other` both run an
	 * earlier release, one failed health check is enough for that: such nodes fail over before they announce it.
	 */
	if (!holder || !holder->passes || holder->forced ||
		(holder->old && holder->shaky && other && other->old)) {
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
 * when another server is known to be the primary.
 */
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
	w->n_detached = attempt->answer == ANSWER_DETACHED && beside ? w->n_detached + 1 : 0;
	if (attempt->answer == ANSWER_DETACHED)
		w->behind |= w->n_detached >= PRIMARY_FAILURES ||
			     primary_standing(r, v, &own->id) >= STANDING_LOST;
	if (attempt->answer == ANSWER_STANDBY || attempt->answer == ANSWER_PASSES)
		w->behind = false;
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

/*
 * Writes the bar of a holder with another database, so that it lasts if the standbys stop. When the recorded database is
 * back, the server has missed no write, and takes the name again unless another has a claim.
 */
static bool bar_or_readmit(struct primary_record *r, const struct primary_view *v,
	const struct primary_server *own, uint64_t wall)
{
	if (primary_record_standing(r, &own->id) == STANDING_HOLDS) {
		primary_record_state(r, &own->id, true);
		return true;
	}
	if (own->system_id != recorded_id(r) || !works(v, own) || v->cut_off)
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

	if (!v->heard)
		return false;
	w->saw_holder |= works(v, holder);
	if (!v->any && is_standby(w, r, own))
		return note_standby(w, r, v, own, wall);
	if (w->last.answer != ANSWER_PASSES)
		return false;
	if (standing == STANDING_OTHER_DATABASE)
		return bar_or_readmit(r, v, own, wall);
	if (standing == STANDING_HOLDS && !has_conflict(r, v)) {
		/*
		 * Remember the primary's listening socket. If its host gets a new address, it looks like a new server;
		 * the unchanged socket then shows that it has not restarted.
		 */
		w->standby_socket = w->last.socket;
		return note_database(r, v, own, wall);
	}
	if (restarted && (works(v, holder) || (can_say_standby(w, r, own) && !w->last.elected))) {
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

/* ---- working with nodes of earlier releases ---- */

uint32_t primary_reign(const struct primary_record *r)
{
	return MIN(primary_record_term(r), REIGN_MAX / REIGN_STEP) * REIGN_STEP;
}

bool primary_follow_old(struct primary_record *r, const struct primary_view *v)
{
	const struct primary_server *holder = find_holder(r, v, NULL), *heir = NULL;
	uint32_t reign = 0;

	if (holder)
		reign = holder->old ? holder->reign : primary_reign(r);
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
