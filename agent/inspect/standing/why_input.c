/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/standing/why_input.h"

#include "agent/inspect/daemon.h"
#include "agent/table/names.h"

char *view_vip_text(const struct vip *vip)
{
	char buf[ENDPOINT_STRLEN];

	return vip->name ? xasprintf("%s:%u", vip->name, vip->key.port)
			 : xstrdup(endpoint_format(&vip->key.address, vip->key.port, buf));
}

char *view_vip_short_text(const struct vip *vip)
{
	char *text = view_vip_text(vip), *suffix = strstr(text, "." NAMES_SUFFIX);

	if (suffix)
		memmove(suffix, suffix + strlen("." NAMES_SUFFIX),
			strlen(suffix + strlen("." NAMES_SUFFIX)) + 1);
	return text;
}

struct why_input view_node(const struct daemon *d, const struct kernel_state *have)
{
	const struct forwarding *f = &d->forwarding;
	struct why_input in = {
		.table = d->intake.table,
		.node = &d->node,
		.without_mesos = d->config->source_kind == SOURCE_NONE,
		.families = f->table == d->intake.table ? &f->families : NULL,
		.desired = f->stale && !f->paused ? NULL : f->desired,
		.ramps = f->ramps,
		.readiness = checker_readiness(d->checker),
		.liveness = cluster_off(d->cluster) ? NULL : cluster_liveness(d->cluster),
		.services = d->intake.services,
		.kernel = reconcile_stats(f->reconcile),
		.dcos_routes = &f->dcos_routes,
		.primaries = d->primaries,
		.paused = f->paused,
		.firewall = f->ruleset ? ruleset_stats(f->ruleset) : NULL,
		.protection = protection_state(f->protection),
		.have = have ? have : reconcile_have(f->reconcile),
		.in_step = !have && !f->stale && reconcile_in_step(f->reconcile),
		.now = now_ns(),
	};

	in.healths = liveness_healths(cluster_liveness(d->cluster), &in.n_healths);
	in.conflicts = reconcile_conflicts(f->reconcile, &in.n_conflicts);
	return in;
}
