/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Fuzzes the readers of ARP and ICMPv6. The input is a series of packets, each after a byte with its length. They
 * arrive through a socket pair, and vipd must report an answer if and only if one is among them. Each packet is also
 * parsed as an entry of the kernel's neighbour table.
 */
/* NOLINTBEGIN(bugprone-suspicious-include): these modules' public constructors need root and a real link */
#include "ipvs/gateway.c"
#include "ipvs/lease.c"
/* NOLINTEND(bugprone-suspicious-include) */

#include <sys/param.h>

#include "tests/fuzz/fuzz.h"

/* This many packets surely fit into the queue of a socket pair. */
enum { QUEUED_MAX = 8 };

static const struct ip_addr wanted = {AF_INET, {10, 0, 0, 1}},
			    wanted6 = {AF_INET6, {0xfd, [15] = 1}};

/* Returns whether an ARP packet comes from the gateway. The sender's address is at byte 14 of 28 (RFC 826). */
static bool is_of_gateway(const uint8_t *packet, size_t n)
{
	return n >= 28 && memcmp(packet + 14, wanted.bytes, 4) == 0;
}

/* Returns whether the packet is a solicited neighbour advertisement for `wanted6` (RFC 4861, 4.4). */
static bool is_advertisement(const uint8_t *packet, size_t n)
{
	return n >= 24 && packet[0] == 136 && packet[4] & 0x40 &&
	       memcmp(packet + 8, wanted6.bytes, 16) == 0;
}

/* Parses the packet as the body of a netlink message about a neighbour. The headers are always complete, because the
 * kernel writes the real ones. */
static void read_entry(const uint8_t *packet, size_t n, const struct ip_addr *address)
{
	const size_t length = NLMSG_SPACE(MAX(n, sizeof(struct ndmsg)));
	AUTO_FREE struct nlmsghdr *message = xcalloc(1, length);
	struct answer a = {.address = address, .link = 2};

	*message = (struct nlmsghdr){.nlmsg_len = (uint32_t)length, .nlmsg_type = RTM_NEWNEIGH};
	memcpy(NLMSG_DATA(message), packet, n);
	(void)on_neighbour(&a, message);
	if (!a.found)
		return;
	REQUIRE(memmem(message, length, address->bytes, ip_addr_len(address->family)));
	REQUIRE(memmem(message, length, a.mac, sizeof(a.mac)));
}

/* Checks that exactly the ARP requests and neighbour solicitations count as questions. In ARP the operation is at byte
 * 6, and the target's address at byte 24 (RFC 826). In a solicitation that address is at byte 8 (RFC 4861, 4.3). */
static void read_question(const int pair[static 2], const uint8_t *packet, size_t n)
{
	struct ip_addr target = {AF_INET}, target6 = {AF_INET6}, sender = {0};
	const bool is_request = n >= 28 && packet[6] == 0 && packet[7] == 1;

	if (n >= 28)
		memcpy(target.bytes, packet + 24, 4);
	if (n >= 24)
		memcpy(target6.bytes, packet + 8, 16);
	REQUIRE(send(pair[1], packet, n, 0) >= 0 && send(pair[0], packet, n, 0) >= 0);
	REQUIRE(lease_read_question(pair[0], &target, &sender) == is_request);
	REQUIRE(ip_addr_equal(&sender, &wanted) == (is_request && is_of_gateway(packet, n)));
	REQUIRE(lease_read_question(pair[1], &target6, &sender) == (n >= 24 && packet[0] == 135));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	bool answered = false, answered6 = false;
	struct gateway gateway = {.link.sll_family = AF_PACKET};
	int pair[2]; /* ARP arrives at pair[0], and ICMPv6 at pair[1]. */

	REQUIRE(socketpair(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0, pair) == 0);
	gateway.fd = pair[0];
	memcpy(&gateway.address, wanted.bytes, sizeof(gateway.address));
	for (size_t at = 0, i = 0; at < size && i < QUEUED_MAX; i++) {
		const uint8_t *packet = data + at + 1;
		const size_t n = MIN(data[at], size - at - 1);

		REQUIRE(send(pair[0], packet, n, 0) >= 0 && send(pair[1], packet, n, 0) >= 0);
		answered |= is_of_gateway(packet, n);
		answered6 |= is_advertisement(packet, n);
		read_entry(packet, n, &wanted);
		read_entry(packet, n, &wanted6);
		at += 1 + n;
	}
	REQUIRE(lease_heard6(pair[1], &wanted6) == answered6);
	REQUIRE(gateway_answers(&gateway) == answered);
	if (size)
		read_question(pair, data + 1, MIN(data[0], size - 1));
	close(pair[0]);
	close(pair[1]);
	return 0;
}
