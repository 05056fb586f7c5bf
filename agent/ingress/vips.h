/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * VIPs whose backends are servers of a pool. Each load balancer looks them up in its own table, so no Mesos is needed. Pure.
 */
#include "agent/ingress/pool/pool.h"
#include "agent/table/vip_table.h"

/* The TCP VIP that a pool's service names: "web:80", "web.marathon:80", a whole name or an address. A name in the services'
 * `zone` comes before a task's, and IPv4 before IPv6. NULL: there is none. `table` and `zone` may be NULL. */
const struct vip *vips_find(const struct vip_table *table, const char *zone, const char *text);

/* A line "GROUP VIP" for each service of the pool that names one; NULL: none does. Caller frees. */
char *vips_of_pool(const struct pool *p);

/* Which host names a pool serves, a bit each: those of `host` and vipd.host, and those of Traefik's routers. */
enum { VIPS_OF_HOST = 1, VIPS_OF_TRAEFIK = 2 };
unsigned int vips_are_published_by(const struct pool *p);

/* The routes (labels/wish.h) by which a pool publishes VIPs. The option `host` of a service file is the operator's, and takes
 * the name with all paths from everybody. Tags get only host names that neither a file nor a Mesos application has. Of several
 * VIPs with one route, the first by name and port has it. */
struct host_routes {
	struct arena *arena;
	struct strset of_files; /* host names */
	struct strset guarded;  /* services with a router that is left out */
	struct router_policy policy;
	size_t n;
	struct host_route {
		const char *route;
		const struct vip *vip; /* in whose wish it is */
	} * list;                      /* those of one VIP are in a row */
};
/* `table` may be NULL. */
struct host_routes vips_routes(
	const struct vip_table *table, unsigned int kinds, const struct router_policy *policy);
void vips_routes_done(struct host_routes *r);
/* A service whose routers are all left out gets no requests, even if it shares a VIP with one that is published. Fits
 * struct tasks_input. */
bool vips_withholds(const void *routes, const struct vip_backend *b);
/* How many VIPs have host names for pools, granted or not, if they were `n` before this change. */
size_t vips_count_routed(size_t n, const struct vip_table_diff *diff);
/* Whether the routers that lead nowhere are the same. */
bool vips_have_same_idle(const struct vip_table *a, const struct vip_table *b);
/* "/web.vip.internal:80": what the VIP is called among the applications of a pool. Caller frees. */
char *vips_published_name(const struct vip *vip);
/* The wish of the VIP whose routes begin at *at, which moves on to the next VIP. Caller frees. */
char *vips_wish(const struct host_routes *r, size_t *at);
/* The wish of an application without the host names of files; NULL: it has none of them. Caller frees. */
char *vips_trim_wish(const struct host_routes *r, const char *wish);
