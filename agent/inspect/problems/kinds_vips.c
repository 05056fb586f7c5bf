/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Problems of VIPs and their backends. Most follow from the table, which all nodes have. */
#include "agent/base/arena.h"
#include "agent/inspect/left_out.h"
#include "agent/inspect/problems/problems.h"
#include "agent/inspect/why/why_input.h"
#include "agent/table/task_id.h"

/* A backend that starts slowly is not worth a word before. */
#define SILENT_FOR_US (UINT64_C(60) * 1000000)

static void note_vip(struct problems *to, struct problem *group, const struct vip *vip)
{
	AUTO_FREE char *name = group->n_all < PROBLEM_OBJECTS_MAX ? view_vip_short_text(vip) : NULL;

	problem_note(to, group, name);
}

static void note_options(struct vip_tally *t, const struct vip *vip)
{
	for (const struct vip_backend *b = vip->backends; b < vip->backends + vip->n_backends;
		b++) {
		if ((!b->options && !b->notes) || b->refused)
			continue;
		t->options |= options_used(b->options);
		t->has_tags |= notes_or_none(b->notes)->origin != NULL;
		t->has_hosts |= options_have_host(b->options);
	}
}

/* Whether new connections go to a backend that does not accept them, because nothing may take its place yet. */
static bool uses_stuck(const struct why_input *in, const struct vip *vip)
{
	AUTO_FREE struct judgement *j = why_judge(in, vip);

	for (const struct ruling *r = j->backends; r < j->backends + vip->n_backends; r++)
		if (r->weight && r->waived & (REASON_QUEUE_STUCK | REASON_QUEUE_FULL))
			return true;
	return false;
}

const struct vip_tally *problems_tally(const struct daemon *d, struct problems *to)
{
	const struct vip_table *table = d->intake.table;
	const struct why_input in = view_node(d, NULL);
	struct vip_tally *t = to->vips;

	if (t)
		return t;
	t = to->vips = arena_alloc(to->arena, sizeof(*t));
	for (size_t i = 0; table && i < table->n_vips; i++) {
		const struct vip *vip = &table->vips[i], *twin = families_twin(in.families, vip);
		enum verdict v, other;

		note_options(t, vip);
		if (twin && twin->key.address.family == AF_INET)
			continue;
		v = verdict_brief(&in, vip);
		other = twin ? verdict_brief(&in, twin) : v;
		if (other > v) {
			v = other;
			vip = twin;
		}
		if (v == VERDICT_DEGRADED && uses_stuck(&in, vip))
			note_vip(to, &t->stuck, vip);
		t->n++;
		t->by_verdict[v]++;
		if (v == VERDICT_DOWN && !t->first_down)
			t->first_down = vip;
		if (v == VERDICT_DOWN || v == VERDICT_DEGRADED)
			note_vip(to, v == VERDICT_DOWN ? &t->down : &t->degraded, vip);
	}
	return t;
}

static struct problem *add_share(
	struct problems *to, const struct problem *group, size_t n, const char *what)
{
	return problem_add_group(to, group,
		arena_printf(to->arena, "of %zu VIP%s is %s", n, n == 1 ? "" : "s", what),
		arena_printf(to->arena, "of %zu VIPs are %s", n, what));
}

/* After a flush all are down, and that says it better. */
static void find_down(const struct daemon *d, struct problems *to)
{
	const struct vip_tally *t = problems_tally(d, to);
	struct problem *p = d->forwarding.paused ? NULL : add_share(to, &t->down, t->n, "down");
	const struct why_input in = view_node(d, NULL);
	struct vip_verdict v;

	if (!p)
		return;
	v = verdict_of(&in, t->first_down);
	p->evidence = arena_printf(
		to->arena, "%s: %s%s", p->objects[0], v.reason, p->n_all > 1 ? "; and others" : "");
	p->fix = arena_printf(to->arena, "vipctl why %s", p->objects[0]);
}

static void find_degraded(const struct daemon *d, struct problems *to)
{
	const struct vip_tally *t = problems_tally(d, to);

	add_share(to, &t->degraded, t->n, "degraded");
}

/* A standby listens and fails its check. If all servers do, the VIP is down, and that is told. */
static bool is_ready(const struct readiness *r, const struct vip *vip, const struct vip_backend *b)
{
	enum port_state state = readiness_find(r, vip, b).state;

	return port_state_rank(state) == PORT_RANK_READY ||
	       (state == PORT_UNHEALTHY && options_or_none(b->options)->primary);
}

static bool listens_at_twin(
	const struct why_input *in, const struct vip *vip, const struct vip_backend *b)
{
	const struct vip *twin = families_twin(in->families, vip);

	for (size_t i = 0; twin && i < twin->n_backends; i++)
		if (strcmp(twin->backends[i].task, b->task) == 0 &&
			is_ready(in->readiness, twin, &twin->backends[i]))
			return true;
	return false;
}

/* Only this node's own: here they can be repaired. */
static void find_silent(const struct daemon *d, struct problems *to)
{
	const struct why_input in = view_node(d, NULL);
	struct problem group = {0};
	struct strset tasks;

	strset_init(&tasks, to->arena);
	for (size_t i = 0; in.table && i < in.table->n_vips; i++) {
		const struct vip *vip = &in.table->vips[i];

		for (const struct vip_backend *b = vip->backends;
			b < vip->backends + vip->n_backends; b++) {
			struct backend_readiness r;

			if (!b->weight || !node_owns(&d->node, &b->agent) ||
				is_ready(in.readiness, vip, b))
				continue;
			r = readiness_find(in.readiness, vip, b);
			if (!r.since || wall_age_us(r.since) <= SILENT_FOR_US ||
				readiness_drained(in.readiness, b) ||
				listens_at_twin(&in, vip, b) ||
				strset_number(&tasks, b->task) < group.n_all)
				continue;
			problem_note(to, &group, b->task);
			if (!group.evidence)
				group.evidence = arena_printf(to->arena, "%s %s, port %u: %s",
					task_id_noun(b->task), b->task, b->port,
					port_state_text(r.state));
		}
	}
	strset_done(&tasks);
	problem_add_group(to, &group, "backend on this node cannot take connections",
		"backends on this node cannot take connections");
}

/* Of a host that is down every node knows. */
static void find_unreachable(const struct daemon *d, struct problems *to)
{
	size_t n;
	const struct service_key *list = checker_unreachable(d->checker, &n);
	char text[ENDPOINT_STRLEN];
	struct problem group = {0};

	for (size_t i = 0; i < n; i++) {
		const struct overlay_node *host =
			liveness_find(cluster_liveness(d->cluster), &list[i].address);

		if (host && host->status == GOSSIP_STATUS_UP)
			problem_note(
				to, &group, endpoint_format(&list[i].address, list[i].port, text));
	}
	problem_add_group(to, &group, "backend on a living host does not answer this node",
		"backends on living hosts do not answer this node");
}

static void find_stuck(const struct daemon *d, struct problems *to)
{
	problem_add_group(to, &problems_tally(d, to)->stuck,
		"VIP sends connections to a backend that does not accept them",
		"VIPs send connections to backends that do not accept them");
}

static void find_withdrawn(const struct daemon *d, struct problems *to)
{
	size_t n = 0;
	const struct lingering *l = d->forwarding.lingering;
	const struct vip *list = l && d->intake.table ? lingering_vips(l, &n) : NULL;
	struct problem group = {0};
	struct strset names;

	strset_init(&names, to->arena);
	for (size_t i = 0; i < n; i++)
		if (strset_number(&names, list[i].name) >= group.n_all)
			note_vip(to, &group, &list[i]);
	strset_done(&names);
	problem_add_group(to, &group, "name has just lost its last offer, and refuses connections",
		"names have just lost their last offer, and refuse connections");
}

/* Their owners' part, so a note. */
static void find_left_out(const struct daemon *d, struct problems *to)
{
	CLEANUP(left_out_done) struct left_out l = left_out_get(d);
	bool services = d->config->source_kind == SOURCE_NONE, one = l.n_all == 1;
	const struct rejection *r = l.list;
	struct problem *p;

	if (!l.n)
		return;
	p = problem_add(to, NULL, "%zu %s left out of the table", l.n_all,
		services ? (one ? "service is" : "services are")
			 : (one ? "task or label is" : "tasks or labels are"));
	p->evidence = arena_printf(to->arena, "%s %s: %s%s%s: %s%s",
		services ? "service" : task_id_noun(r->task), r->task, r->key,
		*r->key ? (r->reason == REJECT_ROUTER ? ", for " : " = ") : "", r->value, r->detail,
		one ? "" : "; and others");
	if (!services)
		p->fix = "vipctl why TASK explains each of them";
}

const struct problem_kind kinds_of_vips[] = {
	{"vip-down", "vips", SEVERITY_ERROR, PROBLEM_FAILS, find_down, "a VIP is down",
		"vipctl why NAME"},
	{"vip-stuck", "vips", SEVERITY_WARNING, 0, find_stuck,
		"a backend that is in use does not accept connections",
		"vipctl why NAME names the backend; restart it, or drain it"},
	{"vip-withdrawn", "vips", SEVERITY_WARNING, 0, find_withdrawn,
		"no node offers a name any more",
		"offer it again, or wait: the name ends within a minute"},
	{"vip-degraded", "vips", SEVERITY_NOTE, 0, find_degraded,
		"some backends of a VIP have a problem",
		"vipctl vips shows which backends have a problem, and why"},
	{"backend-silent", "backends", SEVERITY_WARNING, 0, find_silent,
		"a backend cannot take connections",
		"see its log; ss -ltnup shows whether it listens on another port"},
	{"backend-unreachable", "backends", SEVERITY_WARNING, PROBLEM_TOLD, find_unreachable,
		"a backend on a living host does not answer",
		"look for a firewall between the two hosts"},
	{"left-out", "labels", SEVERITY_NOTE, 0, find_left_out,
		"something is left out of the table", "vipctl why NAME explains each of them"},
	{0},
};
