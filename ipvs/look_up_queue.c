/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "look_up_queue.h"

#include <errno.h>
#include <libmnl/libmnl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_queue.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/udp.h>
#include <poll.h>
#include <unistd.h>

#include "batch.h"
#include "look_ups.h"
#include "packet.h"

/* As many queries wait in the queue, and in the socket's buffer, as at a UDP port of vipd. */
#define WAITING_MAX 16384
#define RECEIVE_BUFFER (8 << 20)
#define PACKET_MAX (PACKET_HEADER_MAX + sizeof(struct udphdr) + CAUGHT_QUERY_MAX)
/* The size in bytes of a netlink message without a packet. */
#define MESSAGE_MAX 512
/* A packet on loopback has arrived when send() returns, unless the kernel is very busy. */
#define ARRIVAL_MS 20

static struct nlmsghdr *begin(void *buffer, uint8_t type)
{
	struct nlmsghdr *h = mnl_nlmsg_put_header(buffer);
	struct nfgenmsg *g = mnl_nlmsg_put_extra_header(h, sizeof(*g));

	h->nlmsg_type = NFNL_SUBSYS_QUEUE << 8 | type;
	h->nlmsg_flags = NLM_F_REQUEST;
	g->res_id = htons(LOOK_UPS_QUEUE);
	return h;
}

/* The kernel acknowledges the request before it lets the first packet in, or else after one that shows its success. */
static int bind_queue(int fd)
{
	const struct nfqnl_msg_config_cmd command = {.command = NFQNL_CFG_CMD_BIND};
	const struct nfqnl_msg_config_params copy = {htonl(PACKET_MAX), NFQNL_COPY_PACKET};
	_Alignas(struct nlmsghdr) char buffer[MESSAGE_MAX] = {0};
	struct nlmsghdr *h = begin(buffer, NFQNL_MSG_CONFIG);

	(void)setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &(int){RECEIVE_BUFFER}, sizeof(int));
	(void)setsockopt(fd, SOL_NETLINK, NETLINK_NO_ENOBUFS, &(int){1}, sizeof(int));
	h->nlmsg_flags |= NLM_F_ACK;
	mnl_attr_put(h, NFQA_CFG_CMD, sizeof(command), &command);
	mnl_attr_put(h, NFQA_CFG_PARAMS, sizeof(copy), &copy);
	mnl_attr_put_u32(h, NFQA_CFG_QUEUE_MAXLEN, htonl(WAITING_MAX));
	if (send(fd, h, h->nlmsg_len, 0) < 0 || recv(fd, buffer, sizeof(buffer), MSG_PEEK) < 0)
		return -errno;
	if (h->nlmsg_type != NLMSG_ERROR)
		return 0;
	return ((const struct nlmsgerr *)mnl_nlmsg_get_payload(h))->error;
}

static int open_raw(int family)
{
	const int fd = packet_socket(family);

	if (fd >= 0)
		(void)setsockopt(fd, SOL_SOCKET, SO_MARK, &(uint32_t){LOOK_UPS_MARK_ANSWER},
			sizeof(uint32_t));
	return fd;
}

int look_up_queue_open(struct look_up_queue *q, int fd)
{
	*q = (struct look_up_queue){.fd = fd, .raw6 = open_raw(AF_INET6)};
	q->raw4 = open_raw(AF_INET);
	if (q->raw4 < 0)
		return -errno;
	if (fd >= 0)
		return 0;
	q->fd = batch_socket(NETLINK_NETFILTER, SOCK_NONBLOCK, 0);
	return q->fd < 0 ? q->fd : bind_queue(q->fd);
}

void look_up_queue_close(struct look_up_queue *q)
{
	if (q->raw4 >= 0)
		close(q->raw4);
	if (q->raw6 >= 0)
		close(q->raw6);
}

/* Returns false for a packet that is cut off, or has extension headers of IPv6. No resolver sends those. */
static bool parse_packet(uint8_t family, const uint8_t *packet, size_t n, struct caught_query *ret)
{
	const bool v4 = family == AF_INET;
	const size_t size = ip_addr_len(family);
	const size_t source =
		v4 ? offsetof(struct iphdr, saddr) : offsetof(struct ip6_hdr, ip6_src);
	const size_t at = v4 ? 4U * (packet[0] & 0xf) : sizeof(struct ip6_hdr);
	struct udphdr udp;

	if (at < source + 2 * size || n < at + sizeof(udp) ||
		(!v4 && packet[offsetof(struct ip6_hdr, ip6_nxt)] != IPPROTO_UDP))
		return false;
	memcpy(&udp, packet + at, sizeof(udp));
	ret->client = (struct tcp_end){{.family = family}, ntohs(udp.source)};
	ret->server = (struct tcp_end){{.family = family}, ntohs(udp.dest)};
	memcpy(ret->client.address.bytes, packet + source, size);
	memcpy(ret->server.address.bytes, packet + source + size, size);
	ret->n = n - at - sizeof(udp);
	if (ret->n > sizeof(ret->bytes))
		ret->n = sizeof(ret->bytes);
	memcpy(ret->bytes, packet + at + sizeof(udp), ret->n);
	return true;
}

static bool parse_message(
	struct look_up_queue *q, const struct nlmsghdr *h, struct caught_query *ret)
{
	const struct nfgenmsg *g = mnl_nlmsg_get_payload(h);
	const struct nlattr *a;
	bool is_whole = false;

	ret->link = 0;
	ret->is_own = false;
	mnl_attr_for_each(a, h, sizeof(*g))
	{
		if (mnl_attr_get_type(a) == NFQA_PACKET_HDR) /* It begins with the number. */
			q->last = mnl_attr_get_u32(a);
		else if (mnl_attr_get_type(a) == NFQA_IFINDEX_OUTDEV)
			ret->link = ntohl(mnl_attr_get_u32(a));
		else if (mnl_attr_get_type(a) == NFQA_MARK)
			ret->is_own = ntohl(mnl_attr_get_u32(a)) == LOOK_UPS_MARK_OWN;
		else if (mnl_attr_get_type(a) == NFQA_PAYLOAD)
			is_whole = parse_packet(g->nfgen_family, mnl_attr_get_payload(a),
				mnl_attr_get_payload_len(a), ret);
	}
	return is_whole;
}

/* Other messages are errors, as for the release of packets that the kernel has dropped with a replaced table. */
size_t look_up_queue_read(struct look_up_queue *q, struct caught_query ret[static CAUGHT_BATCH])
{
	union {
		struct nlmsghdr head;
		char bytes[MESSAGE_MAX + PACKET_MAX];
	} buffers[CAUGHT_BATCH];
	struct iovec parts[CAUGHT_BATCH];
	struct mmsghdr messages[CAUGHT_BATCH];
	size_t n = 0;
	int n_read;

	for (size_t i = 0; i < CAUGHT_BATCH; i++) {
		parts[i] = (struct iovec){&buffers[i], sizeof(buffers[i])};
		messages[i] = (struct mmsghdr){.msg_hdr = {.msg_iov = &parts[i], .msg_iovlen = 1}};
	}
	n_read = recvmmsg(q->fd, messages, CAUGHT_BATCH, MSG_DONTWAIT, nullptr);
	for (int i = 0; i < n_read; i++) {
		const struct nlmsghdr *h = &buffers[i].head;

		n += mnl_nlmsg_ok(h, (int)messages[i].msg_len) &&
		     h->nlmsg_type == (NFNL_SUBSYS_QUEUE << 8 | NFQNL_MSG_PACKET) &&
		     parse_message(q, h, &ret[n]);
	}
	return n;
}

void look_up_queue_release(const struct look_up_queue *q)
{
	const struct nfqnl_msg_verdict_hdr verdict = {htonl(NF_DROP), q->last};
	_Alignas(struct nlmsghdr) char buffer[MESSAGE_MAX] = {0};
	struct nlmsghdr *h = begin(buffer, NFQNL_MSG_VERDICT_BATCH);

	mnl_attr_put(h, NFQA_VERDICT_HDR, sizeof(verdict), &verdict);
	(void)send(q->fd, h, h->nlmsg_len, MSG_DONTWAIT);
}

int look_up_queue_answer(const struct look_up_queue *q, const struct caught_query *query,
	const uint8_t *answer, size_t n)
{
	const struct ip_addr *from = &query->server.address, *to = &query->client.address;
	const size_t n_payload = sizeof(struct udphdr) + n;
	struct udphdr udp = {.source = htons(query->server.port),
		.dest = htons(query->client.port),
		.len = htons((uint16_t)n_payload)};
	uint8_t packet[PACKET_MAX];
	const size_t at = packet_put_header(from, to, IPPROTO_UDP, n_payload, packet);

	packet[to->family == AF_INET ? offsetof(struct iphdr, ttl)
				     : offsetof(struct ip6_hdr, ip6_hlim)] = LOOK_UPS_HOPS;
	memcpy(packet + at, &udp, sizeof(udp));
	memcpy(packet + at + sizeof(udp), answer, n);
	udp.check = packet_checksum(from, to, IPPROTO_UDP, packet + at, n_payload) ?: UINT16_MAX;
	memcpy(packet + at, &udp, sizeof(udp));
	return packet_send(
		to->family == AF_INET ? q->raw4 : q->raw6, to, query->link, packet, at + n_payload);
}

/* Binds a socket to the client's address, and returns its port. That is 0 if the address is not the host's, as with a
 * transparent proxy. */
static uint16_t bind_as_client(int fd, const struct caught_query *query)
{
	const struct ip_addr *a = &query->client.address;
	union {
		struct sockaddr any;
		struct sockaddr_in v4;
		struct sockaddr_in6 v6;
	} own = {.v6 = {.sin6_family = a->family, .sin6_scope_id = query->link}};

	memcpy(a->family == AF_INET ? (void *)&own.v4.sin_addr : (void *)&own.v6.sin6_addr,
		a->bytes, ip_addr_len(a->family));
	if (bind(fd, &own.any, sizeof(own)) < 0 ||
		getsockname(fd, &own.any, &(socklen_t){sizeof(own)}) < 0)
		return 0;
	return ntohs(own.v4.sin_port);
}

bool look_up_queue_is_dropped(const struct look_up_queue *q, const struct caught_query *query)
{
	struct pollfd p = {
		socket(query->client.address.family, SOCK_DGRAM | SOCK_CLOEXEC, 0), POLLIN};
	struct caught_query test = *query;
	bool is_dropped = false;

	if (p.fd < 0)
		return false;
	test.client.port = bind_as_client(p.fd, query);
	if (test.client.port) {
		const int r = look_up_queue_answer(q, &test, query->bytes, 0);

		is_dropped = r == -EPERM || (r == 0 && poll(&p, 1, ARRIVAL_MS) == 0);
	}
	close(p.fd);
	return is_dropped;
}
