/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests when a backend that listens counts as failing, and what the kernel reports about real connections. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/readiness/outlier/closed_sockets.h"
#include "agent/readiness/outlier/reach.h"
#include "tests/lib/skip.h"

#define S NSEC_PER_SEC
#define MS NSEC_PER_MSEC

struct story {
	struct outlier_record record;
	nsec_t now;
	bool sends; /* The backend keeps sending data on its open connections. */
	/* When the backend last sent data, if `sends` is false; 0 means never. */
	nsec_t sent;
	struct ip_addr peer; /* The client address of the connections that end next. */
};

static bool answers(void *userdata, nsec_t within)
{
	const struct story *s = userdata;

	return s->sends || (s->sent && s->now - s->sent <= within);
}

static enum conduct after(struct story *s, nsec_t time)
{
	s->now += time;
	if (outlier_deadline(&s->record) <= s->now)
		outlier_tick(&s->record, s->now, answers, s);
	return outlier_get(&s->record, s->now);
}

/* Ends a connection every 50 ms, one for each character of `how`, and returns the verdict on the backend. '+' was
 * answered, 'o' answered long ago, '-' unanswered, 's' unanswered after a long wait, and 'r' reset. */
static enum conduct ends(struct story *s, const char *how)
{
	for (; *how; how++) {
		struct socket_close e = {
			CLOSE_UNANSWERED, *how == 'o' || *how == 's' ? 30 * S : 0, s->peer};

		if (*how == '+' || *how == 'o')
			e.kind = CLOSE_ANSWERED;
		if (*how == 'r')
			e.kind = CLOSE_RESET;
		after(s, 50 * MS);
		outlier_ended(&s->record, &e, s->now);
	}
	return after(s, 0);
}

static void test_failures_in_a_row(void **state)
{
	static const struct {
		const char *endings;
		enum conduct conduct;
	} cases[] = {
		{"", CONDUCT_UNKNOWN},
		{"+", CONDUCT_ANSWERS},
		{"++++++++-+", CONDUCT_ANSWERS},
		{"++++++++s+", CONDUCT_DOUBTFUL},
		{"+----+----", CONDUCT_DOUBTFUL},
		{"+-----", CONDUCT_UNANSWERED},
		{"+---o--", CONDUCT_UNANSWERED},
		{"-----", CONDUCT_MUTE},
		{"+rrrrr", CONDUCT_RESETS},
		{"+sssssssss", CONDUCT_DOUBTFUL},
		{"+ssssssssss", CONDUCT_UNANSWERED},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		if (ends(&(struct story){.now = 100 * S}, cases[i].endings) != cases[i].conduct)
			fail_msg("%s", cases[i].endings);
}

static void test_answers_on_open_connections_count(void **state)
{
	struct story s = {.now = 100 * S, .sends = true};

	assert_int_equal(ends(&s, "--------------"), CONDUCT_DOUBTFUL);
	s.sends = false;
	assert_int_equal(after(&s, 2 * S), CONDUCT_UNANSWERED);
}

static void test_a_burst_waits_for_the_doubts_of_others(void **state)
{
	struct story s = {.now = 100 * S};

	for (int i = 0; i < 20; i++)
		outlier_ended(&s.record, &(struct socket_close){CLOSE_UNANSWERED}, s.now);
	assert_int_equal(after(&s, 99 * MS), CONDUCT_DOUBTFUL);
	assert_int_equal(after(&s, MS), CONDUCT_MUTE);
}

static void test_pauses_grow_and_a_trial_ends_at_its_first_failure(void **state)
{
	static const unsigned int pauses[] = {5, 10, 20, 40, 60, 60};
	struct story s = {.now = 100 * S};

	ends(&s, "+----");
	for (size_t i = 0; i < ARRAY_SIZE(pauses); i++) {
		assert_int_equal(ends(&s, "-"), CONDUCT_UNANSWERED);
		assert_int_equal(after(&s, pauses[i] * S - 1), CONDUCT_UNANSWERED);
		assert_int_equal(after(&s, 1), CONDUCT_DOUBTFUL);
		/* The backend is now on trial: one new failure would take it out of use again. A request that began
		 * earlier ("s") does not count. */
		assert_int_equal(ends(&s, "s"), CONDUCT_DOUBTFUL);
	}
	assert_int_equal(ends(&s, "+++++-+"), CONDUCT_DOUBTFUL);
	assert_int_equal(after(&s, 61 * S), CONDUCT_ANSWERS);
	assert_int_equal(ends(&s, "-----"), CONDUCT_UNANSWERED);
	assert_int_equal(outlier_deadline(&s.record), s.now + 5 * S);
}

static struct story on_trial(void)
{
	struct story s = {.now = 100 * S};

	assert_int_equal(ends(&s, "+-----"), CONDUCT_UNANSWERED);
	assert_int_equal(after(&s, 5 * S), CONDUCT_DOUBTFUL);
	return s;
}

static void test_a_trial_is_passed_on_open_connections_or_in_a_minute(void **state)
{
	struct story s = on_trial();

	/* A backend that is back in use after failing is on trial. Data that it sent before then does not end the
	 * trial, so one failure takes it out again. */
	s.sent = s.now - S;
	after(&s, 59 * S);
	assert_int_equal(ends(&s, "-"), CONDUCT_UNANSWERED);

	s = on_trial();
	s.sent = s.now + S;
	after(&s, 10 * S);
	assert_int_equal(ends(&s, "----"), CONDUCT_DOUBTFUL);

	s = on_trial();
	after(&s, 60 * S);
	assert_int_equal(ends(&s, "----"), CONDUCT_DOUBTFUL);
	assert_int_equal(ends(&s, "-"), CONDUCT_UNANSWERED);
	assert_int_equal(outlier_deadline(&s.record), s.now + OUTLIER_PAUSE_FIRST);
}

static enum conduct from(struct story *s, unsigned int peer, const char *how)
{
	s->peer = (struct ip_addr){AF_INET, {10, 0, (uint8_t)(peer >> 8), (uint8_t)peer}};
	return ends(s, how);
}

/* Returns the last byte of the one client address that outlier_peers() reports, or 0 if it reports none. */
static int named(const struct story *s)
{
	struct ip_addr peers[CLIENTS_MAX];
	size_t n = outlier_peers(&s->record, s->now, peers);

	assert_in_range(n, 0, 1);
	return n ? peers[0].bytes[3] : 0;
}

static void test_a_stranger_counts_for_nothing_while_others_get_answers(void **state)
{
	struct story s = {.now = 100 * S};

	from(&s, 1, "+");
	assert_int_equal(from(&s, 2, "-"), CONDUCT_ANSWERS);
	assert_int_equal(named(&s), 0);
	assert_int_equal(from(&s, 2, "-----rrrrr"), CONDUCT_ANSWERS);
	assert_int_equal(named(&s), 2);
	assert_true(outlier_has_strangers(&s.record, s.now));
	after(&s, 60 * S);
	assert_int_equal(named(&s), 0);
	assert_int_equal(from(&s, 2, "-----"), CONDUCT_UNANSWERED);
	assert_int_equal(named(&s), 2);
	assert_true(outlier_has_strangers(&s.record, s.now));

	s = (struct story){.now = 100 * S};
	from(&s, 1, "+--");
	assert_int_equal(from(&s, 2, "---"), CONDUCT_UNANSWERED);
	assert_false(outlier_has_strangers(&s.record, s.now));
}

/* The backend breaks while the only client that it has ever answered is idle. Unanswered requests from a few other
 * clients may be monitoring probes, but those from many must mark the backend as failing. */
static void test_many_strangers_are_no_probe(void **state)
{
	struct story s = {.now = 100 * S};

	from(&s, 1, "+");
	for (unsigned int i = 0; i < 40; i++)
		assert_int_equal(from(&s, 2 + i % 4, "-"), CONDUCT_ANSWERS);
	for (unsigned int i = 0; i < 5; i++)
		from(&s, 6 - i, "-");
	assert_int_equal(after(&s, 0), CONDUCT_UNANSWERED);

	/* outlier_has_strangers() tells of clients that have never got an answer. It must stay true while such clients
	 * come and go, because each change is sent to all nodes. */
	s = (struct story){.now = 100 * S};
	from(&s, 1, "+");
	from(&s, 2, "--");
	for (unsigned int peer = 3; peer < 10; peer++) {
		from(&s, 1, "+");
		from(&s, peer, "-");
		assert_true(outlier_has_strangers(&s.record, s.now));
	}
}

static void test_no_answered_peer_is_forgotten(void **state)
{
	struct story s = {.now = 100 * S};

	from(&s, 1, "+");
	for (unsigned int peer = 2; peer < 5000; peer++)
		from(&s, peer, peer % 2 ? "+" : "-");
	assert_int_equal(from(&s, 1, "-----"), CONDUCT_UNANSWERED);
}

/* Simulates a probe that gets no answer, once a second. Every `each` half seconds, clients at the same address end
 * connections as `clients` says. With `heeded` the clients stay away while the backend counts as failing. Returns
 * for how many seconds it counts as failing. */
static unsigned int probed(
	struct story *s, unsigned int seconds, unsigned int each, const char *clients, bool heeded)
{
	unsigned int n = 0;

	for (unsigned int i = 0; i < 2 * seconds; i++) {
		nsec_t end = s->now + 500 * MS;
		bool fails = outlier_get(&s->record, s->now) >= CONDUCT_UNANSWERED;

		n += fails;
		from(s, 1, i % 2 ? "" : "-");
		from(s, 1, i % each || (fails && heeded) ? "" : clients);
		after(s, end - s->now);
	}
	return n / 2;
}

static void test_a_probe_beside_clients_causes_one_pause(void **state)
{
	struct story s = {.now = 100 * S};

	assert_int_equal(probed(&s, 900, 16, "+", true), 5);
	assert_int_equal(named(&s), 1);
	/* The probe must not hide that real clients fail, too. */
	assert_in_range(probed(&s, 120, 1, "--", true), 100, 120);

	/* While the backend stays in use, unanswered requests may come from real clients, so they count. */
	s = (struct story){.now = 100 * S};
	assert_in_range(probed(&s, 120, 1, "", false), 100, 120);
}

/* The backend breaks, and a proxy on its clients' host keeps sending it requests that bypass the VIP, as often as the
 * clients send theirs. Like a monitoring probe, they go on while the VIP avoids the backend, but the backend must still
 * count as failing. */
static void test_direct_requests_hide_no_backend_that_answers_nobody(void **state)
{
	static const struct {
		unsigned int n_answers;
		bool heeded;
	} cases[] = {{0, true}, {2, true}, {40, true}, {40, false}};

	for (size_t k = 0; k < ARRAY_SIZE(cases); k++) {
		struct story s = {.now = 100 * S};

		for (unsigned int i = 0; i < cases[k].n_answers; i++) {
			from(&s, 1, "+");
			after(&s, 450 * MS);
		}
		assert_in_range(probed(&s, 600, 2, "-", cases[k].heeded), 595, 600);
	}
}

static enum conduct queue(struct story *s, uint32_t length, int n_looks)
{
	for (int i = 0; i < n_looks; i++) {
		after(s, 100 * MS);
		outlier_queue(&s->record, length, s->now);
	}
	return after(s, 0);
}

static void test_accept_queue(void **state)
{
	struct story s = {.now = 100 * S};

	assert_int_equal(queue(&s, 0, 20), CONDUCT_UNKNOWN);
	assert_int_equal(queue(&s, 3, 9), CONDUCT_DOUBTFUL);
	assert_int_equal(queue(&s, 2, 9), CONDUCT_DOUBTFUL);
	assert_int_equal(queue(&s, 4, 2), CONDUCT_STUCK);
	/* The backend is not put back into use while its accept queue is stuck. */
	assert_int_equal(queue(&s, 4, 50), CONDUCT_STUCK);
	assert_int_equal(queue(&s, 0, 99), CONDUCT_STUCK);
	assert_int_equal(queue(&s, 0, 1), CONDUCT_DOUBTFUL);
}

static void test_a_queue_halts_after_30_s(void **state)
{
	struct story s = {.now = 100 * S};

	assert_int_equal(outlier_queue_time(&s.record), QUEUE_UNTIMED);
	queue(&s, 3, 299);
	queue(&s, 2, 300);
	assert_int_equal(outlier_queue_time(&s.record), QUEUE_TIMED);
	queue(&s, 5, 1);
	assert_int_equal(outlier_queue_time(&s.record), QUEUE_HALTED);
	assert_int_equal(queue(&s, 4, 1), CONDUCT_STUCK);
	assert_int_equal(outlier_queue_time(&s.record), QUEUE_TIMED);
	after(&s, 40 * S); /* Time in which the queue is not sampled does not count. */
	queue(&s, 4, 1);
	assert_int_equal(outlier_queue_time(&s.record), QUEUE_TIMED);
}

/* --- the running kernel ---------------------------------------------------------- */

static int listen_somewhere(struct sockaddr_in *ret)
{
	int fd = socket(AF_INET, SOCK_STREAM, 0);

	*ret = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
	assert_int_equal(bind(fd, (struct sockaddr *)ret, sizeof(*ret)), 0);
	assert_int_equal(listen(fd, 1), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)ret, &(socklen_t){sizeof(*ret)}), 0);
	return fd;
}

/* Waits for the kernel's next report of a closed socket. Returns how the connection has ended (CLOSE_*), or -1 if
 * the report says nothing about requests. */
static int next_kind(int reports)
{
	struct closed_socket s;

	assert_int_equal(poll(&(struct pollfd){reports, POLLIN}, 1, 20000), 1);
	assert_int_equal(closed_sockets_next(reports, &s), 1);
	if (s.port)
		assert_memory_equal(&s.close.peer, (&(struct ip_addr){AF_INET, {127, 0, 0, 1}}),
			sizeof(s.close.peer));
	return s.port ? (int)s.close.kind : -1;
}

static bool gets_reports(void)
{
	AUTO_CLOSE int reports = closed_sockets_open();

	return reports >= 0 && closed_sockets_watch(reports, &(uint16_t){1}, 1) >= 0;
}

static void test_what_the_kernel_reports(void **state)
{
	struct sockaddr_in a;
	int listener = listen_somewhere(&a);
	AUTO_CLOSE int reports = closed_sockets_open();
	uint16_t port = ntohs(a.sin_port);
	char byte = 0;

	assert_true(closed_sockets_watch(reports, &port, 1) >= 0);
	for (int kind = -1; kind <= CLOSE_RESET; kind++) {
		int client = socket(AF_INET, SOCK_STREAM, 0), server;

		assert_int_equal(connect(client, (struct sockaddr *)&a, sizeof(a)), 0);
		server = accept(listener, NULL, NULL);
		if (kind >= 0)
			assert_true(write(client, &byte, 1) == 1 && read(server, &byte, 1) == 1);
		if (kind == CLOSE_ANSWERED)
			assert_true(write(server, &byte, 1) == 1 && read(client, &byte, 1) == 1);
		assert_int_equal(closed_sockets_any_sends(port, 60 * S), kind == CLOSE_ANSWERED);
		if (kind == CLOSE_RESET)
			setsockopt(server, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0},
				sizeof(struct linger));
		close(server);
		close(client);
		assert_int_equal(next_kind(reports), kind);
	}
	close(listener);
	assert_int_equal(next_kind(reports), -1);
}

static void test_errors_in_the_counters_are_no_answers(void **state)
{
	static const struct {
		uint8_t protocol, family;
		/* The order is: connections, packets in, packets out, bytes in, bytes out. */
		struct traffic counted;
		bool no_answer;
	} cases[] = {
		{IPPROTO_TCP, AF_INET, {0}, false},
		{IPPROTO_TCP, AF_INET, {2, 10, 8, 900, 4000}, false},
		/* Each SYN gets a reset. */
		{IPPROTO_TCP, AF_INET, {2, 2, 2, 120, 80}, true},
		/* ICMP errors come back after ARP has failed. */
		{IPPROTO_TCP, AF_INET, {2, 6, 3, 360, 264}, true},
		/* ICMPv6 errors come back after neighbour discovery has failed. */
		{IPPROTO_TCP, AF_INET6, {2, 6, 3, 480, 384}, true},
		{IPPROTO_UDP, AF_INET, {0}, false},
		/* Each DNS query gets a response. */
		{IPPROTO_UDP, AF_INET, {5, 5, 5, 300, 700}, false},
		/* One response is still on its way. */
		{IPPROTO_UDP, AF_INET, {0, 9, 8, 540, 1120}, false},
		{IPPROTO_UDP, AF_INET, {0, 5, 0, 300, 0}, true},
		/* Each datagram gets an ICMP error. */
		{IPPROTO_UDP, AF_INET, {0, 5, 5, 300, 440}, true},
		/* Datagrams of mixed sizes get only a few ICMP errors. */
		{IPPROTO_UDP, AF_INET, {0, 20, 2, 1900, 170}, true},
		/* Large datagrams get ICMP errors of the maximum size. */
		{IPPROTO_UDP, AF_INET, {0, 2, 2, 2856, 1152}, true},
		{IPPROTO_UDP, AF_INET6, {0, 2, 2, 2896, 2560}, true},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		const struct destination_traffic d = {
			.address.family = cases[i].family, .total = cases[i].counted};

		if (reach_gives_no_answer(NULL, &d, cases[i].protocol) != cases[i].no_answer)
			fail_msg("case %zu", i);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_failures_in_a_row),
		cmocka_unit_test(test_answers_on_open_connections_count),
		cmocka_unit_test(test_a_burst_waits_for_the_doubts_of_others),
		cmocka_unit_test(test_pauses_grow_and_a_trial_ends_at_its_first_failure),
		cmocka_unit_test(test_a_trial_is_passed_on_open_connections_or_in_a_minute),
		cmocka_unit_test(test_a_stranger_counts_for_nothing_while_others_get_answers),
		cmocka_unit_test(test_many_strangers_are_no_probe),
		cmocka_unit_test(test_no_answered_peer_is_forgotten),
		cmocka_unit_test(test_a_probe_beside_clients_causes_one_pause),
		cmocka_unit_test(test_direct_requests_hide_no_backend_that_answers_nobody),
		cmocka_unit_test(test_accept_queue),
		cmocka_unit_test(test_a_queue_halts_after_30_s),
		CASE_IF(gets_reports(), "this kernel reports no closed sockets; modprobe tcp_diag",
			test_what_the_kernel_reports, NULL, NULL),
		cmocka_unit_test(test_errors_in_the_counters_are_no_answers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
