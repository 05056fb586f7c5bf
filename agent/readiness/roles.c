/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/roles.h"

#include <sys/param.h>

static const struct backend_options *options_of(const struct vip *vip, size_t i)
{
	return options_or_none(vip->backends[i].options);
}

struct vip_options vip_options_of(const struct vip *vip)
{
	const struct backend_options *first = NULL;
	struct vip_options all = {0};

	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct backend_options *o = options_of(vip, i);

		if (o == first || vip->backends[i].refused)
			continue;
		if (!first) {
			first = o;
			all.prefer = (enum prefer)o->prefer;
		}
		all.primary |= o->primary != PRIMARY_NO;
		all.affinity |= o->affinity;
		all.prefer = MIN(all.prefer, (enum prefer)o->prefer);
		if (o->primary != first->primary)
			all.disputed = "primary";
		else if (!all.disputed && o->affinity != first->affinity)
			all.disputed = "affinity";
		else if (!all.disputed && o->prefer != first->prefer)
			all.disputed = "prefer";
	}
	return all;
}

/* One that gets connections only for want of a better does not work. Where clients stay, weak reasons change nothing. */
static bool works(const struct judge_options *options, const struct judgement *j, size_t i)
{
	const struct ruling *r = &j->backends[i];
	uint32_t harmless = REASON_DRAINED | REASON_CHECK_UNCLEAR |
			    (options->eject == EJECT_YES ? 0 : REASONS_FAILING) |
			    (j->sticky ? r->weak : 0);

	return !r->reasons && !(r->waived & ~harmless);
}

/* Whether one that is no backup is used although its host is down, and no backup in use has outlasted it. */
static bool waits_for_main(
	const struct vip *vip, const struct evidence *evidence, const struct judgement *j)
{
	const struct evidence *down = NULL;

	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct ruling *r = &j->backends[i];

		if (!r->reasons && r->waived & REASONS_HOST && !(r->waived & REASONS_PORT) &&
			!options_of(vip, i)->backup &&
			(!down || evidence[i].pause_ends > down->pause_ends))
			down = &evidence[i];
	}
	for (size_t i = 0; i < vip->n_backends && down; i++)
		if (options_of(vip, i)->backup && !j->backends[i].reasons &&
			evidence[i].pause_ends > down->pause_ends &&
			!judge_fell_together(&evidence[i], down))
			return false;
	return down;
}

/* A report that has not come yet is no reason to wake a backup. True if such a backend gets the connections. */
static bool trust_unheard(
	const struct vip *vip, const struct evidence *evidence, struct judgement *j)
{
	bool found = false;

	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct vip_backend *b = &vip->backends[i];
		struct ruling *r = &j->backends[i];
		bool unchecked = b->remembered && b->weight_reason == WEIGHT_NO_RESULT;
		uint32_t unknowns = REASON_AWAITED | (unchecked ? REASON_TASK : 0);

		if (!evidence[i].unheard || options_of(vip, i)->backup ||
			(r->reasons | r->waived) & ~unknowns)
			continue;
		r->waived |= r->reasons;
		r->reasons = 0;
		found = true;
	}
	return found;
}

bool roles_rest_backups(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options, struct judgement *j)
{
	bool needed = true, ready = false, wakes = false;

	for (size_t i = 0; i < vip->n_backends && needed; i++) {
		bool backup = options_of(vip, i)->backup;

		needed = backup || !works(options, j, i);
		ready |= backup && works(options, j, i);
		wakes |= backup && !j->backends[i].reasons;
	}
	needed = needed && !waits_for_main(vip, evidence, j);
	if (needed && wakes)
		needed = !trust_unheard(vip, evidence, j);
	for (size_t i = 0; i < vip->n_backends && !needed; i++)
		if (options_of(vip, i)->backup)
			j->backends[i].reasons |= REASON_BACKUP;
	return needed && ready;
}

void roles_rest_far(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options, enum prefer prefer, struct judgement *j)
{
	bool needed = true;

	for (size_t i = 0; i < vip->n_backends && needed; i++)
		needed = evidence[i].nearness < prefer || !works(options, j, i);
	for (size_t i = 0; i < vip->n_backends && !needed; i++)
		if (evidence[i].nearness < prefer)
			j->backends[i].reasons |= REASON_FAR;
}

/* ---- primaries ---- */

/* No other backend could do better, so clients wait even for a host that is down. */
static void crown(struct ruling *r)
{
	r->waived |= r->reasons & ~REASON_AWAITED;
	r->reasons &= REASON_AWAITED;
}

/* A failed check is what a standby should have. */
static void depose(struct ruling *r, enum role role, bool vacant, uint32_t closed)
{
	static const uint32_t reasons[] = {[ROLE_STANDBY] = REASON_STANDBY,
		[ROLE_RIVAL] = REASON_RIVAL,
		[ROLE_TIED] = REASON_TIED};
	const uint32_t check = REASON_TASK | REASON_CHECK_FAILS;

	if (!vacant && role == ROLE_STANDBY)
		r->reasons &= ~check;
	else if (role != ROLE_RIVAL && role != ROLE_TIED &&
		 (r->reasons & (check | REASON_HOST_DEAD) ||
			 !(r->reasons & (closed | REASON_HOST_DOWN))))
		r->reasons |= REASON_NO_PRIMARY;
	r->reasons |= reasons[role];
}

void roles_follow_primary(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options, struct judgement *j)
{
	const uint32_t closed = options->ports_ignored ? 0 : REASONS_CLOSED;
	bool named = false, here = false;

	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct vip_backend *b = &vip->backends[i];
		struct ruling *r = &j->backends[i];
		/* Nothing is waived for want of a better backend: no connection is better than one to a replica. */
		uint32_t firm = (REASONS_HOST & ~r->weak) | REASON_CHECK_FAILS | closed |
				(closed ? REASON_AWAITED : 0);

		r->reasons |= (r->waived & firm) | (b->failing ? REASON_CHECK_FAILS : 0);
		r->waived &= ~firm;
		if (b->refused || !options_of(vip, i)->primary)
			continue;
		named |= evidence[i].role > ROLE_PRIMARY;
		here |= evidence[i].role <= ROLE_PRIMARY && !(r->reasons & closed);
		if (evidence[i].role == ROLE_PRIMARY)
			j->primary = b;
	}
	j->all_down = false;
	j->silent = !j->primary && (j->silent || (named && !here));
	for (size_t i = 0; i < vip->n_backends; i++) {
		struct ruling *r = &j->backends[i];

		if (vip->backends[i].refused)
			continue;
		if (&vip->backends[i] == j->primary)
			crown(r);
		else if (options_of(vip, i)->primary)
			depose(r, evidence[i].role, !j->primary, closed);
		else
			r->reasons |= REASON_UNMARKED | (j->primary ? REASON_STANDBY : 0);
		if (evidence[i].forced)
			r->reasons |= REASON_FORCED_OUT;
	}
}
