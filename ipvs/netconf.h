/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Whether the kernel forwards packets between interfaces, in the calling thread's network namespace. */
#include <stdint.h>
#include <sys/socket.h>

/* Bits of a set of address families. */
enum { NETCONF_IPV4 = 1, NETCONF_IPV6 = 2 };

static inline unsigned int netconf_bit(uint8_t family)
{
	return family == AF_INET6 ? NETCONF_IPV6 : NETCONF_IPV4;
}

/* Returns the NETCONF_* bits of the families for which forwarding is on, globally or on any interface; or a negative
 * errno. */
int netconf_forwarding(void);
/* Returns the highest index of an interface that belongs to a bridge or bond, 0 if there is none, or a negative errno. */
int netconf_last_port(void);
/* Returns 1 if the interface is a bridge that has no other ports than those of containers and virtual machines (veth
 * and tap), 0 if not, or a negative errno. */
int netconf_is_inner_bridge(unsigned int link);
/* Returns a descriptor that becomes readable when the forwarding settings may have changed, or an interface has come
 * or gone; or a negative errno. */
int netconf_watch(void);
/* Discards the messages on such a descriptor, so that it is no longer readable. */
void netconf_clear(int fd);
