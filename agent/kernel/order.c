/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/order.h"

#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/kernel/commands.h"

struct ranked {
	const struct destination *destination;
	uint64_t rank;
};

static int cmp_ranked(const void *a, const void *b)
{
	return COMPARE(((const struct ranked *)b)->rank, ((const struct ranked *)a)->rank);
}

/*
 * Returns whether IPVS has no client at this destination. Inactive connections count, too, because one may still be in
 * its handshake.
 */
static bool is_unused(const struct destination *d)
{
	return !d->has_sticky_clients && d->n_active == 0 && d->n_inactive == 0;
}

/*
 * Returns how many destinations from the start of `list` must move to the front of the kernel's list. `list` is sorted
 * best first, and `place` is the position in the kernel. If the kernel has one of the ORDER_DEPTH best behind a worse
 * one, it must move, and so must all better ones.
 */
static size_t count_misplaced(const struct ranked *list, size_t n)
{
	uint32_t first = UINT32_MAX;

	for (size_t i = n; i-- > 0;) {
		if (i < ORDER_DEPTH && list[i].destination->place > first)
			return i + 1;
		first = MIN(first, list[i].destination->place);
	}
	return 0;
}

/*
 * Of idle destinations, IPVS picks the first in its list, so each node ranks them differently, by `seed`. Finds those
 * that must move to the front for that order, and returns their number. `ret` gets the best-ranked one last, because
 * IPVS inserts each new destination at the front.
 */
static size_t find_misplaced(const struct service *have, const struct service *want, uint64_t seed,
	struct destination ret[static ORDER_DEPTH])
{
	AUTO_FREE struct ranked *list = xcalloc(have->n_destinations + 1, sizeof(*list));
	size_t n = 0;

	for (size_t i = 0; i < have->n_destinations && have->timeout == SERVICE_SIGNATURE; i++) {
		const struct destination *d = &have->destinations[i];
		const struct destination *w = service_find_destination(want, &d->address, d->port);

		if (w && w->share > 0 && w->weight > 0 && d->weight > 0 && is_unused(d))
			list[n++] = (struct ranked){d, destination_rank(seed, &have->key, w)};
	}
	qsort(list, n, sizeof(*list), cmp_ranked);
	n = count_misplaced(list, n);
	for (size_t i = 0; i < n; i++)
		ret[n - 1 - i] = *list[i].destination;
	return n;
}

/* --- the queue -------------------------------------------------------------- */

void order_queue_done(struct order_queue *q)
{
	free(q->keys);
	*q = (struct order_queue){0};
}

static void sort_queue(struct order_queue *q)
{
	q->n = array_sort_unique(q->keys, q->n, sizeof(*q->keys), array_cmp_service);
}

void order_queue_add_planned(
	struct order_queue *q, const struct kernel_state *have, const struct plan *p)
{
	size_t n_before = q->n;

	for (const struct step *s = p->steps; s && s < p->steps + p->n_steps; s++) {
		const struct service *svc;
		const struct destination *d;

		if ((s->kind != STEP_DESTINATION_ADD && s->kind != STEP_DESTINATION_EDIT) ||
			s->destination.weight == 0)
			continue;
		svc = kernel_state_find(have, &s->key);
		if (!svc || svc->n_destinations == 0)
			continue;
		d = service_find_destination(svc, &s->destination.address, s->destination.port);
		if (!d || d->weight == 0)
			*ARRAY_ADD(q->keys, q->n) = s->key;
	}
	if (q->n > n_before)
		sort_queue(q);
}

void order_queue_add_misplaced(struct order_queue *q, const struct kernel_state *have,
	const struct kernel_state *want, uint64_t seed)
{
	struct destination misplaced[ORDER_DEPTH];

	for (size_t i = 0; i < have->n_services; i++) {
		const struct service *h = have->services[i];
		const struct service *w = kernel_state_find(want, &h->key);

		if (w && w->n_destinations <= ORDER_SIZE_MAX && kernel_state_owns(have, h) &&
			find_misplaced(h, w, seed, misplaced) > 0)
			*ARRAY_ADD(q->keys, q->n) = h->key;
	}
	sort_queue(q);
}

void order_queue_take(struct order_queue *q, struct order_queue *from)
{
	for (size_t i = 0; i < from->n; i++)
		*ARRAY_ADD(q->keys, q->n) = from->keys[i];
	order_queue_done(from);
	sort_queue(q);
}

/* --- the kernel ------------------------------------------------------------- */

static int apply(struct kernel *kernel, const struct step *steps, size_t n)
{
	struct step_error error;
	size_t n_errors;
	int r = commands_apply(kernel, steps, n, &error, 1, &n_errors);

	return r < 0 || n_errors == 0 ? r : error.error;
}

static struct step step_of(
	enum step_kind kind, const struct service_key *key, const struct destination *d)
{
	return (struct step){.kind = kind, .key = *key, .destination = *d};
}

/* Reads one service from IPVS. Returns NULL if the service does not exist, or if reading fails. */
static struct kernel_state *read_service(struct kernel *kernel, const struct service_key *key)
{
	struct kernel_state *s;

	if (kernel_read_services(kernel, key, 1, &s) < 0)
		return NULL;
	return s->n_services == 1 ? s : kernel_state_free(s);
}

/*
 * Moves the destinations in `list` to the front of the kernel's list, by deleting and adding them. The caller has set
 * their weights in the kernel to 0. A destination that got a client just before that only gets its weight back.
 */
static int move_unused(struct kernel *kernel, const struct service_key *key,
	const struct destination *list, size_t n)
{
	struct kernel_state *now = read_service(kernel, key);
	struct step steps[2 * ORDER_DEPTH];
	size_t n_steps = 0;

	for (const struct destination *d = list; d < list + n; d++) {
		const struct destination *there = NULL;
		bool moves;

		if (now)
			there = service_find_destination(now->services[0], &d->address, d->port);
		moves = there && is_unused(there);
		if (moves)
			steps[n_steps++] = step_of(STEP_DESTINATION_DEL, key, d);
		steps[n_steps++] =
			step_of(moves ? STEP_DESTINATION_ADD : STEP_DESTINATION_EDIT, key, d);
	}
	kernel_state_free(now);
	return apply(kernel, steps, n_steps);
}

int order_next(struct order_queue *q, struct kernel *kernel, const struct kernel_state *want,
	uint64_t seed)
{
	const struct service *svc = kernel_state_find(want, &q->keys[--q->n]);
	struct destination list[ORDER_DEPTH];
	struct step steps[ORDER_DEPTH];
	struct kernel_state *have;
	size_t n;
	int r;

	if (q->n == 0)
		order_queue_done(q);
	if (!svc || svc->n_destinations < 2 || svc->n_destinations > ORDER_SIZE_MAX)
		return 0;
	have = read_service(kernel, &svc->key);
	n = have ? find_misplaced(have->services[0], svc, seed, list) : 0;
	kernel_state_free(have);
	if (n == 0)
		return 0;
	for (size_t i = 0; i < n; i++) {
		steps[i] = step_of(STEP_DESTINATION_EDIT, &svc->key, &list[i]);
		steps[i].destination.weight = 0;
	}
	r = apply(kernel, steps, n);
	return r < 0 ? r : move_unused(kernel, &svc->key, list, n);
}
