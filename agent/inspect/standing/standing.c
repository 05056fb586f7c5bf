/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/arena.h"
#include "agent/inspect/standing/reasons.h"
#include "agent/readiness/roles.h"
#include "agent/table/task_id.h"
#include "agent/traefik/traefik.h"

const char *verdict_text(enum verdict v)
{
	static const char *const texts[_VERDICT_N] = {
		"unused", "ok", "degraded", "unsure", "failing", "down"};

	return texts[v];
}

/* ---- this node ---- */

bool why_in_conflict(const struct why_input *in, const struct service_key *key)
{
	const struct service *svc = in->have ? kernel_state_find(in->have, key) : NULL;

	for (size_t i = 0; i < in->n_conflicts; i++)
		if (service_key_cmp(&in->conflicts[i], key) == 0)
			return true;
	/* vipd marks its IPVS services by the timeout SERVICE_SIGNATURE. That mark remains even if somebody has
	 * removed the ipsets and routes by which kernel_state_owns() recognizes them. */
	return svc && svc->timeout != SERVICE_SIGNATURE && !kernel_state_owns(in->have, svc);
}

const char *why_lost_address(const struct node *n, uint8_t family)
{
	const struct ip_addr *own = family == AF_INET6 ? &n->address6 : &n->address;

	return !*n->link && node_is_usable(own) && !node_owns(n, own)
		       ? "no link has this node's address, so connections from here fail"
		       : NULL;
}

/* Returns whether the kernel has both the VIP's IPVS service and its route. Without the route, no packet reaches the
 * service. */
static bool is_in_kernel(const struct kernel_state *have, const struct service_key *key)
{
	return have && kernel_state_find(have, key) && kernel_state_find_route(have, &key->address);
}

static void look_at_node(struct standing *s)
{
	const struct why_input *in = s->in;
	const struct refused *refused = desired_refusal(in->desired, s->vip, NULL);

	if (refused) {
		s->kernel = "refused";
		s->obstacle = why_refusal_text(in, refused->reason);
	} else if (in->paused) {
		s->kernel = "paused";
		s->obstacle =
			"vipctl flush has removed it from this node; vipctl resume brings it back";
	} else if (dcos_routes_have(in->dcos_routes, &s->vip->key.address)) {
		/* This conflict is no obstacle: the VIP still works, by the route of DC/OS's load balancer. */
		s->kernel = "conflict";
		return;
	} else if (!in->in_step && why_in_conflict(in, &s->vip->key)) {
		s->kernel = "conflict";
		s->obstacle = "another program has an IPVS service with this address and port";
	} else {
		s->kernel = "programmed";
		s->obstacle = why_lost_address(in->node, s->vip->key.address.family);
	}
	if (s->obstacle || in->in_step || is_in_kernel(in->have, &s->vip->key))
		return;
	s->kernel = "pending";
	s->settling = !*in->kernel->failing;
	s->obstacle = s->settling
			      ? "not in the kernel yet"
			      : standing_printf(s, "the kernel refuses %s", in->kernel->failing);
}

bool standing_is_cut_off(const struct standing *s)
{
	if (!s->in->readiness || readiness_knows_hosts(s->in->readiness))
		return false;
	for (size_t i = 0; i < s->vip->n_backends; i++)
		if (!node_owns(s->in->node, &s->vip->backends[i].agent))
			return true;
	return false;
}

/* ---- the backends ---- */

/* Returns the reason bits that mean that something is wrong with a backend. Being a standby or backup does not. A
 * reason that is waived, so that the backend is used anyway, still counts, except for a drain: a drained backend
 * works. */
static uint32_t faults_of(const struct ruling *r)
{
	return (r->reasons & ~REASONS_RESTING) | (r->waived & ~REASON_DRAINED);
}

/* Returns whether the backend is a healthy standby of a database that has no primary. Such a server has bits in
 * `faults` only because it is not the primary, so it should not be blamed. */
static bool awaits_promotion(const struct vip_backend *b, uint32_t faults)
{
	return faults & REASON_NO_PRIMARY && notes_or_none(b->notes)->primary.standby &&
	       !(faults & ~(REASON_NO_PRIMARY | REASON_TASK | REASON_CHECK_FAILS));
}

static void add_backend(struct standing *s, size_t i)
{
	const struct ruling *r = &s->judgement->backends[i];
	struct backend_standing *b = &s->backends[i];

	*b = (struct backend_standing){faults_of(r), r->weight, .task_health = r->task};
	if (notes_or_none(s->vip->backends[i].notes)->is_held)
		b->faults &= ~(REASON_TASK | REASON_CHECK_FAILS);
	b->usable = r->weight && !(r->waived & (REASONS_HOST | REASONS_CLOSED | REASON_AWAITED));
	b->may_work = r->weight && !(b->faults & ~REASONS_OUTLIER);
	b->blamed = b->faults && !awaits_promotion(&s->vip->backends[i], b->faults);
	if (r->weight)
		b->use = r->waived ? USE_LAST_RESORT : USE_CHOSEN;
	else
		b->use = b->blamed ? USE_OUT : USE_RESTING;
	s->n_usable += b->usable;
	s->n_working += r->weight && !b->faults;
	s->n_resting += !r->weight && !b->faults;
	if (!b->faults)
		return;
	s->n_blamed += b->blamed;
	s->uses_stuck_backend |= r->weight && b->faults & (REASON_QUEUE_STUCK | REASON_QUEUE_FULL);
	s->failures.n_stuck += !!(b->faults & (REASON_QUEUE_STUCK | REASON_QUEUE_HALTED));
	s->failures.n_unanswered += !!(b->faults & REASON_UNANSWERED);
	s->failures.n_resetting += !!(b->faults & REASON_RESETS);
	s->failures.n_unreachable += !!(b->faults & REASON_UNREACHABLE);
}

static struct standing *look_at_backends(const struct why_input *in, const struct vip *vip)
{
	struct standing *s = xcalloc(1, sizeof(*s) + vip->n_backends * sizeof(*s->backends));

	s->in = in;
	s->vip = vip;
	s->judgement = readiness_judge(in->readiness, vip);
	for (size_t i = 0; i < vip->n_backends; i++)
		add_backend(s, i);
	return s;
}

/* Returns whether the task of `b` is also a backend of `twin`, the same VIP in the other address family, and listens
 * there. The search starts at *at, the last match, because both VIPs usually list their backends in the same order. */
static bool listens_at_twin(
	const struct vip *twin, const struct judgement *j, const struct vip_backend *b, size_t *at)
{
	for (size_t n = 0; n < twin->n_backends; n++, *at = (*at + 1) % twin->n_backends)
		if (strcmp(twin->backends[*at].task, b->task) == 0)
			return !(faults_of(&j->backends[*at]) & REASONS_CLOSED);
	return false;
}

static void look_at_twin(struct standing *s, const struct vip *twin)
{
	AUTO_FREE struct judgement *j = readiness_judge(s->in->readiness, twin);

	for (size_t i = 0, at = 0; i < s->vip->n_backends; i++)
		if (s->backends[i].faults & REASONS_CLOSED &&
			listens_at_twin(twin, j, &s->vip->backends[i], &at)) {
			s->backends[i].blamed = false;
			s->n_blamed--;
		}
}

static void look_at_primary(struct standing *s)
{
	CLEANUP(primary_report_done) struct primary_report r = {0};

	if (!keeper_report(s->in->primaries, s->vip, &r))
		return;
	s->trouble = why_primary_trouble(s->in, &r);
	if (!r.outcome.holder)
		return;
	s->holder = r.outcome.holder->id;
	s->holder_closed = r.outcome.holder->closed;
}

/* ---- the verdict ---- */

/* Returns the verdict for one backend alone, which says how likely a new connection to it is to work. */
static enum verdict verdict_of(const struct backend_standing *b)
{
	const uint32_t doubts = REASONS_OUTLIER | REASON_AWAITED;

	if (!b->weight || b->faults & ~(doubts | REASON_CHECK_FAILS | REASON_QUEUE_FULL))
		return VERDICT_DOWN;
	if (b->faults & ~doubts)
		return VERDICT_FAILING;
	return b->faults ? VERDICT_UNSURE : VERDICT_OK;
}

/* Returns whether backend `i` has a fault that makes the VIP degraded. An unused backend on a host that has left the
 * cluster for good does not: the VIP has only become smaller. */
static bool is_missed(const struct standing *s, size_t i)
{
	const struct backend_standing *b = &s->backends[i];
	const struct overlay_node *host;

	if (!b->blamed || b->weight || !s->in->liveness)
		return b->blamed;
	host = liveness_find(s->in->liveness, &s->vip->backends[i].agent);
	if (host)
		return !host->for_good;
	/* A host that is down and unknown has been forgotten. Its services go with the next table, but tasks stay. */
	return !(b->faults & REASONS_HOST && task_id_is_service(s->vip->backends[i].task));
}

static void decide(struct standing *s)
{
	bool may_work = false, answers = false, misses;

	s->crashing_host = readiness_crash_loop(s->in->readiness, s->vip, s->in->now);
	for (size_t i = 0; i < s->vip->n_backends && !s->crashing_host; i++)
		if (notes_or_none(s->vip->backends[i].notes)->crash == CRASH_LOOPS &&
			!(s->backends[i].faults & REASONS_HOST) &&
			!readiness_drained(s->in->readiness, &s->vip->backends[i]))
			s->crashing_host = &s->vip->backends[i].agent;
	misses = s->crashing_host != NULL;
	s->verdict = s->coarse = VERDICT_DOWN;
	for (size_t i = 0; !s->obstacle && i < s->vip->n_backends; i++) {
		const struct backend_standing *b = &s->backends[i];

		if (verdict_of(b) < s->verdict)
			s->verdict = verdict_of(b);
		may_work |= b->may_work;
		misses = misses || is_missed(s, i);
		s->settling |= b->faults & REASON_AWAITED || b->task_health == WEIGHT_NO_RESULT;
		if (b->weight && !answers)
			answers = !readiness_is_unanswered(
				s->in->readiness, s->vip, &s->vip->backends[i], s->in->now);
	}
	if (!may_work)
		return;
	s->coarse = misses ? VERDICT_DEGRADED : VERDICT_OK;
	s->none_answers = !answers;
	if (s->none_answers)
		s->n_working = 0;
	if (!s->n_working || standing_is_cut_off(s))
		s->verdict = VERDICT_UNSURE;
	else if (misses || s->trouble.id)
		s->verdict = VERDICT_DEGRADED;
}

/* Projects may share the VIP that vipd makes up for routers of Traefik, as they can with Traefik. */
static bool is_of_traefik(const struct vip *vip, const struct vip_backend *b)
{
	return strstr(str_or(vip->name, ""), ".routes.") &&
	       str_starts_with(str_or(options_or_none(b->options)->routes, ""), TRAEFIK_GROUP " ");
}

static void look_at_projects(struct standing *s)
{
	for (size_t i = 0; i < s->vip->n_backends && !s->projects[1]; i++) {
		const struct vip_backend *b = &s->vip->backends[i];
		const struct service_origin *of = &notes_or_none(b->notes)->origin;

		if (of->project && !of->shares && !options_or_none(b->options)->backup &&
			b->weight_reason != WEIGHT_KILLING &&
			!(s->backends[i].faults & REASONS_HOST) &&
			!str_equal(of->project, s->projects[0]) && !is_of_traefik(s->vip, b))
			s->projects[s->projects[0] != NULL] = of->project;
	}
}

struct standing *standing_new_for_pool(const struct why_input *in, const struct vip *service)
{
	struct standing *s = look_at_backends(in, service);

	decide(s);
	return s;
}

struct standing *standing_new(const struct why_input *in, const struct vip *vip)
{
	const char *unused = families_unused(in->families, in->node, in->desired, vip);
	const struct vip *twin = families_twin(in->families, vip);
	const struct vip_options options = vip_options_of(vip);
	struct standing *s = look_at_backends(in, vip);

	if (twin && s->n_usable && s->n_blamed)
		look_at_twin(s, twin);
	s->disputed_option = options.disputed;
	look_at_projects(s);
	if (options.primary)
		look_at_primary(s);
	look_at_node(s);
	if (families_node_lacks(in->families, in->node, vip))
		s->kernel = "unused";
	if (unused)
		s->obstacle = unused;
	else
		decide(s);
	return s;
}

bool standing_is_worse(const struct standing *a, const struct standing *b)
{
	if (a->coarse != b->coarse)
		return a->coarse > b->coarse;
	return a->verdict > b->verdict;
}

/* ---- the culprits ---- */

/* Adds the host of backend `i`, unless the backend runs on another machine than the node that offers it. */
static void blame_host(const struct standing *s, size_t i, struct culprits *to)
{
	const struct vip_backend *b = &s->vip->backends[i];

	if (!options_or_none(b->options)->elsewhere)
		culprits_add(to, s->in->node, &b->agent);
}

/* Returns whether something is wrong with backend `i` that nobody has intended. */
static bool is_at_fault(const struct standing *s, size_t i)
{
	const uint32_t of_standby = REASON_TASK | REASON_CHECK_FAILS | REASON_NO_PRIMARY;
	const struct backend_standing *b = &s->backends[i];
	const struct vip_backend *of = &s->vip->backends[i];

	if (b->faults & REASONS_HOST ||
		(b->task_health == WEIGHT_KILLING && !notes_or_none(of->notes)->crashed) ||
		readiness_drained(s->in->readiness, of))
		return false;
	if (!options_or_none(of->options)->primary)
		return b->blamed;
	if (of->port == s->holder.port && ip_addr_equal(&of->address, &s->holder.address))
		return b->blamed || (s->trouble.id && !s->trouble.is_warning);
	return b->blamed && b->faults & ~of_standby;
}

void standing_blame(const struct standing *s, struct culprits *to)
{
	if (s->obstacle || standing_is_cut_off(s)) {
		to->has_this_node = true;
		return;
	}
	if (s->crashing_host)
		culprits_add(to, s->in->node, s->crashing_host);
	if (s->none_answers)
		standing_blame_used(s, to);
	for (size_t i = 0; i < s->vip->n_backends; i++) {
		if (!is_at_fault(s, i))
			continue;
		if (s->backends[i].faults == REASON_UNREACHABLE)
			to->has_this_node = true;
		else
			blame_host(s, i, to);
	}
}

void standing_blame_used(const struct standing *s, struct culprits *to)
{
	for (size_t i = 0; i < s->vip->n_backends; i++)
		if (s->backends[i].weight)
			blame_host(s, i, to);
}

/* ---- memory ---- */

struct arena *standing_texts(struct standing *s)
{
	if (!s->texts)
		s->texts = arena_new_small();
	return s->texts;
}

void standing_cleanup(struct standing **s)
{
	if (!*s)
		return;
	primary_trouble_done(&(*s)->trouble);
	free((*s)->judgement);
	arena_free((*s)->texts);
	free(*s);
}
