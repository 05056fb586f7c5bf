/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Turns Traefik's routers into a pool's routes, for the wishes (wish.h) that say what each application wants published.
 * HAProxy takes the route with the longest path, but Traefik takes the router with the highest priority. So this module
 * finds Traefik's choice for each path that any router names, by HTTP and by HTTPS.
 *
 * A router that the pool may not publish still wins its requests, and no application gets them. Otherwise the router of
 * the whole site would serve the pages that it protects. This holds only on hosts where its owner publishes something.
 * The exception is a router that only adds a condition, such as a header (router_judge()).
 *
 * A router without a host competes at each host of its owner, and gets the names for which nobody has a claim. Pure.
 */
#include <stddef.h>

#include "agent/ingress/labels/wish.h"
#include "agent/traefik/router.h"

struct routing_claim {
	const char *route; /* The host name and path that are claimed, such as "example.com/api". */
	/* The router that claims the route. If it is NULL, the claim is for both HTTP and HTTPS, and the longest path
	 * wins. */
	const struct router *router;
	/* Who makes the claim. Priorities count only among the routers of one owner. */
	const char *owner;
	/* The caller's object that serves the route, such as a VIP; NULL if nothing serves it. A claim with
	 * neither a router nor a target only says that the owner has the host name. */
	const void *target;
	bool upgrades; /* The claim comes from vipd.host; see WISH_UPGRADE. */
	/* Only routing_resolve() uses the fields below. */
	struct router_verdict verdict;
	size_t order;
	bool by_pattern;
};

/* This callback gets each resulting route, and the target whose wish is to list it. The route is allocated in the
 * arena. */
typedef void (*routing_found_t)(void *userdata, struct wish_route route, const void *target);

/* Decides among the claims, and calls `found` with each resulting route. Of equal claims the first wins. It reorders
 * `claims`. */
void routing_resolve(struct arena *arena, struct routing_claim *claims, size_t n,
	const struct router_policy *policy, routing_found_t found, void *userdata);
