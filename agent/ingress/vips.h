/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * VIPs whose backends are servers of a pool. Each load balancer looks them up in its own table, so no Mesos is needed. Pure.
 *
 * A pool is a load balancer for outside clients: a part of HAProxy's configuration that some nodes run. A pool names
 * VIPs in its services. A VIP can also ask pools to publish it under a host name.
 */
#include "agent/ingress/pool/pool.h"
#include "agent/table/vip_table.h"

struct definitions;

/* Returns the TCP VIP that a pool's service names in `text`, or NULL. `text` is like "web:80" or "web.marathon:80", or
 * has a whole name or an address. A name in the services' `zone` is preferred to a task's, and IPv4 to IPv6. `table`
 * and `zone` may be NULL. */
const struct vip *vips_find(const struct vip_table *table, const char *zone, const char *text);
/* Returns whether `text` names a UDP VIP, which no pool can serve. */
bool vips_have_udp(const struct vip_table *table, const char *zone, const char *text);

/* Returns a line "GROUP VIP" for each service of the pool that names a VIP, or NULL if none does. GROUP is the name of
 * the service's group of servers in HAProxy. Caller frees. */
char *vips_of_pool(const struct pool *p);

/* These bits say which kinds of host names a pool serves: those from the option `host` and the tag vipd.host, and those
 * from Traefik's routers. */
enum { VIPS_OF_HOST = 1, VIPS_OF_TRAEFIK = 2 };
unsigned int vips_are_published_by(const struct pool *p);

/* The routes (host name and path) by which a pool publishes VIPs. The option `host` of a service file comes from the
 * operator, so it wins that host name with all paths. Tags get only host names that neither a file nor a Mesos
 * application has. If several VIPs want one route, the first by name and port gets it. */
struct host_routes {
	struct arena *arena;
	struct strset of_files; /* The host names that service files have taken. */
	struct strset guarded; /* The services that have a router which the pool may not publish. */
	struct strset wanted;  /* The host names of the routers that the pool may publish. */
	struct router_policy policy;
	struct definitions *definitions;
	size_t n;
	struct host_route {
		const char *route;
		const struct vip *vip; /* The VIP whose wish lists the route; see vips_wish(). */
		const char *steps;     /* As in struct wish_route. */
	} *list;                       /* The routes of one VIP are next to each other. */
};
/* Finds the routes of a pool that serves these `kinds` of host names (VIPS_OF_*). `table` may be NULL. */
struct host_routes vips_routes(
	const struct vip_table *table, unsigned int kinds, const struct router_policy *policy);
void vips_routes_done(struct host_routes *r);
/* Returns the middlewares that the table's services define. The caller frees them before the table. */
struct definitions *vips_read_definitions(const struct vip_table *table);
/* Returns whether requests for a route of Traefik, such as "example.com/api", get no backend by this scheme. */
bool vips_close(const struct host_routes *r, const char *route, bool tls);
/* Returns whether a backend must get no requests, because the pool may publish none of the Traefik routers in its
 * labels. That holds even if it shares its VIP with a published backend. This is a callback for struct tasks_input;
 * `routes` is a struct host_routes. */
bool vips_withholds(const void *routes, const struct vip_backend *b);
/* Returns how many VIPs ask pools for a host name after the change `diff`, given that `n` did before it. */
size_t vips_count_routed(size_t n, const struct vip_table_diff *diff);
/* Returns whether two tables have the same idle routers: routing rules in Traefik's labels that lead to no VIP. */
bool vips_have_same_idle(const struct vip_table *a, const struct vip_table *b);
/* Returns the VIP's name among the applications of a pool, such as "/web.vip.internal:80". Caller frees. */
char *vips_published_name(const struct vip *vip);
/* Returns a VIP's wish: the JSON text with the routes that it wants (labels/wish.h). *at is the index of the VIP's
 * first route in `list`, and is advanced to the next VIP. Caller frees. */
char *vips_wish(const struct host_routes *r, size_t *at);
/* Returns an application's wish without the host names that service files have taken, or NULL if it has none of them.
 * Caller frees. */
char *vips_trim_wish(const struct host_routes *r, const char *wish);
