/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The dummy link and the `local` routes of the VIPs on it.
 *
 * A VIP is made local by a route, not by an address on the link: 10,000 addresses on one
 * device take seconds (quadratic), as many routes a few hundredths of one.
 *
 * The kernel caches a local route only if its interface is the loopback, so a VIP costs a little more than bare IPVS.
 */
#include "kernel_ops.h"

#include <linux/netlink.h>

/* The routing protocol number in vipd's routes, as `ip route` shows it ("proto 61"): the
 * first digits of the overlay's port; not in rtnetlink's list nor in iproute2's. */
#define RTPROT_VIPD 61

struct route_socket;

/* Connects in the calling thread's network namespace. `device` is copied. 0, -EINVAL (no
 * possible name of a link), -ENOMEM, ... */
int route_socket_open(const char *device, size_t batch, struct route_socket **ret);
struct route_socket *route_socket_free(struct route_socket *s); /* takes NULL; returns NULL */

/* Returns the index of any link, or 0. Use it for a link that may be absent: for each such name if_nametoindex() makes
 * the kernel run modprobe twice. */
unsigned int route_link_index(const char *name);

/* *ret: the link exists and is up. 0, or -ENOTUNIQ: it exists and is not a dummy. */
int route_link_read(struct route_socket *s, bool *ret);
/* Creates the link or brings it up. 0, -ENOTUNIQ, -EOPNOTSUPP (no dummy driver), ... */
[[nodiscard]] int route_link_add(struct route_socket *s);
/* The link's multicast address, ff15::61, as an initializer. */
#define ROUTE_LINK_ADDRESS6 {AF_INET6, {0xff, 0x15, [15] = 0x61}}
/* Gives the link a multicast address, or takes it away. Its scope is `site`, so that the kernel does not choose it as the
 * source for other networks. Removing a link's last address of IPv4 removes its routes, too. When the call returns, the kernel
 * has announced a new address to other programs.
 * 1; 0: it was so already; -ENODEV, -ENOTUNIQ, ... */
[[nodiscard]] int route_link_set_address(
	struct route_socket *s, const struct ip_addr *address, bool is_there);
/* Lets a socket that is tied to the link reach this address of 127.0.0.0/8. The route counts as no VIP's. 0, -EEXIST, ... */
[[nodiscard]] int route_link_add_loopback(struct route_socket *s, const struct ip_addr *address);
/* Deletes the link, if it is there, and with it its routes. 0, -ENOTUNIQ, ... */
[[nodiscard]] int route_link_del(struct route_socket *s);

/* Applies steps of STEP_CLASS_ROUTE; errors as kernel_apply(); -EEXIST if the address has a
 * local route that is not vipd's (it is the host's own, say), which is left alone. */
[[nodiscard]] int route_apply(
	struct route_socket *s, struct step_report *r, size_t first, size_t n);
/* Adds the link's local routes to an unsorted state. */
int route_read(struct route_socket *s, struct kernel_state *state);

/* Pure parts. Room for any message built here, bytes: */
#define ROUTE_MESSAGE_SIZE 256
/* STEP_ROUTE_ADD or _DEL; flags as NLM_F_CREATE | NLM_F_EXCL. buf is aligned as a header. */
struct nlmsghdr *route_build(
	void *buf, const struct vip_route *route, int index, enum step_kind kind, uint16_t flags);
struct nlmsghdr *route_build_link_add(void *buf, const char *device);
/* Parses a route of a dump. ROUTE_E_OTHER: not a local route made by a daemon or by hand on
 * this link. -EBADMSG. */
#define ROUTE_E_OTHER 1
int route_parse(const struct nlmsghdr *message, int index, struct vip_route *ret);

struct route_link {
	int index;
	bool up;
	bool dummy;
};
int route_parse_link(const struct nlmsghdr *message, struct route_link *ret); /* 0 or -EBADMSG */
