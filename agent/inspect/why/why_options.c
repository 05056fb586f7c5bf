/* SPDX-License-Identifier: GPL-2.0-or-later */
/* These steps of `vipctl why` explain the effect of the options of a VIP and its backends (readiness/roles.h). */
#include "agent/inspect/why/why_steps.h"
#include "agent/readiness/roles.h"

static void check_dispute(struct trace *t, const struct vip_options *all)
{
	const char *outcome = "they are used as far as the widest wish allows";

	if (!all->disputed)
		return;
	if (strcmp(all->disputed, "primary") == 0)
		outcome = "those without it get no connections, and yes wins over any";
	else if (strcmp(all->disputed, "affinity") == 0)
		outcome = "clients stay with their backend";
	why_step(t, SEVERITY_WARNING, "give all of them the same",
		"its backends disagree about the option %s, so %s", all->disputed, outcome);
}

void why_check_vip_options(struct trace *t)
{
	const struct vip_options all = vip_options_of(t->object->vip);

	check_dispute(t, &all);
	if (t->standing && t->standing->projects[1])
		why_step(t, SEVERITY_WARNING, STANDING_PROJECTS_FIX,
			"containers of the projects %s and %s share it", t->standing->projects[0],
			t->standing->projects[1]);
	if (all.primary)
		why_check_primary(t);
	if (all.affinity)
		why_step(t, SEVERITY_OK, NULL, "a client stays with its backend while that works");
	if (all.prefer == PREFER_ZONE && !zones_find_own(&t->in->table->zones, t->in->node))
		why_step(t, SEVERITY_NOTE, "set node_zone in vipd.conf",
			"it prefers backends in the client's zone, but this node is in none");
}

char *why_options_text(const struct vip_backend *b)
{
	const char *host = options_or_none(b->options)->host;
	char text[OPTIONS_TEXT_MAX];

	options_format(b->options, text);
	if (host)
		return xasprintf("%s%shost=%s", text, *text ? " " : "", host);
	return *text ? xstrdup(text) : NULL;
}

void why_check_backend_options(struct trace *t)
{
	const struct vip_backend *b = t->object->backend;
	AUTO_FREE char *options = why_options_text(b);
	char agent[IP_ADDR_STRLEN];

	if (options)
		why_step(t, SEVERITY_OK, NULL, "its options: %s", options);
	if (options_or_none(b->options)->elsewhere)
		why_step(t, SEVERITY_OK, NULL, "node %s offers and checks it",
			ip_addr_format(&b->agent, agent));
}
