/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "packet.h"

#include <errno.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>

/*
 * The send buffer of a raw socket, in bytes. It is large because packets for a dead host stay in it while they wait for
 * an ARP reply, up to 208 kB for each host.
 */
#define SEND_BUFFER (32 << 20)
#define HOP_LIMIT 64

int packet_socket(int family)
{
	const int size = SEND_BUFFER;
	int fd = socket(family, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, IPPROTO_RAW);

	if (fd >= 0)
		(void)setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, &size, sizeof(size));
	return fd;
}

size_t packet_put_header(const struct ip_addr *from, const struct ip_addr *to, uint8_t protocol,
	size_t n_payload, uint8_t packet[static PACKET_HEADER_MAX])
{
	struct ip6_hdr v6 = {0};
	struct iphdr v4 = {.version = IPVERSION,
		.ihl = sizeof(v4) / 4,
		.tot_len = htons((uint16_t)(sizeof(v4) + n_payload)),
		.ttl = HOP_LIMIT,
		.protocol = protocol};

	if (to->family == AF_INET) {
		memcpy(&v4.saddr, from->bytes, sizeof(v4.saddr));
		memcpy(&v4.daddr, to->bytes, sizeof(v4.daddr));
		memcpy(packet, &v4, sizeof(v4));
		return sizeof(v4);
	}
	v6.ip6_flow = htonl(6U << 28); /* The top four bits are the IP version. */
	v6.ip6_plen = htons((uint16_t)n_payload);
	v6.ip6_nxt = protocol;
	v6.ip6_hlim = HOP_LIMIT;
	memcpy(&v6.ip6_src, from->bytes, sizeof(v6.ip6_src));
	memcpy(&v6.ip6_dst, to->bytes, sizeof(v6.ip6_dst));
	memcpy(packet, &v6, sizeof(v6));
	return sizeof(v6);
}

static uint32_t sum_words(const void *words, size_t n_bytes)
{
	const uint8_t *b = words;
	uint32_t sum = 0;

	for (size_t i = 0; i < n_bytes; i++)
		sum += (uint32_t)b[i] << (i % 2 ? 0 : 8);
	return sum;
}

/* RFC 9293, 3.1. The same code serves IPv4, because the unused address bytes are zero. */
uint16_t packet_checksum(const struct ip_addr *from, const struct ip_addr *to, uint8_t protocol,
	const void *payload, size_t n)
{
	uint32_t sum = sum_words(from->bytes, sizeof(from->bytes)) +
		       sum_words(to->bytes, sizeof(to->bytes)) + protocol + (uint32_t)n +
		       sum_words(payload, n);

	while (sum >> 16)
		sum = (sum & 0xffff) + (sum >> 16);
	return htons((uint16_t)~sum);
}

int packet_send(int fd, const struct ip_addr *to, unsigned int link, const void *packet, size_t n)
{
	struct sockaddr_in v4 = {.sin_family = AF_INET};
	struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_scope_id = link};
	ssize_t sent;

	memcpy(&v4.sin_addr, to->bytes, sizeof(v4.sin_addr));
	memcpy(&v6.sin6_addr, to->bytes, sizeof(v6.sin6_addr));
	if (to->family == AF_INET)
		sent = sendto(fd, packet, n, 0, (struct sockaddr *)&v4, sizeof(v4));
	else
		sent = sendto(fd, packet, n, 0, (struct sockaddr *)&v6, sizeof(v6));
	return sent < 0 ? -errno : 0;
}
