/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/sticky.h"

#include "agent/base/array.h"

/* Returns the kernel's destination for the wanted one, `w`, if its weight is about to rise from 0; otherwise NULL. */
static const struct destination *returning(const struct service *have, const struct destination *w)
{
	const struct destination *d = service_find_destination(have, &w->address, w->port);

	return d && d->weight == 0 && w->weight > 0 ? d : NULL;
}

static bool any_returns(const struct service *have, const struct service *want)
{
	for (size_t i = 0; i < want->n_destinations; i++)
		if (returning(have, &want->destinations[i]))
			return true;
	return false;
}

/*
 * Returns whether giving `d` a weight could draw back a sticky client that has moved to another destination. That is
 * possible while IPVS still has connection entries for `d`, which a reused source port would match.
 */
static bool draws_back(const struct service *have, const struct destination *d)
{
	for (size_t i = 0; (d->n_active || d->n_inactive) && i < have->n_destinations; i++)
		if (&have->destinations[i] != d && have->destinations[i].has_sticky_clients)
			return true;
	return false;
}

/*
 * A destination that returns to service stays at weight 0 while its old IPVS entries could draw sticky clients back
 * from other backends. If that would leave all at weight 0, returns the one to use anyway: the first of them in the
 * kernel's list. Otherwise returns NULL.
 */
static const struct destination *find_needed(const struct service *have, const struct service *want)
{
	const struct destination *first = NULL;

	for (size_t i = 0; i < want->n_destinations; i++) {
		const struct destination *d = returning(have, &want->destinations[i]);

		if (want->destinations[i].weight == 0)
			continue;
		if (!d || !draws_back(have, d))
			return NULL;
		if (!first || d->place < first->place)
			first = d;
	}
	return first;
}

static void add_resting(
	struct resting *resting, const struct service *have, const struct service *want)
{
	const struct destination *needed = find_needed(have, want);

	for (size_t i = 0; i < want->n_destinations; i++) {
		const struct destination *d = returning(have, &want->destinations[i]);

		if (d && d != needed && draws_back(have, d))
			*ARRAY_ADD(resting->list, resting->n) =
				(struct drain_key){want->key, d->address, d->port};
	}
}

void sticky_find_resting(struct resting *resting, struct kernel *kernel,
	const struct service *known, const struct service *want)
{
	struct kernel_state *fresh;

	if (want->flags != SERVICE_STICKY || want->key.protocol != IPPROTO_TCP || !known ||
		!any_returns(known, want) ||
		kernel_read_services(kernel, &want->key, 1, &fresh) < 0)
		return;
	if (fresh->n_services == 1)
		add_resting(resting, fresh->services[0], want);
	kernel_state_free(fresh);
}

bool sticky_rests(const struct resting *resting, const struct drain_key *key)
{
	return array_find(resting->list, resting->n, sizeof(*key), key, array_cmp_drain_key) !=
	       NULL;
}

bool sticky_filter_plan(struct plan *p, struct kernel *kernel, const struct kernel_state *have,
	const struct kernel_state *want)
{
	struct resting resting = {0};
	size_t n = 0;

	for (size_t i = 0; p->n_steps > 0 && i < want->n_services; i++)
		if (want->services[i]->flags == SERVICE_STICKY)
			sticky_find_resting(&resting, kernel,
				kernel_state_find(have, &want->services[i]->key),
				want->services[i]);
	if (resting.n == 0)
		return false;
	for (size_t i = 0; i < p->n_steps; i++) {
		const struct step *s = &p->steps[i];
		const struct drain_key key = {s->key, s->destination.address, s->destination.port};

		if (s->kind != STEP_DESTINATION_EDIT || !sticky_rests(&resting, &key))
			p->steps[n++] = *s;
	}
	p->n_steps = n;
	free(resting.list);
	return true;
}
