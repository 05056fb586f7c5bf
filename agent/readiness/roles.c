/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/roles.h"

#include <sys/param.h>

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

/* One that gets connections only for want of a better does not work. Where clients stay, weak reasons change nothing. */
static bool works(const struct judge_options *options, const struct judgement *j, size_t i)
{
	const struct ruling *r = &j->backends[i];
	uint32_t harmless = REASON_DRAINED | (options->eject == EJECT_YES ? 0 : REASONS_FAILING) |
			    (j->sticky ? r->weak : 0);

	return !r->reasons && !(r->waived & ~harmless);
}

bool roles_rest_backups(
	const struct vip *vip, const struct judge_options *options, struct judgement *j)
{
	bool needed = true, ready = false;

	for (size_t i = 0; i < vip->n_backends && needed; i++) {
		bool backup = options_of(vip, i)->backup;

		needed = backup || !works(options, j, i);
		ready |= backup && works(options, j, i);
	}
	for (size_t i = 0; i < vip->n_backends && !needed; i++)
		if (options_of(vip, i)->backup)
			j->backends[i].reasons |= REASON_BACKUP;
	return needed && ready;
}

void roles_rest_far(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options, enum prefer prefer, struct judgement *j)
{
	bool needed = true;

	for (size_t i = 0; i < vip->n_backends && needed; i++)
		needed = evidence[i].nearness < prefer || !works(options, j, i);
	for (size_t i = 0; i < vip->n_backends && !needed; i++)
		if (evidence[i].nearness < prefer)
			j->backends[i].reasons |= REASON_FAR;
}
