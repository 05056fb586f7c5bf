/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/balancer_place.h"

#include <sys/param.h>

#include "agent/base/log.h"
#include "agent/ingress/balancer_tasks.h"
#include "agent/ingress/pool/candidates.h"
#include "agent/ingress/stranded.h"

/* A pool that leaves this node keeps serving for this time, so that an external load balancer can notice. Such a
 * balancer checks every 5 s, and drops a node after 2 failed checks of up to 2 s each. */
#define LEAVE (12 * NSEC_PER_SEC)
/* A node that could not start a pool remembers the failure for this time, and meanwhile leaves the pool to other
 * nodes. */
#define FAILURE_BACKOFF (60 * NSEC_PER_SEC)
/* A node that is apart from the cluster decides again after this time. No news from other nodes prompts it, and it can
 * become stranded just because its attempt to join ends. */
#define APART_AGAIN (2 * NSEC_PER_SEC)

/* The inputs that all pools share during one call of balancer_place(). */
struct round {
	struct balancer *balancer;
	struct reports reports;
	struct stranded_input stranded;
	/* The servers of this node's pools. NULL unless a split of the network has separated this node from at least
	 * half of the cluster. */
	struct slots *tasks;
};

static struct pool_instance *find(const struct balancer *b, const char *name)
{
	for (size_t i = 0; i < b->n; i++)
		if (strcmp(b->instances[i].name, name) == 0)
			return &b->instances[i];
	return NULL;
}

static uint64_t tried_version_of(const struct pool_instance *i)
{
	if (!i)
		return 0;
	return i->next && i->error ? i->next_version : i->version;
}

/* Describes this node as a candidate for running the pool `p`. `i` is NULL if this node does not have the pool. */
static struct candidate describe_self(
	const struct balancer *b, const struct pool_instance *i, const struct pool *p)
{
	return (struct candidate){.node = cluster_id(b->cluster),
		.serving = i ? instance_serving(i, pulse_state(b->pulse)) : SERVING_NOT,
		.uplink = uplinks_state(b->uplinks, &p->address),
		.tried_version = tried_version_of(i),
		.remote = p->address.family && !*b->config->address_command &&
			  !node_is_connected(b->node, &p->address),
		.drained = balancer_is_drained(b),
		.leaving = cluster_is_leaving(b->cluster),
		.ready = balancer_is_ready(b),
		.all_down = i && i->faults.all_down && !i->has_raw_server,
		.holds_address = addresses_has(b->addresses, &p->address),
		.clients_since_ms = i ? balancer_clients_since(b, i) : 0};
}

/* Returns whether a vipd that has met no other node since its start presumes that one of them wants the pool's address.
 * It does if it could otherwise keep the address from that node. It does not if it merely asks for the address: then
 * a last host takes it, even to show an error page. So if two such nodes have no server, the address moves once in
 * vain. */
static bool presumes_rival(const struct balancer *b, const struct pool_instance *i)
{
	if (*b->config->address_command)
		return true;
	return cluster_join_state(b->cluster) == JOIN_FAILED &&
	       (addresses_has(b->addresses, &i->address) || i->holder.let_go_at ||
		       i->holder.restraint == RESTRAINT_STRANDED);
}

static struct isolation isolation_of(
	const struct round *round, const struct pool_instance *i, const struct pool *p)
{
	const struct balancer *b = round->balancer;
	struct isolation own = {0};

	if (!i || !p->address.family)
		return own;
	if (round->tasks && stranded_is_apart(&round->stranded, presumes_rival(b, i)))
		own = stranded_isolation(&round->stranded, i, round->tasks);
	own.is_outdated = cluster_is_outdated(b->cluster);
	own.is_asked = addresses_is_asked(b->addresses, &p->address);
	own.is_answered = addresses_is_answered(b->addresses, &p->address);
	return own;
}

static void log_hindrance(
	const struct balancer *b, const struct pool_instance *i, const struct holder_memory *before)
{
	AUTO_FREE char *why = NULL;

	if (holder_ranks_offline(before) != holder_ranks_offline(&i->holder) ||
		before->restraint != i->holder.restraint)
		why = balancer_hindrance(b, i);
	if (why)
		log_warning("ingress: pool %s: this node leaves the address to others: %s", i->name,
			why);
}

static struct placement decide(
	const struct round *round, struct pool_instance *i, const struct pool *p)
{
	const struct balancer *b = round->balancer;
	const struct candidates_input in = {cluster_liveness(b->cluster), &round->reports,
		describe_self(b, i, p), report_pool(&b->report, p->name).copies};
	struct pool_view view = {.name = p->name,
		.count = (size_t)p->count,
		.has_address = p->address.family,
		.floats = *b->config->address_command,
		.sight = balancer_sight(b),
		.isolation = isolation_of(round, i, p),
		.pause = MIN(HEALTH_PAUSE, liveness_dead_confirm(in.liveness)),
		.in_force = i && i->text && !i->leave_at,
		.has_unreached = i && i->faults.unreached,
		.is_undrained_alone = b->was_drained_alone && !in.self.drained};
	AUTO_FREE struct candidate *list = candidates_list(&in, p, &view.n);
	struct holder_memory before;
	struct placement place;

	view.list = list;
	if (!i)
		return pool_rules_decide(&view, &(struct holder_memory){0}, now_ns());
	before = i->holder;
	i->holder.is_offline = pool_rules_is_offline(&view, before.is_offline);
	list[0].serving = instance_serving(i, pulse_state(b->pulse));
	place = pool_rules_decide(&view, &i->holder, now_ns());
	log_hindrance(b, i, &before);
	return place;
}

static void want_address(const struct round *round, const struct pool_instance *i,
	const struct pool *p, const struct placement *place)
{
	struct balancer *b = round->balancer;
	const struct liveness *nodes = cluster_liveness(b->cluster);
	struct address_rivals rivals = {.contested = place->contested,
		.owned = candidates_find_owner(nodes, &round->reports, &p->address).family,
		.alone = balancer_sight(b) == SIGHT_ALONE && !place->takes_back,
		.restrained = *b->config->address_command && i->holder.restraint != RESTRAINT_NONE,
		.known_at = balancer_can_judge(b) ? b->caught_up_at : UINT64_MAX,
		.back_at = place->back_at,
		.wait = place->wait};

	addresses_want(b->addresses, &p->address, &rivals);
	addresses_listen(b->addresses, &p->address, place->listens);
	rivals.owned = candidates_find_owner(nodes, &round->reports, &p->address6).family;
	/* The pool's `address6` goes to the node that has its `address`, and has no influence on which node that is. */
	if (instance_serves_at(&i->served6, &p->address6) &&
		addresses_has(b->addresses, &p->address))
		addresses_want(b->addresses, &p->address6, &rivals);
}

static void take_document(struct pool_instance *i, const struct pool *p, uint64_t version)
{
	const char *text = pool_to_json(p);

	i->address = p->address;
	i->address6 = p->address6;
	instance_take_vips(i, p);
	if (i->text && strcmp(i->text, text) == 0) {
		instance_set(&i->next, NULL);
		i->version = version;
		return;
	}
	if (i->next_version != version) {
		instance_set(&i->refusal, NULL);
		instance_set(&i->error, i->text ? NULL : STEAL(i->error));
	}
	instance_set(&i->next, xstrdup(text));
	i->next_version = version;
}

static void take_pool(void *userdata, const struct pool *p, uint64_t version)
{
	const struct round *round = userdata;
	struct balancer *b = round->balancer;
	struct pool_instance *i = find(b, p->name);
	struct placement place;
	nsec_t tasks_due;

	if (strcmp(p->role, balancer_role(b->config)) != 0)
		return;
	if (p->address.family)
		uplinks_want(b->uplinks, &p->address);
	place = decide(round, i, p);
	balancer_arm(b, place.decide_again_at);
	if (place.address && i && instance_serves_at(&i->served, &p->address))
		want_address(round, i, p, &place);
	if (place.yields) {
		addresses_reset(b->addresses, &p->address);
		addresses_reset(b->addresses, &p->address6);
	}
	/* b->instances must not change while a job updates HAProxy, because the job's copies will replace them. */
	if (!place.runs_here || b->job)
		return;
	if (!i)
		i = balancer_add(b, p->name);
	i->wanted = true;
	i->relieved = place.relieved;
	i->awaits_others = place.awaits_others;
	i->proven =
		balancer_can_judge(b) && candidates_have_proven(&round->reports, p->name, version);
	/* If the pool was leaving this node and now stays, the node is a better candidate for it than decide() has
	 * assumed. So decide again. */
	b->needs_another_job |= i->leave_at != 0;
	i->leave_at = 0;
	tasks_due = balancer_awaits_tasks_until(b, i, p);
	if (now_ns() < tasks_due) {
		i->awaits_tasks_since = i->awaits_tasks_since ?: now_ns();
		balancer_arm(b, tasks_due);
		return;
	}
	i->awaits_tasks_since = 0;
	take_document(i, p, version);
	pool_leftovers_update(b->leftovers, p);
}

/* Returns when to remove a pool that this node should no longer run. A running pool serves until external load
 * balancers have noticed. A pool that failed to start is remembered for a while, so that it is not tried again and
 * again. */
static nsec_t schedule_removal(struct pool_instance *i, nsec_t now)
{
	instance_set(&i->next, NULL);
	if (!i->text)
		return i->failed_at ? i->failed_at + FAILURE_BACKOFF : now;
	if (!i->leave_at)
		i->leave_at = now + LEAVE;
	return i->leave_at;
}

static void remove_unwanted(struct balancer *b, nsec_t now)
{
	size_t n = 0;

	for (size_t k = 0; k < b->n; k++) {
		struct pool_instance *i = &b->instances[k];
		bool stays = i->wanted || (i->text && !balancer_can_judge(b));
		nsec_t end = stays ? UINT64_MAX : schedule_removal(i, now);

		/* This node's record of the pool stays while HAProxy does not answer, because HAProxy must still be
		 * told to drop the pool. Also, without the record the other nodes would expect this node to start the
		 * pool. */
		if (pulse_is_silent(b->pulse))
			end = UINT64_MAX;
		if (end <= now) {
			pool_leftovers_forget(b->leftovers, i->name);
			instance_done(i);
			continue;
		}
		balancer_arm(b, end);
		b->instances[n++] = *i;
	}
	b->n = n;
}

static bool has_pool_with_address(const struct balancer *b)
{
	for (size_t i = 0; i < b->n; i++)
		if (b->instances[i].address.family)
			return true;
	return false;
}

void balancer_place(struct balancer *b)
{
	struct round round = {b, pools_reports(b->facts), balancer_stranded_input(b)};

	b->was_drained_alone = balancer_sight(b) == SIGHT_ALONE &&
			       (b->was_drained_alone || balancer_is_drained(b));
	if (has_pool_with_address(b) && stranded_is_apart(&round.stranded, true)) {
		round.tasks = balancer_find_tasks(b);
		balancer_arm(b, now_ns() + APART_AGAIN);
	}
	for (size_t i = 0; i < b->n && !b->job; i++)
		b->instances[i].wanted = false;
	addresses_begin(b->addresses);
	pools_each(b->facts, take_pool, &round);
	addresses_end(b->addresses);
	uplinks_sweep(b->uplinks);
	if (b->n && balancer_can_judge(b))
		stranded_remember(&round.stranded, &round.reports);
	slots_free(round.tasks);
	reports_done(&round.reports);
	if (!b->job)
		remove_unwanted(b, now_ns());
}
