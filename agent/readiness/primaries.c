/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/primaries.h"

#include <sys/param.h>

struct sitting {
	const struct vip *vip;
	const struct evidence *evidence;
	struct judgement *j;
	uint32_t closed; /* reasons that say that a port takes no connections */
};

static const struct backend_options *options_of(const struct vip *vip, size_t i)
{
	return options_or_none(vip->backends[i].options);
}

/* Whether it has taken over last. */
static bool reigns(const struct vip *vip, size_t i)
{
	uint32_t term = options_of(vip, i)->reign.term;

	for (size_t k = 0; k < vip->n_backends; k++)
		if (options_of(vip, k)->reign.term > term)
			return false;
	return term > 0;
}

/* The greater, the better its claim to the VIP. 0: it has none. One that waits for its node's report has a claim. */
static unsigned int claim_of(const struct sitting *s, size_t i)
{
	const struct backend_options *o = options_of(s->vip, i);
	uint32_t reasons = s->j->backends[i].reasons;

	/* A failed check is forgiven only while it has the VIP: else it may have been demoted. */
	if (!o->primary || (o->shaky && !reigns(s->vip, i)) ||
		reasons & (REASON_REFUSED | REASON_TASK | REASON_CHECK_FAILS | REASONS_HOST |
				  s->closed))
		return 0;
	return 1 + 2 * !o->shaky + !s->evidence[i].drained;
}

/* A host that stood still has not noticed that its users left. It has at most those that its successor did not get. */
static uint32_t users_of(const struct sitting *s, size_t i, unsigned int claim)
{
	const struct reign *own = &options_of(s->vip, i)->reign;
	uint32_t users = own->users;

	for (size_t k = 0; k < s->vip->n_backends; k++) {
		const struct reign *later = &options_of(s->vip, k)->reign;

		if (later->term > own->term && claim_of(s, k) == claim)
			users = MIN(users, later->before - MIN(later->before, later->users));
	}
	return users;
}

/* The backend that has the VIP, of those with the best claim; SIZE_MAX: none. */
static size_t elect(struct sitting *s, unsigned int claim)
{
	size_t holder = SIZE_MAX, n = 0;
	uint32_t most = 0;

	for (size_t i = 0; claim && i < s->vip->n_backends; i++) {
		uint32_t users = claim_of(s, i) == claim ? users_of(s, i, claim) : 0;

		if (claim_of(s, i) != claim)
			continue;
		if (n++ == 0 || users > most)
			holder = i;
		else if (users == most)
			holder = SIZE_MAX;
		most = MAX(most, users);
	}
	s->j->contested = n > 1;
	return holder;
}

/* Nothing is waived for want of a better backend: no connection is better than one to a replica. */
static void take_back_waivers(struct sitting *s)
{
	for (size_t i = 0; i < s->vip->n_backends; i++) {
		struct ruling *r = &s->j->backends[i];
		uint32_t firm = REASONS_HOST | REASON_CHECK_FAILS | s->closed |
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

static void depose(const struct sitting *s, size_t i, unsigned int best, bool has_holder)
{
	struct ruling *r = &s->j->backends[i];
	uint32_t check = REASON_TASK | REASON_CHECK_FAILS;

	if (!options_of(s->vip, i)->primary)
		r->reasons |= REASON_UNMARKED;
	else if (!has_holder && best)
		r->reasons = (r->reasons & ~check) | REASON_TIED;
	else if (has_holder && claim_of(s, i) == best)
		r->reasons |= REASON_RIVAL;
	else if (has_holder)
		r->reasons = (r->reasons & ~check) | REASON_STANDBY;
	else if (r->reasons & (check | REASON_HOST_DEAD) ||
		 !(r->reasons & (s->closed | REASON_HOST_DOWN)))
		r->reasons |= REASON_NO_PRIMARY;
	/* Else it has only closed its port, or its host may be back in a moment: its open connections stay. */
}

void primaries_judge(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options, struct judgement *j)
{
	struct sitting s = {.vip = vip,
		.evidence = evidence,
		.j = j,
		.closed = options->ports_ignored ? 0 : REASONS_CLOSED};
	unsigned int best = 0;
	size_t holder;

	take_back_waivers(&s);
	for (size_t i = 0; i < vip->n_backends; i++)
		best = MAX(best, claim_of(&s, i));
	holder = elect(&s, best);
	for (size_t i = 0; i < vip->n_backends; i++)
		if (i == holder)
			crown(&s, i);
		else if (!vip->backends[i].refused)
			depose(&s, i, best, holder != SIZE_MAX);
}

struct reign primaries_reign(const struct vip *vip, const struct judgement *j, size_t i,
	const struct reign *told, uint32_t living)
{
	struct reign next = {.term = 1, .users = living};

	if (j->contested)
		return *told;
	if (j->backends[i].reasons & ~(REASON_AWAITED | REASON_DRAINED))
		return (struct reign){0};
	if (told->term) {
		/* Every node makes a new table when it changes. In a large cluster some node comes or goes all the time. */
		next = *told;
		if (MAX(living, told->users) - MIN(living, told->users) > told->users / 10)
			next.users = living;
		return next;
	}
	for (size_t k = 0; k < vip->n_backends; k++) {
		const struct reign *other = &options_of(vip, k)->reign;

		if (k != i && other->term >= next.term)
			next = (struct reign){other->term + 1, living, other->users};
	}
	return next;
}
