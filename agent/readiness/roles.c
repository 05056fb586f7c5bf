/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/roles.h"

#include <sys/param.h>

/* These reasons not only keep new connections from a server, but also end its open ones. */
#define REASONS_CUT                                                                           \
	(REASON_HOST_DEAD | REASON_TIED | REASON_RIVAL | REASON_STANDBY | REASON_FORCED_OUT | \
		REASON_CUT_OFF)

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

		if (o == first || vip->backends[i].refused ||
			notes_or_none(vip->backends[i].notes)->crashed)
			continue;
		if (!first) {
			first = o;
			all.prefer = o->prefer;
		}
		all.primary |= o->primary != PRIMARY_NO;
		all.backup |= o->backup;
		all.affinity |= o->affinity;
		all.prefer = MIN(all.prefer, o->prefer);
		if (o->primary != first->primary)
			all.disputed = "primary";
		else if (!all.disputed && o->affinity != first->affinity)
			all.disputed = "affinity";
		else if (!all.disputed && o->prefer != first->prefer)
			all.disputed = "prefer";
	}
	return all;
}

/*
 * Waives the signs of mild trouble, such as a full accept queue or a briefly silent host: they are shown, but have no
 * effect. Their purpose is to move clients to an equivalent backend, and a database's primary has none.
 */
static void waive_weak(struct ruling *r, const struct evidence *e)
{
	if (e->health == HEALTH_HELD)
		r->reasons &= ~REASON_HOST_DOWN;
	ruling_waive(r, REASONS_FAILING | REASON_QUEUE_FULL |
				(e->health == HEALTH_SILENT ? REASON_HOST_DOWN : 0));
}

/*
 * Lets the primary get connections despite any trouble, because no other backend could take its clients. It must only
 * wait for its node to report on its port (REASON_AWAITED), unless that host has stopped answering.
 */
static void judge_primary(struct ruling *r, const struct vip_backend *b, const struct evidence *e)
{
	ruling_waive(r, ~REASON_AWAITED);
	if (health_is_silent(e->health) && !b->remembered)
		ruling_waive(r, REASON_AWAITED);
}

/*
 * Sets the reasons why a server that is not the primary gets no connections. `vacant` says that the VIP has no primary.
 * If it has one, a standby's failed check is not listed, since a standby is meant to fail the test for a primary.
 */
static void judge_non_primary(struct ruling *r, enum role role, bool vacant, uint32_t closed)
{
	static const uint32_t reasons[] = {[ROLE_STANDBY] = REASON_STANDBY,
		[ROLE_RIVAL] = REASON_RIVAL,
		[ROLE_TIED] = REASON_TIED,
		[ROLE_CUT_OFF] = REASON_CUT_OFF};
	const uint32_t check = REASON_TASK | REASON_CHECK_FAILS;

	if (!vacant && role == ROLE_STANDBY)
		r->reasons &= ~check;
	else if (role < ROLE_RIVAL && (r->reasons & (check | REASON_HOST_DEAD) ||
					      !(r->reasons & (closed | REASON_HOST_DOWN))))
		r->reasons |= REASON_NO_PRIMARY;
	r->reasons |= reasons[role];
}

/*
 * Returns the reasons that end this server's open connections. A dead host is not among them if the primary's check
 * result has merely expired, because the server may be healthy behind a firewall that blocks gossip.
 */
static uint32_t reasons_to_cut(const struct vip_backend *b, enum role role)
{
	if (role == ROLE_WAITING && b->weight_reason == WEIGHT_NO_RESULT)
		return REASONS_CUT & ~REASON_HOST_DEAD;
	return REASONS_CUT;
}

void roles_follow_primary(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options, struct judgement *j)
{
	const uint32_t closed = options->ports_ignored ? 0 : REASONS_CLOSED;
	bool named = false, here = false;

	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct vip_backend *b = &vip->backends[i];
		struct ruling *r = &j->backends[i];

		waive_weak(r, &evidence[i]);
		/*
		 * A failed health check counts even if the settings say to ignore it: refusing a client is better than
		 * sending it to a replica.
		 */
		r->reasons |=
			(r->waived & REASON_CHECK_FAILS) | (b->failing ? REASON_CHECK_FAILS : 0);
		r->waived &= ~REASON_CHECK_FAILS;
		if (b->refused || !options_of(vip, i)->primary)
			continue;
		named |= evidence[i].role > ROLE_PRIMARY;
		here |= evidence[i].role <= ROLE_PRIMARY && !(r->reasons & closed);
		if (evidence[i].role == ROLE_PRIMARY)
			j->primary = b;
	}
	j->all_down = false;
	/* The IPv4 and the IPv6 VIP lead to the same primary, so both get the same rating and neither is preferred. */
	j->prospect = PROSPECT_GOOD;
	j->silent = !j->primary && (j->silent || (named && !here));
	for (size_t i = 0; i < vip->n_backends; i++) {
		struct ruling *r = &j->backends[i];

		if (vip->backends[i].refused)
			continue;
		if (&vip->backends[i] == j->primary)
			judge_primary(r, j->primary, &evidence[i]);
		else if (options_of(vip, i)->primary)
			judge_non_primary(r, evidence[i].role, !j->primary, closed);
		else
			r->reasons |= REASON_UNMARKED | (j->primary ? REASON_STANDBY : 0);
		if (evidence[i].forced)
			r->reasons |= REASON_FORCED_OUT;
		r->out = r->reasons & ~REASON_TASK;
		r->cut = r->reasons & reasons_to_cut(&vip->backends[i], evidence[i].role);
	}
}
