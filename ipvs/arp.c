/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "arp.h"

#include <errno.h>
#include <netinet/if_ether.h>
#include <netinet/in.h>
#include <string.h>
#include <unistd.h>

int arp_open(int link, struct sockaddr_ll *ret_own)
{
	socklen_t size = sizeof(*ret_own);
	int fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), r;

	*ret_own = (struct sockaddr_ll){
		.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ARP), .sll_ifindex = link};
	if (fd < 0)
		return -errno;
	if (bind(fd, (struct sockaddr *)ret_own, size) == 0 &&
		getsockname(fd, (struct sockaddr *)ret_own, &size) == 0)
		return fd;
	r = -errno;
	close(fd);
	return r;
}

int arp_request_to(int fd, const struct sockaddr_ll *own, const void *mac, const void *sender,
	const void *target)
{
	struct ether_arp arp = {
		.ea_hdr = {.ar_hrd = htons(ARPHRD_ETHER),
			.ar_pro = htons(ETH_P_IP),
			.ar_hln = ETH_ALEN,
			.ar_pln = sizeof(arp.arp_spa),
			.ar_op = htons(ARPOP_REQUEST)},
	};
	struct sockaddr_ll to = *own;

	memcpy(arp.arp_sha, own->sll_addr, ETH_ALEN);
	memcpy(arp.arp_spa, sender, sizeof(arp.arp_spa));
	memcpy(arp.arp_tpa, target, sizeof(arp.arp_tpa));
	if (mac)
		memcpy(to.sll_addr, mac, ETH_ALEN);
	else
		memset(to.sll_addr, 0xff, ETH_ALEN);
	if (sendto(fd, &arp, sizeof(arp), 0, (struct sockaddr *)&to, sizeof(to)) < 0)
		return -errno;
	return 0;
}

int arp_request(int fd, const struct sockaddr_ll *own, const void *sender, const void *target)
{
	return arp_request_to(fd, own, NULL, sender, target);
}

int arp_read_request(int fd, const struct ip_addr *target, struct ip_addr *ret_sender)
{
	struct ether_arp arp;
	ssize_t size = recv(fd, &arp, sizeof(arp), 0);

	if (size < 0)
		return -errno;
	if (size != sizeof(arp) || arp.arp_op != htons(ARPOP_REQUEST) ||
		memcmp(arp.arp_tpa, target->bytes, sizeof(arp.arp_tpa)) != 0)
		return 0;
	*ret_sender = (struct ip_addr){AF_INET};
	memcpy(ret_sender->bytes, arp.arp_spa, sizeof(arp.arp_spa));
	return 1;
}
