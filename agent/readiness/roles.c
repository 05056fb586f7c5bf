/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/roles.h"

#include <sys/param.h>

#include "agent/readiness/primaries.h"

static const struct backend_options *options_of(const struct vip *vip, size_t i)
{
	return options_or_none(vip->backends[i].options);
}

struct vip_options vip_options_of(const struct vip *vip)
{
	const struct backend_options *first = NULL;
	struct vip_options all = {0};

	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct backend_options *o = options_of(vip, i);

		if (vip->backends[i].refused)
			continue;
		if (!first) {
			first = o;
			all.prefer = (enum prefer)o->prefer;
		}
		all.primary |= o->primary;
		all.affinity |= o->affinity;
		all.prefer = MIN(all.prefer, (enum prefer)o->prefer);
		if (o->primary != first->primary)
			all.disputed = "primary";
		else if (!all.disputed && o->affinity != first->affinity)
			all.disputed = "affinity";
		else if (!all.disputed && o->prefer != first->prefer)
			all.disputed = "prefer";
	}
	return all;
}

struct sitting {
	const struct vip *vip;
	const struct evidence *evidence;
	struct judgement *j;
	enum prefer prefer;
	uint32_t harmless; /* waived reasons with which a backend counts as working */
};

static bool is_backup(const struct sitting *s, size_t i)
{
	return options_of(s->vip, i)->backup;
}

static bool is_far(const struct sitting *s, size_t i)
{
	return s->evidence[i].nearness < s->prefer;
}

/* Such backends rest while one of the others works. One that gets connections only for want of a better does not. */
static void rest(
	struct sitting *s, bool (*is_such)(const struct sitting *s, size_t i), enum reason reason)
{
	struct ruling *r = s->j->backends;
	bool needed = true;

	for (size_t i = 0; i < s->vip->n_backends && needed; i++)
		needed = is_such(s, i) || r[i].reasons || r[i].waived & ~s->harmless;
	for (size_t i = 0; i < s->vip->n_backends && !needed; i++)
		if (is_such(s, i))
			r[i].reasons |= reason;
}

void roles_judge(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options, struct judgement *j)
{
	struct sitting s = {.vip = vip,
		.evidence = evidence,
		.j = j,
		.harmless = REASON_DRAINED | (options->eject == EJECT_YES ? 0 : REASONS_FAILING)};
	struct vip_options all;
	size_t i = 0;

	while (i < vip->n_backends && !vip->backends[i].options)
		i++;
	if (i == vip->n_backends)
		return;
	all = vip_options_of(vip);
	s.prefer = all.prefer;
	j->sticky = all.affinity;
	if (all.primary) {
		primaries_judge(vip, evidence, options, j);
		return;
	}
	rest(&s, is_backup, REASON_BACKUP);
	rest(&s, is_far, REASON_FAR);
}
