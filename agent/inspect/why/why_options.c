/* SPDX-License-Identifier: GPL-2.0-or-later */
/* What the options of a VIP and its backends do (readiness/roles.h). */
#include "agent/inspect/why/verdict.h"
#include "agent/inspect/why/why_steps.h"
#include "agent/readiness/primaries.h"
#include "agent/readiness/roles.h"
#include "agent/sources/services/hosts.h"

#define CONTEST_FIX "demote one of them, or take it out with vipctl drain --force ADDRESS:PORT"

static void check_dispute(struct trace *t, const struct vip_options *all)
{
	const char *outcome = "they are used as far as the widest wish allows";

	if (!all->disputed)
		return;
	if (strcmp(all->disputed, "primary") == 0)
		outcome = "those without it get no connections";
	else if (strcmp(all->disputed, "affinity") == 0)
		outcome = "clients stay with their backend";
	why_step(t, SEVERITY_WARNING, "give all of them the same",
		"its backends disagree about the option %s, so %s", all->disputed, outcome);
}

static bool passes(const struct vip_backend *b, const struct ruling *r)
{
	return primaries_passes(b) && !(r->reasons & (REASONS_HOST | REASONS_CLOSED));
}

/* Returns whether there is one. */
static bool check_stale_passes(struct trace *t, const struct vip *vip, const struct judgement *j)
{
	char endpoint[ENDPOINT_STRLEN], agent[IP_ADDR_STRLEN];
	bool any = false;

	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct vip_backend *b = &vip->backends[i];
		AUTO_FREE char *fix = NULL;

		if (!options_or_none(b->options)->stale || !passes(b, &j->backends[i]) ||
			(!j->contested && b != j->primary))
			continue;
		any = true;
		endpoint_format(&b->address, b->port, endpoint);
		fix = xasprintf("start vipd on %s; or, if that server is not the primary any more, "
				"vipctl drain --force %s on any other node",
			ip_addr_format(&b->agent, agent), endpoint);
		why_step(t, j->contested ? SEVERITY_ERROR : SEVERITY_WARNING, fix,
			"the pass of %s is old: vipd on %s has not run the check for more than %d "
			"s",
			endpoint, agent, (int)(HOSTS_STALE_AFTER / NSEC_PER_SEC));
	}
	return any;
}

/* Its host lives, and its vipd does not answer. */
static bool is_unchecked(const struct trace *t, const struct vip_backend *b)
{
	const struct overlay_node *n = t->in->liveness && !node_owns(t->in->node, &b->agent)
					       ? liveness_find(t->in->liveness, &b->agent)
					       : NULL;

	return n && liveness_only_host_answers(n->status);
}

static void check_contest(
	struct trace *t, const struct judgement *j, const char *primary, bool stale)
{
	char endpoint[ENDPOINT_STRLEN];

	if (j->primary)
		why_step(t, SEVERITY_ERROR, CONTEST_FIX,
			"the checks of several primaries pass; %s keeps the VIP, because most "
			"nodes use it",
			primary);
	else if (j->heir)
		why_step(t, SEVERITY_ERROR, "if this lasts, start or upgrade vipd on its node",
			"connections are refused until the node of %s takes the VIP over from the "
			"drained primary",
			endpoint_format(&j->heir->address, j->heir->port, endpoint));
	else if (j->awaited)
		why_step(t, SEVERITY_ERROR,
			"demote the other server; or, if that is the right one, drain this one",
			"connections %s while the host of the primary %s is down or held: "
			"that is too little to give the VIP to the other server that passes",
			j->absent ? "wait" : "are refused",
			endpoint_format(&j->awaited->address, j->awaited->port, endpoint));
	else
		why_step(t, SEVERITY_ERROR, stale ? "see the step before" : CONTEST_FIX,
			"the checks of several primaries pass, and %s, so connections are refused",
			stale ? "an old pass does not win against a fresh one"
			      : "none is used by more nodes than the others");
}

/* A server that has passed before, and still listens, may be the primary: a promotion would make two. */
static void check_vacancy(struct trace *t, const struct vip *vip, const struct judgement *j)
{
	AUTO_FREE char *former = NULL;
	char endpoint[ENDPOINT_STRLEN];

	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct vip_backend *b = &vip->backends[i];
		uint32_t reasons = j->backends[i].reasons;
		AUTO_FREE char *details = NULL, *before = NULL;

		if (!b->failing || reasons & (REASON_REFUSED | REASONS_HOST | REASONS_CLOSED) ||
			is_unchecked(t, b))
			continue;
		details = why_details(t->in, vip, b, reasons);
		before = former;
		former = xasprintf(
			"%s%s%s listens and has passed its check before, but fails it now%s",
			str_or(before, ""), before ? "; " : "",
			endpoint_format(&b->address, b->port, endpoint), details);
	}
	if (j->absent)
		why_step(t, SEVERITY_ERROR,
			"bring its host back. Promote a standby only when the old primary has "
			"stopped",
			"there is no primary on a living host, so connections wait for %s",
			endpoint_format(&j->absent->address, j->absent->port, endpoint));
	else if (former)
		why_step(t, SEVERITY_ERROR,
			"find out why the primary's check fails. The server may be well, and keeps "
			"its open connections",
			"there is no primary, so new connections are refused: %s", former);
	else
		why_step(t, SEVERITY_ERROR,
			"start the primary, or correct its check. Promote a standby only when the "
			"old primary has stopped",
			"there is no primary, so connections are refused: no backend listens on a "
			"living host and passes its check");
}

/* What the table says of such a server may be out of date, so this comes before any other advice. */
static void check_unchecked(struct trace *t, const struct vip *vip)
{
	char endpoint[ENDPOINT_STRLEN], agent[IP_ADDR_STRLEN];

	for (const struct vip_backend *b = vip->backends; b < vip->backends + vip->n_backends;
		b++) {
		AUTO_FREE char *fix = NULL;

		if (b->refused || !is_unchecked(t, b))
			continue;
		fix = xasprintf("start vipd on %s before you change a server's role",
			ip_addr_format(&b->agent, agent));
		why_step(t, SEVERITY_ERROR, fix,
			"nobody checks %s, because vipd on %s does not answer: its role may have "
			"changed",
			endpoint_format(&b->address, b->port, endpoint), agent);
	}
}

char *why_replaced_fix(const struct vip *vip, const struct judgement *j)
{
	char old[ENDPOINT_STRLEN], other[ENDPOINT_STRLEN] = "ADDRESS:PORT";
	const struct ruling *r = &j->backends[j->replaced - vip->backends];
	const struct vip_backend *b = j->primary;

	if (vip->n_backends == 2)
		b = &vip->backends[j->replaced == vip->backends];
	if (b)
		endpoint_format(&b->address, b->port, other);
	endpoint_format(&j->replaced->address, j->replaced->port, old);
	return xasprintf(
		"%sdemote %s. To go back to it and lose the writes since, run vipctl drain "
		"--force %s%s%s",
		j->primary ? "" : "start the newer primary, and ", old, other,
		b ? "" : " for each other server",
		(r->reasons | r->waived) & REASON_DRAINED ? ", and undrain it" : "");
}

static void check_replaced(
	struct trace *t, const struct vip *vip, const struct judgement *j, const char *primary)
{
	AUTO_FREE char *fix = why_replaced_fix(vip, j);
	char old[ENDPOINT_STRLEN];

	endpoint_format(&j->replaced->address, j->replaced->port, old);
	if (j->primary)
		why_step(t, SEVERITY_ERROR, fix,
			"the checks of several primaries pass; %s keeps the VIP, because it has "
			"replaced %s",
			primary, old);
	else
		why_step(t, SEVERITY_ERROR, fix,
			"there is no primary, so new connections are refused: %s passes, but was "
			"replaced, and lacks the writes since",
			old);
}

/* A broken check fails just as that of a standby does. Only its words tell them apart. */
static void check_own_standbys(struct trace *t, const struct vip *vip, const struct judgement *j)
{
	char endpoint[ENDPOINT_STRLEN];

	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct vip_backend *b = &vip->backends[i];
		AUTO_FREE char *said =
			j->backends[i].reasons & REASON_STANDBY && node_owns(t->in->node, &b->agent)
				? services_problem(t->in->services, b)
				: NULL;

		if (said)
			why_step(t, SEVERITY_OK, NULL,
				"%s on this node is a standby, because its check fails: %s",
				endpoint_format(&b->address, b->port, endpoint), said);
	}
}

static void check_primaries(struct trace *t, const struct vip *vip)
{
	AUTO_FREE struct judgement *j = why_judge(t->in, vip);
	char primary[ENDPOINT_STRLEN] = "";
	bool stale = check_stale_passes(t, vip, j);

	if (j->primary)
		endpoint_format(&j->primary->address, j->primary->port, primary);
	if (!stale && (j->contested || !j->primary))
		check_unchecked(t, vip);
	if (j->ineligible)
		why_step(t, SEVERITY_ERROR,
			"bring the right primary back; or, if this is the right one, undrain it",
			"there is no primary, so new connections are refused: %s passes, but was "
			"drained as the wrong one",
			endpoint_format(&j->ineligible->address, j->ineligible->port, primary));
	else if (j->contested)
		check_contest(t, j, primary, stale);
	else if (j->doubled || (j->replaced && !j->primary))
		check_replaced(t, vip, j, primary);
	else if (j->primary)
		why_step(t, SEVERITY_OK, NULL, "the primary is %s", primary);
	else
		check_vacancy(t, vip, j);
	check_own_standbys(t, vip, j);
}

void why_check_vip_options(struct trace *t)
{
	const struct vip_options all = vip_options_of(t->object->vip);

	check_dispute(t, &all);
	if (all.primary)
		check_primaries(t, t->object->vip);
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

	options_format(b->options, false, text);
	if (host)
		return xasprintf("%s%shost=%s", text, *text ? " " : "", host);
	return *text ? xstrdup(text) : NULL;
}

void why_check_backend_options(struct trace *t)
{
	const struct vip_backend *b = t->object->backend;
	struct ruling r = why_ruling(t->in, t->object->vip, b);
	uint32_t reasons = r.reasons & REASONS_OPTIONS;
	const char *fix, *why = why_reason_words(t->in, b, reasons, &fix);
	AUTO_FREE char *options = why_options_text(b);
	char agent[IP_ADDR_STRLEN];

	if (options)
		why_step(t, SEVERITY_OK, NULL, "its options: %s", options);
	if (options_or_none(b->options)->elsewhere)
		why_step(t, SEVERITY_OK, NULL, "node %s offers and checks it",
			ip_addr_format(&b->agent, agent));
	if (why)
		why_step(t, reasons & ~REASONS_RESTING ? SEVERITY_ERROR : SEVERITY_NOTE, fix, "%s",
			why);
}
