/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/dcos_routes.h"

#include "agent/base/array.h"
#include "agent/base/dcos.h"
#include "ipvs/fib.h"

static void add_route(void *userdata, const struct fib_route *route)
{
	struct dcos_routes *r = userdata;

	if (route->length == 8 * ip_addr_len(route->network.family))
		*ARRAY_ADD(r->addresses, r->n) = route->network;
}

void dcos_routes_read(struct dcos_routes *r)
{
	int link = (int)route_link_index(DCOS_L4LB_LINK);

	dcos_routes_done(r);
	if (!link)
		return;
	(void)fib_each_local_of(link, AF_INET, add_route, r);
	/*
	 * For IPv6, read the unicast routes of the interface of dcos-l4lb (the load balancer of DC/OS), because the
	 * local routes of its addresses are on loopback.
	 */
	(void)fib_each_network_of(link, AF_INET6, add_route, r);
	if (r->n)
		r->n = addresses_sort(r->addresses, r->n);
}

void dcos_routes_done(struct dcos_routes *r)
{
	free(r->addresses);
	*r = (struct dcos_routes){0};
}

bool dcos_routes_have(const struct dcos_routes *r, const struct ip_addr *address)
{
	return r && addresses_have(r->addresses, r->n, address);
}
