/* SPDX-License-Identifier: GPL-2.0-or-later */
/* This node's addresses, and networks that VIPs would hide. */
#include <inttypes.h>
#include <linux/rtnetlink.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/base/node.h"
#include "agent/base/array.h"
#include "agent/base/dcos.h"
#include "agent/table/names.h"
#include "agent/table/vip_table.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/doctor/facts.h"
#include "tools/vipctl/doctor/listed.h"

/* Overlaps that are told one by one. */
#define OVERLAPS_SHOWN 5
/* VIPs whose way through the firewall is followed: a sample of a larger table. */
#define FIREWALL_VIPS 100

#define RUN_AS_ROOT "run vipctl doctor as root, and outside any sandbox"

/* linux/if_addr.h, as /proc/net/if_inet6 shows them */
#define ADDRESS_DAD_FAILED 0x08
#define ADDRESS_DEPRECATED 0x20
#define ADDRESS_TENTATIVE 0x40

/* --- this node's addresses ------------------------------------------------------ */

bool facts_is_own(const struct facts *f, const struct ip_addr *a)
{
	return addresses_include(f->addresses, f->n_addresses, a);
}

/* 32 hexadecimal digits. */
static bool parse_hex6(const char *hex, struct ip_addr *ret)
{
	struct ip_addr a = {.family = AF_INET6};

	for (int i = 0; i < 16; i++) {
		unsigned int byte;

		if (sscanf(hex + 2 * i, "%2x", &byte) != 1)
			return false;
		a.bytes[i] = (uint8_t)byte;
	}
	*ret = a;
	return true;
}

/* The flags of an IPv6 address in /proc/net/if_inet6; -1: it is not there. */
static int address_flags(const char *if_inet6, const struct ip_addr *a)
{
	char hex[33];
	unsigned int flags;

	for (const char *line = if_inet6; line && *line; line = strchr(line, '\n')) {
		struct ip_addr b;

		line += *line == '\n';
		if (sscanf(line, "%32[0-9a-f] %*x %*x %*x %x", hex, &flags) == 2 &&
			strlen(hex) == 32 && parse_hex6(hex, &b) && ip_addr_equal(a, &b))
			return (int)flags;
	}
	return -1;
}

static void judge_address(const struct facts *f, const char *address, struct findings *out)
{
	struct ip_addr a;
	AUTO_FREE char *fix =
		xasprintf("ip address show to %s; then give the link that address, or set another "
			  "one in vipd.conf (node_address, node_address6)",
			address);
	int flags;

	if (ip_addr_parse(address, &a) < 0)
		return;
	flags = a.family == AF_INET6 ? address_flags(f->texts[FACT_IF_INET6], &a) : 0;
	if (f->addresses_error)
		findings_add(out, SEVERITY_NOTE, strerror(f->addresses_error), RUN_AS_ROOT,
			"it is not known whether %s is this node's: the addresses cannot be read",
			address);
	else if (!facts_is_own(f, &a))
		findings_add(out, SEVERITY_ERROR, "no link has it", fix,
			"%s, the source of connections to VIPs, is not an address of this node: "
			"the kernel refuses the routes to VIPs",
			address);
	else if (flags > 0 && flags & ADDRESS_DAD_FAILED)
		findings_add(out, SEVERITY_ERROR, "its state is dadfailed: another machine has it",
			fix, "%s cannot be used: the kernel found it on another machine", address);
	else if (flags > 0 && flags & ADDRESS_TENTATIVE)
		findings_add(out, SEVERITY_WARNING, "its state is tentative",
			"wait a few seconds: the kernel asks whether another machine has it",
			"%s cannot be used yet", address);
	else if (flags > 0 && flags & ADDRESS_DEPRECATED)
		findings_add(out, SEVERITY_NOTE, "its state is deprecated", fix,
			"%s will soon be removed from this node", address);
	else
		findings_add(out, SEVERITY_OK, NULL, NULL, "%s is this node's", address);
}

/* The overlay listens at the node's address only. */
static void judge_network(const struct facts *f, struct findings *out)
{
	json_object *node = get(f->status, "node"), *overlay = get(f->status, "overlay");
	const char *source = get_text(node, "toward_source", NULL);
	const char *used =
		get_text(node, source && strchr(source, ':') ? "address6" : "address", NULL);
	size_t n_usable = 0;

	if (!used || !get_bool(overlay, "on") || get_int(overlay, "up") || facts_link_trouble(f))
		return;
	for (size_t i = 0; i < f->n_addresses; i++)
		n_usable += f->addresses[i].family == AF_INET && node_is_usable(&f->addresses[i]);
	if (source && strcmp(source, used) != 0)
		findings_add(out, SEVERITY_WARNING, NULL,
			"if the cluster is moving to this link, go on with the other hosts. Else "
			"remove node_address and node_address6 from vipd.conf, or correct them; "
			"restart vipd",
			"this node uses %s, but reaches %s from %s: other nodes may not find it",
			used, get_text(node, "toward", "?"), source);
	else if (!source && n_usable > 1)
		findings_add(out, SEVERITY_NOTE, NULL,
			"if the others call it at another address, put that or one of them into "
			"`contacts`",
			"this node has several addresses, and no contact tells which is in the "
			"cluster's "
			"network: it uses %s",
			used);
}

void check_addresses(const struct facts *f, struct findings *out)
{
	static const char *const keys[] = {"address", "address6"};
	static const char *const config_keys[] = {"node_address", "node_address6"};
	json_object *node = get(f->status, "node");
	size_t n = 0;

	for (size_t i = 0; i < 2; i++) {
		const char *a = f->status ? get_text(node, keys[i], NULL)
					  : facts_config(f, config_keys[i], NULL);

		if (!a || strcmp(a, "auto") == 0)
			continue;
		n++;
		judge_address(f, a, out);
	}
	judge_network(f, out);
	if (f->status && n == 0)
		findings_add(out, SEVERITY_ERROR, "no link has an address that others can reach",
			"give this node an address, or set node_address in vipd.conf",
			"this node has no address for its connections to VIPs");
}

void check_mtu(const struct facts *f, struct findings *out)
{
	int64_t used = get_int(get(f->status, "node"), "mtu");
	char address[IP_ADDR_STRLEN];
	AUTO_FREE char *fix = NULL;

	if (!f->status)
		return;
	if (!f->narrowest.mtu || f->narrowest.mtu >= used) {
		findings_add(out, SEVERITY_OK, NULL, NULL,
			"no path to a backend is known to have a smaller MTU than VIPs");
		return;
	}
	fix = xasprintf("set mtu = %d in vipd.conf; systemctl reload vipd", f->narrowest.mtu);
	findings_add(out, SEVERITY_WARNING, NULL, fix,
		"the path to %s has MTU %d, and connections to VIPs use %" PRId64
		": uploads can stall for several seconds",
		ip_addr_format(&f->narrowest.address, address), f->narrowest.mtu, used);
}

void check_firewall(const struct facts *f, struct findings *out)
{
	size_t n = get_length(f->table), step = n / FIREWALL_VIPS + 1;

	if (!f->status)
		return;
	if (f->firewall.n_bridges && !f->firewall.iptables && !f->firewall.nftables) {
		findings_add(out, SEVERITY_NOTE, "iptables-save and nft have failed", RUN_AS_ROOT,
			"it is not known whether this host's firewall keeps containers from VIPs");
		return;
	}
	for (size_t i = 0; i < n; i += step)
		if (host_firewall_check(&f->firewall, json_object_array_get_idx(f->table, i),
			    facts_config(f, "named_range", NULL), out))
			return;
	findings_add(out, SEVERITY_OK, NULL, NULL,
		"no rule of this host's firewall is known to keep containers from VIPs");
}

void check_ways(const struct facts *f, struct findings *out)
{
	json_object *first = NULL;
	size_t n = 0, n_protected = 0;

	FOR_ITEMS (vip, f->table) {
		n_protected += get_bool(vip, "protected");
		if (get(vip, "collisions") && n++ == 0)
			first = vip;
	}
	if (first) {
		AUTO_FREE char *more = xasprintf("%zu VIPs have such a case; see vipctl vip NAME", n);

		findings_add(out, SEVERITY_NOTE, n > 1 ? more : NULL,
			get_text(first, "collisions_fix", NULL), "%s: %s", get_text(first, "vip", "?"),
			get_text(first, "collisions", ""));
	} else if (f->table) {
		findings_add(out, SEVERITY_OK, NULL, NULL,
			"no unprotected second way to a backend is known; protected VIPs: %zu",
			n_protected);
	}
}

/* --- networks that VIPs would hide ---------------------------------------------- */

/* A network that this node has a way to. */
struct network {
	struct ip_addr first, last;
	const struct host_route *route;
};

static struct network network_of(const struct host_route *route)
{
	struct network n = {route->fib.network, route->fib.network, route};

	for (unsigned int bit = route->fib.length; bit < 8 * ip_addr_len(n.last.family); bit++)
		n.last.bytes[bit / 8] |= (uint8_t)(0x80 >> bit % 8);
	return n;
}

/* "11.0.0.0/16 via 10.0.0.1 dev eth0 table 52"; caller frees. */
static char *network_text(const struct network *n)
{
	const struct fib_route *fib = &n->route->fib;
	char first[IP_ADDR_STRLEN], gateway[IP_ADDR_STRLEN];
	AUTO_FREE char *table = xasprintf(" table %" PRIu32, fib->table);
	bool via = fib->gateway.family != AF_UNSPEC;

	return xasprintf("%s/%u%s%s%s%s%s", ip_addr_format(&n->first, first), fib->length,
		via ? " via " : "", via ? ip_addr_format(&fib->gateway, gateway) : "",
		*n->route->device ? " dev " : "", n->route->device,
		fib->table == RT_TABLE_MAIN ? "" : table);
}

/* Of one family, so the bytes say it. */
static bool overlap(const struct ip_addr *min, const struct ip_addr *max, const struct network *n)
{
	return min->family == n->first.family &&
	       memcmp(min->bytes, n->last.bytes, sizeof(min->bytes)) <= 0 &&
	       memcmp(n->first.bytes, max->bytes, sizeof(max->bytes)) <= 0;
}

static void judge_range(const struct facts *f, const struct network *n, struct findings *out)
{
	bool is6 = n->first.family == AF_INET6;
	const char *key = is6 ? "named_range6" : "named_range", *error;
	const char *value = facts_config(f, key, NULL);
	struct address_range range = names_default_range(n->first.family);
	char min[IP_ADDR_STRLEN], max[IP_ADDR_STRLEN];
	AUTO_FREE char *evidence = NULL, *fix = NULL;

	if (value && address_range_parse(value, n->first.family, &range, &error) < 0)
		return;
	if (!overlap(&range.min, &range.max, n))
		return;
	/* Another node is the gateway of a VPN, and advertises the VIPs themselves. */
	if (n->route->fib.table != RT_TABLE_MAIN && ip_addr_equal(&range.min, &n->first) &&
		ip_addr_equal(&range.max, &n->last))
		return;
	evidence = network_text(n);
	fix = xasprintf(
		"choose a range that none of your networks uses: %s = MIN-MAX in vipd.conf, the "
		"same on all nodes, and restart vipd; or give that network other addresses",
		key);
	if (f->is_dcos) {
		free(fix);
		fix = xasprintf("give that network other addresses. %s must be the range of DC/OS, "
				"whose dcos-net answers the names (docs/start/migration.md)",
			key);
	}
	findings_add(out, SEVERITY_ERROR, evidence, fix,
		"one of your networks lies in the range of named VIPs, %s to %s: this node cannot "
		"reach hosts whose address a VIP gets",
		ip_addr_format(&range.min, min), ip_addr_format(&range.max, max));
}

/* An IP VIP that this node programs, or would. */
struct ip_vip {
	struct ip_addr address;
	const char *text;
};

/* Caller frees. */
static struct ip_vip *find_ip_vips(const struct facts *f, size_t *ret_n)
{
	struct ip_vip *list = calloc(get_length(f->table) + 1, sizeof(*list));
	size_t n = 0;

	if (!list)
		abort();
	FOR_ITEMS (v, f->table) {
		if (get_text(v, "name", NULL) || strcmp(get_text(v, "state", ""), "refused") == 0 ||
			ip_addr_parse(get_text(v, "address", ""), &list[n].address) < 0)
			continue;
		list[n++].text = get_text(v, "vip", "?");
	}
	*ret_n = n;
	return list;
}

/* IP VIPs in that network: their labels hide hosts of the same addresses. The first stands for all. */
static void judge_vips(
	const struct ip_vip *vips, size_t n_vips, const struct network *n, struct findings *out)
{
	AUTO_FREE char *evidence = NULL;
	size_t i = 0;

	while (i < n_vips && !overlap(&vips[i].address, &vips[i].address, n))
		i++;
	if (i == n_vips)
		return;
	evidence = network_text(n);
	findings_add(out, SEVERITY_WARNING, evidence,
		"give the VIP an address that none of your networks uses, or a name",
		"the VIP %s lies in one of your networks: this node cannot reach a host with this "
		"address",
		vips[i].text);
}

void check_overlap(const struct facts *f, struct findings *out)
{
	const char *device = facts_config(f, "device", "vipd0");
	size_t n_vips, before = get_length(out->list);
	AUTO_FREE struct ip_vip *vips = find_ip_vips(f, &n_vips);

	for (size_t i = 0; i < f->n_routes && get_length(out->list) < before + OVERLAPS_SHOWN; i++) {
		const struct network n = network_of(&f->routes[i]);

		/* No other host is on these links. */
		if (strcmp(n.route->device, device) == 0 || strcmp(n.route->device, "lo") == 0 ||
			strcmp(n.route->device, DCOS_L4LB_LINK) == 0)
			continue;
		judge_range(f, &n, out);
		judge_vips(vips, n_vips, &n, out);
	}
	if (f->routes_error)
		findings_add(out, SEVERITY_NOTE, strerror(f->routes_error), RUN_AS_ROOT,
			"it is not known whether a network overlaps with VIPs: the routes cannot "
			"be read");
	else if (get_length(out->list) == before)
		findings_add(
			out, SEVERITY_OK, NULL, NULL, "no network of this node overlaps with VIPs");
}
