/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Decides who may use a name. Any user of Nomad or Consul can ask for one by a tag. So each name, address and host name
 * has one owner: the operator's service files, or else the user, such as a namespace, that has wanted it longest.
 *
 * No central server remembers that. So each node's document has a claim for everything that its tagged services want,
 * with the time since which their owner has wanted it. A new claim takes that time from the owner's claims on other
 * nodes, so the time outlives every instance. A claim stays for OWNERS_KEPT after its last service, in case that stops
 * before its replacement starts. All nodes have the same claims, and so decide alike (holders.h). The module is pure,
 * and its times are in seconds since 1970.
 */
#include "agent/sources/services/service.h"

/* These two return how a claim names a service's VIP ("web", "10.200.0.1") or a route's host ("//shop.example.com").
 * The texts are in the arena. */
const char *claims_name_vip(const struct offered *o, struct arena *arena);
const char *claims_name_host(const char *route, struct arena *arena);
/* Returns a text for the service's VIP with its port and protocol. `name` is the result of claims_name_vip(). */
const char *claims_name_port(const struct offered *o, const char *name, struct arena *arena);

/* Returns when a claim expires, or UINT64_MAX while it still has a service. */
uint64_t claims_end(const struct claim *c);

struct claims_others {
	size_t n;
	const struct offered_list *const *lists;
};

/* Fills in the claims of `fresh`, which has none yet: those for its services, and those of `before` that have not
 * expired. Returns when the next claim expires, or 0 if none will. */
uint64_t claims_update(struct offered_list *fresh, const struct offered_list *before,
	const struct claims_others *others, uint64_t now);
