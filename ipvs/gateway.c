/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The state for checking a gateway by ARP, with a packet socket of its own. lease_ask(), which has the kernel send the
 * ARP request, is not used, because it would delete the gateway from the kernel's neighbour table, where other programs
 * need it.
 */
#include "gateway.h"

#include "arp.h"

#include <net/if.h>
#include <netinet/if_ether.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

/* The most packets that one call reads from the socket. That is more than the socket's buffer holds. */
#define ARP_PACKETS_MAX 1024

struct gateway {
	int fd;
	enum gateway_routes routes;
	uint32_t address;
	struct sockaddr_ll link;
	struct sockaddr_in own;
};

/* Returns the IPv4 gateway of the interface `link` in network byte order, or 0 if it has none. */
static uint32_t find_gateway(const char *link, enum gateway_routes routes)
{
	FILE *f = fopen("/proc/net/route", "re");
	char line[256], name[IF_NAMESIZE], via[9], mask[9];
	uint32_t found = 0;

	if (!f)
		return 0;
	while (!found && fgets(line, sizeof(line), f)) {
		if (sscanf(line, "%15s %*s %8s %*s %*s %*s %*s %8s", name, via, mask) != 3 ||
			strcmp(name, link) != 0)
			continue;
		if (routes == GATEWAY_OF_ANY_ROUTE || strcmp(mask, "00000000") == 0)
			found = (uint32_t)strtoul(via, NULL, 16);
	}
	fclose(f);
	return found;
}

struct gateway *gateway_new(int link, enum gateway_routes routes)
{
	struct ifreq request = {0};
	struct gateway *g;
	uint32_t address = 0;

	if (if_indextoname((unsigned int)link, request.ifr_name))
		address = find_gateway(request.ifr_name, routes);
	g = address ? calloc(1, sizeof(*g)) : NULL;
	if (!g)
		return NULL;
	g->routes = routes;
	g->address = address;
	g->fd = arp_open(link, &g->link);
	if (g->fd < 0 || g->link.sll_halen != ETH_ALEN || ioctl(g->fd, SIOCGIFADDR, &request) < 0)
		return gateway_free(g);
	memcpy(&g->own, &request.ifr_addr, sizeof(g->own));
	return g;
}

bool gateway_answers(struct gateway *g)
{
	struct ether_arp arp;
	uint8_t mac[ETH_ALEN];
	bool heard = false;
	ssize_t n;

	for (int i = 0; i < ARP_PACKETS_MAX && (n = recv(g->fd, &arp, sizeof(arp), 0)) >= 0; i++)
		if (n == sizeof(arp) &&
			memcmp(arp.arp_spa, &g->address, sizeof(arp.arp_spa)) == 0) {
			memcpy(mac, arp.arp_sha, sizeof(mac));
			heard = true;
		}
	(void)arp_request_to(g->fd, &g->link, heard ? mac : NULL, &g->own.sin_addr, &g->address);
	return heard;
}

bool gateway_is_current(const struct gateway *g)
{
	struct ifreq request = {.ifr_ifindex = g->link.sll_ifindex};

	return ioctl(g->fd, SIOCGIFNAME, &request) == 0 &&
	       ioctl(g->fd, SIOCGIFHWADDR, &request) == 0 &&
	       memcmp(request.ifr_hwaddr.sa_data, g->link.sll_addr, ETH_ALEN) == 0 &&
	       ioctl(g->fd, SIOCGIFADDR, &request) == 0 &&
	       ((struct sockaddr_in *)&request.ifr_addr)->sin_addr.s_addr ==
		       g->own.sin_addr.s_addr &&
	       find_gateway(request.ifr_name, g->routes) == g->address;
}

struct gateway *gateway_free(struct gateway *g)
{
	if (g && g->fd >= 0)
		close(g->fd);
	free(g);
	return NULL;
}
