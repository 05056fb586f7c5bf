/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Backends on the loopback interface: real sockets, the real kernel. */
#include "agent/readiness/ports/listeners.h"

#include <errno.h>
#include <linux/netlink.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>

#include <cmocka.h>

#include "agent/base/log.h"
#include "agent/base/sockaddr.h"
#include "agent/base/util.h"
#include "agent/readiness/ports/diag.h"
#include "agent/readiness/ports/handshake.h"
#include "agent/readiness/ports/probe.h"
#include "tests/lib/skip.h"

/* To wait for anything that normally takes milliseconds: generous, for a busy machine. */
#define PATIENCE (20 * NSEC_PER_SEC)

struct world {
	sd_event *loop;
	struct listeners *listeners;
	struct probes *probes; /* NULL: the listeners are asked */
	size_t n_changes;
};

static const struct ip_addr loopback4 = {.family = AF_INET, .bytes = {127, 0, 0, 1}};
static const struct ip_addr loopback6 = {.family = AF_INET6, .bytes = {[15] = 1}};

static void on_changed(void *userdata)
{
	((struct world *)userdata)->n_changes++;
}

static int setup(void **state)
{
	struct world *w = xcalloc(1, sizeof(*w));

	*state = w;
	if (sd_event_new(&w->loop) < 0)
		return -1;
	w->listeners = listeners_new(w->loop, NULL, on_changed, w);
	return 0;
}

static int setup_probes(void **state)
{
	struct world *w = xcalloc(1, sizeof(*w));

	*state = w;
	if (sd_event_new(&w->loop) < 0)
		return -1;
	w->probes = probes_new(w->loop, on_changed, w);
	return 0;
}

static int teardown(void **state)
{
	struct world *w = *state;

	probes_free(w->probes);

	listeners_free(w->listeners);
	sd_event_unref(w->loop);
	free(w);
	return 0;
}

/* --- sockets ---------------------------------------------------------------- */

/* On `port`, or on any if it is 0. Not listening yet. */
static int bound(int type, const struct ip_addr *address, uint16_t port, bool shared)
{
	struct sockaddr_storage ss;
	socklen_t n = sockaddr_make(address, port, &ss);
	const int one = 1;
	int fd = socket(address->family, type | SOCK_CLOEXEC, 0);

	assert_true(fd >= 0);
	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)), 0);
	if (shared)
		assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &one, sizeof(one)), 0);
	assert_int_equal(bind(fd, (struct sockaddr *)&ss, n), 0);
	return fd;
}

static int listening(const struct ip_addr *address, uint16_t port, int backlog)
{
	int fd = bound(SOCK_STREAM, address, port, false);

	assert_int_equal(listen(fd, backlog), 0);
	return fd;
}

static uint16_t port_of(int fd)
{
	struct sockaddr_storage ss;
	socklen_t n = sizeof(ss);

	assert_int_equal(getsockname(fd, (struct sockaddr *)&ss, &n), 0);
	return ntohs(ss.ss_family == AF_INET6 ? ((struct sockaddr_in6 *)&ss)->sin6_port
					      : ((struct sockaddr_in *)&ss)->sin_port);
}

static int client(const struct ip_addr *address, uint16_t port)
{
	struct sockaddr_storage ss;
	socklen_t n = sockaddr_make(address, port, &ss);
	int fd = socket(address->family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	assert_true(fd >= 0);
	connect(fd, (struct sockaddr *)&ss, n);
	return fd;
}

/* --- what is told ------------------------------------------------------------- */

static struct own_backend at(uint8_t protocol, const struct ip_addr *address, uint16_t port)
{
	return (struct own_backend){.protocol = protocol,
		.address = *address,
		.local_address = *address,
		.port = port,
		.local_port = port,
		.task = "web.1"};
}

/* -1: nothing is known of it. */
static int state_of(struct world *w, const struct own_backend *b)
{
	size_t n;
	const struct listener *list =
		w->probes ? probes_list(w->probes, &n) : listeners_list(w->listeners, &n);

	for (size_t i = 0; i < n; i++)
		if (list[i].protocol == b->protocol && list[i].port == b->port &&
			ip_addr_equal(&list[i].address, &b->address))
			return list[i].state;
	return -1;
}

/* Runs the loop until the backend has this state; returns how long it took. */
static nsec_t wait_for(struct world *w, const struct own_backend *b, enum listening state)
{
	nsec_t begun = now_ns();

	while (state_of(w, b) != (int)state) {
		size_t n_before = w->n_changes;

		while (w->n_changes == n_before) {
			if (now_ns() - begun > PATIENCE)
				fail_msg("port %u: %d instead of %d", b->port, (int)state_of(w, b),
					(int)state);
			sd_event_run(w->loop, NSEC_PER_SEC / NSEC_PER_USEC);
		}
	}
	return now_ns() - begun;
}

static void run_for(struct world *w, nsec_t time)
{
	nsec_t now = now_ns(), end = now + time;

	for (; now < end; now = now_ns())
		sd_event_run(w->loop, (end - now) / NSEC_PER_USEC + 1);
}

static void watch(struct world *w, const struct own_backend *b)
{
	listeners_watch(w->listeners, b, 1);
}

/* --- tests --------------------------------------------------------------------- */

static void test_opened_and_closed(void **state)
{
	struct world *w = *state;
	int fd = bound(SOCK_STREAM, &loopback4, 0, false);
	struct own_backend b = at(IPPROTO_TCP, &loopback4, port_of(fd));

	watch(w, &b);
	wait_for(w, &b, LISTENING_NO); /* bound is not enough */
	listen(fd, 10);
	wait_for(w, &b, LISTENING_YES);
	close(fd);
	wait_for(w, &b, LISTENING_NO);
	fd = listening(&loopback4, b.port, 10);
	wait_for(w, &b, LISTENING_YES);
	close(fd);
}

/* As nginx does when it checks its configuration. */
static void test_opened_for_a_moment(void **state)
{
	struct world *w = *state;
	int fd = listening(&loopback4, 0, 10);
	struct own_backend b = at(IPPROTO_TCP, &loopback4, port_of(fd));

	close(fd);
	watch(w, &b);
	wait_for(w, &b, LISTENING_NO);
	for (int i = 0; i < 5; i++) {
		nsec_t opened = now_ns();

		fd = listening(&loopback4, b.port, 10);
		run_for(w, 30 * NSEC_PER_MSEC);
		if (now_ns() < opened + 50 * NSEC_PER_MSEC) /* the machine has not stalled */
			assert_int_equal(state_of(w, &b), LISTENING_NO);
		close(fd);
		run_for(w, 60 * NSEC_PER_MSEC);
		wait_for(w, &b, LISTENING_NO);
	}
}

/* Whoever looks for clients finds none: the application never sees that it was asked. */
static void test_undisturbed(void **state)
{
	struct world *w = *state;
	int fd = listening(&loopback4, 0, 10);
	struct own_backend b = at(IPPROTO_TCP, &loopback4, port_of(fd));

	watch(w, &b);
	wait_for(w, &b, LISTENING_YES);
	assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0), 0);
	close(fd);
}

static void test_wildcards(void **state)
{
	static const struct ip_addr any4 = {.family = AF_INET}, any6 = {.family = AF_INET6};
	struct world *w = *state;
	int four = listening(&any4, 0, 10), six = listening(&any6, 0, 10);
	struct own_backend list[] = {at(IPPROTO_TCP, &loopback4, port_of(four)),
		at(IPPROTO_TCP, &loopback4, port_of(six)),
		at(IPPROTO_TCP, &loopback6, port_of(six)),
		at(IPPROTO_TCP, &loopback6, port_of(four))};

	listeners_watch(w->listeners, list, 4);
	for (size_t i = 0; i < 3; i++)
		wait_for(w, &list[i], LISTENING_YES);
	wait_for(w, &list[3], LISTENING_NO);
	close(four);
	close(six);
	for (size_t i = 0; i < 3; i++)
		wait_for(w, &list[i], LISTENING_NO);
}

static size_t n_handshakes;

typeof(handshake_start) __wrap_handshake_start, __real_handshake_start;

struct handshake *__wrap_handshake_start(sd_event *loop, const struct ip_addr *address, uint16_t port,
	enum handshake_from from, nsec_t patience, handshake_done *done, void *userdata)
{
	n_handshakes++;
	return __real_handshake_start(loop, address, port, from, patience, done, userdata);
}

static void test_a_port_that_is_open_in_one_family_gets_few_handshakes(void **state)
{
	static const struct ip_addr any6 = {.family = AF_INET6};
	struct world *w = *state;
	int keeper = bound(SOCK_STREAM, &any6, 0, false), four = listening(&loopback4, port_of(keeper), 10), six;
	const struct own_backend list[] = {
		at(IPPROTO_TCP, &loopback4, port_of(four)), at(IPPROTO_TCP, &loopback6, port_of(four))};

	listeners_watch(w->listeners, list, 2);
	wait_for(w, &list[0], LISTENING_YES);
	wait_for(w, &list[1], LISTENING_NO);
	n_handshakes = 0;
	run_for(w, NSEC_PER_SEC / 2);
	assert_in_range(n_handshakes, 0, 10); /* with doubling pauses, at most 6 fit */
	six = listening(&loopback6, port_of(four), 10);
	wait_for(w, &list[1], LISTENING_YES);
	close(six);
	close(four);
	close(keeper);
}

static void test_ports_that_came_one_by_one_share_wake_ups(void **state)
{
	enum { N = 30 };
	struct world *w = *state;
	struct own_backend list[N];
	uint64_t before, after;
	int fds[N];

	for (size_t i = 0; i < N; i++) {
		fds[i] = listening(&loopback4, 0, 10);
		list[i] = at(IPPROTO_TCP, &loopback4, port_of(fds[i]));
		listeners_watch(w->listeners, list, i + 1);
		wait_for(w, &list[i], LISTENING_YES);
		run_for(w, 10 * NSEC_PER_MSEC);
	}
	sd_event_get_iteration(w->loop, &before);
	run_for(w, NSEC_PER_SEC / 2);
	sd_event_get_iteration(w->loop, &after);
	assert_in_range(after - before, 0, N / 2);
	for (size_t i = 0; i < N; i++)
		close(fds[i]);
}

static void test_udp(void **state)
{
	static const struct ip_addr any6 = {.family = AF_INET6};
	struct world *w = *state;
	int one = bound(SOCK_DGRAM, &loopback4, 0, false),
	    both = bound(SOCK_DGRAM, &any6, 0, false);
	struct own_backend list[] = {at(IPPROTO_UDP, &loopback4, port_of(one)),
		at(IPPROTO_UDP, &loopback4, port_of(both)),
		at(IPPROTO_UDP, &loopback6, port_of(both))};

	listeners_watch(w->listeners, list, 3);
	for (size_t i = 0; i < 3; i++)
		wait_for(w, &list[i], LISTENING_YES);
	close(one);
	wait_for(w, &list[0], LISTENING_NO);
	assert_int_equal(state_of(w, &list[1]), LISTENING_YES);
	one = bound(SOCK_DGRAM, &loopback4, list[0].port, false);
	wait_for(w, &list[0], LISTENING_YES);
	close(one);
	close(both);
}

static void test_shared_port(void **state)
{
	struct world *w = *state;
	int first = bound(SOCK_STREAM, &loopback4, 0, true), second;
	struct own_backend b = at(IPPROTO_TCP, &loopback4, port_of(first));
	size_t n_before;

	second = bound(SOCK_STREAM, &loopback4, b.port, true);
	assert_int_equal(listen(first, 10) + listen(second, 10), 0);
	watch(w, &b);
	wait_for(w, &b, LISTENING_YES);
	n_before = w->n_changes;
	close(first);
	run_for(w, 50 * NSEC_PER_MSEC);
	assert_int_equal(w->n_changes, n_before);
	close(second);
	wait_for(w, &b, LISTENING_NO);
}

static void test_accept_queue(void **state)
{
	struct world *w = *state;
	int fd = listening(&loopback4, 0, 1), clients[8];
	struct own_backend b = at(IPPROTO_TCP, &loopback4, port_of(fd));
	nsec_t took;

	watch(w, &b);
	wait_for(w, &b, LISTENING_YES);
	for (size_t i = 0; i < ARRAY_SIZE(clients); i++)
		clients[i] = client(&loopback4, b.port);
	took = wait_for(w, &b, LISTENING_FULL);
	assert_true(took >= NSEC_PER_SEC);
	for (size_t i = 0; i < ARRAY_SIZE(clients); i++)
		close(clients[i]);
	while (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0) == 1)
		close(accept(fd, NULL, NULL));
	wait_for(w, &b, LISTENING_YES);
	close(fd);
}

/* While one process of several that share a port is stuck, the others take connections. */
static void test_shared_queue(void **state)
{
	struct world *w = *state;
	int fds[6] = {bound(SOCK_STREAM, &loopback4, 0, true)}, clients[64];
	struct own_backend b = at(IPPROTO_TCP, &loopback4, port_of(fds[0]));

	for (size_t i = 1; i < ARRAY_SIZE(fds); i++)
		fds[i] = bound(SOCK_STREAM, &loopback4, b.port, true);
	for (size_t i = 0; i < ARRAY_SIZE(fds); i++)
		assert_int_equal(listen(fds[i], i == 0 ? 1 : 100), 0);
	watch(w, &b);
	for (size_t i = 0; i < ARRAY_SIZE(clients); i++)
		clients[i] = client(&loopback4, b.port);
	run_for(w, 1500 * NSEC_PER_MSEC);
	assert_int_equal(state_of(w, &b), LISTENING_YES);
	for (size_t i = 0; i < ARRAY_SIZE(clients); i++)
		close(clients[i]);
	for (size_t i = 0; i < ARRAY_SIZE(fds); i++)
		close(fds[i]);
}

/* Another task at the same port is another backend, whatever was known of the first. */
static void test_next_task(void **state)
{
	struct world *w = *state;
	int fd = listening(&loopback4, 0, 10);
	struct own_backend b = at(IPPROTO_TCP, &loopback4, port_of(fd));
	const struct listener *l;
	size_t n;
	int64_t since;

	watch(w, &b);
	wait_for(w, &b, LISTENING_YES);
	l = listeners_list(w->listeners, &n);
	assert_int_equal(n, 1);
	assert_int_equal(l->task, listener_task("web.1"));
	since = l->since;
	watch(w, &b);
	assert_true(listeners_list(w->listeners, &n)->since == since);
	b.task = "web.2";
	watch(w, &b);
	wait_for(w, &b, LISTENING_YES);
	l = listeners_list(w->listeners, &n);
	assert_int_equal(n, 1);
	assert_int_equal(l->task, listener_task("web.2"));
	assert_true(l->since > since);
	listeners_watch(w->listeners, NULL, 0);
	listeners_list(w->listeners, &n);
	assert_int_equal(n, 0);
	close(fd);
}

/* A proxy holds the published port, as Docker's does. What counts is the port that it leads to now. */
static void test_a_published_port_that_leads_to_another_port(void **state)
{
	struct world *w = *state;
	int proxy = listening(&loopback4, 0, 10), open = listening(&loopback4, 0, 10);
	int closed = bound(SOCK_STREAM, &loopback4, 0, false);
	struct own_backend b = at(IPPROTO_TCP, &loopback4, port_of(proxy));

	b.container = loopback4;
	b.container_port = port_of(closed);
	watch(w, &b);
	wait_for(w, &b, LISTENING_NO);
	b.container_port = port_of(open);
	watch(w, &b);
	wait_for(w, &b, LISTENING_YES);
	close(closed);
	close(open);
	close(proxy);
}

/* Nodes with different versions of vipd tell each other these. */
static void test_task_numbers(void **state)
{
	assert_int_equal(listener_task("web.1"), 0xf7cf0941);
}

/* One backend may stand behind several VIPs. */
static void test_order(void **state)
{
	struct world *w = *state;
	struct own_backend list[] = {at(IPPROTO_UDP, &loopback4, 3), at(IPPROTO_TCP, &loopback6, 2),
		at(IPPROTO_TCP, &loopback4, 9), at(IPPROTO_TCP, &loopback4, 2),
		at(IPPROTO_TCP, &loopback4, 9)};
	const struct listener *l;
	size_t n;

	listeners_watch(w->listeners, list, ARRAY_SIZE(list));
	for (size_t i = 0; i < ARRAY_SIZE(list); i++)
		wait_for(w, &list[i], LISTENING_NO);
	l = listeners_list(w->listeners, &n);
	assert_int_equal(n, 4);
	for (size_t i = 1; i < n; i++)
		assert_true(listener_cmp(&l[i - 1], &l[i]) < 0);
}

/* More than one batch, each answer to its question. */
static void test_many_queries(void **state)
{
	enum { N = 500 };
	static int fds[N];
	static struct diag_query queries[N];
	int diag = diag_open();

	for (size_t i = 0; i < N; i++) {
		fds[i] = i % 3 ? listening(&loopback4, 0, (int)i + 1)
			       : bound(SOCK_STREAM, &loopback4, 0, false);
		queries[i] = (struct diag_query){
			.protocol = IPPROTO_TCP, .address = loopback4, .port = port_of(fds[i])};
	}
	assert_int_equal(diag_ask(diag, queries, N), 0);
	for (size_t i = 0; i < N; i++) {
		assert_int_equal(queries[i].found, i % 3 ? DIAG_LISTENER : DIAG_NOTHING);
		if (i % 3)
			assert_int_equal(queries[i].queue_max, i + 1);
		close(fds[i]);
	}
	close(diag);
}

static bool no_diag;

/* Ours, in place of the C library's: a kernel without NETLINK_SOCK_DIAG. */
int socket(int family, int type, int protocol)
{
	if (no_diag && family == AF_NETLINK && protocol == NETLINK_SOCK_DIAG) {
		errno = EPROTONOSUPPORT;
		return -1;
	}
	return (int)syscall(SYS_socket, family, type, protocol);
}

/* TCP ports are still asked; what cannot be found out counts as listening. */
static void test_without_diag(void **state)
{
	int fd = listening(&loopback4, 0, 10);
	struct own_backend list[] = {
		at(IPPROTO_TCP, &loopback4, port_of(fd)), at(IPPROTO_UDP, &loopback4, port_of(fd))};
	void *world;
	int r;

	log_set_level(LOG_ERR);
	no_diag = true;
	r = setup(&world);
	log_set_level(LOG_INFO);
	assert_int_equal(r, 0);
	listeners_watch(((struct world *)world)->listeners, list, 2);
	wait_for(world, &list[0], LISTENING_YES);
	wait_for(world, &list[1], LISTENING_UNKNOWN);
	close(fd);
	wait_for(world, &list[0], LISTENING_NO);
	teardown(&world);
	no_diag = false;
}

/* --- backends on other nodes ------------------------------------------------------ */

static struct listener target(const struct own_backend *b)
{
	return (struct listener){.protocol = b->protocol, .address = b->address, .port = b->port};
}

static void test_probe(void **state)
{
	struct world *w = *state;
	int fd = bound(SOCK_STREAM, &loopback4, 0, false);
	struct own_backend tcp = at(IPPROTO_TCP, &loopback4, port_of(fd)),
			   udp = at(IPPROTO_UDP, &loopback4, port_of(fd));
	const struct listener list[] = {target(&udp), target(&tcp), target(&tcp)};

	probes_watch(w->probes, list, ARRAY_SIZE(list), 3);
	assert_int_equal(state_of(w, &tcp), -1); /* nobody is asked at once */
	assert_int_equal(state_of(w, &udp), LISTENING_UNKNOWN);
	wait_for(w, &tcp, LISTENING_NO);
	assert_int_equal(listen(fd, 1), 0);
	wait_for(w, &tcp, LISTENING_YES);
	assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0), 0);
	for (size_t i = 0; i < 4; i++)
		client(&loopback4, tcp.port); /* for the rest of this program */
	wait_for(w, &tcp, LISTENING_FULL);
	close(fd);
	wait_for(w, &tcp, LISTENING_NO);
}

static void test_probe_without_a_socket_is_no_news(void **state)
{
	struct world *w = *state;
	int fd = listening(&loopback4, 0, 0);
	struct own_backend tcp = at(IPPROTO_TCP, &loopback4, port_of(fd));
	const struct listener l = target(&tcp);
	int fills_queue = client(&loopback4, tcp.port);
	struct rlimit limit;
	size_t n;

	probes_watch(w->probes, &l, 1, 1);
	wait_for(w, &tcp, LISTENING_UNKNOWN);
	assert_true(probes_list(w->probes, &n)->silent);
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){1, limit.rlim_max}), 0);
	run_for(w, NSEC_PER_SEC);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
	assert_true(probes_list(w->probes, &n)->silent);
	close(fills_queue);
	close(fd);
}

/* The kernel repeats the first SYN after a second. No other handshake is due for minutes. */
static void test_probe_takes_a_late_answer(void **state)
{
	struct world *w = *state;
	int fd = listening(&loopback4, 0, 0);
	struct own_backend tcp = at(IPPROTO_TCP, &loopback4, port_of(fd));
	const struct listener l = target(&tcp);
	int fills_queue = client(&loopback4, tcp.port);

	probes_watch(w->probes, &l, 1, 1);
	probes_watch(w->probes, &l, 1, 100000);
	wait_for(w, &tcp, LISTENING_UNKNOWN);
	close(accept(fd, NULL, NULL));
	wait_for(w, &tcp, LISTENING_YES);
	close(fills_queue);
	close(fd);
}

/* The next handshake by turn would come much later. */
static void test_probe_is_renewed_at_once(void **state)
{
	struct world *w = *state;
	int fd = bound(SOCK_STREAM, &loopback4, 0, false);
	struct own_backend tcp = at(IPPROTO_TCP, &loopback4, port_of(fd));
	const struct listener l = target(&tcp);

	probes_watch(w->probes, &l, 1, 1);
	probes_watch(w->probes, &l, 1, 100000);
	wait_for(w, &tcp, LISTENING_NO);
	assert_int_equal(listen(fd, 1), 0);
	probes_renew(w->probes, &l);
	probes_watch(w->probes, &l, 1, 100000);
	wait_for(w, &tcp, LISTENING_YES);
	close(fd);
}

/* A thousand nodes hear of new backends in the same moment. */
static void test_probe_is_spread(void **state)
{
	enum { N = 100 };
	struct world *w = *state;
	struct listener list[N];
	nsec_t begun = now_ns();
	size_t n;

	for (size_t i = 0; i < N; i++) {
		struct own_backend b = at(IPPROTO_TCP, &loopback4, (uint16_t)(1 + i));

		list[i] = target(&b);
	}
	probes_watch(w->probes, list, N, 1000); /* one in 5 s, each */
	run_for(w, 500 * NSEC_PER_MSEC);
	probes_list(w->probes, &n);
	/* 10, give or take, if the machine does not keep us waiting. */
	assert_in_range(n, 1, 30 + N * (now_ns() - begun) / (5 * NSEC_PER_SEC));
}

/* vipd is not woken by every socket that is closed on the node. */
static void test_filter(void **state)
{
	int one = listening(&loopback4, 0, 1), other = listening(&loopback4, 0, 1);
	const uint16_t ports[] = {9, port_of(one)};
	struct diag_event e = {0};
	bool everywhere;
	int fd = diag_open_events(&everywhere);

	assert_int_equal(diag_filter(fd, ports, 2, false), 0);
	assert_int_equal(diag_follow(fd, IPPROTO_TCP, true), 0);
	close(other);
	close(one);
	assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 20000), 1);
	assert_int_equal(diag_next_event(fd, &e), 1);
	assert_int_equal(e.port, ports[1]);
	assert_false(e.elsewhere);
	close(fd);
}

/* What a UDP socket has not read yet is no queue of clients. */
static void test_unread_datagram(void **state)
{
	int fd = bound(SOCK_DGRAM, &loopback4, 0, false), diag = diag_open();
	struct diag_query q = {.protocol = IPPROTO_UDP, .address = loopback4, .port = port_of(fd)};
	struct sockaddr_storage ss;
	socklen_t n = sockaddr_make(&loopback4, q.port, &ss);

	assert_int_equal(sendto(fd, "x", 1, 0, (struct sockaddr *)&ss, n), 1);
	assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, -1), 1);
	assert_int_equal(diag_ask(diag, &q, 1), 0);
	assert_int_equal(q.found, DIAG_LISTENER);
	assert_int_equal(q.queue, 0);
	close(diag);
	close(fd);
}

static bool has_ipv6(void)
{
	struct sockaddr_storage ss;
	socklen_t n = sockaddr_make(&loopback6, 0, &ss);
	AUTO_CLOSE int fd = socket(AF_INET6, SOCK_DGRAM, 0);

	return fd >= 0 && bind(fd, (struct sockaddr *)&ss, n) == 0;
}

#define WITH_IPV6(test) CASE_IF(has_ipv6(), "IPv6 is off; turn it on for lo", test, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_opened_and_closed, setup, teardown),
		cmocka_unit_test_setup_teardown(test_opened_for_a_moment, setup, teardown),
		cmocka_unit_test_setup_teardown(test_undisturbed, setup, teardown),
		WITH_IPV6(test_wildcards),
		WITH_IPV6(test_a_port_that_is_open_in_one_family_gets_few_handshakes),
		cmocka_unit_test_setup_teardown(test_ports_that_came_one_by_one_share_wake_ups, setup, teardown),
		WITH_IPV6(test_udp),
		cmocka_unit_test_setup_teardown(test_shared_port, setup, teardown),
		cmocka_unit_test_setup_teardown(test_accept_queue, setup, teardown),
		cmocka_unit_test_setup_teardown(test_shared_queue, setup, teardown),
		cmocka_unit_test_setup_teardown(test_next_task, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_published_port_that_leads_to_another_port, setup, teardown),
		WITH_IPV6(test_order),
		cmocka_unit_test(test_task_numbers),
		cmocka_unit_test(test_many_queries),
		cmocka_unit_test(test_filter),
		cmocka_unit_test(test_unread_datagram),
		cmocka_unit_test(test_without_diag),
		cmocka_unit_test_setup_teardown(test_probe, setup_probes, teardown),
		cmocka_unit_test_setup_teardown(test_probe_without_a_socket_is_no_news, setup_probes, teardown),
		cmocka_unit_test_setup_teardown(test_probe_takes_a_late_answer, setup_probes, teardown),
		cmocka_unit_test_setup_teardown(test_probe_is_renewed_at_once, setup_probes, teardown),
		cmocka_unit_test_setup_teardown(test_probe_is_spread, setup_probes, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
