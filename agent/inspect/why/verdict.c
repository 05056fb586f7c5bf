/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/why/verdict.h"

#include <stdio.h>

#include "agent/inspect/why/why_steps.h"

const char *verdict_text(enum verdict v)
{
	static const char *const texts[_VERDICT_N] = {"unused", "ok", "degraded", "down"};

	return texts[v];
}

bool why_in_conflict(const struct why_input *in, const struct service_key *key)
{
	const struct service *svc = in->have ? kernel_state_find(in->have, key) : NULL;

	for (size_t i = 0; i < in->n_conflicts; i++)
		if (service_key_cmp(&in->conflicts[i], key) == 0)
			return true;
	/* Its signature is left when the sets and routes that say so, too, were removed. */
	return svc && svc->timeout != SERVICE_SIGNATURE && !kernel_state_owns(in->have, svc);
}

const char *why_lost_address(const struct node *n, uint8_t family)
{
	const struct ip_addr *own = family == AF_INET6 ? &n->address6 : &n->address;

	return !*n->link && node_is_usable(own) && !node_owns(n, own)
		       ? "no link has this node's address, so connections from here fail"
		       : NULL;
}

/* What keeps the whole VIP out of the kernel, or from working there; NULL: nothing. */
static const char *missing(
	const struct why_input *in, const struct vip *vip, const char **ret_state)
{
	const struct refused *refused = desired_refusal(in->desired, vip, NULL);

	if (refused) {
		*ret_state = "refused";
		return why_refusal_text(in, refused->reason);
	}
	if (in->paused) {
		*ret_state = "paused";
		return "vipctl flush has removed it from this node; vipctl resume brings it back";
	}
	*ret_state = "programmed";
	if (!in->in_step && why_in_conflict(in, &vip->key)) {
		*ret_state = "conflict";
		return "another program has an IPVS service with this address and port";
	}
	if (!in->in_step && (!in->have || !kernel_state_find(in->have, &vip->key))) {
		*ret_state = "pending";
		return "not in the kernel yet";
	}
	return why_lost_address(in->node, vip->key.address.family);
}

/* "its health check fails (10.0.0.5:31000, and 2 more backends)": the problem first, as narrow tables cut the end. */
static void write_problem(struct vip_verdict *v, size_t n_failing, const struct vip_backend *first,
	const char *problem)
{
	size_t n_more = n_failing - 1;
	char endpoint[ENDPOINT_STRLEN], more[48] = "";

	if (n_more)
		snprintf(more, sizeof(more), ", and %zu more backend%s", n_more,
			n_more == 1 ? "" : "s");
	snprintf(v->reason, sizeof(v->reason), "%s (%s%s)", problem,
		endpoint_format(&first->address, first->port, endpoint), more);
}

/* The backends of a VIP, counted. */
struct tally {
	size_t n_usable, n_resting, n_failing;
	bool may_work;
	const struct vip_backend *first; /* of those that fail */
	uint32_t problems;               /* of that one */
};

/* Whether this task is a backend of the twin, and listens there. The order of the two mostly is the same. */
static bool listens_at_twin(
	const struct vip *twin, const struct judgement *j, const struct vip_backend *b, size_t *at)
{
	for (size_t n = 0; n < twin->n_backends; n++, *at = (*at + 1) % twin->n_backends)
		if (strcmp(twin->backends[*at].task, b->task) == 0)
			return !(why_problems(&j->backends[*at]) & REASONS_CLOSED);
	return false;
}

/* A task that listens in the other address family only does not fail. */
static struct tally count(const struct why_input *in, const struct vip *vip, const struct judgement *j)
{
	const struct vip *twin = families_twin(in->families, vip);
	AUTO_FREE struct judgement *of_twin = NULL;
	struct tally t = {0};
	size_t at = 0;

	for (size_t i = 0; i < vip->n_backends; i++) {
		t.n_usable += why_is_usable(&j->backends[i]);
		t.n_resting += why_resting(&j->backends[i]) != NULL;
		t.may_work |= why_may_work(&j->backends[i]);
	}
	if (twin && t.n_usable && t.n_usable + t.n_resting < vip->n_backends)
		of_twin = why_judge(in, twin);
	for (size_t i = 0; i < vip->n_backends; i++) {
		uint32_t problems = why_problems(&j->backends[i]);

		if (!problems || (of_twin && problems & REASONS_CLOSED &&
					 listens_at_twin(twin, of_twin, &vip->backends[i], &at)))
			continue;
		/* A standby may fail its check all the time. */
		if (t.n_failing++ == 0 || (t.problems == REASON_TASK && problems != REASON_TASK)) {
			t.first = &vip->backends[i];
			t.problems = problems;
		}
	}
	return t;
}

static enum verdict decide(const struct tally *t, bool is_missing)
{
	if (!t->may_work || is_missing)
		return VERDICT_DOWN;
	return t->n_failing ? VERDICT_DEGRADED : VERDICT_OK;
}

enum verdict verdict_brief(const struct why_input *in, const struct vip *vip, const struct judgement *j)
{
	const char *state;
	struct tally t;

	if (families_unused(in->families, in->node, in->desired, vip))
		return VERDICT_UNUSED;
	t = count(in, vip, j);
	return decide(&t, missing(in, vip, &state));
}

struct vip_verdict verdict_of(const struct why_input *in, const struct vip *vip)
{
	AUTO_FREE struct judgement *j = why_judge(in, vip);
	struct tally t = count(in, vip, j);
	struct vip_verdict v = {.n_usable = t.n_usable, .n_resting = t.n_resting};
	const char *unused = families_unused(in->families, in->node, in->desired, vip);
	const char *reason = missing(in, vip, &v.state), *fix;

	v.verdict = unused ? VERDICT_UNUSED : decide(&t, reason);
	if (families_node_lacks(in->families, in->node, vip))
		v.state = "unused";
	if (unused || reason)
		snprintf(v.reason, sizeof(v.reason), "%s", unused ? unused : reason);
	else if (t.first)
		write_problem(
			&v, t.n_failing, t.first, why_reason_words(in, t.first, t.problems, &fix));
	return v;
}
