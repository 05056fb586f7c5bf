/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tests the observer of backends' sockets with a real server on loopback: what its scans of all sockets find, and
 * which thread runs them.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>

#include "agent/base/node.h"
#include "agent/base/sockaddr.h"
#include "agent/readiness/outlier/closed_sockets.h"
#include "agent/readiness/outlier/observer.h"
#include "agent/readiness/ports/diag.h"

#define PATIENCE (60 * NSEC_PER_SEC)
/* The number of requests that a test leaves unanswered. It is twice the number that marks a backend as failing, because
 * a slow failure, as on a busy machine, counts only half. */
#define N_REQUESTS (2 * OUTLIER_FAILURES)

struct world {
	sd_event *loop;
	struct node node;
	struct listeners *listeners;
	struct observer *observer;
	struct own_backend backend;
	int listener;
	nsec_t deadline;
};

static atomic_uint n_searches, n_questions, n_in_loop;
/* Counts the observer's own sock_diag queries, which are those that name no interface. */
static size_t n_own_queries;
static bool lacks_threads, pretends_answers;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
typeof(closed_sockets_abandoned) __wrap_closed_sockets_abandoned, __real_closed_sockets_abandoned;
typeof(closed_sockets_any_sends) __wrap_closed_sockets_any_sends, __real_closed_sockets_any_sends;
typeof(diag_ask) __wrap_diag_ask, __real_diag_ask;
typeof(pthread_create) __wrap_pthread_create, __real_pthread_create;

struct closed_socket *__wrap_closed_sockets_abandoned(size_t *ret_n)
{
	struct closed_socket *list = __real_closed_sockets_abandoned(ret_n);

	n_in_loop += gettid() == getpid();
	n_searches++;
	return list;
}

bool __wrap_closed_sockets_any_sends(uint16_t port, nsec_t within)
{
	n_in_loop += gettid() == getpid();
	n_questions++;
	return pretends_answers || __real_closed_sockets_any_sends(port, within);
}

int __wrap_diag_ask(int fd, struct diag_query *queries, size_t n)
{
	n_own_queries += n > 0 && !queries->interface;
	return __real_diag_ask(fd, queries, n);
}

int __wrap_pthread_create(
	pthread_t *ret, const pthread_attr_t *attr, void *(*run)(void *), void *argument)
{
	return lacks_threads ? EAGAIN : __real_pthread_create(ret, attr, run, argument);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void on_changed(void *userdata)
{
}

static int set_up(void **state)
{
	static struct ip_addr loopback = {AF_INET, {127, 0, 0, 1}};
	struct world *w = *state = xcalloc(1, sizeof(*w));
	struct sockaddr_storage ss;
	socklen_t n = sockaddr_make(&loopback, 0, &ss);

	n_searches = n_questions = n_in_loop = 0;
	lacks_threads = pretends_answers = false;
	w->deadline = now_ns() + PATIENCE;
	w->listener = socket(AF_INET, SOCK_STREAM, 0);
	if (bind(w->listener, (struct sockaddr *)&ss, n) < 0 ||
		listen(w->listener, N_REQUESTS) < 0 ||
		getsockname(w->listener, (struct sockaddr *)&ss, &n) < 0 ||
		sd_event_new(&w->loop) < 0)
		return -1;
	w->node = (struct node){.address = loopback, .n_own = 1, .own = &loopback};
	w->backend = (struct own_backend){IPPROTO_TCP, .local_address = loopback,
		.local_port = sockaddr_port((struct sockaddr *)&ss), .task = "web.1"};
	w->backend.address = loopback;
	w->backend.port = w->backend.local_port;
	w->listeners = listeners_new(w->loop, NULL, on_changed, NULL);
	listeners_watch(w->listeners, &w->backend, 1);
	w->observer =
		observer_new(w->loop, &w->node, w->listeners, "/nonexistent", on_changed, NULL);
	observer_watch(w->observer, &w->backend, 1);
	return 0;
}

static int tear_down(void **state)
{
	struct world *w = *state;

	observer_free(w->observer);
	listeners_free(w->listeners);
	sd_event_unref(w->loop);
	close(w->listener);
	free(w);
	return 0;
}

static void run_once(struct world *w)
{
	assert_true(now_ns() < w->deadline);
	assert_true(sd_event_run(w->loop, NSEC_PER_SEC / NSEC_PER_USEC) >= 0);
}

/* Clients send a request, wait, and give up. The backend keeps their connections open. */
static void abandon_requests(struct world *w, int ret_servers[static N_REQUESTS])
{
	struct sockaddr_storage ss;
	socklen_t n = sockaddr_make(&w->backend.local_address, w->backend.local_port, &ss);
	int clients[N_REQUESTS];

	/* Wait for the observer's first scan of sockets, because it ignores what that scan finds. */
	while (n_searches == 0)
		run_once(w);
	for (int i = 0; i < N_REQUESTS; i++) {
		clients[i] = socket(AF_INET, SOCK_STREAM, 0);
		assert_int_equal(connect(clients[i], (struct sockaddr *)&ss, n), 0);
		ret_servers[i] = accept(w->listener, NULL, NULL);
		assert_int_equal(write(clients[i], "?", 1), 1);
		assert_int_equal(read(ret_servers[i], &(char){0}, 1), 1);
	}
	usleep(300000);
	for (int i = 0; i < N_REQUESTS; i++)
		close(clients[i]);
}

static void close_all(const int servers[static N_REQUESTS])
{
	for (int i = 0; i < N_REQUESTS; i++)
		close(servers[i]);
}

static void find_deadlock(struct world *w)
{
	int servers[N_REQUESTS];

	abandon_requests(w, servers);
	while (observer_get(w->observer, &w->backend).conduct != CONDUCT_MUTE)
		run_once(w);
	assert_int_equal(n_questions, 1);
	close_all(servers);
}

static void test_the_loop_walks_no_sockets(void **state)
{
	find_deadlock(*state);
	assert_int_equal(n_in_loop, 0);
}

static void test_a_deadlock_is_found_without_a_thread(void **state)
{
	lacks_threads = true;
	find_deadlock(*state);
}

static void test_an_answer_on_an_open_connection_acquits(void **state)
{
	struct world *w = *state;
	int servers[N_REQUESTS];

	pretends_answers = true;
	abandon_requests(w, servers);
	while (n_questions == 0)
		run_once(w);
	for (unsigned int before = n_searches; n_searches == before;)
		/* Wait for the observer's next scan of sockets; by then it has judged the backend. */
		run_once(w);
	assert_int_not_equal(observer_get(w->observer, &w->backend).conduct, CONDUCT_MUTE);
	close_all(servers);
}

/* The observer needs the lengths of accept queues before each scan of sockets. It should reuse those that listeners.c
 * has just read, and not query the kernel again. On a busy machine the observer may come first, so one scan without a
 * query of its own is enough. */
static void test_an_idle_port_is_not_asked_about_twice(void **state)
{
	do {
		n_own_queries = 0;
		for (unsigned int before = n_searches; n_searches == before;)
			run_once(*state);
	} while (n_own_queries > 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			test_an_idle_port_is_not_asked_about_twice, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_the_loop_walks_no_sockets, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_deadlock_is_found_without_a_thread, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_an_answer_on_an_open_connection_acquits, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
