/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/doctor/firewall.h"

#include <ifaddrs.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <stdio.h>
#include <sys/ioctl.h>

#include "agent/base/array.h"
#include "agent/base/program.h"
#include "agent/base/sockaddr.h"
#include "agent/table/names.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/doctor/filter.h"

/* ---- reading the host's bridges and firewall rules ---- */

static bool is_bridge(const char *name)
{
	AUTO_CLOSE int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	struct ethtool_drvinfo info = {.cmd = ETHTOOL_GDRVINFO};
	struct ifreq request = {.ifr_data = (char *)&info};

	snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", name);
	return fd >= 0 && ioctl(fd, SIOCETHTOOL, &request) == 0 &&
	       strcmp(info.driver, "bridge") == 0;
}

/*
 * Lists the bridges that have an IPv4 address other than `node`. It skips those without IFF_RUNNING, which have no
 * containers.
 */
static void find_bridges(struct host_firewall *f, const char *node)
{
	struct ifaddrs *list;
	char text[IP_ADDR_STRLEN];

	if (getifaddrs(&list) < 0)
		return;
	for (const struct ifaddrs *i = list; i; i = i->ifa_next) {
		struct guest_bridge b = {0};
		struct ip_addr mask;

		if (!i->ifa_addr || i->ifa_addr->sa_family != AF_INET || !i->ifa_netmask ||
			!(i->ifa_flags & IFF_RUNNING) || strchr(i->ifa_name, ':') ||
			!is_bridge(i->ifa_name))
			continue;
		b.network.address = sockaddr_address(i->ifa_addr);
		mask = sockaddr_address(i->ifa_netmask);
		for (size_t k = 0; k < ip_addr_len(AF_INET); k++)
			b.network.length += __builtin_popcount(mask.bytes[k]);
		snprintf(b.name, sizeof(b.name), "%s", i->ifa_name);
		if (strcmp(ip_addr_format(&b.network.address, text), node) != 0)
			*ARRAY_ADD(f->bridges, f->n_bridges) = b;
	}
	freeifaddrs(list);
}

/* Runs a program and returns its standard output, or NULL if it fails. The caller frees the text. */
static char *output_of(const char *const *argv)
{
	AUTO_FREE char *out = NULL;

	return program_run(argv[0], argv, &out, NULL) == 0 ? STEAL(out) : NULL;
}

void host_firewall_read(struct host_firewall *f, const char *node)
{
	AUTO_FREE char *ruleset = NULL;

	*f = (struct host_firewall){0};
	find_bridges(f, node);
	if (!f->n_bridges)
		return;
	f->iptables = output_of((const char *const[]){"iptables-save", "-t", "filter", NULL});
	ruleset = output_of(
		(const char *const[]){"nft", "--json", "--terse", "list", "ruleset", NULL});
	f->nftables = ruleset ? json_tokener_parse(ruleset) : NULL;
}

void host_firewall_done(struct host_firewall *f)
{
	free(f->bridges);
	free(f->iptables);
	json_object_put(f->nftables);
}

/* ---- checking whether containers reach a VIP ---- */

/*
 * Formats an IPv4 prefix without its host bits, such as "172.17.0.0/16" for 172.17.0.1/16. The caller frees the text.
 */
static char *network_text(struct prefix p)
{
	char text[IP_ADDR_STRLEN];

	p = prefix_network(p);
	return xasprintf("%s/%u", ip_addr_format(&p.address, text), p.length);
}

/*
 * Returns the smallest network that covers the address range for named VIPs, or `vip`/32 if that is outside the range.
 */
static struct prefix network_of_vips(const struct ip_addr *vip, const char *named_range)
{
	struct address_range range = names_default_range(AF_INET);
	struct prefix p;
	const char *error;

	if (named_range)
		(void)address_range_parse(named_range, AF_INET, &range, &error);
	if (ip_addr_cmp(vip, &range.min) < 0 || ip_addr_cmp(vip, &range.max) > 0)
		return (struct prefix){*vip, 32};
	for (p = (struct prefix){range.min, 32}; !prefix_covers(&p, &range.max);)
		p.length--;
	return p;
}

/*
 * Returns the command that lets the bridge's containers reach `vips`, for the firewall that drops their packets:
 * firewalld, nftables, ufw or iptables. The caller frees it.
 */
static char *write_rule(const struct host_firewall *f, const struct fate *fate,
	const struct guest_bridge *b, const char *vips)
{
	AUTO_FREE char *containers = network_text(b->network);

	if (*fate->zone)
		return xasprintf("firewall-cmd --permanent --zone=%s --add-rich-rule='rule "
				 "family=ipv4 source address=%s "
				 "destination address=%s accept' && firewall-cmd --reload",
			fate->zone, containers, vips);
	if (strcmp(fate->where, "INPUT") != 0)
		return xasprintf("nft insert rule %s iifname %s ip daddr %s accept # and in "
				 "/etc/nftables.conf",
			fate->where, b->name, vips);
	if (strstr(f->iptables, "\n-A INPUT -j ufw-before-input"))
		return xasprintf("ufw prepend allow in on %s to %s", b->name, vips);
	return xasprintf(
		"iptables -I INPUT %d -i %s -d %s -j ACCEPT # and where your rules are saved",
		strstr(f->iptables, " -j VIPD-INPUT\n") ? 2 : 1, b->name, vips);
}

static struct fate find_fate(const struct host_firewall *f, const struct packet *p)
{
	struct fate first = filter_by_iptables(str_or(f->iptables, ""), p), second;

	if (first.dropped && !first.unsure)
		return first;
	second = filter_by_nftables(f->nftables, p);
	return second.dropped ? second : first;
}

bool host_firewall_check(const struct host_firewall *f, json_object *vip, const char *named_range,
	struct findings *out)
{
	struct packet p = {.protocol = get_text(vip, "protocol", "tcp"),
		.port = (uint16_t)get_int(vip, "port")};
	const char *address = get_text(vip, "address", "");
	bool any = false;

	if (ip_addr_parse(address, &p.destination) < 0 || p.destination.family != AF_INET)
		return false;
	for (size_t i = 0; i < f->n_bridges; i++) {
		AUTO_FREE char *vips = NULL, *rule = NULL;
		struct fate fate;

		p.link = f->bridges[i].name;
		p.source = f->bridges[i].network.address;
		/* Make up a container's address from that of the bridge: x.x.x.1 becomes x.x.x.2. */
		p.source.bytes[3] ^= 3;
		fate = find_fate(f, &p);
		if (!fate.dropped)
			continue;
		any = true;
		vips = network_text(network_of_vips(&p.destination, named_range));
		rule = write_rule(f, &fate, &f->bridges[i], vips);
		findings_add(out, fate.unsure ? SEVERITY_WARNING : SEVERITY_ERROR, NULL, rule,
			"this host's firewall %s connections from containers on %s to %s:%u (chain "
			"%s)",
			fate.unsure ? "probably drops" : "drops", p.link, address, p.port,
			fate.where);
	}
	return any;
}
