/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tests the order of one service's destinations on many nodes, with a fake kernel. As in IPVS, a new destination
 * comes first, a connection takes the first one with a weight, and deleting a destination ends its connections.
 */
#include "agent/kernel/order.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "agent/base/util.h"
#include "ipvs/kernel_ops.h"
#include "tests/lib/seed.h"

#define NODES 4000
#define MOST 20

static const struct service_key key = {{AF_INET6, {0xfd, 1}}, 80, IPPROTO_TCP};

struct host {
	struct kernel kernel;
	uint64_t seed;
	struct kernel_state *have, *want;
	size_t n_moved;
	bool serves; /* The service has had a destination with a weight on this host. */
	/* Calls to the fake kernel count these down. A client connects when `until_client` reaches 0, and a command
	 * fails when `until_failure` does. */
	int until_client, until_failure;
};

static struct service *service_of(const struct kernel_state *s)
{
	return kernel_state_find(s, &key);
}

static struct destination *first_of(const struct host *h)
{
	const struct service *svc = service_of(h->have);
	struct destination *best = NULL;

	for (size_t i = 0; svc && i < svc->n_destinations; i++)
		if (svc->destinations[i].weight > 0 &&
			(!best || svc->destinations[i].place < best->place))
			best = &svc->destinations[i];
	return best;
}

static size_t chosen(const struct host *h)
{
	return first_of(h)->address.bytes[15];
}

static void pass_time(struct host *h)
{
	assert_true(first_of(h) || !h->serves);
	h->serves = first_of(h) != NULL;
	if (--h->until_client == 0)
		first_of(h)->n_inactive++;
}

static int read_host(struct kernel *k, unsigned int parts, const struct service_key *keys,
	size_t n_keys, struct kernel_state *s)
{
	struct host *h = (struct host *)k;
	const struct service *from = service_of(h->have);
	struct service *to = kernel_state_service(s, &key);

	for (size_t i = 0; i < from->n_destinations; i++)
		assert_int_equal(service_append_destination(to, &from->destinations[i]), 0);
	pass_time(h);
	return 0;
}

static void change_destination(struct host *h, const struct step *s)
{
	struct service *svc = service_of(h->have);
	struct destination *d =
		service_find_destination(svc, &s->destination.address, s->destination.port);
	struct step step = *s;

	if (s->kind == STEP_DESTINATION_EDIT) {
		d->weight = s->destination.weight;
		return;
	}
	if (s->kind == STEP_DESTINATION_DEL) {
		assert_false(d->has_sticky_clients || d->n_active || d->n_inactive);
		h->n_moved++;
	}
	for (size_t i = 0; i < svc->n_destinations; i++)
		svc->destinations[i].place++;
	step.destination.place = 1;
	assert_int_equal(kernel_state_apply(h->have, &step), 0);
}

static int apply_to_host(struct kernel *k, struct step_report *r, size_t first, size_t n)
{
	struct host *h = (struct host *)k;

	for (size_t i = first; i < first + n; i++) {
		if (--h->until_failure == 0)
			return -EIO;
		if (r->steps[i].kind >= STEP_DESTINATION_ADD)
			change_destination(h, &r->steps[i]);
		else
			assert_int_equal(kernel_state_apply(h->have, &r->steps[i]), 0);
		pass_time(h);
	}
	return 0;
}

static struct host host_new(uint64_t seed)
{
	static const struct kernel_ops ops = {.read = read_host, .apply = apply_to_host};
	struct host h = {{&ops}, seed, kernel_state_new(), kernel_state_new()};

	assert_non_null(kernel_state_service(h.want, &key));
	assert_int_equal(kernel_state_complete(h.want, NULL, NULL), 0);
	return h;
}

static void host_done(struct host *h)
{
	kernel_state_free(h->have);
	kernel_state_free(h->want);
}

/* Adds backend `i` to the wanted state. All backends but the first get a low weight, as during a slow start. */
static void want(struct host *h, size_t i, uint32_t share)
{
	const struct destination d = {.address = {AF_INET6, {0xfd, [15] = (uint8_t)i}},
		.port = 80,
		.weight = i ? 1 : 1000,
		.share = share};

	assert_int_equal(service_set_destination(service_of(h->want), &d), 0);
}

/* Brings the fake kernel to the wanted state, and reorders destinations as vipd does. With `audit` it also looks for
 * misplaced ones. Returns false if a kernel command has failed. */
static bool reconcile(struct host *h, bool audit)
{
	struct order_queue q = {0};
	struct plan p = {0};
	size_t n_errors;
	int r;

	assert_int_equal(
		plan_make(&p, h->have, h->want, &(struct plan_options){.seed = h->seed}), 0);
	order_queue_add_planned(&q, h->have, &p);
	if (audit)
		order_queue_add_misplaced(&q, h->have, h->want, h->seed);
	r = kernel_apply(&h->kernel, p.steps, p.n_steps, NULL, 0, &n_errors);
	while (r == 0 && q.n > 0)
		r = order_next(&q, &h->kernel, h->want, h->seed);
	order_queue_done(&q);
	plan_done(&p);
	return r == 0;
}

static void arrive(struct host *h, size_t i, uint32_t share)
{
	want(h, i, share);
	assert_true(reconcile(h, false));
}

/* Returns the backend that gets a node's first connection, when `n` equal backends are added at once. Checks that no
 * destination has to be moved for that. */
static size_t choice_of(uint64_t seed, size_t n)
{
	struct host h = host_new(seed);
	size_t choice;

	for (size_t i = 0; i < n; i++)
		want(&h, i, 1);
	assert_true(reconcile(&h, false) && reconcile(&h, true));
	assert_int_equal(h.n_moved, 0);
	choice = chosen(&h);
	host_done(&h);
	return choice;
}

/* Checks that n / of is within 5 points of `percent`. For 2,500 nodes that is at least five standard deviations. */
static void assert_share(unsigned int n, unsigned int of, unsigned int percent)
{
	assert_in_range(100 * n / of, percent - 5, percent + 5);
}

static void test_nodes_spread_by_weight_also_after_a_failure(void **state)
{
	unsigned int first[3] = {0}, second[3] = {0};
	uint64_t seed = test_seed(1);

	for (unsigned int node = 0; node < NODES; node++) {
		struct host h = host_new(seed + node);

		arrive(&h, 0, 1);
		arrive(&h, 1, 8);
		arrive(&h, 2, 3);
		first[chosen(&h)]++;
		if (chosen(&h) == 1) {
			first_of(&h)->weight = 0;
			second[chosen(&h)]++;
		}
		host_done(&h);
	}
	assert_share(first[0], NODES, 8);
	assert_share(first[1], NODES, 66);
	assert_share(first[2], NODES, 25);
	assert_share(second[0], first[1], 25);
}

static void test_it_does_not_matter_when_backends_came(void **state)
{
	uint64_t seed = test_seed(1), random = seed;

	for (unsigned int node = 0; node < 200; node++) {
		struct host h = host_new(seed + node);
		size_t from = random_next(&random) % MOST;

		for (size_t i = 0; i < MOST; i++) {
			h.n_moved = 0;
			arrive(&h, (from + 7 * i) % MOST, 1);
			assert_true(h.n_moved <= ORDER_DEPTH);
		}
		assert_int_equal(chosen(&h), choice_of(h.seed, MOST));
		host_done(&h);
	}
}

static void test_what_has_clients_stays_until_it_is_idle(void **state)
{
	uint64_t seed = test_seed(1);

	for (unsigned int node = 0; node < 100; node++) {
		struct host h = host_new(seed + node);
		struct destination *list;

		for (size_t i = 0; i < 3; i++)
			arrive(&h, i, 1);
		list = service_of(h.have)->destinations;
		list[0].has_sticky_clients = true;
		list[1].n_active = 1;
		list[2].n_inactive = 1;
		arrive(&h, 3, 1);
		assert_int_equal(chosen(&h), 3);

		list = service_of(h.have)->destinations;
		list[0].has_sticky_clients = false;
		list[1].n_active = list[2].n_inactive = 0;
		assert_true(reconcile(&h, true));
		assert_int_equal(chosen(&h), choice_of(h.seed, 4));
		host_done(&h);
	}
}

/* A client connects, or a command fails, at each point of a reordering. The fake kernel fails the test if the
 * client's connection is refused or ended. */
static void test_a_client_or_a_failure_between_any_two_commands(void **state)
{
	uint64_t seed = test_seed(1);
	size_t n_moved = 0;

	for (int i = 0; i < 100 * 2 * 16; i++) {
		struct host h = host_new(seed + (uint64_t)i / 32);

		for (size_t k = 0; k < 4; k++)
			want(&h, k, 1);
		assert_true(reconcile(&h, false));
		want(&h, 4, 1);
		*(i % 2 ? &h.until_client : &h.until_failure) = 1 + i / 2 % 16;
		if (!reconcile(&h, false))
			assert_true(reconcile(&h, true));
		for (size_t k = 0; k < 5; k++)
			assert_int_equal(service_of(h.have)->destinations[k].weight, k ? 1 : 1000);
		n_moved += h.n_moved;
		host_done(&h);
	}
	assert_true(n_moved > 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_nodes_spread_by_weight_also_after_a_failure),
		cmocka_unit_test(test_it_does_not_matter_when_backends_came),
		cmocka_unit_test(test_what_has_clients_stays_until_it_is_idle),
		cmocka_unit_test(test_a_client_or_a_failure_between_any_two_commands),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
