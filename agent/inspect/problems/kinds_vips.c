/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Detects problems with VIPs and their backends. Most follow from the table of VIPs, which is the same on all nodes. */
#include "agent/base/arena.h"
#include "agent/inspect/left_out.h"
#include "agent/inspect/problems/survey.h"
#include "agent/table/task_id.h"

const struct vip_tally *problems_tally(const struct daemon *d, struct problems *to)
{
	if (!to->vips)
		to->vips = survey_now(d->survey);
	return to->vips;
}

/* Adds one problem for all VIPs of `group`, with a text like "1 of 3 VIPs is down: a; 1 of 3 VIPs is failing: b".
 * An unsure VIP can be in either group or in none, and the text counts all of these. */
static void add_vips(struct problems *to, const struct vip_group *group, const struct vip_tally *t)
{
	const size_t n = t->n;
	struct problem *p = problem_add_group(to, &group->all, "", "");

	if (!p)
		return;
	p->text = "";
	for (enum verdict v = VERDICT_DOWN; v > VERDICT_OK; v--) {
		const struct problem *some =
			v == VERDICT_UNSURE ? &t->unsure : &group->by_verdict[v];

		if (group->by_verdict[v].n_all)
			p->text = arena_printf(to->arena, "%s%s%zu of %zu VIP%s %s %s: %s", p->text,
				*p->text ? "; " : "", some->n_all, n, n == 1 ? "" : "s",
				some->n_all == 1 ? "is" : "are", verdict_text(v),
				problem_names(to, some));
	}
	p->fix = arena_printf(to->arena, "vipctl why %s", p->objects[0]);
}

/* Reports the VIPs that are down, except after `vipctl flush`. Then all are down, and the problem "flushed" says
 * why. */
static void find_down(const struct daemon *d, struct problems *to)
{
	const struct vip_tally *t = problems_tally(d, to);

	if (!d->forwarding.paused)
		add_vips(to, &t->down, t);
}

static void find_degraded(const struct daemon *d, struct problems *to)
{
	const struct vip_tally *t = problems_tally(d, to);

	add_vips(to, &t->degraded, t);
}

static void find_disputed(const struct daemon *d, struct problems *to)
{
	problem_add_group(to, &problems_tally(d, to)->disputed,
		"VIP has backends that disagree about an option",
		"VIPs have backends that disagree about an option");
}

static void find_shared(const struct daemon *d, struct problems *to)
{
	problem_add_group(to, &problems_tally(d, to)->shared,
		"VIP has containers of several projects",
		"VIPs have containers of several projects");
}

static void find_crashing(const struct daemon *d, struct problems *to)
{
	problem_add_group(to, &problems_tally(d, to)->crashing,
		"VIP has a backend that keeps crashing", "VIPs have backends that keep crashing");
}

static void find_silent(const struct daemon *d, struct problems *to)
{
	problem_add_group(to, &problems_tally(d, to)->silent_backends,
		"backend on this node cannot take connections",
		"backends on this node cannot take connections");
}

/* Reports backends that this node cannot reach although their host is up. Dead hosts are reported separately. If
 * this node is cut off or in a minority, it cannot tell which hosts are up, and reports no backend. */
static void find_unreachable(const struct daemon *d, struct problems *to)
{
	size_t n;
	const struct unreachable *list = checker_unreachable(d->checker, &n);
	char text[ENDPOINT_STRLEN];
	struct problem group = {0};

	if (!readiness_knows_hosts(checker_readiness(d->checker)))
		return;
	for (size_t i = 0; i < n; i++) {
		const struct service_key *k = &list[i].to;
		const struct overlay_node *host =
			liveness_find(cluster_liveness(d->cluster), &k->address);

		if (host && host->status == GOSSIP_STATUS_UP && !list[i].foreseen)
			problem_note(to, &group, endpoint_format(&k->address, k->port, text));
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

static void find_unanswered(const struct daemon *d, struct problems *to)
{
	problem_add_group(to, &problems_tally(d, to)->unanswered,
		"VIP has only backends in use that have stopped answering",
		"VIPs have only backends in use that have stopped answering");
}

static void find_colliding(const struct daemon *d, struct problems *to)
{
	problem_add_group(to, &problems_tally(d, to)->colliding,
		"VIP can lose connections, because this host reaches its backend in two ways",
		"VIPs can lose connections, because this host reaches their backends in two ways");
}

static void find_drained(const struct daemon *d, struct problems *to)
{
	struct drained_list own =
		maintenance_get(maintainer_maintenance(d->maintainer), MAINTENANCE_SELF);
	const struct drained *whole = drained_list_find(own, &(struct drained){0});

	if (whole)
		problem_add(to, NULL, "this node is drained by %s", whole->by);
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
			survey_note_vip(to, &group, &list[i]);
	strset_done(&names);
	problem_add_group(to, &group, "name has just lost its last offer, and refuses connections",
		"names have just lost their last offer, and refuse connections");
}

/* Reports the tasks, labels and services that vipd has rejected. This has only the severity "note", because their
 * owners must fix them, and not the node's operator. */
static void find_left_out(const struct daemon *d, struct problems *to)
{
	CLEANUP(left_out_done) struct left_out l = left_out_get(d);
	bool services = d->config->source_kind == SOURCE_NONE, one = l.n_all == 1;
	const struct rejection *r = l.list;
	const char *what, *separator = "";
	struct problem *p;

	if (!l.n)
		return;
	if (services)
		what = one ? "service is" : "services are";
	else
		what = one ? "task or label is" : "tasks or labels are";
	if (*r->key)
		separator = r->reason == REJECT_ROUTER ? ", for " : " = ";
	p = problem_add(to, NULL, "%zu %s left out of the table", l.n_all, what);
	p->evidence = arena_printf(to->arena, "%s %s: %s%s%s: %s%s",
		services ? "service" : task_id_noun(r->task), r->task, r->key, separator, r->value,
		r->detail, one ? "" : "; and others");
	if (!services)
		p->fix = "vipctl why TASK explains each of them";
}

const struct problem_kind kinds_of_vips[] = {
	{"vip-down", "vips", SEVERITY_ERROR, PROBLEM_FAILS | PROBLEM_NO_EVENT | PROBLEM_ANYWHERE,
		find_down, "a VIP is down", "vipctl why NAME"},
	{"vip-stuck", "vips", SEVERITY_WARNING, PROBLEM_NO_EVENT | PROBLEM_ANYWHERE, find_stuck,
		"a backend that is in use does not accept connections",
		"vipctl why NAME names the backend; restart it, or drain it"},
	{"vip-unanswered", "vips", SEVERITY_WARNING, PROBLEM_NO_EVENT | PROBLEM_ANYWHERE,
		find_unanswered, "the backends that are in use have stopped answering",
		"vipctl why NAME names them; restart them, or drain them"},
	{"vip-collides", "vips", SEVERITY_WARNING, 0, find_colliding,
		"connections to a VIP can collide with others",
		"vipctl why NAME names the second way, and what to do"},
	{"vip-disputed", "vips", SEVERITY_WARNING, PROBLEM_ANYWHERE, find_disputed,
		"the backends of a VIP disagree about an option",
		"give all of them the same; vipctl vip NAME shows the options of each"},
	{"project-shared", "labels", SEVERITY_WARNING, PROBLEM_ANYWHERE, find_shared,
		"containers of several projects share a VIP", STANDING_PROJECTS_FIX},
	{"vip-withdrawn", "vips", SEVERITY_WARNING, PROBLEM_NO_EVENT | PROBLEM_ANYWHERE,
		find_withdrawn, "no node offers a name any more",
		"offer it again, or wait: the name ends within a minute"},
	{"node-drained", "backends", SEVERITY_NOTE, 0, find_drained, "the node is drained",
		"when the work on this host is done: vipctl undrain"},
	{"vip-degraded", "vips", SEVERITY_NOTE, PROBLEM_NO_EVENT | PROBLEM_ANYWHERE, find_degraded,
		"some backends of a VIP have a problem",
		"vipctl vips shows which backends have a problem, and why"},
	{"backend-crashing", "backends", SEVERITY_WARNING, PROBLEM_NO_EVENT | PROBLEM_ANYWHERE,
		find_crashing, "a backend crashes again and again",
		"read its log, and drain it until it is repaired"},
	{"backend-silent", "backends", SEVERITY_WARNING, PROBLEM_NO_EVENT, find_silent,
		"a backend cannot take connections",
		"see its log; ss -ltnup shows whether it listens on another port"},
	{"backend-unreachable", "backends", SEVERITY_WARNING, PROBLEM_TOLD, find_unreachable,
		"a backend on a living host does not answer",
		"look for a firewall between the two hosts"},
	{"left-out", "labels", SEVERITY_NOTE, PROBLEM_NO_EVENT | PROBLEM_ANYWHERE, find_left_out,
		"something is left out of the table", "vipctl why NAME explains each of them"},
	{0},
};
