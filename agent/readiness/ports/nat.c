/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Asks conntrack where DNAT has sent a connection. A conntrack entry has a tuple for each direction, and the source of
 * the replies is the real destination.
 */
#include "agent/readiness/ports/nat.h"

#include <libmnl/libmnl.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>

#include "agent/base/sockaddr.h"
#include "agent/base/util.h"
#include "ipvs/batch.h"
#include "ipvs/connections.h"

/* The size of the buffer for netlink messages. A conntrack entry takes some 300 bytes. */
#define MESSAGE_SIZE 4096

static void put_request(void *buffer, const struct sockaddr *from, const struct service_key *to)
{
	const struct ip_addr source = sockaddr_address(from);
	bool six = to->address.family == AF_INET6;
	size_t n = ip_addr_len(to->address.family);
	struct nlmsghdr *h = mnl_nlmsg_put_header(buffer);
	struct nfgenmsg *head = mnl_nlmsg_put_extra_header(h, sizeof(*head));
	struct nlattr *tuple = mnl_attr_nest_start(h, CTA_TUPLE_ORIG), *part;

	h->nlmsg_type = NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET;
	h->nlmsg_flags = NLM_F_REQUEST;
	head->nfgen_family = to->address.family;
	part = mnl_attr_nest_start(h, CTA_TUPLE_IP);
	mnl_attr_put(h, six ? CTA_IP_V6_SRC : CTA_IP_V4_SRC, n, source.bytes);
	mnl_attr_put(h, six ? CTA_IP_V6_DST : CTA_IP_V4_DST, n, to->address.bytes);
	mnl_attr_nest_end(h, part);
	part = mnl_attr_nest_start(h, CTA_TUPLE_PROTO);
	mnl_attr_put_u8(h, CTA_PROTO_NUM, to->protocol);
	mnl_attr_put_u16(h, CTA_PROTO_SRC_PORT, htons(sockaddr_port(from)));
	mnl_attr_put_u16(h, CTA_PROTO_DST_PORT, htons(to->port));
	mnl_attr_nest_end(h, part);
	mnl_attr_nest_end(h, tuple);
}

static struct service_key read_answer(const struct nlmsghdr *h, const struct service_key *to)
{
	struct vip_connection c = {0};
	struct service_key target;

	if (!connection_parse_tuples(h, &c))
		return (struct service_key){0};
	target = (struct service_key){c.backend.address, c.backend.port, to->protocol};
	if (!ip_addr_is_usable(&target.address) || service_key_equal(&target, to))
		return (struct service_key){0};
	return target;
}

int nat_open(void)
{
	return batch_socket(NETLINK_NETFILTER, SOCK_NONBLOCK, 0);
}

struct service_key nat_find_target(int kernel, int fd, const struct service_key *to)
{
	struct nlmsghdr message[MESSAGE_SIZE / sizeof(struct nlmsghdr)] = {0};
	struct sockaddr_storage from = {0};
	socklen_t n_from = sizeof(from);
	ssize_t n;

	if (kernel < 0 || getsockname(fd, (struct sockaddr *)&from, &n_from) < 0)
		return (struct service_key){0};
	while (recv(kernel, message, 0, 0) >= 0) /* Discard what is left of earlier answers. */
		;
	put_request(message, (struct sockaddr *)&from, to);
	if (send(kernel, message, message->nlmsg_len, 0) < 0)
		return (struct service_key){0};
	/* There is no need to wait: the kernel has queued its answer before send() returned. */
	n = recv(kernel, message, sizeof(message), 0);
	if (!mnl_nlmsg_ok(message, (int)n) || message->nlmsg_type == NLMSG_ERROR)
		return (struct service_key){0};
	return read_answer(message, to);
}
