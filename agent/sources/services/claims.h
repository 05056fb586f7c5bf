/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Who has a name. Tenants write tags, so each name, address and host name has one owner: the operator's files, or else
 * the owner that has wanted it longest.
 *
 * There is no server that could remember that. So each node's document has a claim for all that its tagged services want,
 * with the time since when their owner does. A new claim takes that time from the owner's claims on other nodes, so it
 * outlives every instance. It stays for OWNERS_KEPT after its last service, which covers a replacement that stops first.
 * All nodes have the same claims, and so decide alike (holders.h). Pure; times are in s since 1970.
 */
#include "agent/sources/services/service.h"

/* What a service wants, as claims name it: "web", "10.200.0.1", "//shop.example.com". Texts are in the arena. */
const char *claims_name_vip(const struct offered *o, struct arena *arena);
const char *claims_name_host(const char *route, struct arena *arena);

/* When it stops counting; UINT64_MAX: it has a service. */
uint64_t claims_end(const struct claim *c);

struct claims_others {
	size_t n;
	const struct offered_list *const *lists;
};

/* Gives `fresh`, which has no claims, those of its services and those of `before` that still count. Returns when the
 * next one ends; 0: none will. */
uint64_t claims_update(struct offered_list *fresh, const struct offered_list *before,
	const struct claims_others *others, uint64_t now);
