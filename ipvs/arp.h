/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* ARP requests that leave the kernel's neighbour table alone. */
#include <linux/if_packet.h>

/* A non-blocking socket for a link's ARP packets, or a negative errno. *ret_own has the link's own address. */
int arp_open(int link, struct sockaddr_ll *ret_own);
/* Asks all machines on an Ethernet link. `sender` and `target` are IPv4 addresses. 0 or a negative errno. */
int arp_request(int fd, const struct sockaddr_ll *own, const void *sender, const void *target);
