/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The kernel's own neighbour table asks the network: an entry without a link-layer address makes it send a request, and
 * has the address of whoever answers. This is the same for IPv4 and IPv6. Only the announcement has to be written here.
 */
#include "lease.h"

#include "arp.h"
#include "batch.h"

#include <errno.h>
#include <libmnl/libmnl.h>
#include <linux/if_addr.h>
#include <linux/ip.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>
#include <netinet/icmp6.h>
#include <netinet/if_ether.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

/* Room for any message that is built here, bytes. */
#define MESSAGE_SIZE 256
/* The same for what the kernel says of an address, and how many such messages are read at a time. */
#define NEWS_SIZE 4096
#define NEWS_MAX 256

struct lease_socket {
	int news;
	struct batch batch;
};

int lease_socket_open(struct lease_socket **ret)
{
	struct lease_socket *s = calloc(1, sizeof(*s));
	int r = -ENOMEM;

	if (!s)
		return r;
	s->news = batch_socket(
		NETLINK_ROUTE, SOCK_NONBLOCK, RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR);
	r = s->news < 0 ? s->news : batch_open(&s->batch, NETLINK_ROUTE, 1);
	if (r < 0) {
		lease_socket_free(s);
		return r;
	}
	*ret = s;
	return 0;
}

struct lease_socket *lease_socket_free(struct lease_socket *s)
{
	if (!s)
		return NULL;
	batch_done(&s->batch);
	if (s->news >= 0)
		close(s->news);
	free(s);
	return NULL;
}

static struct nlmsghdr *header(void *buf, uint16_t type, uint16_t flags)
{
	struct nlmsghdr *h = mnl_nlmsg_put_header(buf);

	h->nlmsg_type = type;
	h->nlmsg_flags = NLM_F_REQUEST | flags;
	return h;
}

/* ---- addresses ---- */

struct search {
	struct ip_addr address;
	struct lease_place place;
	uint8_t length; /* of the network in which it was found, bits */
};

static bool is_covered(const struct ip_addr *a, const uint8_t *network, uint8_t length)
{
	uint8_t rest = length % 8, mask = (uint8_t)(0xff00 >> rest);

	return memcmp(a->bytes, network, length / 8) == 0 &&
	       (!rest || !((a->bytes[length / 8] ^ network[length / 8]) & mask));
}

/* An address of a link: the one in question, or one in the same network. */
static int on_address(void *userdata, const struct nlmsghdr *message)
{
	struct search *s = userdata;
	const struct ifaddrmsg *info = mnl_nlmsg_get_payload(message);
	const size_t size = ip_addr_len(s->address.family);
	const uint8_t *own = NULL;
	const struct nlattr *attribute;

	if (message->nlmsg_type != RTM_NEWADDR || info->ifa_family != s->address.family)
		return 0;
	/* The far end of a point-to-point link is IFA_ADDRESS; its own is IFA_LOCAL, if there is one. */
	mnl_attr_for_each(attribute, message, sizeof(*info))
	{
		uint16_t type = mnl_attr_get_type(attribute);

		if ((type == IFA_LOCAL || (type == IFA_ADDRESS && !own)) &&
			mnl_attr_get_payload_len(attribute) == size)
			own = mnl_attr_get_payload(attribute);
	}
	if (!own)
		return 0;
	if (memcmp(own, s->address.bytes, size) == 0) {
		s->place.link = (int)info->ifa_index;
		/* One from DHCP ends too, and can be a /32. But it is preferred. */
		s->place.fixed =
			(info->ifa_flags & (IFA_F_PERMANENT | IFA_F_DEPRECATED)) != IFA_F_DEPRECATED ||
			info->ifa_prefixlen < 8 * size;
		s->place.held = !s->place.fixed;
	} else if (info->ifa_prefixlen > s->length && info->ifa_prefixlen < 8 * size &&
		   is_covered(&s->address, own, info->ifa_prefixlen)) {
		s->place.near = (int)info->ifa_index;
		s->length = info->ifa_prefixlen;
	}
	return 0;
}

int lease_find(struct lease_socket *s, const struct ip_addr *address, struct lease_place *ret)
{
	char buf[MESSAGE_SIZE] __attribute__((aligned(NLMSG_ALIGNTO)));
	struct nlmsghdr *h = header(buf, RTM_GETADDR, NLM_F_DUMP);
	struct ifaddrmsg *info = mnl_nlmsg_put_extra_header(h, sizeof(*info));
	struct search search = {.address = *address};
	int r;

	info->ifa_family = address->family;
	r = batch_request(&s->batch, h, on_address, &search);
	if (!search.place.link)
		search.place.link = search.place.near;
	if (r == 0)
		*ret = search.place;
	return r;
}

int lease_set(struct lease_socket *s, int link, const struct ip_addr *address, uint32_t seconds)
{
	char buf[MESSAGE_SIZE] __attribute__((aligned(NLMSG_ALIGNTO)));
	struct nlmsghdr *h =
		seconds ? header(buf, RTM_NEWADDR, NLM_F_CREATE | NLM_F_REPLACE | NLM_F_ACK)
			: header(buf, RTM_DELADDR, NLM_F_ACK);
	struct ifaddrmsg *info = mnl_nlmsg_put_extra_header(h, sizeof(*info));
	const size_t size = ip_addr_len(address->family);
	/* Never the preferred source of this host's own connections. */
	const struct ifa_cacheinfo life = {.ifa_prefered = 0, .ifa_valid = seconds};
	int r;

	info->ifa_family = address->family;
	info->ifa_prefixlen = (uint8_t)(8 * size);
	info->ifa_index = (uint32_t)link;
	if (address->family == AF_INET && address->bytes[0] == IN_LOOPBACKNET)
		info->ifa_scope = RT_SCOPE_HOST;
	mnl_attr_put(h, IFA_LOCAL, size, address->bytes);
	mnl_attr_put(h, IFA_ADDRESS, size, address->bytes);
	if (seconds) {
		mnl_attr_put(h, IFA_CACHEINFO, sizeof(life), &life);
		/* Whether somebody else has it was asked before, faster than the kernel does it. */
		if (address->family == AF_INET6)
			mnl_attr_put_u32(h, IFA_FLAGS, IFA_F_NODAD);
	}
	r = batch_request(&s->batch, h, NULL, NULL);
	return !seconds && r == -EADDRNOTAVAIL ? 0 : r;
}

int lease_news_fd(const struct lease_socket *s)
{
	return s->news;
}

/* An address has gone, or a link has got a network. Each lease that is prolonged is a message, too. */
static bool is_news(const struct nlmsghdr *message)
{
	const struct ifaddrmsg *info = mnl_nlmsg_get_payload(message);

	return message->nlmsg_type == RTM_DELADDR ||
	       (message->nlmsg_type == RTM_NEWADDR &&
		       info->ifa_prefixlen < 8 * ip_addr_len(info->ifa_family));
}

bool lease_take_news(struct lease_socket *s)
{
	char buf[NEWS_SIZE] __attribute__((aligned(NLMSG_ALIGNTO)));
	bool found = false;

	for (int i = 0; i < NEWS_MAX; i++) {
		ssize_t n = recv(lease_news_fd(s), buf, sizeof(buf), 0);

		if (n < 0)
			return found || errno == ENOBUFS; /* some were lost */
		found |= (size_t)n >= NLMSG_LENGTH(sizeof(struct ifaddrmsg)) &&
			 is_news((const struct nlmsghdr *)buf);
	}
	return found;
}

/* ---- neighbours ---- */

int lease_limit_arp(struct lease_socket *s, int link)
{
	char buf[MESSAGE_SIZE] __attribute__((aligned(NLMSG_ALIGNTO)));
	struct nlmsghdr *h = header(buf, RTM_SETLINK, NLM_F_ACK);
	struct ifinfomsg *info = mnl_nlmsg_put_extra_header(h, sizeof(*info));
	struct nlattr *families = mnl_attr_nest_start(h, IFLA_AF_SPEC);
	struct nlattr *family = mnl_attr_nest_start(h, AF_INET);
	struct nlattr *settings = mnl_attr_nest_start(h, IFLA_INET_CONF);

	info->ifi_index = link;
	mnl_attr_put_u32(h, IPV4_DEVCONF_ARP_ANNOUNCE, 2);
	mnl_attr_nest_end(h, settings);
	mnl_attr_nest_end(h, family);
	mnl_attr_nest_end(h, families);
	return batch_request(&s->batch, h, NULL, NULL);
}

static int change_neighbour(struct lease_socket *s, uint16_t type, uint16_t flags, int link,
	const struct ip_addr *address)
{
	char buf[MESSAGE_SIZE] __attribute__((aligned(NLMSG_ALIGNTO)));
	struct nlmsghdr *h = header(buf, type, flags | NLM_F_ACK);
	struct ndmsg *info = mnl_nlmsg_put_extra_header(h, sizeof(*info));

	info->ndm_family = address->family;
	info->ndm_ifindex = link;
	info->ndm_flags = type == RTM_NEWNEIGH ? NTF_USE : 0; /* ask now */
	mnl_attr_put(h, NDA_DST, ip_addr_len(address->family), address->bytes);
	return batch_request(&s->batch, h, NULL, NULL);
}

int lease_ask(struct lease_socket *s, int link, const struct ip_addr *address)
{
	/* What was answered before does not count. */
	int r = change_neighbour(s, RTM_DELNEIGH, 0, link, address);

	return r < 0 && r != -ENOENT ? r
				     : change_neighbour(s, RTM_NEWNEIGH,
					       NLM_F_CREATE | NLM_F_REPLACE, link, address);
}

struct answer {
	const struct ip_addr *address;
	int link;
	bool found;
	uint8_t mac[ETH_ALEN];
};

static int on_neighbour(void *userdata, const struct nlmsghdr *message)
{
	struct answer *a = userdata;
	const struct ndmsg *info = mnl_nlmsg_get_payload(message);
	const struct nlattr *attribute, *dst = NULL, *mac = NULL;
	const size_t size = ip_addr_len(a->address->family);

	if (message->nlmsg_type != RTM_NEWNEIGH || info->ndm_ifindex != a->link ||
		!(info->ndm_state & (NUD_REACHABLE | NUD_STALE | NUD_DELAY | NUD_PROBE)))
		return 0;
	mnl_attr_for_each(attribute, message, sizeof(*info))
	{
		dst = mnl_attr_get_type(attribute) == NDA_DST ? attribute : dst;
		mac = mnl_attr_get_type(attribute) == NDA_LLADDR ? attribute : mac;
	}
	if (dst && mac && mnl_attr_get_payload_len(dst) == size &&
		memcmp(mnl_attr_get_payload(dst), a->address->bytes, size) == 0 &&
		mnl_attr_get_payload_len(mac) == ETH_ALEN) {
		memcpy(a->mac, mnl_attr_get_payload(mac), ETH_ALEN);
		a->found = true;
	}
	return 0;
}

int lease_answer(
	struct lease_socket *s, int link, const struct ip_addr *address, uint8_t ret_mac[static 6])
{
	char buf[MESSAGE_SIZE] __attribute__((aligned(NLMSG_ALIGNTO)));
	struct nlmsghdr *h = header(buf, RTM_GETNEIGH, NLM_F_DUMP);
	struct ndmsg *info = mnl_nlmsg_put_extra_header(h, sizeof(*info));
	struct answer a = {.address = address, .link = link};
	int r;

	info->ndm_family = address->family;
	r = batch_request(&s->batch, h, on_neighbour, &a);
	if (r < 0 || !a.found)
		return r;
	memcpy(ret_mac, a.mac, sizeof(a.mac));
	return 1;
}

int lease_listen6(void)
{
	int fd = socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, IPPROTO_ICMPV6);

	return fd < 0 ? -errno : fd;
}

bool lease_heard6(int fd, const struct ip_addr *address)
{
	struct nd_neighbor_advert advert;
	ssize_t n;

	for (int i = 0; i < NEWS_MAX && (n = recv(fd, &advert, sizeof(advert), 0)) >= 0; i++)
		if (n == sizeof(advert) && advert.nd_na_type == ND_NEIGHBOR_ADVERT &&
			advert.nd_na_flags_reserved & ND_NA_FLAG_SOLICITED &&
			memcmp(&advert.nd_na_target, address->bytes, 16) == 0)
			return true;
	return false;
}

int lease_open_questions(int link, const struct ip_addr *address)
{
	struct sockaddr_ll own;

	return address->family == AF_INET ? arp_open(link, &own) : lease_listen6();
}

int lease_read_question(int fd, const struct ip_addr *address, struct ip_addr *ret_sender)
{
	struct nd_neighbor_solicit question;
	struct sockaddr_in6 from = {0};
	socklen_t size = sizeof(from);
	ssize_t n;

	if (address->family == AF_INET)
		return arp_read_request(fd, address, ret_sender);
	n = recvfrom(fd, &question, sizeof(question), 0, (struct sockaddr *)&from, &size);
	if (n < 0)
		return -errno;
	if (n != sizeof(question) || question.nd_ns_type != ND_NEIGHBOR_SOLICIT ||
		memcmp(&question.nd_ns_target, address->bytes, 16) != 0)
		return 0;
	*ret_sender = (struct ip_addr){AF_INET6};
	memcpy(ret_sender->bytes, &from.sin6_addr, 16);
	return 1;
}

/* ---- announcements ---- */

static int announce6(const struct sockaddr_ll *own, const struct ip_addr *address)
{
	struct {
		struct nd_neighbor_advert head;
		struct nd_opt_hdr option;
		uint8_t mac[ETH_ALEN];
	} advert = {
		.head = {.nd_na_type = ND_NEIGHBOR_ADVERT,
			.nd_na_flags_reserved = ND_NA_FLAG_OVERRIDE},
		.option = {ND_OPT_TARGET_LINKADDR, 1},
	};
	struct sockaddr_in6 all = {.sin6_family = AF_INET6,
		.sin6_addr = {.s6_addr = {0xff, 2, [15] = 1}},
		.sin6_scope_id = (uint32_t)own->sll_ifindex};
	const int hops = 255; /* RFC 4861, 7.1.2 */
	int fd = socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_ICMPV6), r = 0;

	memcpy(&advert.head.nd_na_target, address->bytes, 16);
	memcpy(advert.mac, own->sll_addr, ETH_ALEN);
	if (fd < 0)
		return -errno;
	if (setsockopt(fd, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &hops, sizeof(hops)) < 0 ||
		sendto(fd, &advert, sizeof(advert), 0, (struct sockaddr *)&all, sizeof(all)) < 0)
		r = -errno;
	close(fd);
	return r;
}

int lease_announce(int link, const struct ip_addr *address)
{
	struct sockaddr_ll own;
	int fd = arp_open(link, &own), r = 0;

	if (fd < 0)
		return fd;
	if (own.sll_halen == ETH_ALEN && address->family == AF_INET)
		r = arp_request(fd, &own, address->bytes, address->bytes); /* RFC 5227, 2.3 */
	else if (own.sll_halen == ETH_ALEN)
		r = announce6(&own, address);
	close(fd);
	return r;
}
