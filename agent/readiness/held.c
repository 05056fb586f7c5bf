/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/held.h"

#include "agent/readiness/roles.h"

static bool release(struct evidence *evidence, size_t n)
{
	bool any = false;

	for (size_t i = 0; i < n; i++)
		if (evidence[i].health == HEALTH_HELD) {
			evidence[i].health = HEALTH_UP;
			any = true;
		}
	return any;
}

struct judgement *held_judge(
	const struct vip *vip, struct evidence *evidence, const struct judge_options *options)
{
	struct judgement *j = judge_vip(vip, evidence, options);

	if (j->primary || j->contested || j->ineligible || !vip_options_of(vip).primary ||
		!release(evidence, vip->n_backends))
		return j;
	free(j);
	return judge_vip(vip, evidence, options);
}
