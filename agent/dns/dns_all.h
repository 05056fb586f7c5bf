/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The name for all instances of a service: web.all.vip.internal for web.vip.internal. Its records come from the table,
 * not from the kernel's wanted state. So they include the instances that do not listen yet, and have the addresses at
 * which other hosts reach them. The members of a cluster find each other by it. Pure.
 *
 * Names are in DNS' form and in lower case.
 *
 * An instance that its scheduler is stopping is not listed.
 */
#include "agent/dns/dns_srv.h"
#include "agent/table/vip_table.h"

#define DNS_ALL_LABEL "\3all"

/* Takes the label "all" off a name of `n` bytes, of which the last `n_zone` are its zone. Writes what is left to
 * `ret_name`, and its length to *ret_n. Returns false if another label stands before the zone. */
bool dns_all_parse(const uint8_t *name, size_t n, size_t n_zone, uint8_t *ret_name, size_t *ret_n);

/*
 * Finds the instances of the VIPs that match the search. With AF_INET or AF_INET6 as `family`, the set has each of
 * their addresses in that family once. With AF_UNSPEC it has each port of an instance once, at its IPv4 address if it
 * has one: etcd would take a second record for a second member.
 *
 * Returns the memory that the set points into. The caller frees it.
 */
struct destination *dns_all_find(const struct vip_table *table, const struct dns_srv_search *search,
	uint8_t family, struct dns_srv_set *ret);
