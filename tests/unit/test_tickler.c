/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Who gets how many tickles. They are counted, and not sent; tests/kernel/test_cut.py has real ones. */
#include "agent/kernel/cut/tickler.h"

#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>

#include <cmocka.h>

#include "ipvs/tickle.h"

/* To wait for what takes a second or two: generous, for a busy machine. */
#define PATIENCE (60 * NSEC_PER_SEC)
/* As in tickler.c. */
#define ROUNDS 3
#define JOBS_MAX 128

/* The client's port tells the kinds of connections apart. The tickles of a filler wait for `gate`. */
enum kind { KIND_COUNTED, KIND_FILLER, KIND_N };

static atomic_int to_clients[KIND_N], to_backends[KIND_N], n_open;
static int open_result;
static pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER;

typeof(tickle_open) __wrap_tickle_open;
typeof(tickle_close) __wrap_tickle_close;
typeof(tickle_client) __wrap_tickle_client, __wrap_tickle_backend;

int __wrap_tickle_open(struct tickle *t, bool tracked)
{
	n_open++;
	return open_result;
}

void __wrap_tickle_close(struct tickle *t)
{
	n_open--;
}

int __wrap_tickle_client(const struct tickle *t, const struct vip_connection *c, uint32_t number)
{
	to_clients[c->client.port]++;
	return 0;
}

int __wrap_tickle_backend(const struct tickle *t, const struct vip_connection *c, uint32_t number)
{
	if (c->client.port == KIND_FILLER) {
		pthread_mutex_lock(&gate);
		pthread_mutex_unlock(&gate);
	}
	to_backends[c->client.port]++;
	return 0;
}

static struct listing one_connection(enum kind kind)
{
	const struct tcp_end end = {{AF_INET, {10, 0, 0, 1}}, 80};
	struct listing l = {.n = 1, .list = xcalloc(1, sizeof(*l.list))};

	*l.list = (struct vip_connection){.vip = end, .backend = end, .client.port = kind};
	return l;
}

static int set_up(void **state)
{
	to_clients[KIND_COUNTED] = to_backends[KIND_COUNTED] = n_open = open_result = 0;
	*state = tickler_new();
	return *state ? 0 : -1;
}

static int tear_down(void **state)
{
	tickler_free(*state);
	return n_open == 0 ? 0 : -1;
}

/* Without its token, the caller would keep the VIP's route for ever. */
static void test_a_job_without_sockets_ends_at_once(void **state)
{
	struct queue *done = queue_new(SIZE_MAX);
	struct listing l = one_connection(KIND_COUNTED);
	int token;

	open_result = -EPERM;
	tickler_add(*state, &l, done, &token);
	assert_ptr_equal(queue_wait(done, now_ns()), &token);
	assert_int_equal(n_open, 0);
	assert_int_equal(tickler_count(*state), 0);
	queue_free(done, free);
}

static void test_backends_get_all_rounds_after_the_clients_of_a_vip_that_goes(void **state)
{
	struct listing l = one_connection(KIND_COUNTED);
	const nsec_t deadline = now_ns() + PATIENCE;

	tickler_add_now(*state, &l, false);
	assert_int_equal(to_clients[KIND_COUNTED], 1);
	while (n_open > 0 && now_ns() < deadline)
		usleep(10000);
	assert_int_equal(to_clients[KIND_COUNTED], 1);
	assert_int_equal(to_backends[KIND_COUNTED], ROUNDS);
}

static void test_with_too_many_jobs_both_ends_get_one_tickle_at_once(void **state)
{
	struct listing l;

	pthread_mutex_lock(&gate);
	for (int i = 0; i < JOBS_MAX; i++) {
		l = one_connection(KIND_FILLER);
		tickler_add_late(*state, &l);
	}
	l = one_connection(KIND_COUNTED);
	tickler_add_now(*state, &l, true);
	const int clients = to_clients[KIND_COUNTED], backends = to_backends[KIND_COUNTED];
	const int jobs = n_open;

	pthread_mutex_unlock(&gate);
	assert_int_equal(clients, 1);
	assert_int_equal(backends, 1);
	assert_int_equal(jobs, JOBS_MAX);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			test_a_job_without_sockets_ends_at_once, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_backends_get_all_rounds_after_the_clients_of_a_vip_that_goes, set_up,
			tear_down),
		cmocka_unit_test_setup_teardown(
			test_with_too_many_jobs_both_ends_get_one_tickle_at_once, set_up,
			tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
