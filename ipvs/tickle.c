/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A tickle is a forged TCP segment with a wrong sequence number. The answer to it provokes a reset.
 *
 * The backend's tickle is a SYN. Connection tracking on the backend's host would classify an ACK with a wrong number as
 * invalid: a firewall drops that, and NAT does not pass it on to a container. A SYN passes, as if the client had
 * rebooted. The client's tickle is an ACK, because vipd's rules refuse a SYN to a client that has a VIP's address.
 *
 * If this namespace tracks connections, a conntrack entry is made before each tickle. So no NAT rule changes the
 * tickle, and a firewall accepts the answer. The client's entry is that of a closed connection from the client to the
 * VIP. The entry that the tickle itself would make has the other direction, and would make the client's next SYN from
 * that port invalid.
 *
 * A client may have a new connection from the same port: it repeats a SYN, which IPVS gives to another backend. The
 * client would answer a tickle with a reset while it is still connecting, or if NAT changes the tickle's port. IPVS
 * would take that reset for the end of the new connection, so such a client gets no tickle.
 */
#include "tickle.h"

#include <errno.h>
#include <libmnl/libmnl.h>
#include <linux/inet_diag.h>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/sock_diag.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include "batch.h"
#include "packet.h"

/* A conntrack entry that track() creates expires after this many seconds, unless a packet uses it. */
#define ENTRY_TIMEOUT 2
/* The size of the buffer for a conntrack request, in bytes. The request for an IPv6 entry has 208. */
#define ENTRY_MAX 256
/* The size of the buffer for a netlink reply, in bytes. The reply about a conntrack entry has about 300. */
#define ANSWER_MAX 4096
/* Seconds for which IPVS and connection tracking keep a half-closed connection. */
#define CLOSE_WAIT_TIMEOUT 60

int tickle_open(struct tickle *t, bool tracked)
{
	*t = (struct tickle){
		.raw4 = packet_socket(AF_INET), .raw6 = -1, .conntrack = -1, .diag = -1};
	if (t->raw4 < 0)
		return -errno;
	t->raw6 = packet_socket(AF_INET6);
	t->diag = batch_socket(NETLINK_SOCK_DIAG, 0, 0);
	if (tracked)
		t->conntrack = batch_socket(NETLINK_NETFILTER, 0, 0);
	return 0;
}

static void close_one(int *fd)
{
	if (*fd >= 0)
		close(*fd);
	*fd = -1;
}

void tickle_close(struct tickle *t)
{
	close_one(&t->raw4);
	close_one(&t->raw6);
	close_one(&t->conntrack);
	close_one(&t->diag);
}

/* --- packets ---------------------------------------------------------------- */

size_t tickle_packet(const struct tcp_end *from, const struct tcp_end *to, uint8_t flags,
	uint32_t number, uint8_t packet[static TICKLE_MAX])
{
	size_t n = packet_put_header(
		&from->address, &to->address, IPPROTO_TCP, sizeof(struct tcphdr), packet);
	struct tcphdr tcp = {.th_sport = htons(from->port),
		.th_dport = htons(to->port),
		.th_seq = htonl(number),
		.th_ack = flags & TH_ACK ? htonl(number) : 0,
		.th_off = sizeof(tcp) / 4,
		.th_flags = flags,
		.th_win = UINT16_MAX};

	tcp.th_sum = packet_checksum(&from->address, &to->address, IPPROTO_TCP, &tcp, sizeof(tcp));
	memcpy(packet + n, &tcp, sizeof(tcp));
	return n + sizeof(tcp);
}

static int send_bytes(
	const struct tickle *t, const struct tcp_end *to, const uint8_t *packet, size_t n)
{
	return packet_send(
		to->address.family == AF_INET ? t->raw4 : t->raw6, &to->address, 0, packet, n);
}

static int send_packet(const struct tickle *t, const struct tcp_end *from, const struct tcp_end *to,
	uint8_t flags, uint32_t number)
{
	uint8_t packet[TICKLE_MAX];

	return send_bytes(t, to, packet, tickle_packet(from, to, flags, number, packet));
}

/* --- connection tracking ---------------------------------------------------- */

static void put_tuple(
	struct nlmsghdr *m, uint16_t type, const struct tcp_end *from, const struct tcp_end *to)
{
	bool v4 = to->address.family == AF_INET;
	size_t n = ip_addr_len(to->address.family);
	struct nlattr *tuple = mnl_attr_nest_start(m, type);
	struct nlattr *part = mnl_attr_nest_start(m, CTA_TUPLE_IP);

	mnl_attr_put(m, v4 ? CTA_IP_V4_SRC : CTA_IP_V6_SRC, n, from->address.bytes);
	mnl_attr_put(m, v4 ? CTA_IP_V4_DST : CTA_IP_V6_DST, n, to->address.bytes);
	mnl_attr_nest_end(m, part);
	part = mnl_attr_nest_start(m, CTA_TUPLE_PROTO);
	mnl_attr_put_u8(m, CTA_PROTO_NUM, IPPROTO_TCP);
	mnl_attr_put_u16(m, CTA_PROTO_SRC_PORT, htons(from->port));
	mnl_attr_put_u16(m, CTA_PROTO_DST_PORT, htons(to->port));
	mnl_attr_nest_end(m, part);
	mnl_attr_nest_end(m, tuple);
}

/*
 * Adds the TCP state to a request for a conntrack entry. BE_LIBERAL makes any sequence number valid, and CLOSE_INIT
 * lets a later SYN replace the closed entry with a new one.
 */
static void put_state(struct nlmsghdr *m, uint8_t state)
{
	const uint8_t bits = IP_CT_TCP_FLAG_BE_LIBERAL | IP_CT_TCP_FLAG_CLOSE_INIT;
	const struct nf_ct_tcp_flags flags = {.flags = bits, .mask = bits};
	struct nlattr *info = mnl_attr_nest_start(m, CTA_PROTOINFO);
	struct nlattr *tcp = mnl_attr_nest_start(m, CTA_PROTOINFO_TCP);

	mnl_attr_put_u8(m, CTA_PROTOINFO_TCP_STATE, state);
	mnl_attr_put(m, CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, sizeof(flags), &flags);
	mnl_attr_put(m, CTA_PROTOINFO_TCP_FLAGS_REPLY, sizeof(flags), &flags);
	mnl_attr_nest_end(m, tcp);
	mnl_attr_nest_end(m, info);
}

static struct nlmsghdr *put_request(
	void *bytes, uint8_t type, const struct tcp_end *from, const struct tcp_end *to)
{
	struct nlmsghdr *m = mnl_nlmsg_put_header(bytes);
	struct nfgenmsg *header = mnl_nlmsg_put_extra_header(m, sizeof(*header));

	m->nlmsg_type = NFNL_SUBSYS_CTNETLINK << 8 | type;
	m->nlmsg_flags = NLM_F_REQUEST;
	header->nfgen_family = to->address.family;
	put_tuple(m, CTA_TUPLE_ORIG, from, to);
	return m;
}

/* Creates a short-lived conntrack entry in this TCP state. An entry that already exists stays as it is. */
static void track(
	const struct tickle *t, const struct tcp_end *from, const struct tcp_end *to, uint8_t state)
{
	_Alignas(struct nlmsghdr) char bytes[ENTRY_MAX] = {0};
	struct nlmsghdr *m = put_request(bytes, IPCTNL_MSG_CT_NEW, from, to);

	if (t->conntrack < 0)
		return;
	m->nlmsg_flags |= NLM_F_CREATE | NLM_F_EXCL;
	put_tuple(m, CTA_TUPLE_REPLY, to, from);
	mnl_attr_put_u32(m, CTA_TIMEOUT, htonl(ENTRY_TIMEOUT));
	put_state(m, state);
	(void)send(t->conntrack, m, m->nlmsg_len, MSG_DONTWAIT);
}

static bool has_other_backend(const struct tickle *t, const struct vip_connection *c)
{
	_Alignas(struct nlmsghdr) char bytes[ENTRY_MAX] = {0};
	const struct nlmsghdr *m = put_request(bytes, IPCTNL_MSG_CT_GET, &c->client, &c->vip);
	struct nlmsghdr answer[ANSWER_MAX / sizeof(struct nlmsghdr)];
	struct vip_connection now = {0};
	ssize_t n;

	if (t->conntrack < 0)
		return false;
	/* Discard the error replies that earlier calls of track() have left in the socket. */
	while (recv(t->conntrack, answer, 0, MSG_DONTWAIT) >= 0)
		;
	(void)send(t->conntrack, m, m->nlmsg_len, MSG_DONTWAIT);
	/* There is no need to wait, because the kernel queues its reply during send(). */
	n = recv(t->conntrack, answer, sizeof(answer), MSG_DONTWAIT);
	return mnl_nlmsg_ok(answer, (int)n) && answer->nlmsg_type != NLMSG_ERROR &&
	       connection_parse_tuples(answer, &now) && tcp_end_cmp(&now.vip, &c->vip) == 0 &&
	       tcp_end_cmp(&now.backend, &c->vip) && tcp_end_cmp(&now.backend, &c->backend);
}

/* Returns whether the client's socket is in SYN_SENT. A socket outside this network namespace gives false. */
static bool is_connecting(const struct tickle *t, const struct vip_connection *c)
{
	struct {
		struct nlmsghdr head;
		struct inet_diag_req_v2 body;
	} m = {{sizeof(m), SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST},
		{(uint8_t)c->vip.address.family, IPPROTO_TCP,
			.id = {htons(c->client.port), htons(c->vip.port),
				.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}}};
	struct nlmsghdr answer[ANSWER_MAX / sizeof(struct nlmsghdr)];
	ssize_t n;

	memcpy(m.body.id.idiag_src, c->client.address.bytes, sizeof(m.body.id.idiag_src));
	memcpy(m.body.id.idiag_dst, c->vip.address.bytes, sizeof(m.body.id.idiag_dst));
	if (t->diag < 0 || send(t->diag, &m, sizeof(m), MSG_DONTWAIT) < 0)
		return false;
	n = recv(t->diag, answer, sizeof(answer), MSG_DONTWAIT);
	return mnl_nlmsg_ok(answer, (int)n) && answer->nlmsg_type == SOCK_DIAG_BY_FAMILY &&
	       ((struct inet_diag_msg *)mnl_nlmsg_get_payload(answer))->idiag_state == TCP_SYN_SENT;
}

int tickle_client(const struct tickle *t, const struct vip_connection *c, uint32_t number)
{
	if ((c->handshake && is_connecting(t, c)) || has_other_backend(t, c))
		return 0;
	track(t, &c->client, &c->vip, TCP_CONNTRACK_CLOSE);
	return send_packet(t, &c->vip, &c->client, TH_ACK, number);
}

int tickle_backend(const struct tickle *t, const struct vip_connection *c, uint32_t number)
{
	track(t, &c->source, &c->backend, TCP_CONNTRACK_SYN_SENT);
	return send_packet(t, &c->source, &c->backend, TH_SYN, number);
}

/*
 * Keeps a connection's entries from expiring, by sending a TCP segment that is cut off after its ports. IPVS renews the
 * connection's entry, and then drops the segment, which it cannot rewrite. A whole segment could reach a backend on
 * this host without NAT, and be answered with a reset. Connection tracking ignores the segment, so its entry is renewed
 * by netlink.
 */
int tickle_keep(const struct tickle *t, const struct vip_connection *c)
{
	_Alignas(struct nlmsghdr) char bytes[ENTRY_MAX] = {0};
	struct nlmsghdr *m = put_request(bytes, IPCTNL_MSG_CT_NEW, &c->client, &c->vip);
	uint8_t packet[TICKLE_MAX];
	const uint16_t ports[] = {htons(c->client.port), htons(c->vip.port)};
	size_t n = packet_put_header(
		&c->client.address, &c->vip.address, IPPROTO_TCP, sizeof(ports), packet);

	mnl_attr_put_u32(m, CTA_TIMEOUT, htonl(CLOSE_WAIT_TIMEOUT));
	if (t->conntrack >= 0)
		(void)send(t->conntrack, m, m->nlmsg_len, MSG_DONTWAIT);
	memcpy(packet + n, ports, sizeof(ports));
	return send_bytes(t, &c->vip, packet, n + sizeof(ports));
}
