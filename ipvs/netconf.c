/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The forwarding settings are read by rtnetlink, as `ip netconf` does. /proc/sys has the same settings, but needs a
 * file read for each interface, and sends no notification of a change.
 */
#include "netconf.h"

#include <errno.h>
#include <libmnl/libmnl.h>
#include <linux/netconf.h>
#include <linux/rtnetlink.h>
#include <stdbool.h>
#include <string.h>
#include <unistd.h>

#include "batch.h"

/* NETCONFA_FORCE_FORWARDING of Linux 6.17, which turns IPv6 forwarding on for one interface. Older headers lack it. */
#define FORCE_FORWARDING 9
/* The kernel sends a netlink dump in parts of up to this many bytes. */
#define DUMP_SIZE 32768
/* How often a netlink dump is tried. It fails if an interface or an address comes or goes between two of its parts. */
#define DUMP_TRIES 3

/* What the callbacks of a dump get. */
struct question {
	unsigned int link; /* The interface that the question is about, if any. */
	unsigned int answer;
};

static int on_attribute(const struct nlattr *a, void *userdata)
{
	uint16_t type = mnl_attr_get_type(a);

	if ((type == NETCONFA_FORWARDING || type == FORCE_FORWARDING) &&
		mnl_attr_validate(a, MNL_TYPE_U32) == 0 && mnl_attr_get_u32(a) != 0)
		*(bool *)userdata = true;
	return MNL_CB_OK;
}

static int on_link(const struct nlmsghdr *h, void *userdata)
{
	const struct netconfmsg *m = mnl_nlmsg_get_payload(h);
	bool on = false;

	(void)mnl_attr_parse(h, sizeof(*m), on_attribute, &on);
	if (on && (m->ncm_family == AF_INET || m->ncm_family == AF_INET6))
		((struct question *)userdata)->answer |= netconf_bit(m->ncm_family);
	return MNL_CB_OK;
}

/* Dumps the messages of `type` for all address families. `header` is the size of their fixed part. */
static int dump(int fd, uint16_t type, size_t header, mnl_cb_t take, struct question *q)
{
	_Alignas(struct nlmsghdr) char buf[DUMP_SIZE];
	struct nlmsghdr *h = mnl_nlmsg_put_header(buf);
	int r;

	h->nlmsg_type = type;
	h->nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
	mnl_nlmsg_put_extra_header(h, header);
	if (send(fd, h, h->nlmsg_len, 0) < 0)
		return -errno;
	do {
		ssize_t n = recv(fd, buf, sizeof(buf), 0);

		r = n < 0 ? MNL_CB_ERROR : mnl_cb_run(buf, (size_t)n, 0, 0, take, q);
	} while (r == MNL_CB_OK);
	return r < 0 ? -errno : 0;
}

/* Returns the number that `take` has made from a whole dump, or a negative errno. */
static int ask(uint16_t type, size_t header, mnl_cb_t take, unsigned int link)
{
	struct question q = {link};
	int r = -EINTR;

	for (int i = 0; i < DUMP_TRIES && r == -EINTR; i++) {
		int fd = batch_socket(NETLINK_ROUTE, 0, 0);

		if (fd < 0)
			return fd;
		q.answer = 0;
		r = dump(fd, type, header, take, &q);
		close(fd);
	}
	return r < 0 ? r : (int)q.answer;
}

int netconf_forwarding(void)
{
	return ask(RTM_GETNETCONF, sizeof(struct netconfmsg), on_link, 0);
}

static int on_port(const struct nlmsghdr *h, void *userdata)
{
	const struct ifinfomsg *m = mnl_nlmsg_get_payload(h);
	unsigned int *last = &((struct question *)userdata)->answer;
	const struct nlattr *a;

	mnl_attr_for_each(a, h, sizeof(*m))
	{
		if (mnl_attr_get_type(a) == IFLA_MASTER && (unsigned int)m->ifi_index > *last)
			*last = (unsigned int)m->ifi_index;
	}
	return MNL_CB_OK;
}

int netconf_last_port(void)
{
	return ask(RTM_GETLINK, sizeof(struct ifinfomsg), on_port, 0);
}

enum { IS_BRIDGE = 1, HAS_UPLINK = 2 };

/* Returns the kind that `ip link add` takes as `type`. Hardware has "". */
static const char *kind_of(const struct nlattr *linkinfo)
{
	const struct nlattr *a;

	mnl_attr_for_each_nested(a, linkinfo)
	{
		if (mnl_attr_get_type(a) == IFLA_INFO_KIND)
			return mnl_attr_get_str(a);
	}
	return "";
}

static int on_bridge_or_port(const struct nlmsghdr *h, void *userdata)
{
	const struct ifinfomsg *m = mnl_nlmsg_get_payload(h);
	struct question *q = userdata;
	const struct nlattr *a;
	const char *kind = "";
	bool is_port = false;

	mnl_attr_for_each(a, h, sizeof(*m))
	{
		if (mnl_attr_get_type(a) == IFLA_LINKINFO)
			kind = kind_of(a);
		else if (mnl_attr_get_type(a) == IFLA_MASTER)
			is_port = mnl_attr_get_u32(a) == q->link;
	}
	if ((unsigned int)m->ifi_index == q->link && strcmp(kind, "bridge") == 0)
		q->answer |= IS_BRIDGE;
	if (is_port && strcmp(kind, "veth") != 0 && strcmp(kind, "tun") != 0)
		q->answer |= HAS_UPLINK;
	return MNL_CB_OK;
}

int netconf_is_inner_bridge(unsigned int link)
{
	int r = ask(RTM_GETLINK, sizeof(struct ifinfomsg), on_bridge_or_port, link);

	return r < 0 ? r : r == IS_BRIDGE;
}

int netconf_watch(void)
{
	return batch_socket(NETLINK_ROUTE, SOCK_NONBLOCK,
		1U << (RTNLGRP_IPV4_NETCONF - 1) | 1U << (RTNLGRP_IPV6_NETCONF - 1));
}

/* ENOBUFS means that notifications were lost. That does no harm, because they are discarded here anyway. */
void netconf_clear(int fd)
{
	while (recv(fd, NULL, 0, 0) >= 0 || errno == ENOBUFS)
		;
}
