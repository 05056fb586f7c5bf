/* SPDX-License-Identifier: GPL-2.0-or-later */
/* The list of a sticky service on many nodes. As in IPVS, a new destination comes first, and an idle client takes the first
 * one with a weight. */
#include "agent/kernel/affinity.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "agent/base/util.h"
#include "tests/lib/seed.h"

#define NODES 4000
#define MOST 20

struct list {
	uint64_t seed;
	struct destination destinations[MOST]; /* as both wanted and read */
	struct service service;
	size_t n_moved;
};

static void begin(struct list *l, uint64_t seed)
{
	*l = (struct list){.seed = seed};
	l->service = (struct service){
		.key = {{AF_INET6, {0xfd, 1}}, 80, IPPROTO_TCP}, .destinations = l->destinations};
}

static void to_front(struct list *l, struct destination *d)
{
	for (size_t i = 0; i < l->service.n_destinations; i++)
		l->destinations[i].place++;
	d->place = 1;
}

static void order(struct list *l)
{
	struct step steps[2 * AFFINITY_ORDERED];
	size_t n = affinity_plan(&l->service, &l->service, l->seed, steps);

	for (size_t i = 0; i < n; i += 2) {
		const struct destination *added = &steps[i + 1].destination;
		struct destination *d =
			service_find_destination(&l->service, &added->address, added->port);

		assert_int_equal(steps[i].kind, STEP_DESTINATION_DEL);
		assert_int_equal(steps[i + 1].kind, STEP_DESTINATION_ADD);
		assert_int_equal(destination_cmp(&steps[i].destination, added), 0);
		assert_int_equal(added->weight, d->weight);
		assert_false(d->has_sticky_clients || d->n_active || d->n_inactive);
		to_front(l, d);
		l->n_moved++;
	}
	assert_int_equal(affinity_plan(&l->service, &l->service, l->seed, steps), 0);
}

/* The addresses differ only in their last byte. The kernel's weight is that of a slow start. */
static void arrive(struct list *l, uint32_t share)
{
	size_t i = l->service.n_destinations++;

	l->destinations[i] = (struct destination){.address = {AF_INET6, {0xfd, [15] = (uint8_t)i}},
		.port = 80,
		.weight = i ? 1 : 1000,
		.share = share};
	to_front(l, &l->destinations[i]);
	order(l);
}

static size_t chosen(const struct list *l)
{
	size_t best = SIZE_MAX;

	for (size_t i = 0; i < l->service.n_destinations; i++)
		if (l->destinations[i].weight > 0 &&
			(best == SIZE_MAX ||
				l->destinations[i].place < l->destinations[best].place))
			best = i;
	return best;
}

/* 5 % is more than five standard deviations for 2,500 nodes. */
static void assert_share(unsigned int n, unsigned int of, unsigned int percent)
{
	assert_in_range(100 * n / of, percent - 5, percent + 5);
}

static void test_nodes_spread_by_weight_also_after_a_failure(void **state)
{
	unsigned int first[3] = {0}, second[3] = {0};
	uint64_t seed = test_seed(1);
	struct list l;

	for (unsigned int node = 0; node < NODES; node++) {
		begin(&l, seed + node);
		arrive(&l, 1);
		arrive(&l, 8);
		arrive(&l, 3);
		first[chosen(&l)]++;
		if (chosen(&l) != 1)
			continue;
		l.destinations[1].weight = 0;
		second[chosen(&l)]++;
	}
	assert_share(first[0], NODES, 8);
	assert_share(first[1], NODES, 66);
	assert_share(first[2], NODES, 25);
	assert_share(second[0], first[1], 25);
}

static void test_what_has_clients_stays(void **state)
{
	uint64_t seed = test_seed(1);
	struct list l;

	for (unsigned int node = 0; node < 100; node++) {
		begin(&l, seed + node);
		for (size_t i = 0; i < 3; i++)
			arrive(&l, 1);
		l.destinations[0].has_sticky_clients = true;
		l.destinations[1].n_active = 1;
		l.destinations[2].n_inactive = 1;
		l.n_moved = 0;
		arrive(&l, 1);
		assert_int_equal(l.n_moved, 0);
	}
}

static void test_many_backends_cost_few_steps(void **state)
{
	unsigned int n_last = 0;
	uint64_t seed = test_seed(1);
	struct list l;

	for (unsigned int node = 0; node < NODES; node++) {
		begin(&l, seed + node);
		for (size_t i = 0; i < MOST; i++) {
			l.n_moved = 0;
			arrive(&l, 1);
			assert_true(l.n_moved <= AFFINITY_ORDERED);
		}
		n_last += chosen(&l) >= MOST / 2;
	}
	assert_share(n_last, NODES, 50);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_nodes_spread_by_weight_also_after_a_failure),
		cmocka_unit_test(test_what_has_clients_stays),
		cmocka_unit_test(test_many_backends_cost_few_steps),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
