/* SPDX-License-Identifier: GPL-2.0-or-later */
/* These steps of `vipctl why` explain a VIP with the option `primary`, which leads to a database's primary server. */
#include "agent/inspect/why/why_steps.h"

/* Adds a line to the output of `vipctl why` for database servers that nobody checks, because vipd on their host does
 * not answer. Their known roles may be out of date, so this line comes before any other advice. */
static void check_unwatched(struct trace *t, const struct primary_report *r, bool troubled)
{
	char server[ENDPOINT_STRLEN], agent[IP_ADDR_STRLEN];

	for (const struct primary_server *s = r->view.servers; s < r->view.servers + r->view.n;
		s++) {
		AUTO_FREE char *fix = NULL;

		if (!s->unwatched || s->down || r->view.any ||
			r->outcome.state == PRIMARY_UNCHECKED ||
			!(troubled || (s->stale && s == r->outcome.holder)))
			continue;
		fix = xasprintf("start vipd on %s before you change a server's role",
			ip_addr_format(&r->backends[s - r->view.servers]->agent, agent));
		why_step(t, troubled ? SEVERITY_ERROR : SEVERITY_WARNING, fix,
			"nobody checks %s, because vipd on %s does not answer: its role may have "
			"changed",
			endpoint_format(&s->id.address, s->id.port, server), agent);
	}
}

/* Shows the output of the failing check of each server on this node. Unless a check reports the role explicitly, a
 * broken check fails just like that of a standby, and only the output tells the two apart. */
static void check_own_standbys(struct trace *t, const struct primary_report *r)
{
	char server[ENDPOINT_STRLEN];

	for (size_t i = 0; primary_is_served(r->outcome.state) && i < r->view.n; i++) {
		const struct vip_backend *b = r->backends[i];
		const struct primary_server *s = &r->view.servers[i];
		const struct primary_words *words = &notes_or_none(b->notes)->primary;
		AUTO_FREE char *said = NULL;

		if (!node_owns(t->in->node, &b->agent) || s->passes || words->standby ||
			words->unclear)
			continue;
		said = services_problem(t->in->services, b);
		if (said)
			why_step(t, SEVERITY_NOTE, NULL,
				"%s on this node is a standby, because its check fails: %s",
				endpoint_format(&b->address, b->port, server), said);
	}
}

void why_check_primary(struct trace *t)
{
	CLEANUP(primary_report_done) struct primary_report r = {0};
	const struct primary_trouble trouble = t->standing->trouble;
	char holder[HOST_STRLEN];

	if (!keeper_report(t->in->primaries, t->object->vip, &r))
		return;
	check_unwatched(t, &r, trouble.id && !trouble.is_warning);
	if (trouble.id)
		why_step(t, trouble.is_warning ? SEVERITY_WARNING : SEVERITY_ERROR, trouble.fix,
			"it %s", trouble.text);
	else
		why_step(t, SEVERITY_OK, NULL, "the primary is %s",
			liveness_name(t->in->liveness, &r.outcome.holder->id.address,
				r.outcome.holder->id.port, holder));
	check_own_standbys(t, &r);
}
