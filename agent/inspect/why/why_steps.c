/* SPDX-License-Identifier: GPL-2.0-or-later */
/* These helpers are shared by the files that write the steps of `vipctl why`. */
#include "agent/inspect/why/why_steps.h"

#include "agent/inspect/put.h"
#include "agent/table/destination.h"

double why_seconds_since(const struct trace *t, nsec_t when)
{
	return when && when < t->in->now ? (double)(t->in->now - when) / 1e9 : 0;
}

const struct service_key *why_key_of(const struct object *o)
{
	if (o->vip)
		return &o->vip->key;
	return o->drain ? &o->drain->key.service : &o->gone->service;
}

struct drain_key why_kernel_form(const struct trace *t, const struct vip_backend *b)
{
	const struct service_key to = destination_at(t->in->node, b);

	return (struct drain_key){t->object->vip->key, to.address, to.port};
}

void why_mark_detail(struct findings *steps)
{
	put_bool(json_object_array_get_idx(steps->list, json_object_array_length(steps->list) - 1),
		"detail", true);
}

void why_absent(struct trace *t, const char *text)
{
	AUTO_FREE char *audit =
		xasprintf("someone removed it; vipd's next audit, within %.0f s, puts it back",
			(double)t->in->audit_interval / 1e9);
	const char *refused = t->in->kernel->n_failing ? t->in->kernel->failing : "";
	const char *fix = audit;

	if (t->in->kernel->busy)
		fix = "it is being programmed: ask again in a moment";
	else if (t->in->kernel->n_failing)
		fix = "remove the cause, which vipd's log has; vipd tries again by itself";
	why_step(t, SEVERITY_ERROR, fix, "%s%s%s", text, *refused ? ": the kernel refused " : "",
		refused);
}
