/* SPDX-License-Identifier: GPL-2.0-or-later */
/* First each backend gets all reasons that speak against it. Then each rule waives some, in view of the others. */
#include "agent/readiness/judge.h"

#include "agent/readiness/roles.h"

struct hearing {
	const struct vip *vip;
	const struct evidence *evidence;
	const struct judge_options *options;
	struct judgement *out;
};

/* Several nodes may offer a backend that is elsewhere, and the table has a living one if there is any. Whether the backend
 * itself is dead, nobody knows. */
static enum health health_of(const struct vip_backend *b, const struct evidence *e)
{
	if (b->options && b->options->elsewhere)
		return b->options->orphaned ? HEALTH_DOWN : HEALTH_UP;
	return e->health;
}

static uint32_t weight_of(const struct vip_backend *b)
{
	return b->options && b->options->weight ? b->options->weight : b->weight;
}

static uint32_t reasons_of(const struct vip_backend *b, const struct evidence *e)
{
	static const uint32_t of_host[] = {
		[HEALTH_DOWN] = REASON_HOST_DOWN,
		[HEALTH_CONFIRMED] = REASON_HOST_DEAD,
		[HEALTH_HELD] = REASON_HOST_DOWN,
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
	       (e->mapped ? REASON_MAPPED : 0) | (b->refused ? REASON_REFUSED : 0) |
	       (b->weight ? 0 : REASON_TASK) | of_host[health_of(b, e)] | of_port[e->port] |
	       (e->drained ? REASON_DRAINED : 0);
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

static void judge_hosts(struct hearing *h)
{
	for (size_t i = 0; i < h->vip->n_backends; i++)
		if (!(h->out->backends[i].reasons & (REASON_REFUSED | REASONS_HOST)))
			return;
	h->out->all_down = h->vip->n_backends > 0;
	waive_for_all(h, REASONS_HOST);
}

/* The greater, the readier. 0: it refuses connections. */
static uint64_t rank_of(const struct hearing *h, size_t i)
{
	uint32_t reasons = h->out->backends[i].reasons;

	if (reasons & REASONS_PORT & ~REASON_QUEUE_FULL)
		return 0;
	if (reasons & REASON_DRAINED)
		return h->evidence[i].drained < INT64_MAX ? h->evidence[i].drained : INT64_MAX;
	return reasons & REASON_QUEUE_FULL ? UINT64_MAX - 1 : UINT64_MAX;
}

static void judge_ports(struct hearing *h)
{
	uint64_t best = 0;
	bool refusals = false;

	for (size_t i = 0; i < h->vip->n_backends; i++) {
		uint32_t reasons = h->out->backends[i].reasons;

		if (reasons & (REASON_REFUSED | REASON_TASK))
			continue;
		refusals |= reasons & REASONS_CLOSED;
		if (!(reasons & REASONS_HOST) && rank_of(h, i) > best)
			best = rank_of(h, i);
	}
	h->out->silent = best == 0 && refusals;
	for (size_t i = 0; i < h->vip->n_backends; i++) {
		uint64_t rank = rank_of(h, i);
		bool may_return = rank > 0 && !h->evidence[i].forced;

		if (rank >= best && !(h->out->backends[i].reasons & REASON_MAPPED))
			waive(&h->out->backends[i],
				REASONS_PORT | (may_return ? REASON_DRAINED : 0));
	}
}

/* The failures that count, because one of the backends that would get connections does better. Returns the number of
 * those backends, too. */
static uint32_t find_better(const struct hearing *h, size_t *ret_n)
{
	uint32_t counting = 0;

	*ret_n = 0;
	for (size_t i = 0; i < h->vip->n_backends; i++) {
		const struct ruling *r = &h->out->backends[i];
		enum conduct conduct = h->evidence[i].conduct;

		*ret_n += !(r->reasons & ~REASONS_FAILING);
		if (r->reasons || r->waived & REASONS_PORT)
			continue;
		counting |= REASON_UNREACHABLE;
		if (conduct != CONDUCT_DOUBTFUL)
			counting |= REASON_QUEUE_STUCK;
		if (conduct == CONDUCT_ANSWERS)
			counting |= REASON_UNANSWERED | REASON_RESETS;
	}
	return counting;
}

static void judge_failures(struct hearing *h)
{
	size_t n, n_out = 0;
	uint32_t counting = find_better(h, &n);

	for (size_t i = 0; i < h->vip->n_backends; i++) {
		struct ruling *r = &h->out->backends[i];
		enum conduct conduct = h->evidence[i].conduct;

		/* Some protocols are like that. */
		if (conduct == CONDUCT_MUTE || conduct == CONDUCT_RESETS)
			r->reasons &= counting | ~(REASON_UNANSWERED | REASON_RESETS);
		if (h->options->eject == EJECT_NO)
			r->reasons &= ~REASONS_FAILING;
		waive(r, REASONS_FAILING & ~counting);
		if (h->options->eject == EJECT_REPORT || r->reasons & ~REASONS_FAILING ||
			n_out == n / 2)
			waive(r, REASONS_FAILING);
		n_out += (r->reasons & REASONS_FAILING) != 0;
	}
}

struct judgement *judge_vip(
	const struct vip *vip, const struct evidence *evidence, const struct judge_options *options)
{
	struct judgement *j = xcalloc(1, sizeof(*j) + vip->n_backends * sizeof(*j->backends));
	struct hearing h = {vip, evidence, options, j};

	for (size_t i = 0; i < vip->n_backends; i++)
		j->backends[i].reasons = reasons_of(&vip->backends[i], &evidence[i]);
	if (options->ports_ignored)
		waive_for_all(&h, REASONS_PORT);
	judge_hosts(&h);
	judge_ports(&h);
	judge_failures(&h);
	roles_judge(vip, evidence, options, j);
	for (size_t i = 0; i < vip->n_backends; i++)
		j->backends[i].weight = j->backends[i].reasons ? 0 : weight_of(&vip->backends[i]);
	return j;
}
