/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/local/instance_ports.h"

#include "agent/base/arena.h"

uint16_t instance_parse_port(const char *text)
{
	size_t n = strspn(text, "0123456789");
	unsigned long port = n <= 5 && !text[n] ? strtoul(text, NULL, 10) : 0;

	return port <= UINT16_MAX ? (uint16_t)port : 0;
}

/* Returns the address family by which other nodes reach a port: AF_INET, AF_INET6, 0 for both, or -1 for none. */
static int family_of(const struct offered_list *node, const struct instance_port *p)
{
	static const uint8_t any[16];
	const struct ip_addr *own;
	struct ip_addr a;

	if (!*p->address)
		return 0;
	if (ip_addr_parse(p->address, &a) < 0)
		return -1;
	own = a.family == AF_INET ? &node->address : &node->address6;
	if (!own->family)
		return -1;
	if (ip_addr_equal(&a, own) || memcmp(a.bytes, any, ip_addr_len(a.family)) == 0)
		return a.family;
	return -1;
}

bool instance_is_reachable(const struct reading *r, const struct instance_port *p)
{
	return family_of(r->to, p) >= 0;
}

static bool speaks(const struct instance_port *p, uint8_t protocol)
{
	return !p->protocol || p->protocol == protocol;
}

uint16_t instance_guess_port(const struct tagged *i, uint16_t of_vip, uint8_t protocol)
{
	uint16_t only = 0;
	bool several = false;

	if (i->has_all_ports)
		return of_vip;
	for (const struct instance_port *p = i->ports; p < i->ports + i->n_ports; p++) {
		if (!speaks(p, protocol))
			continue;
		if (p->inner == of_vip)
			return of_vip;
		several |= only && only != p->inner;
		only = p->inner;
	}
	return several ? 0 : only;
}

const char *instance_publish_at(const struct reading *r)
{
	char text[IP_ADDR_STRLEN];

	if (r->to->address.family)
		return arena_printf(r->arena, "%s", ip_addr_format(&r->to->address, text));
	return arena_printf(r->arena, "[%s]", ip_addr_format(&r->to->address6, text));
}

static void explain(const struct reading *r, const struct tagged *i, uint16_t inner,
	uint8_t protocol, struct outer_port *o)
{
	const char *other = protocol == IPPROTO_TCP ? "udp" : "tcp";
	bool speaks_any = false;
	uint16_t of_other = 0;

	for (const struct instance_port *p = i->ports; p < i->ports + i->n_ports; p++) {
		speaks_any |= speaks(p, protocol);
		if (!speaks(p, protocol) && (!inner || p->inner == inner))
			of_other = p->inner;
	}
	o->why = i->no_port;
	o->fix = i->no_port_fix;
	if (o->address) {
		o->why = arena_printf(r->arena,
			"its port is at %s, which is not vipd's node_address", o->address);
		o->fix = "let the service use vipd's node_address, or change that setting";
		if (i->is_container)
			o->fix = arena_printf(r->arena,
				"publish it with -p %s::%u%s, so that other hosts reach it",
				instance_publish_at(r), inner,
				protocol == IPPROTO_UDP ? "/udp" : "");
	} else if (!inner && speaks_any) {
		o->why = "it has several ports, and its VIP names none of them";
		o->fix = "name one behind the VIP, as in vipd.vip=web:80:8080, or with vipd.port";
	} else if (of_other) {
		o->why = arena_printf(r->arena, "it publishes port %u only by %s", of_other,
			protocol == IPPROTO_TCP ? "UDP" : "TCP");
		o->fix = arena_printf(r->arena,
			"write /%s behind the VIP in vipd.vip, or vipd.protocol=%s", other, other);
	}
}

struct outer_port instance_find_outer(
	const struct reading *r, const struct tagged *i, uint16_t inner, uint8_t protocol)
{
	struct outer_port o = {0};

	if (i->has_all_ports)
		o.v4 = o.v6 = inner;
	for (const struct instance_port *p = i->ports; p < i->ports + i->n_ports; p++) {
		int family = family_of(r->to, p);

		if (p->inner != inner || !speaks(p, protocol))
			continue;
		if (family < 0)
			o.address = p->address;
		if (family == 0 || family == AF_INET)
			o.v4 = p->outer;
		if (family == 0 || family == AF_INET6)
			o.v6 = p->outer;
	}
	if (!o.v4 && !o.v6)
		explain(r, i, inner, protocol, &o);
	return o;
}
