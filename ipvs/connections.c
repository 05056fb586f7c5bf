/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "connections.h"

#include <errno.h>
#include <libmnl/libmnl.h>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <unistd.h>

#include "batch.h"

/* The kernel sends a netlink dump in parts of up to this many bytes. */
#define DUMP_PART 32768
/* The size of the buffer for a conntrack dump request, in bytes. A request with a full filter has about 110. */
#define REQUEST_MAX 256

#define IPVS_TABLE "/proc/thread-self/net/ip_vs_conn"
/* IPVS keeps an entry in TIME_WAIT for so many seconds. No setting changes that. */
#define IPVS_TIME_WAIT_S 120U

/* Flags of CTA_FILTER. The kernel has them in net/netfilter/nf_internals.h, and in no public header. */
enum {
	FILTER_SOURCE = 1 << 0,
	FILTER_DESTINATION = 1 << 1,
	FILTER_PROTOCOL = 1 << 3,
	FILTER_SOURCE_PORT = 1 << 4,
	FILTER_DESTINATION_PORT = 1 << 5,
};

int tcp_end_cmp(const struct tcp_end *a, const struct tcp_end *b)
{
	int c = ip_addr_cmp(&a->address, &b->address);

	return c ? c : a->port - b->port;
}

/* --- IPVS' table ------------------------------------------------------------ */

/* Parses an address and a port from /proc/net/ip_vs_conn, where IPv4 addresses and ports are hexadecimal numbers. */
static bool parse_end(const char *address, const char *port, struct tcp_end *ret)
{
	char *rest;
	uint32_t v4;

	*ret = (struct tcp_end){.port = (uint16_t)strtoul(port, &rest, 16)};
	if (*rest || !ret->port)
		return false;
	if (strchr(address, ':'))
		return ip_addr_parse(address, &ret->address) == 0;
	v4 = htonl((uint32_t)strtoul(address, &rest, 16));
	ret->address.family = AF_INET;
	memcpy(ret->address.bytes, &v4, sizeof(v4));
	return !*rest;
}

bool connection_parse_line(const char *line, struct vip_connection *ret)
{
	char address[3][40], port[3][5], state[16];
	struct vip_connection c = {0};

	if (sscanf(line, "TCP %39s %4s %39s %4s %39s %4s %15s", address[0], port[0], address[1],
		    port[1], address[2], port[2], state) != 7)
		return false;
	c.half_closed = strcmp(state, "FIN_WAIT") == 0 || strcmp(state, "CLOSE_WAIT") == 0;
	c.handshake = strncmp(state, "SYN", 3) == 0;
	if (!c.half_closed && !c.handshake && strcmp(state, "ESTABLISHED") != 0)
		return false;
	if (!parse_end(address[0], port[0], &c.client) || !parse_end(address[1], port[1], &c.vip) ||
		!parse_end(address[2], port[2], &c.backend))
		return false;
	c.source = c.client;
	*ret = c;
	return true;
}

int connections_read(connection_fn fn, void *userdata)
{
	FILE *f = fopen(IPVS_TABLE, "re");
	struct vip_connection c;
	char line[512];
	int r;

	if (!f)
		return -errno;
	while (fgets(line, sizeof(line), f))
		if (!fn(userdata, connection_parse_line(line, &c) ? &c : NULL))
			break;
	r = ferror(f) ? -EIO : 0;
	fclose(f);
	return r;
}

bool port_entry_parse_line(const char *line, struct port_entry *ret)
{
	char address[2][40], port[2][5], state[16];
	struct port_entry e = {0};
	unsigned int expires;

	if (sscanf(line, "TCP %39s %4s %39s %4s %*s %*s %15s %u", address[0], port[0], address[1],
		    port[1], state, &expires) != 6)
		return false;
	/* A reset leads to CLOSE, and frees the port at once. */
	if (strcmp(state, "CLOSE") == 0 || !parse_end(address[0], port[0], &e.client) ||
		!parse_end(address[1], port[1], &e.vip))
		return false;
	e.is_closed = strcmp(state, "TIME_WAIT") == 0;
	if (e.is_closed && expires < IPVS_TIME_WAIT_S)
		e.closed_s = IPVS_TIME_WAIT_S - expires;
	*ret = e;
	return true;
}

int connections_read_ports(port_entry_fn fn, void *userdata)
{
	FILE *f = fopen(IPVS_TABLE, "re");
	struct port_entry e;
	char line[512];
	int r;

	if (!f)
		return -errno;
	while (fgets(line, sizeof(line), f))
		if (!fn(userdata, port_entry_parse_line(line, &e) ? &e : NULL))
			break;
	r = ferror(f) ? -EIO : 0;
	fclose(f);
	return r;
}

/* --- connection tracking ---------------------------------------------------- */

static const struct nlattr *find_in(const void *bytes, size_t n, uint16_t type)
{
	const char *end = (const char *)bytes + n;

	for (const struct nlattr *a = bytes; mnl_attr_ok(a, (int)(end - (const char *)a));
		a = mnl_attr_next(a))
		if (mnl_attr_get_type(a) == type)
			return a;
	return NULL;
}

/* Returns the attribute of this type inside `nest`. Returns NULL if there is none, or if `nest` is NULL. */
static const struct nlattr *child(const struct nlattr *nest, uint16_t type)
{
	if (!nest)
		return NULL;
	return find_in(mnl_attr_get_payload(nest), mnl_attr_get_payload_len(nest), type);
}

static bool copy_value(const struct nlattr *a, void *to, size_t n)
{
	if (!a || mnl_attr_get_payload_len(a) != n)
		return false;
	memcpy(to, mnl_attr_get_payload(a), n);
	return true;
}

static bool parse_tuple(const struct nlattr *tuple, struct tcp_end *from, struct tcp_end *to)
{
	const struct nlattr *ip = child(tuple, CTA_TUPLE_IP), *l4 = child(tuple, CTA_TUPLE_PROTO);
	bool v4 = child(ip, CTA_IP_V4_SRC) != NULL;
	size_t n = ip_addr_len(v4 ? AF_INET : AF_INET6);

	if (!copy_value(child(ip, v4 ? CTA_IP_V4_SRC : CTA_IP_V6_SRC), from->address.bytes, n) ||
		!copy_value(child(ip, v4 ? CTA_IP_V4_DST : CTA_IP_V6_DST), to->address.bytes, n) ||
		!copy_value(child(l4, CTA_PROTO_SRC_PORT), &from->port, sizeof(from->port)) ||
		!copy_value(child(l4, CTA_PROTO_DST_PORT), &to->port, sizeof(to->port)))
		return false;
	from->address.family = to->address.family = v4 ? AF_INET : AF_INET6;
	from->port = ntohs(from->port);
	to->port = ntohs(to->port);
	return true;
}

static const struct nlattr *attribute(const struct nlmsghdr *message, uint16_t type)
{
	const size_t header = NLMSG_SPACE(sizeof(struct nfgenmsg));

	return find_in((const char *)message + header,
		message->nlmsg_len > header ? message->nlmsg_len - header : 0, type);
}

bool connection_parse_tuples(const struct nlmsghdr *message, struct vip_connection *c)
{
	return parse_tuple(attribute(message, CTA_TUPLE_ORIG), &c->client, &c->vip) &&
	       parse_tuple(attribute(message, CTA_TUPLE_REPLY), &c->backend, &c->source);
}

bool connection_parse_tracked(const struct nlmsghdr *message, struct vip_connection *ret)
{
	const struct nlattr *tcp = child(attribute(message, CTA_PROTOINFO), CTA_PROTOINFO_TCP);
	struct vip_connection c = {0};
	uint8_t state;

	if (!copy_value(child(tcp, CTA_PROTOINFO_TCP_STATE), &state, sizeof(state)))
		return false;
	c.half_closed = state == TCP_CONNTRACK_FIN_WAIT || state == TCP_CONNTRACK_CLOSE_WAIT;
	c.handshake = state == TCP_CONNTRACK_SYN_SENT || state == TCP_CONNTRACK_SYN_RECV;
	if (!c.half_closed && !c.handshake && state != TCP_CONNTRACK_ESTABLISHED)
		return false;
	if (!connection_parse_tuples(message, &c))
		return false;
	*ret = c;
	return true;
}

struct dump {
	connection_fn fn;
	void *userdata;
	int fd; /* A second netlink socket, for deleting entries while the dump runs. */
};

static int on_entry(const struct nlmsghdr *message, void *userdata)
{
	const struct dump *d = userdata;
	struct vip_connection c;

	if (!d->fn(d->userdata, connection_parse_tracked(message, &c) ? &c : NULL))
		return MNL_CB_STOP;
	return MNL_CB_OK;
}

/*
 * Deletes a UDP conntrack entry if the callback says so. The dumped entry is sent back as the delete command, because
 * it has the tuple, zone and id that identify it. The reply is not read, since the entry may have expired meanwhile.
 */
static int on_udp(const struct nlmsghdr *message, void *userdata)
{
	const struct nlattr *l4 = child(attribute(message, CTA_TUPLE_ORIG), CTA_TUPLE_PROTO);
	const struct dump *d = userdata;
	struct nlmsghdr head = {message->nlmsg_len,
		NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_DELETE, NLM_F_REQUEST};
	const struct iovec parts[] = {{&head, sizeof(head)},
		{mnl_nlmsg_get_payload(message), mnl_nlmsg_get_payload_len(message)}};
	struct vip_connection c = {0};
	uint8_t protocol;

	if (!copy_value(child(l4, CTA_PROTO_NUM), &protocol, sizeof(protocol)) ||
		protocol != IPPROTO_UDP || !connection_parse_tuples(message, &c) ||
		!d->fn(d->userdata, &c))
		return MNL_CB_OK;
	return writev(d->fd, parts, 2) < 0 ? MNL_CB_ERROR : MNL_CB_OK;
}

/*
 * Adds a tuple to a conntrack dump filter, and returns the FILTER_* flags for the fields that it has set. `end` is the
 * source of a reply tuple (the backend), or the destination of an original tuple (the VIP). IPv6 addresses are left
 * out, because many kernels invert the result of comparing them.
 */
static uint32_t put_filter_tuple(
	struct nlmsghdr *m, uint16_t type, uint8_t protocol, const struct tcp_end *end)
{
	const bool source = type == CTA_TUPLE_REPLY;
	struct nlattr *tuple = mnl_attr_nest_start(m, type), *part;
	uint32_t flags = FILTER_PROTOCOL;

	if (end->address.family == AF_INET &&
		!ip_addr_equal(&end->address, &(struct ip_addr){.family = AF_INET})) {
		part = mnl_attr_nest_start(m, CTA_TUPLE_IP);
		mnl_attr_put(m, source ? CTA_IP_V4_SRC : CTA_IP_V4_DST, ip_addr_len(AF_INET),
			end->address.bytes);
		mnl_attr_nest_end(m, part);
		flags |= source ? FILTER_SOURCE : FILTER_DESTINATION;
	}
	part = mnl_attr_nest_start(m, CTA_TUPLE_PROTO);
	mnl_attr_put_u8(m, CTA_PROTO_NUM, protocol);
	if (end->port) {
		mnl_attr_put_u16(
			m, source ? CTA_PROTO_SRC_PORT : CTA_PROTO_DST_PORT, htons(end->port));
		flags |= source ? FILTER_SOURCE_PORT : FILTER_DESTINATION_PORT;
	}
	mnl_attr_nest_end(m, part);
	mnl_attr_nest_end(m, tuple);
	return flags;
}

static const struct nlmsghdr *put_dump_request(
	void *bytes, uint8_t protocol, const struct vip_connection *like)
{
	struct nlmsghdr *m = mnl_nlmsg_put_header(bytes);
	struct nfgenmsg *header = mnl_nlmsg_put_extra_header(m, sizeof(*header));
	uint32_t original, reply;
	struct nlattr *filter;

	m->nlmsg_type = NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET;
	m->nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
	header->nfgen_family = like->vip.address.family;
	if (!header->nfgen_family)
		return m;
	original = put_filter_tuple(m, CTA_TUPLE_ORIG, protocol, &like->vip);
	reply = put_filter_tuple(m, CTA_TUPLE_REPLY, protocol, &like->backend);
	filter = mnl_attr_nest_start(m, CTA_FILTER);
	mnl_attr_put_u32(m, CTA_FILTER_ORIG_FLAGS, original);
	mnl_attr_put_u32(m, CTA_FILTER_REPLY_FLAGS, reply);
	mnl_attr_nest_end(m, filter);
	return m;
}

/*
 * Dumps the conntrack table, and calls `fn` for each entry. It does not use batch_request(), because that reads every
 * dump to its end, and `fn` must be able to stop early.
 */
static int dump_tracked(
	uint8_t protocol, const struct vip_connection *like, mnl_cb_t fn, struct dump *d)
{
	_Alignas(struct nlmsghdr) char bytes[REQUEST_MAX] = {0};
	const struct nlmsghdr *request = put_dump_request(bytes, protocol, like);
	_Alignas(struct nlmsghdr) char part[DUMP_PART];
	int fd = batch_socket(NETLINK_NETFILTER, 0, 0), r;

	if (fd < 0)
		return fd;
	r = send(fd, request, request->nlmsg_len, 0) < 0 ? MNL_CB_ERROR : MNL_CB_OK;
	while (r == MNL_CB_OK) {
		ssize_t n = recv(fd, part, sizeof(part), MSG_DONTWAIT);

		r = n < 0 ? MNL_CB_ERROR : mnl_cb_run(part, (size_t)n, 0, 0, fn, d);
	}
	r = r == MNL_CB_ERROR ? -errno : 0;
	close(fd);
	return r;
}

int connections_read_tracked(const struct vip_connection *like, connection_fn fn, void *userdata)
{
	return dump_tracked(
		IPPROTO_TCP, like, on_entry, &(struct dump){.fn = fn, .userdata = userdata});
}

int connections_forget_udp(uint8_t family, connection_fn is_stale, void *userdata)
{
	struct dump d = {
		.fn = is_stale, .userdata = userdata, .fd = batch_socket(NETLINK_NETFILTER, 0, 0)};
	int r;

	if (d.fd < 0)
		return d.fd;
	r = dump_tracked(
		IPPROTO_UDP, &(struct vip_connection){.vip.address.family = family}, on_udp, &d);
	close(d.fd);
	return r;
}
