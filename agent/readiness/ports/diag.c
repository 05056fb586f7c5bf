/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * One datagram has many queries. The kernel answers each with a datagram before send() returns, in any order. The
 * sequence number tells which query it answers.
 *
 * The kernel reports the end of every connection on the node. A socket filter drops those, so that they do not wake
 * vipd.
 */
#include "agent/readiness/ports/diag.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/tcp.h>
#include <stddef.h>
#include <sys/socket.h>

#include "agent/base/array.h"
#include "agent/base/util.h"

/* Queries in one datagram. Each answer takes some 1,300 bytes of the socket's receive buffer, which has 212,992 by
 * default. */
#define BATCH 64
/* Ports in the filter. Each needs 2 of at most 4,096 instructions. */
#define PORTS_MAX 1024
/* include/net/tcp_states.h */
enum { STATE_LISTEN = 10 };

struct request {
	struct nlmsghdr header;
	struct inet_diag_req_v2 body;
};

/* The attributes after these are not needed. */
struct answer {
	struct nlmsghdr header;
	union {
		struct inet_diag_msg socket;
		struct nlmsgerr error;
	};
};

int diag_open(void)
{
	return batch_socket(NETLINK_SOCK_DIAG, SOCK_NONBLOCK, 0);
}

int diag_dump(uint8_t protocol, uint32_t states, uint16_t port, batch_answer_fn fn, void *userdata)
{
	struct request request = {
		.header = {.nlmsg_len = sizeof(request),
			.nlmsg_type = SOCK_DIAG_BY_FAMILY,
			.nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP},
		.body = {.sdiag_family = AF_INET,
			.sdiag_protocol = protocol,
			.idiag_states = states,
			.id.idiag_sport = htons(port)},
	};
	struct batch b;
	int r = batch_open(&b, NETLINK_SOCK_DIAG, 1), r6;

	if (r < 0)
		return r;
	r = batch_request(&b, &request.header, fn, userdata);
	request.body.sdiag_family = AF_INET6;
	r6 = batch_request(&b, &request.header, fn, userdata);
	batch_done(&b);
	return r < 0 ? r : r6;
}

struct ip_addr diag_address(uint8_t family, const uint32_t words[static 4])
{
	bool mapped = family == AF_INET6 && !words[0] && !words[1] && words[2] == htonl(0xffff);
	struct ip_addr a = {.family = mapped ? AF_INET : family};

	memcpy(a.bytes, mapped ? &words[3] : words, ip_addr_len(a.family));
	return a;
}

struct resets {
	const struct ip_addr *address;
	size_t n;
	struct request *list;
};

static int plan_reset(void *userdata, const struct nlmsghdr *message)
{
	struct resets *plan = userdata;
	const struct inet_diag_msg *m = NLMSG_DATA(message);
	struct ip_addr own;

	if (message->nlmsg_len < NLMSG_LENGTH(sizeof(*m)))
		return -EBADMSG;
	own = diag_address(m->idiag_family, m->id.idiag_src);
	if (ip_addr_equal(&own, plan->address))
		*ARRAY_ADD(plan->list, plan->n) = (struct request){
			{sizeof(struct request), SOCK_DESTROY, NLM_F_REQUEST},
			{.sdiag_family = m->idiag_family, .sdiag_protocol = IPPROTO_TCP, .id = m->id},
		};
	return 0;
}

/* The kernel answers only a failure. */
static int send_reset(int fd, const struct request *request)
{
	struct answer a = {0};

	if (send(fd, request, sizeof(*request), 0) < 0)
		return -errno;
	(void)recv(fd, &a, sizeof(a), 0);
	return a.error.error == -ENOENT || a.error.error == -ESTALE ? 0 : a.error.error;
}

int diag_reset(const struct ip_addr *address)
{
	const uint32_t states = 1 << TCP_ESTABLISHED | 1 << TCP_CLOSE_WAIT;
	struct resets plan = {address};
	AUTO_CLOSE int fd = diag_open();
	int r = 0, listed = fd < 0 ? fd : diag_dump(IPPROTO_TCP, states, 0, plan_reset, &plan);

	for (size_t i = 0; i < plan.n && r == 0; i++)
		r = send_reset(fd, &plan.list[i]);
	free(plan.list);
	return r < 0 ? r : listed;
}

/* For UDP the kernel swaps source and destination: udp_dump_one(). */
static struct request make_request(const struct diag_query *q, uint32_t sequence)
{
	struct request r = {
		.header = {.nlmsg_len = sizeof(r),
			.nlmsg_type = SOCK_DIAG_BY_FAMILY,
			.nlmsg_flags = NLM_F_REQUEST,
			.nlmsg_seq = sequence},
		.body = {.sdiag_family = q->address.family,
			.sdiag_protocol = q->protocol,
			.idiag_states = UINT32_MAX},
	};
	struct inet_diag_sockid *id = &r.body.id;
	bool tcp = q->protocol == IPPROTO_TCP;

	memcpy(tcp ? id->idiag_src : id->idiag_dst, q->address.bytes, sizeof(q->address.bytes));
	memcpy(tcp ? id->idiag_dst : id->idiag_src, q->client.bytes, sizeof(q->client.bytes));
	*(tcp ? &id->idiag_sport : &id->idiag_dport) = htons(q->port);
	*(tcp ? &id->idiag_dport : &id->idiag_sport) = htons(q->client_port);
	id->idiag_if = (uint32_t)q->interface;
	id->idiag_cookie[0] = id->idiag_cookie[1] = INET_DIAG_NOCOOKIE;
	return r;
}

static int take_answer(const struct answer *a, size_t n, struct diag_query *q)
{
	if (a->header.nlmsg_type == NLMSG_ERROR) {
		if (n < offsetof(struct answer, error) + sizeof(a->error))
			return -EBADMSG;
		q->found = DIAG_NOTHING;
		return a->error.error == -ENOENT ? 0 : a->error.error;
	}
	if (a->header.nlmsg_type != SOCK_DIAG_BY_FAMILY || n < sizeof(*a))
		return -EBADMSG;
	q->found = q->protocol == IPPROTO_UDP || a->socket.idiag_state == STATE_LISTEN
			   ? DIAG_LISTENER
			   : DIAG_CONNECTION;
	if (q->found == DIAG_LISTENER && q->protocol == IPPROTO_TCP) {
		q->queue = a->socket.idiag_rqueue; /* else these are bytes */
		q->queue_max = a->socket.idiag_wqueue;
		q->uid = a->socket.idiag_uid;
		memcpy(&q->cookie, a->socket.id.idiag_cookie, sizeof(q->cookie));
	}
	return 0;
}

/* The sequence numbers begin at `first`. Answers to an earlier batch have others. */
static int receive(int fd, struct diag_query *queries, size_t n, uint32_t first)
{
	struct answer answers[BATCH];
	struct iovec parts[BATCH];
	struct mmsghdr messages[BATCH];
	int r = 0;

	for (size_t i = 0; i < n; i++) {
		parts[i] = (struct iovec){&answers[i], sizeof(*answers)};
		messages[i] = (struct mmsghdr){{.msg_iov = &parts[i], .msg_iovlen = 1}};
	}
	for (size_t n_got = 0; n_got < n;) {
		int n_read = recvmmsg(fd, messages, (unsigned int)(n - n_got), 0, NULL);

		if (n_read < 0 && errno != EINTR)
			return -errno;
		for (int i = 0; i < n_read; i++) {
			const struct answer *a = &answers[i];
			int x;

			if (messages[i].msg_len < sizeof(a->header))
				return -EBADMSG;
			if (a->header.nlmsg_seq - first >= n)
				continue;
			n_got++;
			x = take_answer(a, messages[i].msg_len, &queries[a->header.nlmsg_seq - first]);
			r = r ? r : x;
		}
	}
	return r;
}

static int ask_batch(int fd, struct diag_query *queries, size_t n)
{
	static uint32_t sequence;
	struct request requests[BATCH];
	uint32_t first = sequence;

	for (size_t i = 0; i < n; i++)
		requests[i] = make_request(&queries[i], sequence++);
	if (send(fd, requests, n * sizeof(*requests), 0) < 0)
		return -errno;
	return receive(fd, queries, n, first);
}

int diag_ask(int fd, struct diag_query *queries, size_t n)
{
	int r = 0;

	for (size_t i = 0; i < n && r == 0; i += BATCH)
		r = ask_batch(fd, &queries[i], n - i < BATCH ? n - i : BATCH);
	return r;
}

bool diag_works(int fd, uint8_t protocol)
{
	struct diag_query q = {
		.protocol = protocol, .address = {.family = AF_INET, .bytes = {127, 0, 0, 1}}};
	struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
	socklen_t n = sizeof(a);
	int type = protocol == IPPROTO_TCP ? SOCK_STREAM : SOCK_DGRAM;
	AUTO_CLOSE int s = socket(AF_INET, type | SOCK_CLOEXEC, 0);

	if (s < 0 || bind(s, (struct sockaddr *)&a, sizeof(a)) < 0 ||
		(protocol == IPPROTO_TCP && listen(s, 1) < 0) ||
		getsockname(s, (struct sockaddr *)&a, &n) < 0)
		return false;
	q.port = ntohs(a.sin_port);
	return diag_ask(fd, &q, 1) == 0 && q.found == DIAG_LISTENER;
}

/* --- events ---------------------------------------------------------------- */

/* The filter always passes sockets without a peer: listeners, unconnected UDP sockets, and connections that were reset. */
int diag_filter(int fd, const uint16_t *ports, size_t n, bool connections)
{
	const size_t id = offsetof(struct answer, socket.id);
	struct sock_filter code[5 + 2 * PORTS_MAX], *c = code;
	struct sock_fprog program = {.filter = code};

	n = n > PORTS_MAX ? 0 : n;
	*c++ = (struct sock_filter)BPF_STMT(BPF_LD | BPF_H | BPF_ABS,
		(uint32_t)(id + offsetof(struct inet_diag_sockid, idiag_dport)));
	*c++ = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, 0, 1, connections);
	*c++ = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, 0);
	*c++ = (struct sock_filter)BPF_STMT(BPF_LD | BPF_H | BPF_ABS,
		(uint32_t)(id + offsetof(struct inet_diag_sockid, idiag_sport)));
	for (size_t i = 0; i < n; i++) {
		*c++ = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ports[i], 0, 1);
		*c++ = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, UINT32_MAX);
	}
	*c++ = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, n ? 0 : UINT32_MAX);
	program.len = (unsigned short)(c - code);
	return setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof(program)) < 0 ? -errno
											   : 0;
}

int diag_open_events(bool *ret_everywhere)
{
	const int one = 1;
	int fd = diag_open(), r;

	if (fd < 0)
		return fd;
	r = diag_filter(fd, NULL, 0, false);
	if (r < 0) {
		close(fd);
		return r;
	}
	*ret_everywhere =
		setsockopt(fd, SOL_NETLINK, NETLINK_LISTEN_ALL_NSID, &one, sizeof(one)) == 0;
	return fd;
}

int diag_follow(int fd, uint8_t protocol, bool on)
{
	const int tcp[] = {SKNLGRP_INET_TCP_DESTROY, SKNLGRP_INET6_TCP_DESTROY},
		  udp[] = {SKNLGRP_INET_UDP_DESTROY, SKNLGRP_INET6_UDP_DESTROY};
	const int *groups = protocol == IPPROTO_TCP ? tcp : udp;

	for (size_t i = 0; i < ARRAY_SIZE(tcp); i++)
		if (setsockopt(fd, SOL_NETLINK,
			    on ? NETLINK_ADD_MEMBERSHIP : NETLINK_DROP_MEMBERSHIP, &groups[i],
			    sizeof(int)) < 0)
			return -errno;
	return 0;
}

/* Only reports from other namespaces have this control message. */
static bool is_elsewhere(struct msghdr *m)
{
	for (struct cmsghdr *c = CMSG_FIRSTHDR(m); c; c = CMSG_NXTHDR(m, c))
		if (c->cmsg_level == SOL_NETLINK && c->cmsg_type == NETLINK_LISTEN_ALL_NSID)
			return true;
	return false;
}

ssize_t diag_receive_event(int fd, void *bytes, size_t size, bool *ret_elsewhere)
{
	char control[CMSG_SPACE(sizeof(int)) * 2];
	struct iovec v = {.iov_base = bytes, .iov_len = size};
	struct msghdr m = {.msg_iov = &v,
		.msg_iovlen = 1,
		.msg_control = control,
		.msg_controllen = sizeof(control)};
	ssize_t n = recvmsg(fd, &m, 0);

	if (n < 0)
		return errno == EAGAIN || errno == EINTR ? 0 : -errno;
	*ret_elsewhere = is_elsewhere(&m);
	return n;
}

int diag_next_event(int fd, struct diag_event *ret)
{
	struct answer a;
	bool elsewhere = false;
	ssize_t n = diag_receive_event(fd, &a, sizeof(a), &elsewhere);

	if (n <= 0)
		return (int)n;
	if ((size_t)n < sizeof(a))
		return -EBADMSG;
	*ret = (struct diag_event){.port = ntohs(a.socket.id.idiag_sport), .elsewhere = elsewhere};
	return 1;
}
