/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Health checks of services on this machine: real commands, and a small HTTP server in the same loop. */
#include "agent/sources/services/checks.h"

#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "agent/base/loop.h"
#include "agent/base/shortage.h"
#include "agent/base/sockaddr.h"

/* To wait for anything that normally takes a second or less: generous, for a busy machine. */
#define PATIENCE (60 * NSEC_PER_SEC)

struct world {
	sd_event *loop;
	struct checks *checks;
	struct instances instances;
	unsigned int n_changes;
	int server;
	sd_event_source *io, *client;
	uint16_t port;
	const char *answer;
	enum primary primary;
	uint64_t listener; /* as stored by an earlier vipd */
	char request[200];
};

static void on_changed(void *userdata)
{
	((struct world *)userdata)->n_changes++;
}

/* Answers a request, or notices that a client has gone without one. */
static int on_request(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct world *w = userdata;
	ssize_t n = recv(fd, w->request, sizeof(w->request) - 1, 0);

	w->request[n > 0 ? n : 0] = '\0';
	if (n > 0)
		assert_int_equal(send(fd, w->answer, strlen(w->answer), 0), strlen(w->answer));
	w->client = sd_event_source_disable_unref(w->client);
	close(fd);
	return 0;
}

static int on_client(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct world *w = userdata;

	assert_null(w->client); /* the checks do not overlap */
	w->client = loop_watch(w->loop, accept(fd, NULL, NULL), on_request, w);
	return 0;
}

static int set_up(void **state)
{
	struct world *w = xcalloc(1, sizeof(*w));
	struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
	socklen_t n = sizeof(a);
	sigset_t child;

	sigemptyset(&child);
	sigaddset(&child, SIGCHLD);
	sigprocmask(SIG_BLOCK, &child, NULL);
	*state = w;
	sd_event_new(&w->loop);
	w->checks = checks_new(w->loop, on_changed, w);
	w->server = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	bind(w->server, (struct sockaddr *)&a, n);
	getsockname(w->server, (struct sockaddr *)&a, &n);
	w->port = ntohs(a.sin_port);
	return 0;
}

static void begin_to_listen(struct world *w)
{
	listen(w->server, 5);
	w->io = loop_watch(w->loop, w->server, on_client, w);
}

static int tear_down(void **state)
{
	struct world *w = *state;

	checks_free(w->checks);
	instances_done(&w->instances);
	sd_event_source_disable_unref(w->io);
	sd_event_source_disable_unref(w->client);
	close(w->server);
	sd_event_unref(w->loop);
	free(w);
	return 0;
}

/* Offers one service with this check, NULL: none. */
static void set(struct world *w, const char *check)
{
	struct offered_list l = {.address = {AF_INET, {127, 0, 0, 1}}};
	struct offered o = {.name = "a", .port = w->port, .protocol = IPPROTO_TCP};
	struct instances ended;

	if (check) {
		o.check = xstrdup(check);
		o.options.primary = w->primary;
		o.listener = w->listener;
		offered_add(&l, &o);
	}
	if (w->listener && !w->instances.n)
		(void)instances_add_stored(&w->instances, &o);
	ended = instances_read(&w->instances, &l, false);
	checks_set(w->checks, &w->instances, &l);
	instances_done(&ended);
	offered_done(&l);
}

static bool is_now(const struct world *w, enum check_state state, const char *problem)
{
	size_t n;
	AUTO_FREE struct check_result *list = checks_list(w->checks, &n);

	assert_int_equal(n, 1);
	return list[0].state == state &&
	       (problem ? list[0].problem && strstr(list[0].problem, problem) : !list[0].problem);
}

static void wait_until(struct world *w, enum check_state state, const char *problem)
{
	for (nsec_t end = now_ns() + PATIENCE; !is_now(w, state, problem);) {
		assert_true(now_ns() < end);
		assert_true(sd_event_run(w->loop, 100000) >= 0);
	}
}

static void test_http(void **state)
{
	struct world *w = *state;

	begin_to_listen(w);
	w->answer = "HTTP/1.1 200 OK\r\n\r\n";
	set(w, "http:/health?x=1");
	assert_true(is_now(w, CHECK_UNKNOWN, NULL)); /* vipd has just started */
	wait_until(w, CHECK_HEALTHY, NULL);
	assert_ptr_equal(
		strstr(w->request, "GET /health?x=1 HTTP/1.1\r\nHost: 127.0.0.1:"), w->request);
	w->answer = "HTTP/1.1 503 Not \033now\r\n\r\n";
	wait_until(w, CHECK_UNHEALTHY, "HTTP/1.1 503 Not ?now");
	w->answer = "HTTP/1.0 302 Found\r\n\r\n";
	wait_until(w, CHECK_HEALTHY, NULL);
	w->answer = "SSH-2.0\r\n";
	wait_until(w, CHECK_UNHEALTHY, "the answer is not HTTP");
	assert_int_equal(w->n_changes, 4);
}

/* Servers log a reset as an error. */
static void test_an_answer_is_read_to_its_end(void **state)
{
	struct world *w = *state;
	AUTO_FREE char *answer = xasprintf("HTTP/1.0 200 OK\r\n\r\n%1000s", "");
	AUTO_CLOSE int fd = -1;
	struct pollfd waiting = {.fd = w->server, .events = POLLIN};

	listen(w->server, 5);
	set(w, "http:/");
	while (poll(&waiting, 1, 0) == 0)
		sd_event_run(w->loop, 1000);
	fd = accept(w->server, NULL, NULL);
	assert_int_equal(send(fd, answer, strlen(answer), 0), strlen(answer));
	wait_until(w, CHECK_HEALTHY, NULL); /* although the server does not close */
	assert_true(recv(fd, w->request, sizeof(w->request), 0) > 0);
	assert_int_equal(recv(fd, w->request, sizeof(w->request), 0), 0);
}

static void test_a_new_service_is_unhealthy_at_first(void **state)
{
	struct world *w = *state;

	set(w, NULL);
	set(w, "tcp");
	assert_true(is_now(w, CHECK_UNHEALTHY, "no result yet"));
	wait_until(w, CHECK_UNHEALTHY, "Connection refused");
	begin_to_listen(w);
	wait_until(w, CHECK_HEALTHY, NULL);
	set(w, "tcp"); /* again */
	assert_true(is_now(w, CHECK_HEALTHY, NULL));
}

/* MariaDB blocks a host after 100 connections that end before the login. */
static void test_the_server_does_not_see_a_check_by_tcp(void **state)
{
	struct world *w = *state;

	assert_int_equal(listen(w->server, 1), 0);
	set(w, "tcp");
	wait_until(w, CHECK_HEALTHY, NULL);
	assert_int_equal(poll(&(struct pollfd){w->server, POLLIN}, 1, 300), 0);
}

static void test_commands(void **state)
{
	struct world *w = *state;

	set(w, "/bin/true && test \"$(cat /proc/self/oom_score_adj)\" = 0 && test -z "
	       "\"${HOME#/nonexistent}\"");
	wait_until(w, CHECK_HEALTHY, NULL);
	set(w, "/bin/echo to standard output >/dev/stdout && echo to standard error >/dev/stderr");
	wait_until(w, CHECK_HEALTHY, NULL);
	set(w, "/bin/sh -c 'exit 3'");
	wait_until(w, CHECK_UNHEALTHY, "the command ended with status 3");
	set(w, "/bin/echo; echo one; echo two; exit 1");
	wait_until(w, CHECK_UNHEALTHY, "one");
	set(w, "/bin/cat /nonexistent");
	wait_until(w, CHECK_UNHEALTHY, "No such file");
	set(w, "/usr/bin/printf 'psql: %0200d\\nFATAL:\\tno role\\n' 0; exit 1");
	wait_until(w, CHECK_UNHEALTHY, "00 FATAL: no role");
	assert_true(is_now(w, CHECK_UNHEALTHY, "psql: 00"));
	set(w, "/usr/bin/printf 'Gr\\303\\266\\303\\237e \\302\\233 \\033'; exit 1");
	wait_until(w, CHECK_UNHEALTHY, "Gr\u00f6\u00dfe ? ?");
}

static struct checked result_of(const struct world *w)
{
	return w->instances.list[0]->check;
}

static uint64_t stored_listener(const struct world *w)
{
	return instance_tell(w->instances.list[0]).listener;
}

static void restart(struct world *w)
{
	checks_free(w->checks);
	instances_done(&w->instances);
	w->checks = checks_new(w->loop, on_changed, w);
}

static void test_a_command_that_prints_much(void **state)
{
	struct world *w = *state;

	set(w, "/usr/bin/head -c 20000000 /dev/zero | tr '\\0' x");
	wait_until(w, CHECK_HEALTHY, NULL);
	set(w, "/usr/bin/printf 'begin %01000000d end' 0; exit 1");
	wait_until(w, CHECK_UNHEALTHY, "00 end");
	assert_true(is_now(w, CHECK_UNHEALTHY, "begin 00"));
	set(w, "/usr/bin/head -c 70000000 /dev/zero");
	wait_until(w, CHECK_UNHEALTHY, "more than 64 MiB of output");
	assert_string_equal(result_of(w).gist, "more than 64 MiB of output");
	set(w, "/bin/true; (sleep 0.1; echo a child speaks last) & exit 1");
	wait_until(w, CHECK_UNHEALTHY, "a child speaks last");
}

/* Starts anew with the socket of the last result, so that no pause is waited for, and runs a command with this status.
 * -1: one whose answer is overdue. */
static bool passes_after(struct world *w, int status)
{
	AUTO_FREE char *command =
		status < 0 ? xstrdup("/bin/sleep 9") : xasprintf("/bin/sh -c 'exit %d'", status);
	unsigned int n_changes = w->n_changes;

	restart(w);
	set(w, command);
	for (nsec_t end = now_ns() + PATIENCE; w->n_changes == n_changes;) {
		assert_true(now_ns() < end);
		assert_true(sd_event_run(w->loop, 100000) >= 0);
	}
	w->listener = stored_listener(w);
	return result_of(w).state == CHECK_HEALTHY;
}

static void listen_anew(struct world *w)
{
	struct sockaddr_in a = {AF_INET, htons(w->port), {htonl(INADDR_LOOPBACK)}};

	close(w->server);
	w->server = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(w->server, (struct sockaddr *)&a, sizeof(a)), 0);
	assert_int_equal(listen(w->server, 5), 0);
}

static void test_a_primary_that_cannot_tell(void **state)
{
	struct world *w = *state;

	w->primary = PRIMARY_ANY;
	assert_true(passes_after(w, 0));
	assert_false(passes_after(w, 75)); /* no socket shows that it is the same server */
	listen(w->server, 5);
	assert_false(passes_after(w, 75)); /* it has not passed yet */
	assert_true(passes_after(w, 0));
	assert_true(passes_after(w, 75));
	assert_false(passes_after(w, -1)); /* the storm that fills its slots also slows the host */
	assert_true(passes_after(w, 75));
	assert_false(passes_after(w, 1));
	assert_false(passes_after(w, 75));
	assert_true(passes_after(w, 0));
	listen_anew(w); /* perhaps as a standby */
	assert_false(passes_after(w, 75));
	assert_true(passes_after(w, 0));
	assert_false(passes_after(w, 76));
	w->primary = PRIMARY_NO;
	assert_true(passes_after(w, 0));
	assert_false(passes_after(w, 75));
	assert_true(passes_after(w, 76)); /* a standby serves reads */
}

static void test_a_slow_primary_is_only_shaky(void **state)
{
	struct world *w = *state;

	w->primary = PRIMARY_YES;
	listen(w->server, 5);
	assert_true(passes_after(w, 0));
	passes_after(w, -1);
	assert_true(result_of(w).shaky);
	assert_int_not_equal(result_of(w).state, CHECK_UNHEALTHY);
	listen_anew(w);
	passes_after(w, -1);
	assert_false(result_of(w).shaky);
	assert_true(is_now(w, CHECK_UNHEALTHY, "no answer within 2 s"));
}

/* On a host that is overloaded or has paused, a killed command takes its time. */
static void test_a_primary_whose_check_ends_late_is_only_shaky(void **state)
{
	struct world *w = *state;

	w->primary = PRIMARY_YES;
	listen(w->server, 5);
	assert_true(passes_after(w, 0));
	restart(w);
	set(w, "/bin/sleep 9");
	assert_true(sd_event_run(w->loop, PATIENCE / NSEC_PER_USEC) > 0);
	poll(NULL, 0, 3100);
	for (unsigned int n_changes = w->n_changes; w->n_changes == n_changes;)
		assert_true(sd_event_run(w->loop, PATIENCE / NSEC_PER_USEC) > 0);
	assert_true(result_of(w).shaky);
	assert_int_equal(stored_listener(w), w->listener);
}

static void run_for(struct world *w, nsec_t time)
{
	for (nsec_t end = now_ns() + time; now_ns() < end;)
		assert_true(sd_event_run(w->loop, 100000) >= 0);
}

static void test_a_late_answer_counts_but_a_start_does_not_wait_for_it(void **state)
{
	struct world *w = *state;

	set(w, "/bin/sleep 3");
	wait_until(w, CHECK_UNHEALTHY, "no answer within 2 s");
	wait_until(w, CHECK_HEALTHY, NULL);
}

static void test_the_last_result_holds_without_descriptors(void **state)
{
	struct world *w = *state;
	AUTO_FREE char *shortage = NULL;
	struct rlimit usual;

	w->primary = PRIMARY_ANY;
	begin_to_listen(w);
	w->answer = "HTTP/1.1 200 OK\r\n\r\n";
	set(w, "http:/");
	wait_until(w, CHECK_HEALTHY, NULL);
	w->answer = "HTTP/1.1 500 Out of memory\r\n\r\n"; /* a shortage can begin so */
	while (!result_of(w).shaky)
		assert_true(sd_event_run(w->loop, PATIENCE / NSEC_PER_USEC) > 0);
	getrlimit(RLIMIT_NOFILE, &usual);
	setrlimit(RLIMIT_NOFILE, &(struct rlimit){3, usual.rlim_max});
	run_for(w, 3500 * NSEC_PER_MSEC);
	setrlimit(RLIMIT_NOFILE, &usual);
	assert_true(is_now(w, CHECK_HEALTHY, NULL) && result_of(w).shaky);
	shortage = shortage_get(SHORTAGE_TASKS);
	assert_string_equal(shortage, "open a socket: Too many open files");
}

/* The service has stood still with vipd, so it has not had its time. */
static void test_a_pause_of_the_host_is_no_hang(void **state)
{
	struct world *w = *state;
	struct pollfd waiting = {.fd = w->server, .events = POLLIN};

	begin_to_listen(w);
	w->answer = "HTTP/1.1 200 OK\r\n\r\n";
	set(w, "http:/");
	wait_until(w, CHECK_HEALTHY, NULL);
	w->io = sd_event_source_disable_unref(w->io);
	while (poll(&waiting, 1, 0) == 0)
		sd_event_run(w->loop, 1000);
	poll(NULL, 0, ATTEMPT_LIMIT / NSEC_PER_MSEC);
	run_for(w, NSEC_PER_SEC / 2);
	assert_string_equal(result_of(w).failure, "timed out");
	assert_true(is_now(w, CHECK_HEALTHY, NULL));
}

/* Also one that has started others. Meanwhile the loop goes on. */
static void test_a_command_that_hangs(void **state)
{
	struct world *w = *state;
	nsec_t before;

	set(w, NULL);
	set(w, "/bin/sleep 1000 | sleep 1000");
	wait_until(w, CHECK_UNHEALTHY, "timed out");
	while (sd_event_run(w->loop, 0) > 0)
		;
	sd_event_run(w->loop, 1500000); /* the next one */
	before = now_ns();
	set(w, "tcp");
	assert_true(now_ns() - before < NSEC_PER_SEC);
	wait_until(w, CHECK_UNHEALTHY, "Connection refused");
}

static void test_a_primary_does_not_wait_for_many_other_checks(void **state)
{
	struct world *w = *state;
	struct offered_list l = {.address = {AF_INET, {127, 0, 0, 1}}};
	nsec_t seen[300] = {0};
	unsigned int n_own = 0, n_all = 0;

	while (l.n < 300)
		offered_add(&l, &(struct offered){.name = "a", .port = w->port, .protocol = IPPROTO_TCP, .check = xstrdup("tcp")});
	l.list->options.primary = PRIMARY_ANY;
	assert_int_equal(instances_read(&w->instances, &l, false).n, 0);
	checks_set(w->checks, &w->instances, &l);
	while (n_own < 3) {
		assert_true(sd_event_run(w->loop, PATIENCE / NSEC_PER_USEC) > 0);
		for (size_t i = 0; i < l.n; i++) {
			nsec_t at = w->instances.list[i]->check.attempt.at;

			n_all += at != seen[i];
			n_own += at != seen[i] && i == 0;
			seen[i] = at;
		}
	}
	assert_in_range(n_all, 3, 2 * l.n - 5); /* some others have not had their second one */
	offered_done(&l);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_http, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_new_service_is_unhealthy_at_first, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_primary_that_cannot_tell, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_slow_primary_is_only_shaky, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_primary_whose_check_ends_late_is_only_shaky, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_an_answer_is_read_to_its_end, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_the_server_does_not_see_a_check_by_tcp, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_late_answer_counts_but_a_start_does_not_wait_for_it, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_the_last_result_holds_without_descriptors, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_pause_of_the_host_is_no_hang, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_commands, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_command_that_prints_much, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_command_that_hangs, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_primary_does_not_wait_for_many_other_checks, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
