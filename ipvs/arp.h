/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* ARP requests that leave the kernel's neighbour table alone. */
#include <linux/if_packet.h>

#include "model.h"

/* Returns a non-blocking socket for the ARP packets of the interface with the index `link`, or a negative errno.
 * *ret_own gets the interface's hardware address. */
int arp_open(int link, struct sockaddr_ll *ret_own);
/* Broadcasts an ARP request for `target`. `sender` and `target` are IPv4 addresses. Returns 0 or a negative errno. */
int arp_request(int fd, const struct sockaddr_ll *own, const void *sender, const void *target);
/* Works like arp_request(), but asks only the machine with the hardware address `mac`, unless that is NULL. */
int arp_request_to(int fd, const struct sockaddr_ll *own, const void *mac, const void *sender,
	const void *target);
/* Reads one packet. Returns 1 if it is a request for `target`, 0 if it is anything else, or a negative errno. */
int arp_read_request(int fd, const struct ip_addr *target, struct ip_addr *ret_sender);
