/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Turns the routers of a pool into routes of wishes (wish.h). HAProxy takes the longest path, and Traefik the router with the
 * highest priority. So this finds Traefik's choice for each path that any router names, by HTTP and by HTTPS.
 *
 * A router that is left out still wins its requests, and they get nothing: otherwise the router of the whole site would serve
 * the pages that it protects. It does so only on hosts where its owner publishes something. Pure.
 */
#include <stddef.h>

#include "agent/traefik/router.h"

struct routing_claim {
	const char *route;           /* "example.com/api" */
	const struct router *router; /* NULL: the longest path wins, by HTTP and HTTPS */
	const char *owner;           /* priorities count only among the routers of one */
	const void *target;          /* that serves it; NULL: nothing does */
	/* For routing_resolve() itself. */
	struct router_verdict verdict;
	size_t order;
	bool by_pattern;
};

/* Gets each route of the result, which is in the arena, with the target in whose wish it is to be. */
typedef void (*routing_found_t)(void *userdata, const char *route, const void *target);

/* Reorders the claims. Of equal ones the first wins. */
void routing_resolve(struct arena *arena, struct routing_claim *claims, size_t n,
	const struct router_policy *policy, routing_found_t found, void *userdata);
