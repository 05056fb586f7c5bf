/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/affinity.h"

#include <sys/param.h>

#include "agent/base/array.h"

/* Destinations. So many are read in a fraction of a millisecond. */
#define SMALL_MAX 100

struct ranked {
	const struct destination *destination;
	uint64_t rank;
};

static uint64_t mix(uint64_t state, const struct ip_addr *address, uint16_t port)
{
	uint64_t words[3] = {port};

	memcpy(&words[1], address->bytes, sizeof(address->bytes));
	for (size_t i = 0; i < ARRAY_SIZE(words); i++) {
		state ^= words[i];
		state = random_next(&state);
	}
	return state;
}

/* Each unit of weight draws a lot. So the chance to have the greatest of all is in proportion to the weight. */
static uint64_t rank_of(uint64_t seed, const struct service_key *key, const struct destination *d)
{
	uint64_t state = mix(mix(seed, &key->address, key->port), &d->address, d->port), best = 0;

	for (uint32_t i = 0; i < d->share; i++) {
		uint64_t lot = random_next(&state);

		best = MAX(best, lot);
	}
	return best;
}

static int cmp_ranked(const void *a, const void *b)
{
	return COMPARE(((const struct ranked *)b)->rank, ((const struct ranked *)a)->rank);
}

static bool is_unused(const struct destination *d)
{
	return !d->has_sticky_clients && d->n_active == 0 && d->n_inactive == 0;
}

/* How many of the best have to go to the front: up to the last that has a worse one before it. */
static size_t count_misplaced(const struct ranked *list, size_t n)
{
	uint32_t first = UINT32_MAX;

	for (size_t i = n; i-- > 0;) {
		if (i < AFFINITY_ORDERED && list[i].destination->place > first)
			return i + 1;
		first = MIN(first, list[i].destination->place);
	}
	return 0;
}

size_t affinity_plan(const struct service *have, const struct service *want, uint64_t seed,
	struct step ret[static 2 * AFFINITY_ORDERED])
{
	AUTO_FREE struct ranked *list = xcalloc(have->n_destinations + 1, sizeof(*list));
	size_t n = 0, n_steps = 0;

	for (size_t i = 0; i < have->n_destinations; i++) {
		const struct destination *d = &have->destinations[i];
		const struct destination *w = service_find_destination(want, &d->address, d->port);

		if (w && w->share > 0 && d->weight > 0 && is_unused(d))
			list[n++] = (struct ranked){d, rank_of(seed, &have->key, w)};
	}
	qsort(list, n, sizeof(*list), cmp_ranked);
	/* One after the other: the service always has a destination for new connections. */
	for (size_t i = count_misplaced(list, n); i-- > 0;) {
		struct step step = {.key = have->key, .destination = *list[i].destination};

		step.kind = STEP_DESTINATION_DEL;
		ret[n_steps++] = step;
		step.kind = STEP_DESTINATION_ADD;
		ret[n_steps++] = step;
	}
	return n_steps;
}

static bool order_service(struct kernel *kernel, const struct service *want, uint64_t seed)
{
	struct step steps[2 * AFFINITY_ORDERED];
	struct kernel_state *fresh;
	struct step_error error;
	size_t n = 0, n_errors;

	if (kernel_read_services(kernel, &want->key, 1, &fresh) < 0)
		return true; /* it works in any order */
	if (fresh->n_services == 1 && fresh->services[0]->flags == SERVICE_STICKY)
		n = affinity_plan(fresh->services[0], want, seed, steps);
	kernel_state_free(fresh);
	return n == 0 ||
	       (kernel_apply(kernel, steps, n, &error, 1, &n_errors) == 0 && n_errors == 0);
}

static bool may_disorder(const struct step *step)
{
	return step->kind == STEP_SERVICE_EDIT ||
	       ((step->kind == STEP_DESTINATION_ADD || step->kind == STEP_DESTINATION_EDIT) &&
		       step->destination.weight > 0);
}

bool affinity_order(struct kernel *kernel, const struct kernel_state *want, uint64_t seed,
	const struct step *steps, size_t n_steps, enum affinity_sizes sizes)
{
	AUTO_FREE struct service_key *keys = NULL;
	size_t n = 0;

	for (size_t i = 0; i < n_steps; i++) {
		const struct service *svc;

		if (!may_disorder(&steps[i]) ||
			(n && service_key_equal(&keys[n - 1], &steps[i].key)))
			continue;
		svc = kernel_state_find(want, &steps[i].key);
		if (svc && svc->flags == SERVICE_STICKY && svc->n_destinations > 1 &&
			sizes & (svc->n_destinations > SMALL_MAX ? AFFINITY_LARGE : AFFINITY_SMALL))
			*ARRAY_ADD(keys, n) = svc->key;
	}
	if (n)
		qsort(keys, n, sizeof(*keys), array_cmp_service);
	for (size_t i = 0; i < n; i++)
		if ((i == 0 || !service_key_equal(&keys[i - 1], &keys[i])) &&
			!order_service(kernel, kernel_state_find(want, &keys[i]), seed))
			return false;
	return true;
}
