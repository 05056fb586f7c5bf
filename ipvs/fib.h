/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Routes other than those of VIPs (route.h), in the calling thread's network namespace. An int result is 0 or a negative errno. */
#include "model.h"

struct fib_route {
	struct ip_addr network;
	uint8_t length; /* The length of the network's prefix, in bits. */
	int link;       /* The index of the interface; 0 if the route has several next hops. */
	bool direct;    /* The route has no gateway. */
	uint32_t metric;
	uint32_t table;
	/* The family is AF_UNSPEC if the route has no gateway, several, or one of the other family. */
	struct ip_addr gateway;
	struct ip_addr source; /* The preferred source address; AF_UNSPEC if there is none. */
};
typedef void (*fib_fn)(void *userdata, const struct fib_route *route);

/* Calls `fn` for each unicast route of the main table, except default routes. */
int fib_each_network(uint8_t family, fib_fn fn, void *userdata);
/* Works like fib_each_network(), but only for routes through the interface with the index `link`. */
int fib_each_network_of(int link, uint8_t family, fib_fn fn, void *userdata);
/* Calls `fn` for each `local` route on that interface. */
int fib_each_local_of(int link, uint8_t family, fib_fn fn, void *userdata);
/* Works like fib_each_network(), but for all routing tables. It skips the two /1 routes by which a VPN replaces the
 * default route. */
int fib_each_network_anywhere(uint8_t family, fib_fn fn, void *userdata);

/* Finds out whether a rule of policy routing looks at the source address, as "from 10.0.0.5 lookup 100" does. */
int fib_has_source_rule(uint8_t family, bool *ret);
/* Writes the route that packets take to each of `n` addresses; all zeros if there is none. `source` may be NULL. */
int fib_look_up(
	const struct ip_addr *source, const struct ip_addr *to, size_t n, struct fib_route *routes);
/* Returns the link, gateway and source that the kernel chooses for a packet to `to`; all zeros if it does not tell. */
struct fib_route fib_next_hop(const struct ip_addr *to);

/* A barrier is an `unreachable` route of vipd's to one address. It lies in the local table, where neither policy rules
 * nor routing daemons see it. Its metric lies between FIB_BARRIER_METRIC and twice that, so a VIP's own route wins. */
#define FIB_BARRIER_METRIC 1000000
int fib_each_barrier(uint8_t family, fib_fn fn, void *userdata);
/* These two use only `network` and `metric` of each route. Adding a barrier that exists, or removing a missing one, is
 * not an error. */
[[nodiscard]] int fib_add_barriers(const struct fib_route *routes, size_t n);
[[nodiscard]] int fib_remove_barriers(const struct fib_route *routes, size_t n);

/* A fallback makes a network unreachable while only a default route leads there. It is two rules of policy, just before that of
 * the main table. An `unreachable` route would also hide the routes to wider networks. */
int fib_each_fallback(uint8_t family, fib_fn fn, void *userdata);
/* Finds out whether such a fallback would come before a rule for a source address, as one without a priority of its own. */
int fib_fallback_hides_source_rule(uint8_t family, bool *ret);
/* Adds or removes a fallback. It is not an error if there is nothing to change. */
[[nodiscard]] int fib_set_fallback(const struct ip_addr *network, uint8_t length, bool is_there);
