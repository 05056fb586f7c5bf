/* SPDX-License-Identifier: GPL-2.0-or-later */
/* lease_ask() would delete the kernel's entry for the gateway, which other programs need. So this has a socket of its own. */
#include "agent/ingress/gateway.h"

#include <linux/if_packet.h>
#include <net/if.h>
#include <netinet/if_ether.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "agent/base/util.h"

/* More than a socket holds. */
#define PACKETS_MAX 1024

struct gateway {
	int fd;
	struct sockaddr_ll all;
	struct ether_arp question;
};

/* In network byte order; 0: none. */
static uint32_t find_gateway(const char *link)
{
	FILE *f = fopen("/proc/net/route", "re");
	char line[256], name[IF_NAMESIZE], via[9];
	uint32_t found = 0;

	if (!f)
		return 0;
	while (!found && fgets(line, sizeof(line), f))
		if (sscanf(line, "%15s %*s %8s", name, via) == 2 && strcmp(name, link) == 0)
			found = (uint32_t)strtoul(via, NULL, 16);
	fclose(f);
	return found;
}

struct gateway *gateway_new(int link)
{
	struct ifreq request = {0};
	struct sockaddr_in own;
	struct gateway *g;
	socklen_t size = sizeof(g->all);
	uint32_t address = 0;

	if (if_indextoname((unsigned int)link, request.ifr_name))
		address = find_gateway(request.ifr_name);
	if (!address)
		return NULL;
	g = xcalloc(1, sizeof(*g));
	g->all = (struct sockaddr_ll){
		.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ARP), .sll_ifindex = link};
	g->fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (g->fd < 0 || bind(g->fd, (struct sockaddr *)&g->all, size) < 0 ||
		getsockname(g->fd, (struct sockaddr *)&g->all, &size) < 0 ||
		g->all.sll_halen != ETH_ALEN || ioctl(g->fd, SIOCGIFADDR, &request) < 0)
		return gateway_free(g);
	memcpy(&own, &request.ifr_addr, sizeof(own));
	g->question.ea_hdr = (struct arphdr){htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN,
		sizeof(address), htons(ARPOP_REQUEST)};
	memcpy(g->question.arp_sha, g->all.sll_addr, ETH_ALEN);
	memcpy(g->question.arp_spa, &own.sin_addr, sizeof(address));
	memcpy(g->question.arp_tpa, &address, sizeof(address));
	memset(g->all.sll_addr, 0xff, ETH_ALEN);
	return g;
}

bool gateway_answers(struct gateway *g)
{
	struct ether_arp arp;
	bool heard = false;

	for (int i = 0; i < PACKETS_MAX && recv(g->fd, &arp, sizeof(arp), 0) == sizeof(arp); i++)
		heard |= memcmp(arp.arp_spa, g->question.arp_tpa, sizeof(arp.arp_spa)) == 0;
	(void)sendto(
		g->fd, &g->question, sizeof(arp), 0, (struct sockaddr *)&g->all, sizeof(g->all));
	return heard;
}

struct gateway *gateway_free(struct gateway *g)
{
	if (g && g->fd >= 0)
		close(g->fd);
	free(g);
	return NULL;
}
