/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/rules.h"

#include <limits.h>
#include <sys/param.h>

#include "agent/base/checksum.h"
#include "gossip/gossip.h"

/* HAProxy counts as late if it is silent for this time, and as ended if it refuses connections for longer. A reload, or
 * a restart by systemd, is faster. */
#define PROXY_BACK (2 * NSEC_PER_SEC)
/* HAProxy counts as hanging if it is silent for this time, which is as long as a health check may take. */
#define PROXY_HANGS_AFTER (9 * NSEC_PER_SEC)
/* A pool (a load balancer in HAProxy) without a floating address moves to another node only after HAProxy has been
 * gone for this time, because the move needs a change in DNS or in an external load balancer. */
#define PROXY_GONE_AFTER (10 * NSEC_PER_SEC)
/* A vipd that merely restarts is back within this time. */
#define VIPD_BACK (2 * NSEC_PER_SEC)
/* A node that comes back may have lost the pool's address or its ability to serve meanwhile. Its report is trusted only
 * after this time, in which a new one arrives even over a congested network. */
#define REPORT_RENEWED NSEC_PER_SEC
/* Before a node takes an address, it asks the network who has it. The address counts as free after PATIENCE without an
 * answer, or after PATIENCE_AGAIN if a machine has answered before. PATIENCE_RELEASED applies after a handover, when
 * the question is only a precaution and clients are waiting. */
#define PATIENCE_RELEASED (25 * NSEC_PER_MSEC)
#define PATIENCE (100 * NSEC_PER_MSEC)
#define PATIENCE_AGAIN (300 * NSEC_PER_MSEC)
/* A gateway's silence or answers, or a missing carrier, count once they have lasted for this time. It equals the
 * default wait for a silent host. With less, a gateway on a congested network would seem silent. */
#define UPLINK_PAUSE (3 * NSEC_PER_SEC)
/* Within this time, HAProxy's health checks mark an unreachable server as down, and vipd reads that result. */
#define CHECKS_TAKE (15 * NSEC_PER_SEC)
/* Within this time, HAProxy's first health check of an unreachable server fails, and vipd reads that result. */
#define ONE_CHECK_TAKES (8 * NSEC_PER_SEC)
/* During a split of the network, a node that had no servers waits for this time before it trusts one that is back. A
 * server seems to be back for a moment when vipd forgets its dead host, until vipd reads HAProxy's checks again. */
#define SERVER_STAYS (5 * NSEC_PER_SEC)
/* A node that has released a pool's address for another node takes it back if nobody has it after this many times the
 * wait for a silent node (`pause` in struct pool_view). The other node needs only one such wait to take it. */
#define PAUSES_TO_TAKE 3

/* ---- rule 1: a node's rank changes only by what it observes or is told ---- */

void pool_rules_take_news(struct proxy_record *r, enum proxy_news news, nsec_t watched)
{
	r->silent_for = news == PROXY_NEWS_ANSWER ? 0 : r->silent_for + watched;
	r->refused_for = news == PROXY_NEWS_REFUSAL ? r->refused_for + watched : 0;
	/* The first answer after a hang leads only to PROXY_LATE, in which this node takes no pool's address from
	 * another node. That node's HAProxy may be about to recover, too. */
	if (news == PROXY_NEWS_ANSWER)
		r->state = r->state == PROXY_HANGS ? PROXY_LATE : PROXY_WORKS;
	else if (r->refused_for > PROXY_BACK || r->state >= PROXY_ENDED)
		r->state = r->silent_for >= PROXY_GONE_AFTER ? PROXY_GONE : PROXY_ENDED;
	else if (r->silent_for >= PROXY_HANGS_AFTER)
		r->state = PROXY_HANGS;
	else if (r->silent_for >= PROXY_BACK || r->refused_for)
		r->state = PROXY_LATE;
}

static enum uplink_state uplink_state_of(const struct uplink_record *r)
{
	if (r->unsteady_for)
		return r->down_for > UPLINK_PAUSE ? UPLINK_NO_CARRIER : UPLINK_UNSTEADY;
	if (r->silent_for > UPLINK_PAUSE)
		return UPLINK_SILENT;
	return r->answered_for > UPLINK_PAUSE ? UPLINK_ANSWERS : UPLINK_UNPROVEN;
}

void pool_rules_take_uplink(struct uplink_record *r, enum uplink_news news)
{
	bool is_down = news == UPLINK_NEWS_NO_CARRIER;

	r->down_for = is_down ? r->down_for + UPLINK_EVERY : 0;
	r->unsteady_for =
		is_down ? UPLINK_PAUSE : r->unsteady_for - MIN(r->unsteady_for, UPLINK_EVERY);
	r->silent_for = news == UPLINK_NEWS_SILENCE ? r->silent_for + UPLINK_EVERY : 0;
	if (news == UPLINK_NEWS_ANSWER)
		r->answered_for += UPLINK_EVERY;
	else if (r->silent_for != UPLINK_EVERY) /* One lost packet is tolerated. */
		r->answered_for = 0;
	r->state = uplink_state_of(r);
}

static bool is_ready_peer(const struct pool_view *v, const struct candidate *c)
{
	return v->sight == SIGHT_CLEAR && c->presence == PRESENCE_UP && c->ready && !c->remote;
}

static bool has_better_uplink(const struct candidate *c, enum uplink_state own)
{
	return own == UPLINK_SILENT ? c->uplink == UPLINK_ANSWERS : c->uplink < UPLINK_UNSTEADY;
}

/* Returns whether this node should leave the pool's address to others because its carrier or gateway fails. That begins
 * only if another node has a better uplink: a router or switch that restarts fails for all nodes, and must not move the
 * address. */
bool pool_rules_is_offline(const struct pool_view *v, bool was_offline)
{
	enum uplink_state own = v->list[0].uplink;

	if (own != UPLINK_SILENT && own != UPLINK_NO_CARRIER)
		return false;
	for (const struct candidate *c = v->list + 1; c < v->list + v->n; c++)
		if (is_ready_peer(v, c) && has_better_uplink(c, own))
			return true;
	return was_offline;
}

enum serving pool_rules_serving(struct own_pool own)
{
	if (!own.in_force)
		return own.has_error ? SERVING_FAILED : SERVING_NOT;
	if (!own.has_address && (own.proxy == PROXY_HANGS || own.proxy == PROXY_GONE))
		return SERVING_FAILED;
	if (!own.has_address)
		return SERVING_WHOLE;
	/* In these cases the node must not have the pool's address, because another program could answer there in place
	 * of HAProxy, such as a standby database at the port for the primary. */
	if (own.proxy >= PROXY_ENDED || own.lacks_primary_port ||
		(own.has_error && !own.at_address))
		return SERVING_FAILED;
	if (own.proxy == PROXY_HANGS || own.is_offline)
		return SERVING_HANGS;
	return own.lacks_port ? SERVING_PARTLY : SERVING_WHOLE;
}

/* How well a node can serve at the pool's address, from best to worst. */
enum node_rank {
	RANK_SERVES,
	RANK_LACKS_PORT,
	RANK_LACKS_CERTIFICATE,
	RANK_DRAINED,
	RANK_LEAVING,
	RANK_HANGS,
	RANK_NONE,
};

/* Returns how well the node could serve at the pool's address, assuming that it is in the network of that address. */
static enum node_rank rank_if_near(const struct candidate *c)
{
	if (c->serving == SERVING_NOT || c->serving == SERVING_FAILED)
		return RANK_NONE;
	if (c->serving == SERVING_HANGS)
		return RANK_HANGS;
	if (c->leaving)
		return RANK_LEAVING;
	if (c->drained)
		return RANK_DRAINED;
	if (c->lacks_certificate)
		return RANK_LACKS_CERTIFICATE;
	return c->serving == SERVING_PARTLY ? RANK_LACKS_PORT : RANK_SERVES;
}

/* Returns how well the node can serve at the pool's address, judged by the node's own report alone. */
static enum node_rank reported_rank(const struct candidate *c)
{
	return c->remote ? RANK_NONE : rank_if_near(c);
}

/* ---- ranking the candidates ---- */

/* What the rules conclude about one node that could run the pool. */
struct ranked {
	const struct candidate *candidate;
	enum node_rank rank;
	enum serving prospect; /* How well the node can be expected to run the pool. */
	/* The node is in the network of the pool's address, and has a vipd to renew the address' limited lifetime. */
	bool is_eligible;
	/* The node reports that it has the pool's address, and is fit to keep it (its rank is not RANK_NONE). */
	bool is_holder;
};

struct deciding {
	const struct pool_view *view;
	nsec_t now;
	size_t n;
	struct ranked *list; /* This node comes first, until the list is sorted. */
	struct placement place;
};

/* Returns whether `time` has been reached. If not, schedules another decision for that time at the latest. */
static bool has_come(struct deciding *d, nsec_t time)
{
	if (time > d->now)
		d->place.decide_again_at = MIN(d->place.decide_again_at, time);
	return time <= d->now;
}

/* Returns since when the node's vipd counts as absent. After an answered ping, the absence begins only when the next
 * answer is overdue. */
static nsec_t away_since(const struct candidate *c)
{
	if (!c->ping_answered_at)
		return c->presence_since;
	return MAX(c->presence_since, c->ping_answered_at + GOSSIP_ANSWER_TIME);
}

/* Returns whether the node counts in choosing who runs the pool and has its address. If only its host answers and its
 * vipd does not, the node keeps a pool or address that it has, but can take no new one. */
static bool takes_part(const struct candidate *c)
{
	if (c->presence == PRESENCE_HOST_ONLY)
		return c->serving == SERVING_WHOLE || c->holds_address;
	return c->presence == PRESENCE_UP;
}

/* Returns whether the node's vipd has been absent for longer than a restart takes. The pool's address then expires on
 * that node, because only vipd renews it. */
static bool loses_lease(struct deciding *d, const struct candidate *c)
{
	return c->presence == PRESENCE_HOST_ONLY && d->view->has_address &&
	       has_come(d, away_since(c) + VIPD_BACK);
}

/* Returns whether `c` is ready to take the pool's address from this node. If another program has one of the pool's
 * ports here, the same may be true there. That shows only once `c` has tried the same version of the pool. */
static bool can_take_over(const struct pool_view *v, const struct candidate *c)
{
	const struct candidate *self = &v->list[0];

	return c->ready &&
	       (reported_rank(self) != RANK_LACKS_PORT || c->tried_version == self->tried_version);
}

/* Returns how well the node can be expected to serve the pool. A node that has not tried yet is assumed to succeed, so
 * it goes before one that has failed. */
static enum serving prospect_of(const struct candidate *c)
{
	return c->serving == SERVING_NOT ? SERVING_WHOLE : c->serving;
}

static struct ranked rank_candidate(struct deciding *d, const struct candidate *c)
{
	bool is_eligible = !loses_lease(d, c) && !c->remote;
	enum node_rank rank = is_eligible ? rank_if_near(c) : RANK_NONE;

	return (struct ranked){.candidate = c,
		.rank = rank,
		.prospect = prospect_of(c),
		.is_eligible = is_eligible,
		.is_holder = c->holds_address && rank != RANK_NONE};
}

static void rank_candidates(struct deciding *d)
{
	const struct pool_view *v = d->view;

	for (const struct candidate *c = v->list; c < v->list + v->n; c++)
		if (takes_part(c))
			d->list[d->n++] = rank_candidate(d, c);
}

/* Returns a hash that breaks ties between nodes. It orders the nodes differently for each pool, so that the pools
 * spread over them. The hash is FNV-1a, followed by the finalizer of splitmix64. */
static uint64_t tie_breaker(const char *pool, uint64_t node)
{
	uint64_t h = checksum_add(CHECKSUM_START, pool, strlen(pool)) ^ node;

	h = (h ^ h >> 30) * 0xbf58476d1ce4e5b9;
	h = (h ^ h >> 27) * 0x94d049bb133111eb;
	return h ^ h >> 31;
}

/* Orders two equally good nodes; the result is negative if `first` is preferred. A node that already has the address or
 * the pool is preferred, so nothing moves when others join. */
static int compare_equals(const char *pool, const struct ranked *first, const struct ranked *second)
{
	const struct candidate *a = first->candidate, *b = second->candidate;

	if (first->is_holder != second->is_holder)
		return first->is_holder ? -1 : 1;
	if (first->is_holder && a->clients_since_ms != b->clients_since_ms)
		return COMPARE(b->clients_since_ms, a->clients_since_ms);
	if ((a->serving == SERVING_NOT) != (b->serving == SERVING_NOT))
		return a->serving == SERVING_NOT ? 1 : -1;
	return COMPARE(tie_breaker(pool, a->node), tie_breaker(pool, b->node));
}

/* ---- rule 2: wait before taking the address of a silent node ---- */

/* Returns how long to wait for silent nodes that may still have the pool's address. The last report of such a node
 * claims the address for ever, so it is ignored once another node has been seen with the address. */
static struct address_wait wait_for_holder(const struct pool_view *v, const struct holder_memory *m)
{
	struct address_wait wait = {0};

	for (const struct candidate *c = v->list; c < v->list + v->n; c++) {
		bool is_replaced = m->node != c->node && m->at > c->presence_since;
		bool is_timed = c->presence == PRESENCE_DOWN || v->floats;

		wait.is_released |=
			c->presence == PRESENCE_UP && c->node == m->node && !c->holds_address;
		if (c->presence == PRESENCE_UP || !c->holds_address || c->leaving || is_replaced)
			continue;
		wait.pause = v->pause;
		wait.ends = MAX(wait.ends, is_timed ? away_since(c) + v->pause : UINT64_MAX);
	}
	return wait;
}

static nsec_t patience_for(struct address_wait wait, bool was_answered)
{
	if (was_answered)
		return PATIENCE_AGAIN;
	return wait.is_released ? PATIENCE_RELEASED : PATIENCE;
}

nsec_t pool_rules_ask_for(
	struct address_wait wait, nsec_t unanswered, bool was_answered, nsec_t now)
{
	nsec_t least = patience_for(wait, was_answered);
	nsec_t left = wait.pause - MIN(wait.pause, unanswered);

	if (!was_answered)
		left = MIN(left, wait.ends - MIN(wait.ends, now));
	return MAX(left, least - MIN(least, unanswered));
}

/* ---- rule 3: give the address only to a better node that is ready ---- */

static bool goes_before(const char *pool, const struct ranked *a, const struct ranked *b)
{
	return a->rank != b->rank ? a->rank < b->rank : compare_equals(pool, a, b) < 0;
}

/* Returns whether this node, which has the pool's address, must give it to `r`. At equal rank, that can happen only if
 * `r` has the address, too. */
static bool must_yield_to(struct deciding *d, const struct ranked *r)
{
	bool is_ready = can_take_over(d->view, r->candidate);

	return (is_ready || r->is_holder) && goes_before(d->view->name, r, &d->list[0]) &&
	       has_come(d, r->candidate->presence_since + REPORT_RENEWED);
}

/* Returns whether `r` rather than this node should take an address that nobody has. */
static bool is_next_before(const struct deciding *d, const struct ranked *r)
{
	const struct ranked *self = &d->list[0];
	bool is_ready = can_take_over(d->view, r->candidate);

	if (is_ready != self->candidate->ready)
		return is_ready;
	return goes_before(d->view->name, r, self);
}

static void place_address(struct deciding *d, struct holder_memory *memory)
{
	const struct ranked *self = &d->list[0];
	struct placement *p = &d->place;
	bool is_next = self->rank != RANK_NONE;

	for (const struct ranked *r = d->list; r < d->list + d->n; r++) {
		const struct candidate *c = r->candidate;

		p->contested |= r != self && r->is_holder;
		if (c->presence != PRESENCE_UP || !r->is_eligible)
			continue;
		if (r->is_holder && has_come(d, c->presence_since + REPORT_RENEWED)) {
			memory->node = c->node;
			memory->at = d->now;
		}
		p->back_at = MAX(p->back_at, c->presence_since);
		if (r == self || r->rank == RANK_NONE)
			continue;
		p->yields |= self->is_holder && must_yield_to(d, r);
		is_next &= !is_next_before(d, r);
	}
	if (self->is_holder) {
		p->address = !p->yields;
		return;
	}
	p->wait = wait_for_holder(d->view, memory);
	p->address = is_next && !p->contested && (!d->view->floats || has_come(d, p->wait.ends));
}

/* ---- rule 4: a node without cluster and servers leaves the address to others ---- */

static void note_since(nsec_t *since, bool applies, nsec_t now)
{
	if (!applies)
		*since = 0;
	else if (!*since)
		*since = now;
}

/* Returns whether a split of the network has cut this node off from both the cluster and the pool's servers. That
 * normally shows by HAProxy's failed health checks, which take seconds. By then this node would have taken an address
 * that a hosting provider moves (`floats`). So for such an address, vipd's own knowledge of dead hosts
 * (`lacks_servers`) counts until then. */
static bool is_stranded(struct deciding *d, const struct holder_memory *m)
{
	const struct isolation *own = &d->view->isolation;
	nsec_t wait = own->has_raw_server ? ONE_CHECK_TAKES : CHECKS_TAKE;

	if (!own->is_apart)
		return false;
	if (own->servers_fail)
		return true;
	return d->view->floats && own->lacks_servers && !has_come(d, m->lacks_servers_since + wait);
}

/* Returns why this node must not take the pool's address, if there is a reason. For an address that a provider moves,
 * the restraint outlasts its cause a little: when a split ends, a node can meet others before it hears which of them
 * has the address. */
static enum restraint find_restraint(struct deciding *d, struct holder_memory *m)
{
	const struct pool_view *v = d->view;

	if (v->floats && v->isolation.is_outdated)
		return RESTRAINT_OUTDATED;
	if (is_stranded(d, m))
		return RESTRAINT_STRANDED;
	if (!v->floats || m->restraint == RESTRAINT_NONE)
		return RESTRAINT_NONE;
	/* This node had no server of the pool, and has one again. Early in a split of the network, that is a backup or
	 * a standby that has taken over, so the restraint ends without the wait below. */
	if (m->restraint == RESTRAINT_STRANDED && v->isolation.is_apart &&
		d->now < m->apart_since + CHECKS_TAKE)
		return RESTRAINT_NONE;
	if (m->restraint != RESTRAINT_ENDING)
		m->restrained_until =
			d->now + (v->isolation.is_apart ? SERVER_STAYS : ADDRESS_HEARD);
	return has_come(d, m->restrained_until) ? RESTRAINT_NONE : RESTRAINT_ENDING;
}

/* Gives the pool's address up if this node has lost both the cluster and the pool's servers, and another node asks the
 * network who has the address. A node with the same losses would not ask, so the one that asks may serve better. */
static void let_go_if_asked(struct deciding *d, struct holder_memory *m)
{
	struct placement *p = &d->place;

	p->listens = !d->view->floats && m->restraint == RESTRAINT_STRANDED &&
		     has_come(d, m->apart_since + d->view->pause);
	if (!p->listens || !d->view->isolation.is_asked)
		return;
	p->address = false;
	p->yields = true;
	m->let_go_at = d->now;
}

static void take_back(struct deciding *d, const struct holder_memory *m)
{
	nsec_t pause = MAX(d->view->pause, ADDRESS_HEARD);
	struct placement *p = &d->place;

	p->takes_back = has_come(d, m->let_go_at + PAUSES_TO_TAKE * pause);
	p->address = p->takes_back && reported_rank(&d->view->list[0]) != RANK_NONE;
	p->wait = (struct address_wait){.pause = pause, .ends = UINT64_MAX};
}

/* Overrides the decision about the address if this node has lost both the cluster and the pool's servers (rule 4 in
 * rules.h). */
static void restrain(struct deciding *d, struct holder_memory *m)
{
	const struct isolation *own = &d->view->isolation;
	bool holds = d->view->list[0].holds_address;

	note_since(&m->apart_since, own->is_apart, d->now);
	note_since(&m->lacks_servers_since, own->is_apart && own->lacks_servers, d->now);
	m->restraint = find_restraint(d, m);
	if (holds || !own->is_apart || own->is_answered || d->place.contested)
		m->let_go_at = 0;
	if (holds)
		let_go_if_asked(d, m);
	else if (m->let_go_at)
		take_back(d, m);
	else if (m->restraint == RESTRAINT_STRANDED || m->restraint == RESTRAINT_ENDING)
		d->place.address = false;
}

/* ---- a node that is walled off from the servers ---- */

static bool has_server_elsewhere(const struct pool_view *v)
{
	for (const struct candidate *c = v->list + 1; c < v->list + v->n; c++)
		if (is_ready_peer(v, c) && serving_works(c->serving) && !c->all_down)
			return true;
	return false;
}

/* Returns whether a node has had a server for long enough to count. After a reload, HAProxy takes every server for
 * working until it has checked it. And when a firewall opens for all nodes, one of them notices that first. */
static bool has_lasted(struct deciding *d, nsec_t server_since)
{
	return server_since && has_come(d, server_since + CHECKS_TAKE);
}

/* Decides whether this node is walled off. By rule 1 it then stays so until it has a server itself, whatever happens to
 * the other nodes. The new rank counts from the next decision, which is due at once. */
static void watch_wall(struct deciding *d, struct holder_memory *m)
{
	const struct pool_view *v = d->view;
	bool was_walled_off = m->is_walled_off, all_down = v->list[0].all_down;

	note_since(&m->own_server_since, !all_down, d->now);
	note_since(&m->other_server_since, has_server_elsewhere(v), d->now);
	if (!v->has_address || (was_walled_off && has_lasted(d, m->own_server_since)))
		m->is_walled_off = false;
	else if (all_down && v->has_unreached && has_lasted(d, m->other_server_since))
		m->is_walled_off = true;
	if (m->is_walled_off != was_walled_off)
		d->place.decide_again_at = d->now;
	/* The node keeps the pool, because it would forget the wall without HAProxy's checks. Two walled-off nodes would
	 * then pass the pool back and forth. */
	d->place.runs_here |= was_walled_off && v->in_force && v->count && !d->place.relieved;
}

/* ---- who runs the pool ---- */

static int compare_for_pool(const void *first, const void *second, void *pool)
{
	const struct ranked *a = first, *b = second;

	if (a->is_eligible != b->is_eligible)
		return a->is_eligible ? -1 : 1;
	return COMPARE(a->prospect, b->prospect) ?: compare_equals(pool, a, b);
}

static struct ranked as_reported(const struct candidate *c)
{
	return (struct ranked){.candidate = c,
		.rank = reported_rank(c),
		.prospect = prospect_of(c),
		.is_eligible = !c->remote,
		.is_holder = c->holds_address};
}

static int compare_as_reported(const void *first, const void *second, void *pool)
{
	const struct ranked a = as_reported(first), b = as_reported(second);

	return compare_for_pool(&a, &b, pool);
}

void pool_rules_sort(const char *pool, struct candidate *list, size_t n)
{
	qsort_r(list, n, sizeof(*list), compare_as_reported, (void *)pool);
}

static unsigned int drain_level(const struct candidate *c)
{
	return c->leaving ? 2 : c->drained;
}

/* Removes drained nodes from the candidates, unless no other node can run the pool. A node that shuts down stays only
 * if no drained node can run the pool either. */
static void remove_drained(struct deciding *d)
{
	unsigned int least = UINT_MAX;
	size_t n = 0;

	for (size_t i = 0; i < d->n; i++)
		if (d->list[i].prospect < SERVING_HANGS && d->list[i].is_eligible)
			least = MIN(least, drain_level(d->list[i].candidate));
	d->place.relieved = drain_level(d->list[0].candidate) > least;
	for (size_t i = 0; i < d->n; i++)
		if (drain_level(d->list[i].candidate) <= least)
			d->list[n++] = d->list[i];
	d->n = n;
}

static void place_pool(struct deciding *d)
{
	const struct pool_view *v = d->view;
	const struct candidate *self = &v->list[0];
	struct placement *p = &d->place;

	remove_drained(d);
	qsort_r(d->list, d->n, sizeof(*d->list), compare_for_pool, (void *)v->name);
	for (size_t i = 0; i < MIN(d->n, v->count); i++) {
		const struct candidate *c = d->list[i].candidate;

		p->runs_here |= c->node == self->node;
		p->awaits_others |= c->node != self->node && c->serving == SERVING_NOT;
	}
	/* A drained or impaired node keeps the pool until its successors run it. */
	if (p->relieved)
		p->runs_here = self->serving == SERVING_WHOLE && p->awaits_others;
	else if (v->has_address && v->in_force && self->serving > SERVING_WHOLE)
		p->runs_here |=
			d->list[MIN(d->n, v->count) - 1].candidate->serving != SERVING_WHOLE;
	p->runs_here |= p->address;
	/* If even the best node is outside the network of the address, it tries to take the address anyway. That fails,
	 * and so the operator gets an error. */
	p->address |=
		self->remote && !self->holds_address && d->list[0].candidate->node == self->node;
}

/* ---- applying all rules ---- */

/* Decides for a node that does not know the state of the others: it keeps the pool and the address if it has them. A
 * node that reaches nobody may be the last one alive, so it also takes the address if no machine on the local network
 * answers for it. It starts a pool only after an undrain. If each node that is cut off for a moment started one, the
 * pool could stay there, and leave the node that DNS leads to. */
static struct placement decide_blind(const struct pool_view *v)
{
	const struct candidate *self = &v->list[0];
	/* Ignore `remote` if this node has the address, because it seems to be outside the address' network while its
	 * interface restarts. */
	enum node_rank rank = self->holds_address ? rank_if_near(self) : reported_rank(self);
	bool may_be_last = v->sight == SIGHT_ALONE && !v->floats;

	return (struct placement){.runs_here = v->in_force || (v->is_undrained_alone && v->count),
		.address =
			v->has_address && rank != RANK_NONE && (self->holds_address || may_be_last),
		.wait = {.pause = self->holds_address ? 0 : MAX(v->pause, ADDRESS_HEARD),
			.ends = UINT64_MAX},
		.decide_again_at = UINT64_MAX};
}

struct placement pool_rules_decide(
	const struct pool_view *v, struct holder_memory *memory, nsec_t now)
{
	AUTO_FREE struct ranked *list = xcalloc(v->n, sizeof(*list));
	struct deciding d = {v, now, .list = list, .place.decide_again_at = UINT64_MAX};

	if (v->sight != SIGHT_CLEAR) {
		d.place = decide_blind(v);
	} else if (v->count) {
		rank_candidates(&d);
		if (v->has_address)
			place_address(&d, memory);
		place_pool(&d);
	}
	restrain(&d, memory);
	watch_wall(&d, memory);
	return d.place;
}
