/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Exports the list of problems as Prometheus metrics. A node has a sample for each of its own problems, and only
 * counts those of other nodes. */
#include "agent/base/arena.h"
#include "agent/inspect/metrics.h"
#include "agent/inspect/problems/others.h"
#include "agent/inspect/views/view.h"

/* Returns true the first time that it sees this pair of problem id and object. Prometheus forbids duplicate samples,
 * but a pair can repeat, as for a file with several mistakes. */
static bool is_new(struct strset *seen, const char *id, const char *object)
{
	size_t before = seen->n;

	(void)strset_number(seen, arena_printf(seen->arena, "%s %s", id, object));
	return seen->n > before;
}

static void own_metrics(FILE *f, const struct daemon *d, const struct vip_tally *vips)
{
	static const char name[] = "vipd_problem";
	AUTO_PROBLEMS struct problems all = problems_find_with(d, vips);
	struct strset seen;

	strset_init(&seen, all.arena);
	metrics_head(f, name, "gauge",
		"1 for each object of each problem of this node; vipctl doctor has the fixes.");
	for (const struct problem *p = all.list; p && p < all.list + all.n; p++)
		for (size_t i = 0; i == 0 || i < p->n_objects; i++) {
			const char *object = p->n_objects ? p->objects[i] : "";

			if (is_new(&seen, p->kind->id, object))
				metrics_sample(f, name, 1, "id", p->kind->id, "object", object,
					"level", severity_name(p->kind->severity),
					"connections_fail",
					p->kind->flags & PROBLEM_FAILS ? "yes" : "no", NULL);
		}
	strset_done(&seen);
}

static void down_metrics(FILE *f, const struct vip_tally *vips)
{
	static const char name[] = "vipd_down_vip";
	AUTO_PROBLEMS struct problems texts = {arena_new_small()};
	struct strset seen;

	strset_init(&seen, texts.arena);
	metrics_head(f, name, "gauge", "1 for each VIP that is down or failing, up to 100.");
	for (size_t i = 0; i < vips->n_down_names; i++)
		if (is_new(&seen, name, vips->down_names[i])) /* TCP and UDP share a name. */
			metrics_sample(f, name, 1, "vip", vips->down_names[i], NULL);
	strset_done(&seen);
	metrics_gauge(f, "vipd_down_vips_unnamed",
		(double)(vips->down.all.n_all - vips->n_down_names),
		"VIPs that are down or failing beyond those of vipd_down_vip.");
}

static void apart_metrics(FILE *f, const struct vip_tally *vips)
{
	static const char name[] = "vipd_backends_failing_apart";
	const struct failure_counts *c = &vips->failures_apart;

	metrics_head(
		f, name, "gauge", "Backends that fail although their VIP is not down, by reason.");
	metrics_sample(f, name, (double)c->n_stuck, "reason", "stuck", NULL);
	metrics_sample(f, name, (double)c->n_unanswered, "reason", "unanswered", NULL);
	metrics_sample(f, name, (double)c->n_resetting, "reason", "resets", NULL);
	metrics_sample(f, name, (double)c->n_unreachable, "reason", "unreachable", NULL);
	metrics_sample(f, name, (double)vips->n_silent_apart, "reason", "silent", NULL);
}

void view_problem_metrics(FILE *f, const struct daemon *d, const struct vip_tally *vips)
{
	static const char nodes[] = "vipd_other_nodes", shared[] = "vipd_other_nodes_with_problem";
	CLEANUP(others_done) struct others o = others_find(d);

	own_metrics(f, d, vips);
	down_metrics(f, vips);
	apart_metrics(f, vips);
	metrics_head(f, nodes, "gauge", "The other nodes, by the problems that they have told.");
	for (enum node_state s = 0; s < _NODE_STATE_N; s++)
		metrics_sample(f, nodes, (double)o.by_state[s], "state", node_state_text(s), NULL);
	metrics_head(f, shared, "gauge", "Other nodes that have told this kind of problem.");
	for (size_t i = 0; i < o.n_ids; i++)
		metrics_sample(f, shared, (double)o.ids[i].n_nodes, "id", o.ids[i].id, NULL);
}
