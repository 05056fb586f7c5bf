/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/setup/network.h"

#include <ifaddrs.h>

#include "agent/base/array.h"
#include "agent/base/node.h"
#include "agent/base/sockaddr.h"
#include "agent/base/util.h"
#include "ipvs/fib.h"
#include "ipvs/netconf.h"

#define RANGE_BITS 12

/*
 * The first two bytes of the /12 networks from which named VIPs may get addresses, in order of preference. They avoid
 * the defaults of Docker, Podman, Kubernetes and large providers. The last is for hosts that route all of 10.0.0.0/8.
 */
static const uint8_t ranges[][2] = {{10, 48}, {10, 64}, {10, 16}, {10, 224}, {10, 176}, {100, 80}};

const char *network_address_of(const char *link, struct ip_addr *ret)
{
	struct ifaddrs *list;
	bool has_ipv4 = false;

	*ret = (struct ip_addr){0};
	if (!if_nametoindex(link) || getifaddrs(&list) < 0)
		return "this host has no such link";
	for (const struct ifaddrs *i = list; i && ret->family != AF_INET; i = i->ifa_next) {
		struct ip_addr a =
			i->ifa_addr ? sockaddr_address(i->ifa_addr) : (struct ip_addr){0};

		if (!node_is_usable(&a))
			continue;
		has_ipv4 |= a.family == AF_INET && !node_is_guest_bridge(i->ifa_name) &&
			    netconf_is_inner_bridge(if_nametoindex(i->ifa_name)) != 1;
		if (strcmp(i->ifa_name, link) == 0 &&
			(a.family != ret->family || node_is_temporary(ret)))
			*ret = a;
	}
	freeifaddrs(list);
	if (ret->family == AF_INET6 && has_ipv4)
		return "this link needs an IPv4 address, or backends are offered at that of "
		       "another link";
	return ret->family ? NULL : "this link has no address that other hosts can use";
}

/* A link without ARP is a dummy, which only holds addresses, unless it is a tunnel such as WireGuard's. */
static bool may_lead_to_hosts(const struct ifaddrs *i)
{
	return i->ifa_flags & IFF_UP && !(i->ifa_flags & IFF_LOOPBACK) &&
	       (!(i->ifa_flags & IFF_NOARP) || i->ifa_flags & IFF_POINTOPOINT) &&
	       !node_is_guest_bridge(i->ifa_name);
}

size_t network_private_links(struct network_link **ret)
{
	struct network_link *links = NULL;
	struct ifaddrs *list;
	size_t n = 0;

	if (getifaddrs(&list) < 0)
		return 0;
	for (const struct ifaddrs *i = list; i; i = i->ifa_next) {
		struct network_link link = {0};
		/* Each link has one entry without an IP address. */
		bool is_link = !i->ifa_addr || i->ifa_addr->sa_family == AF_PACKET;

		if (!is_link || !may_lead_to_hosts(i) ||
			network_address_of(i->ifa_name, &link.address) ||
			!node_is_private(&link.address))
			continue;
		strncpy(link.name, i->ifa_name, IF_NAMESIZE - 1);
		*ARRAY_ADD(links, n) = link;
	}
	freeifaddrs(list);
	*ret = links;
	return n;
}

bool network_is_default(const struct ip_addr *address)
{
	CLEANUP(node_done) struct node node = {0};

	(void)node_update(&node, &(struct node_hints){0});
	return ip_addr_equal(node_main_address(&node), address);
}

struct ip_addr network_only_ipv6(void)
{
	CLEANUP(node_done) struct node node = {0};
	struct ip_addr a;

	/*
	 * Find the host's IPv6 address first. Then see which addresses vipd would choose if it were configured with it.
	 */
	(void)node_update(&node, &(struct node_hints){0});
	a = node.address6;
	(void)node_update(&node, &(struct node_hints){.fixed6 = a, .is_member = true});
	if (node.address.family || node_is_guest_bridge(node.link))
		return (struct ip_addr){0};
	if (node_is_temporary(&a))
		(void)network_address_of(node.link, &a);
	return a;
}

bool network_is_elsewhere(const struct ip_addr *own, const struct ip_addr *host)
{
	struct ip_addr source;

	if (host->family != own->family)
		return false;
	source = node_source_toward(host);
	return !ip_addr_equal(&source, own) || (node_is_private(own) && !node_is_private(host));
}

static struct prefix range_at(size_t i)
{
	return (struct prefix){{AF_INET, {ranges[i][0], ranges[i][1]}}, RANGE_BITS};
}

static void mark_used(void *userdata, const struct fib_route *route)
{
	const struct prefix network = {route->network, route->length};
	bool *used = userdata;

	for (size_t i = 0; i < ARRAY_SIZE(ranges); i++) {
		const struct prefix range = range_at(i);

		used[i] |= prefix_covers(&range, &network.address) ||
			   prefix_covers(&network, &range.address);
	}
}

char *network_free_range(void)
{
	bool used[ARRAY_SIZE(ranges)] = {0};
	struct node node = {0};

	(void)fib_each_network_anywhere(AF_INET, mark_used, used);
	(void)node_update(&node, &(struct node_hints){0});
	/* The host's own addresses count too, because a /32 address has no route. */
	for (size_t i = 0; i < node.n_own; i++)
		/* An address 100.x.x.x suggests Tailscale, which claims all of 100.64.0.0/10. */
		if (node.own[i].family == AF_INET)
			mark_used(used, &(struct fib_route){node.own[i],
						node.own[i].bytes[0] == 100 ? 10 : 32});
	node_done(&node);
	for (size_t i = 0; i < ARRAY_SIZE(ranges); i++)
		if (!used[i])
			return xasprintf("%u.%u.0.0-%u.%u.255.255", ranges[i][0], ranges[i][1],
				ranges[i][0], ranges[i][1] + (1U << (16 - RANGE_BITS)) - 1);
	return NULL;
}
