/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/primaries.h"

#include <sys/param.h>

struct sitting {
	const struct vip *vip;
	const struct evidence *evidence;
	struct judgement *j;
	uint32_t closed;    /* reasons that say that a port takes no connections */
	bool as_every_node; /* drains by proxy do not count */
	bool as_if_back;    /* nor does the silence of hosts */
};

struct election {
	unsigned int claim; /* the best one; 0: nobody has any */
	size_t n;           /* backends that have it */
	size_t winner;      /* SIZE_MAX: none */
};

static const struct backend_options *options_of(const struct vip *vip, size_t i)
{
	return options_or_none(vip->backends[i].options);
}

/* ---- who has the VIP ---- */

/* Whether it has taken over last. */
static bool has_term(const struct vip *vip, size_t i)
{
	uint32_t term = options_of(vip, i)->primary_status.term;

	for (size_t k = 0; k < vip->n_backends; k++)
		if (options_of(vip, k)->primary_status.term > term)
			return false;
	return term > 0;
}

/* The greater, the better its claim to the VIP. 0: it has none. One that waits for its node's report has a claim. */
static unsigned int claim_of(const struct sitting *s, size_t i)
{
	const struct backend_options *o = options_of(s->vip, i);
	const struct evidence *e = &s->evidence[i];
	uint32_t reasons = s->j->backends[i].reasons;
	bool drained = e->drained && !(e->by_proxy && s->as_every_node);

	/* A failed check is forgiven only while it has the VIP: else it may have been demoted. */
	if (!o->primary || o->primary_status.replaced || (o->shaky && !has_term(s->vip, i)) ||
		reasons & (REASON_REFUSED | REASON_TASK | REASON_CHECK_FAILS | s->closed |
				  (s->as_if_back ? 0 : REASONS_HOST)))
		return 0;
	return 1 + 2 * !o->shaky + !drained;
}

/* A host that stood still has not noticed that its users left. It has at most those that its successor did not get. */
static uint32_t users_of(const struct sitting *s, size_t i, unsigned int claim)
{
	const struct primary_status *own = &options_of(s->vip, i)->primary_status;
	uint32_t users = own->users;

	for (size_t k = 0; k < s->vip->n_backends; k++) {
		const struct primary_status *later = &options_of(s->vip, k)->primary_status;

		if (later->term > own->term && claim_of(s, k) == claim)
			users = MIN(users, later->before - MIN(later->before, later->users));
	}
	return users;
}

static struct election elect(const struct sitting *s)
{
	struct election e = {.winner = SIZE_MAX};
	uint32_t most = 0;
	bool fresh = false;

	for (size_t i = 0; i < s->vip->n_backends; i++)
		e.claim = MAX(e.claim, claim_of(s, i));
	for (size_t i = 0; e.claim && i < s->vip->n_backends; i++) {
		uint32_t users;

		if (claim_of(s, i) != e.claim)
			continue;
		users = users_of(s, i, e.claim);
		if (e.n++ == 0 || users > most)
			e.winner = i;
		else if (users == most)
			e.winner = SIZE_MAX;
		most = MAX(most, users);
		fresh |= !options_of(s->vip, i)->stale;
	}
	if (e.winner != SIZE_MAX && options_of(s->vip, e.winner)->stale && fresh)
		e.winner = SIZE_MAX;
	return e;
}

/* The primary, if it has a rival and may be back in a moment, or is back and only held; NULL: there is none. */
static const struct vip_backend *find_awaited(const struct sitting *s)
{
	for (size_t i = 0; i < s->vip->n_backends; i++) {
		uint32_t reasons = s->j->backends[i].reasons;
		const struct backend_options *o = options_of(s->vip, i);
		bool held = reasons & REASON_HOST_DOWN && s->evidence[i].health == HEALTH_HELD &&
			    !o->shaky && !(reasons & (REASON_CHECK_FAILS | s->closed));
		bool away = reasons & REASON_HOST_DOWN ||
			    (reasons & REASON_TASK &&
				    s->vip->backends[i].weight_reason == WEIGHT_NO_RESULT);

		if (((away && o->primary_status.rivalled) || held) && has_term(s->vip, i) &&
			!(reasons & (REASON_REFUSED | REASON_HOST_DEAD)) && !s->evidence[i].drained)
			return &s->vip->backends[i];
	}
	return NULL;
}

/* Whether an operator has taken it out as the wrong one of two. */
static bool is_barred(const struct sitting *s, size_t i)
{
	const struct backend_options *o = options_of(s->vip, i);
	const struct evidence *e = &s->evidence[i];

	return e->drained && (primary_is_rival(&o->primary_status) || (e->by_proxy && o->stale));
}

/* A held host is up, and its server passes beside the primary. */
static bool has_held_rival(const struct sitting *s)
{
	for (size_t i = 0; s->j->primary && i < s->vip->n_backends; i++)
		if (s->evidence[i].health == HEALTH_HELD && !s->evidence[i].drained &&
			&s->vip->backends[i] != s->j->primary && options_of(s->vip, i)->primary &&
			!options_of(s->vip, i)->primary_status.replaced &&
			primaries_passes(&s->vip->backends[i]) &&
			!(s->j->backends[i].reasons & (REASON_REFUSED | s->closed)))
			return true;
	return false;
}

/* Whether a server passes its check, and does not listen here. It may in the other address family. */
static bool has_closed_primary(const struct sitting *s)
{
	for (size_t i = 0; i < s->vip->n_backends; i++) {
		uint32_t reasons = s->j->backends[i].reasons;
		const struct backend_options *o = options_of(s->vip, i);

		if (o->primary && !o->primary_status.replaced &&
			primaries_passes(&s->vip->backends[i]) && reasons & s->closed &&
			!(reasons & (REASON_REFUSED | REASONS_HOST)))
			return true;
	}
	return false;
}

static bool is_replaced(const struct sitting *s, size_t i)
{
	return options_of(s->vip, i)->primary_status.replaced &&
	       primaries_passes(&s->vip->backends[i]) &&
	       !(s->j->backends[i].reasons & (REASON_REFUSED | REASONS_HOST | s->closed));
}

static void note_replaced(const struct sitting *s)
{
	for (size_t i = 0; i < s->vip->n_backends; i++)
		if (is_replaced(s, i)) {
			s->j->replaced = &s->vip->backends[i];
			s->j->doubled |= s->j->primary && !s->evidence[i].drained;
		}
}

/* ---- what follows for each backend ---- */

/* Nothing is waived for want of a better backend: no connection is better than one to a replica. */
static void take_back_waivers(struct sitting *s)
{
	for (size_t i = 0; i < s->vip->n_backends; i++) {
		struct ruling *r = &s->j->backends[i];
		uint32_t firm = (REASONS_HOST & ~r->weak) | REASON_CHECK_FAILS | s->closed |
				(s->closed ? REASON_AWAITED : 0);

		r->reasons |=
			(r->waived & firm) | (s->vip->backends[i].failing ? REASON_CHECK_FAILS : 0);
		r->waived &= ~firm;
	}
	s->j->all_down = false;
}

/* No other backend could do better. */
static void crown(const struct sitting *s, size_t i)
{
	struct ruling *r = &s->j->backends[i];
	uint32_t firm = REASON_AWAITED | (s->evidence[i].forced ? REASON_DRAINED : 0);

	r->waived |= r->reasons & ~firm;
	r->reasons &= firm;
}

/* Open connections end only for another server with a claim. A check may fail on a healthy server. */
static void depose(const struct sitting *s, size_t i, unsigned int best)
{
	struct ruling *r = &s->j->backends[i];
	uint32_t check = REASON_TASK | REASON_CHECK_FAILS;
	uint32_t displaced = s->j->primary ? REASON_STANDBY : best ? REASON_TIED : 0;

	if (!options_of(s->vip, i)->primary)
		r->reasons |= REASON_UNMARKED | displaced;
	else if (s->j->primary &&
		 (claim_of(s, i) == best || (is_replaced(s, i) && !s->evidence[i].drained)))
		r->reasons |= REASON_RIVAL;
	else if (displaced)
		r->reasons = (r->reasons & ~check) | displaced;
	else if (r->reasons & (check | REASON_HOST_DEAD) ||
		 !(r->reasons & (s->closed | REASON_HOST_DOWN)))
		r->reasons |= REASON_NO_PRIMARY;
}

/* While no server on a living host has a claim, clients wait for the one that would win if its host were back. */
static const struct vip_backend *find_absent(struct sitting s)
{
	size_t winner;

	s.as_if_back = true;
	winner = elect(&s).winner;
	if (winner == SIZE_MAX || s.evidence[winner].health == HEALTH_HELD ||
		s.evidence[winner].succeeded)
		return NULL;
	return &s.vip->backends[winner];
}

void primaries_judge(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options, struct judgement *j)
{
	struct sitting s = {.vip = vip,
		.evidence = evidence,
		.j = j,
		.closed = options->ports_ignored ? 0 : REASONS_CLOSED,
		.as_every_node = true};
	struct election common, ours;

	take_back_waivers(&s);
	common = elect(&s);
	s.as_every_node = false;
	ours = elect(&s);
	j->silent |= !ours.n && has_closed_primary(&s);
	j->awaited = ours.n ? find_awaited(&s) : NULL;
	if (j->awaited || !ours.n)
		j->absent = find_absent(s);
	if (j->awaited && j->absent != j->awaited)
		j->absent = NULL;
	if (ours.winner != SIZE_MAX && is_barred(&s, ours.winner))
		j->ineligible = &vip->backends[ours.winner];
	if (j->awaited || j->ineligible)
		ours = common = (struct election){.winner = SIZE_MAX};
	if (ours.winner == common.winner && ours.winner != SIZE_MAX)
		j->primary = &vip->backends[ours.winner];
	if (ours.n == 1 && common.n > 1)
		j->heir = &vip->backends[ours.winner];
	j->contested =
		j->awaited || has_held_rival(&s) || ours.n > 1 || ours.winner != common.winner;
	note_replaced(&s);
	for (size_t i = 0; i < vip->n_backends; i++) {
		if (vip->backends[i].refused)
			continue;
		if (&vip->backends[i] == j->primary || &vip->backends[i] == j->absent)
			crown(&s, i);
		else
			depose(&s, i, ours.claim);
		if (evidence[i].forced)
			j->backends[i].reasons |= REASON_FORCED_OUT;
	}
}

/* ---- what a primary tells ---- */

static struct primary_status take_over(const struct vip *vip, size_t i, uint32_t living)
{
	struct primary_status next = {.term = 1, .users = living};

	for (size_t k = 0; k < vip->n_backends; k++) {
		const struct primary_status *other = &options_of(vip, k)->primary_status;

		if (k != i && other->term >= next.term)
			next = (struct primary_status){other->term + 1, living, other->users};
	}
	return next;
}

struct primary_status primaries_status(const struct vip *vip, const struct judgement *j, size_t i,
	const struct primary_status *told, uint32_t living)
{
	const struct vip_backend *b = &vip->backends[i];
	struct primary_status next = *told;

	next.replaced = 0;
	if (b == j->heir && b != j->primary) {
		/* The operator speaks for all users, also for those that this node does not see. */
		next = take_over(vip, i, living);
		next.users = MAX(next.users, next.before);
		return next;
	}
	next.rivalled &= told->term ? j->contested : primaries_passes(b);
	if (j->contested || b == j->heir)
		return next;
	if (b != j->primary)
		return (struct primary_status){.rivalled = primary_is_rival(&next)};
	if (!told->term)
		return take_over(vip, i, living);
	/* Every node makes a new table when it changes. In a large cluster some node comes or goes all the time. */
	if (MAX(living, told->users) - MIN(living, told->users) > told->users / 10)
		next.users = living;
	return next;
}

bool primaries_is_replaced(const struct vip *vip, const struct judgement *j, size_t i,
	const struct primary_status *told, struct primary_facts facts)
{
	const struct vip_backend *b = &vip->backends[i];

	if (facts.overruled || b->failing || b->weight_reason == WEIGHT_UNHEALTHY)
		return false;
	if (told->replaced)
		return true;
	if (!told->term || !j->primary || j->primary == b || options_of(vip, i)->shaky ||
		j->backends[i].reasons & REASONS_CLOSED)
		return false;
	/* When parts of a cluster meet, each of two may see the other win for a moment. Only one has the earlier term. */
	return !j->contested || facts.lasting ||
	       options_or_none(j->primary->options)->primary_status.term > told->term;
}
