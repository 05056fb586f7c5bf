/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Whole IP packets that vipd sends in the name of another host, by a raw socket. */
#include "model.h"

/* The size in bytes of the longer IP header, that of IPv6. */
#define PACKET_HEADER_MAX 40

/* Returns a raw socket that does not block, or -1 and errno. */
int packet_socket(int family);

/* Writes an IP header, and returns its length. The kernel fills in the checksum of an IPv4 header. */
size_t packet_put_header(const struct ip_addr *from, const struct ip_addr *to, uint8_t protocol,
	size_t n_payload, uint8_t packet[static PACKET_HEADER_MAX]);
/* Returns the checksum of TCP or UDP in network byte order. `payload` is what follows the IP header. */
uint16_t packet_checksum(const struct ip_addr *from, const struct ip_addr *to, uint8_t protocol,
	const void *payload, size_t n);

/* `link` is the interface's index for a link-local address of IPv6, or 0. Returns 0 or a negative errno. */
int packet_send(int fd, const struct ip_addr *to, unsigned int link, const void *packet, size_t n);
