/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * First each backend gets all reasons that speak against it. Then each rule waives some, in view of the others. The weak
 * reasons are set aside until it is decided whether the backups rest.
 */
#include "agent/readiness/judge.h"

#include <sys/param.h>

#include "agent/readiness/roles.h"

struct hearing {
	const struct vip *vip;
	const struct evidence *evidence;
	const struct judge_options *options;
	struct judgement *out;
	struct vip_options all;
	uint32_t doubts; /* the weak reasons and the failures of all backends */
	bool relieved;   /* a backup that works has taken over */
};

/* Several nodes may offer a backend that is elsewhere, and the table has a living one if there is any. Whether the backend
 * itself is dead, nobody knows. */
enum health judge_health(const struct vip_backend *b, const struct evidence *e)
{
	if (!b->options || !b->options->elsewhere)
		return e->health;
	if (!notes_or_none(b->notes)->orphaned)
		return HEALTH_UP;
	return e->health == HEALTH_DOWN || e->health == HEALTH_CONFIRMED ? HEALTH_DOWN
									 : HEALTH_SILENT;
}

static uint32_t weight_of(const struct vip_backend *b)
{
	return b->options && b->options->weight ? b->options->weight : 1;
}

static uint32_t reasons_of(const struct vip_backend *b, const struct evidence *e)
{
	static const uint32_t of_host[] = {
		[HEALTH_DOWN] = REASON_HOST_DOWN,
		[HEALTH_CONFIRMED] = REASON_HOST_DEAD,
		[HEALTH_HELD] = REASON_HOST_DOWN,
		[HEALTH_SILENT] = REASON_HOST_DOWN,
	};
	static const uint32_t of_port[_PORT_STATE_N] = {
		[PORT_FULL] = REASON_QUEUE_FULL,
		[PORT_NOT_YET] = REASON_NOT_YET,
		[PORT_STOPPED] = REASON_STOPPED,
		[PORT_UNHEALTHY] = REASON_CHECK_FAILS,
		[PORT_AWAITED] = REASON_AWAITED,
	};
	static const uint32_t of_conduct[_CONDUCT_N] = {
		[CONDUCT_UNANSWERED] = REASON_UNANSWERED,
		[CONDUCT_MUTE] = REASON_UNANSWERED,
		[CONDUCT_RESETS] = REASON_RESETS,
		[CONDUCT_STUCK] = REASON_QUEUE_STUCK,
	};

	return of_conduct[e->conduct] | (e->unreachable ? REASON_UNREACHABLE : 0) |
	       (e->halted ? REASON_QUEUE_HALTED : 0) | (e->mapped ? REASON_MAPPED : 0) |
	       (b->refused ? REASON_REFUSED : 0) | (b->weight ? 0 : REASON_TASK) |
	       of_host[judge_health(b, e)] | of_port[e->port] | (e->drained ? REASON_DRAINED : 0);
}

static uint32_t weak_of(const struct evidence *e)
{
	return REASON_UNANSWERED | REASON_RESETS | (e->unsure ? REASON_UNREACHABLE : 0) |
	       (e->paused ? REASON_AWAITED : 0) |
	       (e->halted ? 0 : REASON_QUEUE_FULL | REASON_QUEUE_STUCK);
}

static void waive(struct ruling *r, uint32_t reasons)
{
	r->waived |= r->reasons & reasons;
	r->reasons &= ~reasons;
}

static void waive_for_all(struct hearing *h, uint32_t reasons)
{
	for (size_t i = 0; i < h->vip->n_backends; i++)
		waive(&h->out->backends[i], reasons);
}

/* Whether it would refuse a connection, or get none, whatever becomes of its host. */
static bool is_shut(const struct hearing *h, size_t i)
{
	return h->evidence[i].forced ||
	       h->out->backends[i].reasons &
		       (REASON_REFUSED | REASON_TASK | REASON_MAPPED | REASONS_CLOSED);
}

static bool is_near(nsec_t a, nsec_t b)
{
	return MAX(a, b) - MIN(a, b) < HEALTH_RELINK;
}

bool judge_fell_together(const struct evidence *a, const struct evidence *b)
{
	nsec_t a_first = a->pause_ends - a->flapping, b_first = b->pause_ends - b->flapping;

	return is_near(a->pause_ends, b->pause_ends) || is_near(a->pause_ends, b_first) ||
	       is_near(a_first, b->pause_ends) || is_near(a_first, b_first);
}

/* The backends that could take over from one on a silent host. */
struct fallbacks {
	/* Of those whose hosts are up or may only pause, and of the others: one that has not been silent lately, or else the
	 * last to fall silent. NULL: there is none. */
	const struct evidence *up, *down;
	bool equal; /* one of the first kind is no backup */
};

static struct fallbacks find_fallbacks(const struct hearing *h)
{
	struct fallbacks all = {0};

	for (size_t i = 0; i < h->vip->n_backends && (!all.up || all.up->pause_ends); i++) {
		const struct evidence *e = &h->evidence[i];
		uint32_t reasons = h->out->backends[i].reasons;
		bool down = reasons & REASONS_HOST;
		const struct evidence **last = down ? &all.down : &all.up;

		if (is_shut(h, i) || reasons & (REASON_DRAINED | REASON_CHECK_FAILS) ||
			e->health == HEALTH_CONFIRMED || (down && !e->pause_ends))
			continue;
		if (!*last || !e->pause_ends || e->pause_ends > (*last)->pause_ends)
			*last = e;
		all.equal |= !down && !options_or_none(h->vip->backends[i].options)->backup;
	}
	return all;
}

/* Whether several backends fell silent with this one, itself included, and it matters which of them a client gets. */
static bool shares_roles(const struct hearing *h, const struct evidence *with)
{
	bool roles = h->all.affinity;
	size_t n = 0;

	for (size_t i = 0; i < h->vip->n_backends; i++) {
		if (is_shut(h, i) || !judge_fell_together(with, &h->evidence[i]))
			continue;
		roles |= options_or_none(h->vip->backends[i].options)->backup;
		n++;
	}
	return n > 1 && roles && !h->all.primary;
}

/* Hosts that fell silent together, as in a split, reach each step one after the other. They are seen back so, and so are their
 * vipds. That order is no evidence: it cuts no connection, wakes no backup and moves no sticky client. */
static void judge_joint_silence(struct hearing *h)
{
	const struct fallbacks all = find_fallbacks(h);
	const struct evidence *last = all.up ?: all.down;
	bool roles;

	if (!last || !last->pause_ends)
		return;
	roles = shares_roles(h, last);
	for (size_t i = 0; i < h->vip->n_backends; i++) {
		struct ruling *r = &h->out->backends[i];

		if (!judge_fell_together(last, &h->evidence[i]))
			continue;
		if (roles && h->evidence[i].was_ready) {
			h->doubts |= r->weak |= r->reasons & REASON_AWAITED;
			r->reasons &= ~REASON_AWAITED;
		}
		if (!(r->reasons & REASONS_HOST))
			continue;
		r->reasons &= ~REASONS_HOST;
		if (all.up && (h->all.affinity || !all.equal))
			h->doubts |= r->weak |= REASON_HOST_DOWN;
		else
			r->reasons |= REASON_HOST_DOWN;
	}
}

/* A connection that waits for a silent host may still succeed. One that is refused has failed. A host that has only just
 * fallen silent is the better hope. */
static void judge_hosts(struct hearing *h)
{
	bool heard = false, way = false, fresh = false;

	for (size_t i = 0; i < h->vip->n_backends && !(heard && way); i++) {
		uint32_t reasons = h->out->backends[i].reasons;
		enum health health = judge_health(&h->vip->backends[i], &h->evidence[i]);
		bool is_up = !(reasons & (REASON_REFUSED | REASONS_HOST));

		heard |= is_up && (health == HEALTH_UP || health == HEALTH_HELD);
		way |= is_up && !is_shut(h, i);
		fresh |= reasons & REASON_HOST_DOWN && !is_shut(h, i);
	}
	h->out->all_down = h->vip->n_backends > 0 && !heard;
	if (!way)
		waive_for_all(h, fresh ? REASON_HOST_DOWN : REASONS_HOST);
}

/* A host that may only pause, or is back and held or awaited, gives way to equal backends that work, and to no others. For
 * a silent host, those of a held one work. */
static void judge_pauses(struct hearing *h)
{
	bool relief = false, held = false;

	for (size_t i = 0; i < h->vip->n_backends && !h->all.affinity && !h->all.primary; i++) {
		const struct ruling *r = &h->out->backends[i];
		uint32_t doubts = (r->weak | r->waived) & (REASONS_HOST | REASON_AWAITED);

		if (r->reasons ||
			(h->relieved && !options_or_none(h->vip->backends[i].options)->backup))
			continue;
		relief |= !doubts;
		held |= doubts == REASON_HOST_DOWN && h->evidence[i].health == HEALTH_HELD;
	}
	for (size_t i = 0; i < h->vip->n_backends; i++) {
		struct ruling *r = &h->out->backends[i];

		if (!relief || h->options->ports_ignored)
			r->weak &= ~REASON_AWAITED;
		if (!relief && h->evidence[i].health == HEALTH_HELD)
			r->weak &= ~REASON_HOST_DOWN;
		if (relief || held)
			r->reasons |= r->weak & REASONS_PAUSE;
		else
			r->waived |= r->weak & REASON_HOST_DOWN;
	}
}

/* The greater, the readier. 0: it refuses connections. */
static uint64_t rank_of(const struct hearing *h, size_t i)
{
	uint32_t reasons = h->out->backends[i].reasons;

	if ((reasons & REASONS_PORT) == REASON_AWAITED && h->evidence[i].open)
		return reasons & REASON_DRAINED ? 1 : 2;
	if (reasons & REASONS_PORT & ~REASON_QUEUE_FULL)
		return 0;
	if (h->evidence[i].leaving)
		return 3;
	if (reasons & REASON_DRAINED)
		return h->evidence[i].drained < INT64_MAX ? h->evidence[i].drained : INT64_MAX;
	return reasons & REASON_QUEUE_FULL ? UINT64_MAX - 1 : UINT64_MAX;
}

static void judge_ports(struct hearing *h)
{
	uint64_t best = 0;
	bool refusals = false, listens = false, takes = false;

	for (size_t i = 0; i < h->vip->n_backends; i++) {
		uint32_t reasons = h->out->backends[i].reasons;

		if (reasons & (REASON_REFUSED | REASON_TASK))
			continue;
		refusals |= reasons & REASONS_CLOSED;
		listens |= reasons == REASON_CHECK_FAILS;
		if (!(reasons & REASONS_HOST) && rank_of(h, i) > best)
			best = rank_of(h, i);
		takes |= rank_of(h, i) > 0 && !(reasons & REASONS_HOST) &&
			 (h->out->all_down || !(h->out->backends[i].waived & REASONS_HOST));
	}
	h->out->silent = !takes && refusals && !listens;
	for (size_t i = 0; i < h->vip->n_backends; i++) {
		uint64_t rank = rank_of(h, i);
		bool may_return = rank > 0 && !h->evidence[i].forced;

		if (rank >= best && !(h->out->backends[i].reasons &
					    (REASON_MAPPED | (listens ? REASONS_CLOSED : 0))))
			waive(&h->out->backends[i],
				REASONS_PORT | (may_return ? REASON_DRAINED : 0));
	}
}

/* --- backends that listen and fail --------------------------------------------- */

/* Whether it is among those that share the new connections, unless it fails. */
static bool is_equal(const struct hearing *h, size_t i)
{
	return !(h->out->backends[i].reasons & ~REASONS_FAILING) &&
	       (!h->relieved || options_or_none(h->vip->backends[i].options)->backup);
}

/* Some protocols have no answers, or end with a reset. It is no failure unless some backend shows that this one differs. */
static void drop_habits(struct hearing *h)
{
	for (size_t i = 0; i < h->vip->n_backends; i++)
		if (h->evidence[i].conduct == CONDUCT_ANSWERS &&
			!(h->out->backends[i].reasons & ~REASON_BACKUP))
			return;
	for (size_t i = 0; i < h->vip->n_backends; i++)
		if (h->evidence[i].conduct != CONDUCT_UNANSWERED)
			h->out->backends[i].weak &= ~(REASON_UNANSWERED | REASON_RESETS);
}

/* Weak reasons count from here on, unless clients would move. A full queue counts if an equal one has room. */
static void admit_weak(struct hearing *h)
{
	bool pinned = h->all.affinity || h->all.primary, room = false;

	for (size_t i = 0; i < h->vip->n_backends; i++) {
		const struct ruling *r = &h->out->backends[i];

		room |= is_equal(h, i) && !r->reasons && !((r->weak | r->waived) & REASONS_PORT);
	}
	for (size_t i = 0; i < h->vip->n_backends; i++) {
		struct ruling *r = &h->out->backends[i];

		r->reasons |= r->weak & ~REASONS_PAUSE;
		if (pinned)
			waive(r, r->weak);
		if (!room || h->options->ports_ignored)
			waive(r, r->weak & REASON_QUEUE_FULL);
		if (h->options->eject != EJECT_YES)
			waive(r, REASONS_FAILING);
	}
}

/* What the equal backends show. */
struct measure {
	size_t n;
	bool works;        /* one has no strong reason against it */
	uint32_t counting; /* the weak reasons that count, because one does better */
	bool welcoming;    /* one answers, and leaves no strangers unanswered */
};

static struct measure take_measure(const struct hearing *h)
{
	struct measure m = {0};

	for (size_t i = 0; i < h->vip->n_backends; i++) {
		const struct ruling *r = &h->out->backends[i];
		const struct evidence *e = &h->evidence[i];

		if (!is_equal(h, i))
			continue;
		m.n++;
		if ((r->reasons | (r->waived & REASONS_PORT)) & ~r->weak)
			continue;
		m.works = true;
		if (r->weak)
			continue;
		m.counting |= REASON_UNREACHABLE;
		if (e->conduct != CONDUCT_DOUBTFUL)
			m.counting |= REASON_QUEUE_STUCK;
		if (e->conduct == CONDUCT_ANSWERS)
			m.counting |= REASON_UNANSWERED | REASON_RESETS;
		m.welcoming |= e->conduct == CONDUCT_ANSWERS && !e->strangers;
	}
	return m;
}

/* Lets so many equal backends stay out that have a strong reason, or only weak ones. Returns how many more may. One beyond a
 * split would take no load off the others, so it stays out in any case. */
static size_t limit_out(struct hearing *h, bool strong, size_t n)
{
	for (size_t i = 0; i < h->vip->n_backends; i++) {
		struct ruling *r = &h->out->backends[i];

		if (!is_equal(h, i) || !r->reasons || strong != !!(r->reasons & ~r->weak))
			continue;
		if (n > 0)
			n--;
		else if (!h->evidence[i].split)
			waive(r, REASONS_FAILING);
	}
	return n;
}

/* Returns how many more backends may stay out. */
static size_t judge_failures(struct hearing *h)
{
	const struct measure m = take_measure(h);

	for (size_t i = 0; i < h->vip->n_backends; i++) {
		struct ruling *r = &h->out->backends[i];
		uint32_t counting = (m.counting & r->weak) | (m.works ? ~r->weak : 0);

		/* A client that sends garbage is a stranger to all of them. */
		if (h->evidence[i].strangers && !m.welcoming)
			counting &= ~(REASON_UNANSWERED | REASON_RESETS);
		if (r->reasons & ~REASONS_FAILING)
			waive(r, REASONS_FAILING);
		else if (is_equal(h, i))
			waive(r, REASONS_FAILING & ~counting);
	}
	return limit_out(h, false, limit_out(h, true, m.n / 2));
}

/* Takes out up to `n` backends whose check is unclear, if an equal backend has nothing against it. Most of them work, so this
 * comes last: backends that really fail leave first. */
static void judge_unclear(struct hearing *h, size_t n)
{
	bool better = false;

	for (size_t i = 0; i < h->vip->n_backends; i++) {
		const struct ruling *r = &h->out->backends[i];
		const struct evidence *e = &h->evidence[i];

		better |= is_equal(h, i) && !(r->reasons | r->waived | r->weak) && !e->unclear &&
			  e->conduct != CONDUCT_DOUBTFUL;
	}
	if (!better || h->all.affinity || h->all.primary || h->options->eject != EJECT_YES)
		n = 0;
	for (size_t i = 0; i < h->vip->n_backends; i++) {
		struct ruling *r = &h->out->backends[i];

		if (!h->evidence[i].unclear || r->reasons)
			continue;
		r->weak |= REASON_CHECK_UNCLEAR;
		r->reasons |= REASON_CHECK_UNCLEAR;
		if (n > 0)
			n--;
		else
			waive(r, REASON_CHECK_UNCLEAR);
	}
}

static void hear(struct hearing *h, size_t i)
{
	struct ruling *r = &h->out->backends[i];
	uint32_t reasons = reasons_of(&h->vip->backends[i], &h->evidence[i]);
	enum health health = judge_health(&h->vip->backends[i], &h->evidence[i]);

	if (h->options->eject == EJECT_NO)
		reasons &= ~REASONS_FAILING;
	r->weak = reasons & weak_of(&h->evidence[i]);
	if (health == HEALTH_SILENT || health == HEALTH_HELD)
		r->weak |= REASON_HOST_DOWN;
	r->reasons = reasons & ~r->weak;
	h->doubts |= r->weak | (reasons & REASONS_FAILING);
	if (h->evidence[i].unclear && h->options->eject != EJECT_NO)
		h->doubts |= REASON_CHECK_UNCLEAR;
	if (h->options->eject == EJECT_REPORT)
		waive(r, REASONS_FAILING);
	if (h->options->ports_ignored)
		waive(r, REASONS_PORT);
}

/* A primary is the only way in all families. Weak evidence moves no sticky client. */
static enum prospect prospect_of(const struct hearing *h)
{
	uint32_t flaws = REASONS_HOST | REASON_DRAINED |
			 (h->options->ports_ignored ? 0 : REASONS_PORT & ~REASON_QUEUE_FULL);
	enum prospect best = h->all.primary ? PROSPECT_GOOD : PROSPECT_AWAITED;

	for (size_t i = 0; i < h->vip->n_backends && best != PROSPECT_GOOD; i++) {
		const struct ruling *r = &h->out->backends[i];
		uint32_t has = r->waived & flaws & ~(h->all.affinity ? r->weak : 0);

		if (r->weight && (!(has & REASON_AWAITED) || h->evidence[i].open))
			best = has ? PROSPECT_MAKESHIFT : PROSPECT_GOOD;
	}
	return best;
}

struct judgement *judge_vip(
	const struct vip *vip, const struct evidence *evidence, const struct judge_options *options)
{
	struct judgement *j = xcalloc(1, sizeof(*j) + vip->n_backends * sizeof(*j->backends));
	struct hearing h = {vip, evidence, options, j, vip_options_of(vip)};
	size_t n_spare = 0;

	j->sticky = h.all.affinity;
	for (size_t i = 0; i < vip->n_backends; i++)
		hear(&h, i);
	judge_joint_silence(&h);
	judge_hosts(&h);
	judge_ports(&h);
	h.relieved = !h.all.primary && roles_rest_backups(vip, evidence, options, j);
	if (h.doubts) {
		judge_pauses(&h);
		drop_habits(&h);
		admit_weak(&h);
		n_spare = judge_failures(&h);
	}
	if (h.doubts & REASON_CHECK_UNCLEAR)
		judge_unclear(&h, n_spare);
	if (h.all.primary)
		roles_follow_primary(vip, evidence, options, j);
	else if (h.all.prefer)
		roles_rest_far(vip, evidence, options, h.all.prefer, j);
	for (size_t i = 0; i < vip->n_backends; i++) {
		if (j->backends[i].reasons & REASON_DRAINED && evidence[i].cut)
			j->backends[i].reasons |= REASON_FORCED_OUT;
		j->backends[i].weight = j->backends[i].reasons ? 0 : weight_of(&vip->backends[i]);
	}
	j->prospect = prospect_of(&h);
	return j;
}
