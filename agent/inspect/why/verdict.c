/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/why/verdict.h"

#include <stdio.h>

#include "agent/inspect/why/why_steps.h"

const char *verdict_text(enum verdict v)
{
	static const char *const texts[_VERDICT_N] = {"ok", "degraded", "down"};

	return texts[v];
}

/* What keeps the whole VIP out of the kernel; NULL: nothing. */
static const char *missing(
	const struct why_input *in, const struct vip *vip, const char **ret_state)
{
	const struct refused *refused = desired_refusal(in->desired, vip, NULL);

	if (refused) {
		*ret_state = "refused";
		return refusal_text(refused->reason);
	}
	if (in->paused) {
		*ret_state = "paused";
		return "vipctl flush has removed it from this node; vipctl resume brings it back";
	}
	*ret_state = "programmed";
	if (in->in_step)
		return NULL;
	if (why_in_conflict(in, &vip->key)) {
		*ret_state = "conflict";
		return "another program has an IPVS service with this address and port";
	}
	if (!in->have || !kernel_state_find(in->have, &vip->key)) {
		*ret_state = "pending";
		return "not in the kernel yet";
	}
	return NULL;
}

const char *verdict_backend_problem(const struct why_input *in, const struct vip *vip,
	const struct vip_backend *b, const char **ret_fix)
{
	const char *problem;

	if (b->refused) {
		*ret_fix = why_refusal_fix((enum refusal)b->refused);
		return refusal_text((enum refusal)b->refused);
	}
	problem = why_weight_words(b, ret_fix);
	if (!problem)
		problem = why_health_words(in, b, ret_fix);
	return problem ? problem : why_port_words(in, vip, b, ret_fix);
}

/* "its health check fails (10.0.0.5:31000, and 2 more backends)": the problem first, as narrow tables cut the end. */
static void write_problem(struct vip_verdict *v, const struct vip *vip,
	const struct vip_backend *first, const char *problem)
{
	size_t n_more = vip->n_backends - v->n_usable - 1;
	char endpoint[ENDPOINT_STRLEN], more[48] = "";

	if (n_more)
		snprintf(more, sizeof(more), ", and %zu more backend%s", n_more,
			n_more == 1 ? "" : "s");
	snprintf(v->reason, sizeof(v->reason), "%s (%s%s)", problem,
		endpoint_format(&first->address, first->port, endpoint), more);
}

enum verdict verdict_brief(const struct why_input *in, const struct vip *vip)
{
	bool good = false, bad = false;
	const char *unused;

	for (size_t i = 0; i < vip->n_backends && !(good && bad); i++)
		if (verdict_backend_problem(in, vip, &vip->backends[i], &unused))
			bad = true;
		else
			good = true;
	if (!good || missing(in, vip, &unused))
		return VERDICT_DOWN;
	return bad ? VERDICT_DEGRADED : VERDICT_OK;
}

struct vip_verdict verdict_of(const struct why_input *in, const struct vip *vip)
{
	struct vip_verdict v = {.verdict = verdict_brief(in, vip)};
	const char *reason = missing(in, vip, &v.state), *first_problem = NULL, *fix;
	const struct vip_backend *first = NULL;

	for (size_t i = 0; i < vip->n_backends; i++) {
		const char *problem = verdict_backend_problem(in, vip, &vip->backends[i], &fix);

		v.n_usable += !problem;
		if (problem && !first) {
			first = &vip->backends[i];
			first_problem = problem;
		}
	}
	if (reason)
		snprintf(v.reason, sizeof(v.reason), "%s", reason);
	else if (first)
		write_problem(&v, vip, first, first_problem);
	return v;
}
