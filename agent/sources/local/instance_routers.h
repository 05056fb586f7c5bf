/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Finds the host names that an instance (a container, or another copy of a service) wants for clients outside the
 * cluster, grouped by the port that they lead to. Pools, which are vipd's HAProxy load balancers, publish these names.
 * Pure. */
#include "agent/sources/local/tags.h"

struct instance_hosts {
	/* Pools publish only VIPs, so vipd makes up this VIP for host names that have none. All instances that want the
	 * same routes get the same VIP. It is NULL if the names lead to the instance's first VIP. */
	const char *vip;
	uint16_t port; /* The instance's port to which the names lead; 0 if no tag names it. */
	/* One of these has the host names, and the other is NULL. `routes` begins with the group of pools that should
	 * publish them: "external a.com/ b.com/". `routers` has Traefik's routers (traefik/router.h). */
	const char *routes, *routers;
};

struct instance_routers {
	size_t n;
	struct instance_hosts *list; /* The list has room for one more element than `n`. */
	/* The instance has a router of Traefik for HTTP, whether pools may publish it or not. */
	bool has_routes;
	/* The routers that lead to no port, or that a pool may refuse to publish; NULL if there are none. */
	const char *idle;
	const char *middlewares; /* As in struct traefik_routers. */
};

/* Reads Traefik's routers from the instance's tags. `of_vip` is the port behind its first VIP, and `said` is the port
 * in the tag vipd.port. Each is 0 if there is none. With `is_unusable`, no router leads to the instance. */
struct instance_routers instance_read_routers(const struct reading *r, const struct tagged *i,
	uint16_t of_vip, uint16_t said, bool is_unusable);
/* Makes the entry for the host names in the tag vipd.host. `hosts` has the form " example.com/ www.example.com/". */
struct instance_hosts instance_name_hosts(const struct reading *r, const struct tagged *i,
	const char *hosts, bool has_vip, uint16_t said);
