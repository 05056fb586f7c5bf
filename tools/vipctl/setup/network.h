/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * `vipctl init` and `join` use these functions to choose settings from this host's interfaces
 * and routes.
 */
#include <net/if.h>

#include "ipvs/model.h"

struct network_link {
	char name[IF_NAMESIZE];
	struct ip_addr address;
};

/* Finds the interface's first address that other hosts can use, and prefers IPv4. Returns NULL
 * on success, or an error text. */
const char *network_address_of(const char *link, struct ip_addr *ret);

/* Finds the interfaces that may lead to other hosts, and whose address by network_address_of() is
 * private. Returns their number. The caller frees the list. */
size_t network_private_links(struct network_link **ret);

/* Returns whether vipd takes this address if no setting and no other host decides. */
bool network_is_default(const struct ip_addr *address);

/* Returns this host's address if others can reach it only by IPv6. Otherwise the result has the
 * family AF_UNSPEC. */
struct ip_addr network_only_ipv6(void);

/* Returns whether `host` lies outside the network of this host's address `own`. It returns false
 * if their address families differ. */
bool network_is_elsewhere(const struct ip_addr *own, const struct ip_addr *host);

/* Returns a private /12 that overlaps no route in any of this host's tables, as "MIN-MAX", or
 * NULL if there is none. The caller frees the text. */
char *network_free_range(void);
