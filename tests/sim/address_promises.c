/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tests/sim/address_promises.h"

#include <sys/param.h>

/* A node may take this long to learn of a change on another node. The time covers failure detection, one periodic
 * check, and a report's way through a congested link. */
#define NEWS_TAKE (2 * SECOND)
#define HANGS_AFTER (9 * SECOND)
/* The time allowed for HAProxy's health checks to notice a fault, and for another node to take over the public IP
 * address. */
#define RECOVERY (20 * SECOND)
/* A node that was walled off has its rank again once HAProxy has had a server for this time. */
#define SERVER_LASTS (15 * SECOND)

/* Returns how fit a host really is to hold the pool's address, as an enum true_rank; lower is better. HAProxy counts
 * as hanging once it has not answered for `hangs_after`. */
static int true_rank(
	const struct promises *p, const struct world *w, const struct host *h, nsec_t hangs_after)
{
	if (!host_runs_vipd(h) || !h->has_pool || h->vipd.leaves_at ||
		host_has(h, FAULT_PROXY_ENDED) || host_has(h, FAULT_PRIMARY_PORT_TAKEN))
		return NO_RANK;
	if (w->now - p->of[h - w->hosts].proxy_answered_at >= hangs_after)
		return HANGS;
	if (host_has(h, FAULT_GOODBYE))
		return LEAVING;
	if (host_has(h, FAULT_DRAIN))
		return DRAINED;
	return host_has(h, FAULT_PORT_TAKEN) ? LACKS_PORT : SERVES;
}

static bool hears(const struct world *w, const struct host *a, const struct host *b)
{
	return host_runs_vipd(a) && peer_is_heard(&a->vipd.peers[b - w->hosts]);
}

/* ---- promise 1: in the end, one node has the address ---- */

/* Returns whether an isolated node is allowed not to take the pool's public IP address. Such a node cannot tell whether
 * all others have failed, or whether the network is split and another node serves. */
static bool may_stand_back(const struct world *w, const struct host *h)
{
	return host_runs_vipd(h) && h->vipd.isolation.is_apart &&
	       ((w->floats && w->doubts) || !world_reaches_server(w, h));
}

static bool is_calm(const struct promises *p, const struct world *w)
{
	nsec_t since = MAX(w->changed, p->wide_fault_at) + (w->floats ? ADDRESS_HEARD : 0);

	EACH_NODE (h, w) {
		if (host_has(h, FAULT_SPLIT) || host_has(h, FAULT_QUEUE) ||
			host_has(h, FAULT_PAUSE) || may_stand_back(w, h))
			return false;
		if (host_runs_vipd(h))
			since = MAX(since, p->of[h - w->hosts].away_at + SETTLE);
		since = MAX(since,
			MAX(h->began[FAULT_VIPD_STOPPED], h->began[FAULT_VIPD_FROZEN]) + LEASE);
		if (host_has(h, FAULT_PROXY_HANGS))
			since = MAX(since, w->changed + HANGS_AFTER);
	}
	return w->now >= since + 5 * SECOND;
}

static const char *check_calm(struct promises *p, const struct world *w)
{
	int best = NO_RANK, holder = NO_RANK, n = 0;

	if (!is_calm(p, w))
		return NULL;
	p->n_calm_ticks++;
	EACH_NODE (h, w) {
		int rank = true_rank(p, w, h, HANGS_AFTER);

		best = MIN(best, rank);
		n += world_has_address(w, h);
		holder = world_has_address(w, h) ? rank : holder;
	}
	if (n > 1)
		return "1: several nodes have the address";
	if (n == 1 && holder == NO_RANK)
		return "1: a node without a rank has the address";
	return holder == best ? NULL : "1: no node of the best rank has the address";
}

/* ---- promises 2 and 4: the address moves only for a reason ---- */

static bool has_reason_to_yield(
	const struct promises *p, const struct world *w, const struct host *h)
{
	nsec_t lately = w->now - NEWS_TAKE;
	int worst = NO_RANK;

	if (p->of[h - w->hosts].useless_at >= lately || h->began[FAULT_OUTDATED] >= lately)
		return true;
	while (p->of[h - w->hosts].at_worst[worst] < lately)
		worst--;
	for (int k = 0; k < N_HOSTS; k++) {
		int best = SERVES;

		while (p->of[k].at_best[best] < lately)
			best++;
		if (&w->hosts[k] != h && (best < worst || p->of[k].had_address_at >= lately))
			return true;
	}
	return worst == NO_RANK;
}

static void note_contact(
	struct promises *p, const struct world *w, const struct host *h, const struct host *other)
{
	__typeof__(p->of[0]) *own = &p->of[h - w->hosts];
	size_t k = other - w->hosts, n_holders = 0;

	EACH_NODE (any, w)
		n_holders += world_has_address(w, any);
	if (!world_has_address(w, h) || n_holders > 1)
		own->heard_since[k] = own->known_to[k] = 0;
	else if (!hears(w, other, h))
		own->heard_since[k] = 0;
	else if (!own->heard_since[k])
		own->heard_since[k] = w->now;
	else if (w->now >= own->heard_since[k] + NEWS_TAKE)
		own->known_to[k] = other->vipd.started;
	if (other->vipd.peers[h - w->hosts].contact == PRESENCE_DOWN || !host_runs_vipd(other) ||
		(w->floats ? !hears(w, other, h) : !host_is_online(h) || !host_is_online(other)))
		own->answers_since[k] = w->now;
	else if (w->now > own->answers_since[k] + NEWS_TAKE + SECOND)
		own->answered_at[k] = w->now - h->queue - other->queue;
}

static const char *check_move(struct promises *p, const struct world *w, const struct host *h)
{
	size_t i = h - w->hosts;
	bool has = world_has_address(w, h);

	if (has == p->of[i].had_address)
		return NULL;
	p->n_moves += has;
	if (p->is_gentle)
		return "4: the address moves although nothing has failed";
	if (!has)
		return !has_reason_to_yield(p, w, h)
			       ? "2: a node gives the address up without a reason"
			       : NULL;
	EACH_NODE (holder, w) {
		size_t k = holder - w->hosts;

		if (p->of[k].known_to[i] == h->vipd.started && world_has_address(w, holder) &&
			!holder->report.leaving && w->now < p->of[k].answered_at[i] + PAUSE_TIME)
			return "2: a node takes the address before its holder has been silent for "
			       "the pause time";
	}
	return NULL;
}

/* ---- promise 3: two nodes that hear each other do not both keep the address ---- */

static const char *check_pair(
	struct promises *p, const struct world *w, const struct host *a, const struct host *b)
{
	nsec_t *since = &p->of[a - w->hosts].shared_since[b - w->hosts];

	if (!world_has_address(w, a) || !world_has_address(w, b) || !hears(w, a, b) ||
		!hears(w, b, a))
		*since = w->now;
	return w->now > *since + 3 * SECOND ? "3: two nodes that hear each other keep the address"
					    : NULL;
}

/* ---- promises 5 and 6: visitors are served ---- */

static size_t count_faults(const struct host *h, enum fault first, enum fault end)
{
	size_t n = 0;

	for (enum fault f = first; f < end; f++)
		n += host_has(h, f);
	return n;
}

static void note_networks(struct promises *p, const struct world *w, const struct host *h)
{
	__typeof__(p->of[0]) *own = &p->of[h - w->hosts];

	if (count_faults(h, N_PLAIN_FAULTS, N_FAULTS))
		p->wide_fault_at = w->now;
	if (!host_is_online(h) || host_has(h, FAULT_SPLIT) || host_has(h, FAULT_GATEWAY) ||
		w->now < h->began[FAULT_QUEUE] + h->queue || !host_runs_vipd(h))
		own->offline_at = w->now;
	else if (w->now >= own->offline_at + UPLINK_EVERY)
		own->online_at = w->now;
	EACH_NODE (other, w)
		if (other != h && h->vipd.peers[other - w->hosts].seen.presence != PRESENCE_DOWN)
			own->joined_at = w->now;
	if (w->now >= own->online_at + PAUSE_TIME ||
		(w->now >= own->joined_at + PAUSE_TIME && !world_reaches_server(w, h)))
		own->useless_at = w->now;
}

static void note_wall(struct promises *p, const struct world *w, const struct host *h)
{
	__typeof__(p->of[0]) *own = &p->of[h - w->hosts];
	bool lasts = w->now < own->walled_until && (h->all_down || !host_runs_vipd(h));

	if (lasts || h->vipd.has_unreached)
		own->walled_until = w->now + SERVER_LASTS;
	if (w->now < own->walled_until)
		own->useless_at = p->wide_fault_at = w->now;
}

/* Returns whether a wall at this host may still make visitors fail. In a pool for one node, no other node has servers. */
static bool is_excused_by_wall(
	const struct promises *p, const struct world *w, const struct host *h)
{
	if (host_has(h, FAULT_WALL))
		return w->count == 1 || w->now < w->changed + UNREACHED + RECOVERY;
	return w->now < p->of[h - w->hosts].walled_until + RECOVERY;
}

static bool serves_visitors(const struct world *w, const struct host *h)
{
	return world_has_address(w, h) && (!w->floats || w->target == h) && host_is_online(h) &&
	       world_reaches_server(w, h) && !host_has(h, FAULT_OUTDATED);
}

static const char *check_visitors(const struct promises *p, const struct world *w)
{
	bool is_possible = false, is_served = false;
	size_t n_faults = 0;

	if (w->now < w->changed + RECOVERY)
		return NULL;
	EACH_NODE (h, w) {
		if (count_faults(h, 0, N_PLAIN_FAULTS) || is_excused_by_wall(p, w, h) ||
			(!w->floats && host_has(h, FAULT_OUTDATED)))
			return NULL;
		n_faults += count_faults(h, 0, N_FAULTS);
		is_possible |= !count_faults(h, 0, N_FAULTS) && !h->vipd.failed_at &&
			       world_reaches_server(w, h);
		is_served |= serves_visitors(w, h);
	}
	return n_faults <= 1 && is_possible && !is_served
		       ? "5: visitors fail beside a node that could serve them"
		       : NULL;
}

/* Checks that some node takes the pool's public IP address again after the last one has given it up, unless a fault has
 * begun or ended meanwhile. Returns the broken promise, or NULL. */
static const char *check_return(struct promises *p, const struct world *w)
{
	EACH_NODE (h, w) {
		if (count_faults(h, 0, N_PLAIN_FAULTS))
			return NULL;
		if (world_has_address(w, h))
			p->held_at = w->now;
	}
	return !w->floats && p->held_at > w->changed + NEWS_TAKE &&
			       w->now > p->held_at + 4 * PAUSE_TIME + SECOND
		       ? "5: nobody takes the address back"
		       : NULL;
}

static const char *check_call(const struct promises *p, const struct world *w, const struct host *h)
{
	nsec_t lost_at = MAX(p->of[h - w->hosts].away_at, h->began[FAULT_PRIVATE]);

	if (h->called_at != w->now)
		return NULL;
	if (host_has(h, FAULT_OUTDATED))
		return "6: a host that is back after months calls the provider";
	/* Allow more time if the node had already lost its peers when its private network failed. Only HAProxy's health
	 * checks can then show it the failure. */
	if (p->of[h - w->hosts].joined_at < lost_at)
		lost_at += h->checks_take;
	return host_has(h, FAULT_PRIVATE) && !h->has_server && w->now > lost_at + NEWS_TAKE
		       ? "6: a node without the cluster and without servers calls the provider"
		       : NULL;
}

static const char *check_wide(struct promises *p, const struct world *w)
{
	const char *broken = NULL;

	EACH_NODE (h, w) {
		note_networks(p, w, h);
		note_wall(p, w, h);
		broken = broken ?: check_call(p, w, h);
	}
	return broken ?: check_visitors(p, w) ?: check_return(p, w);
}

const char *promises_check(struct promises *p, const struct world *w)
{
	const char *broken = w->is_wide ? check_wide(p, w) : NULL;

	EACH_NODE (h, w) {
		size_t i = h - w->hosts;

		if (!host_has(h, FAULT_PROXY_HANGS) && !host_has(h, FAULT_PROXY_ENDED))
			p->of[i].proxy_answered_at = w->now;
		if (world_has_address(w, h))
			p->of[i].had_address_at = w->now;
		if (!host_runs_vipd(h))
			p->of[i].away_at = w->now;
		p->of[i].at_best[true_rank(p, w, h,
			w->now < p->of[i].away_at + HANGS_AFTER ? UINT64_MAX : HANGS_AFTER)] =
			w->now;
		p->of[i].at_worst[true_rank(p, w, h, HANGS_AFTER - SECOND)] = w->now;
		broken = broken ?: check_move(p, w, h);
		p->of[i].had_address = world_has_address(w, h);
	}
	EACH_NODE (h, w)
		EACH_NODE (other, w)
			if (other != h) {
				note_contact(p, w, h, other);
				broken = broken ?: check_pair(p, w, h, other);
			}
	return broken ?: check_calm(p, w);
}
