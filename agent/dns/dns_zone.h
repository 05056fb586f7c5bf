/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The names of a VIP table, found by what a DNS query asks for. A value of its own: it borrows
 * nothing from the table.
 */
#include "agent/table/vip_table.h"

struct dns_zone;

/* A name of the table, or one that only has such names below it ("marathon", where there is
 * "redis.marathon"). */
struct dns_name {
	struct ip_addr v4, v6; /* AF_UNSPEC: none */
	bool has_below;        /* other names end in it; of a name with many labels: they may */
};

/* A name in DNS' form with the root's label; returns its bytes, 0 if it is no name. */
#define DNS_ZONE_NAME_MAX 256
size_t dns_zone_name(const char *text, uint8_t ret[static DNS_ZONE_NAME_MAX]);

/* `serial` is the zone's version, in its SOA record. O(names). */
struct dns_zone *dns_zone_new(const struct vip_table *table, uint32_t serial);
/* The zone also has the names of these VIPs, unless the table has them. They replace those of the last call. */
void dns_zone_set_lingering(struct dns_zone *z, const struct vip *vips, size_t n);
struct dns_zone *dns_zone_free(struct dns_zone *z); /* takes NULL; returns NULL */

/* What a zone is made of. */
struct dns_names {
	const struct vip_table *table;
	const struct vip_table_diff *diff; /* from the zone's last table; NULL: not known */
	uint32_t serial;
	bool other_lingering; /* than the last time */
	size_t n_lingering;
	const struct vip *lingering;
};

/* False if a new zone is better: much has changed, or most names of this one have gone. Takes NULL for `z`. */
bool dns_zone_should_follow(const struct dns_zone *z, const struct dns_names *names);
/* Changes the zone, which nobody may read meanwhile. Needs `diff`. */
void dns_zone_follow(struct dns_zone *z, const struct dns_names *names);

/* What there is under this name, given without the zone's own part, in DNS' form (each label
 * after its length, "\5redis\10marathon") and lower case. NULL: nothing. O(1). */
const struct dns_name *dns_zone_find(const struct dns_zone *z, const uint8_t *name, size_t n_name);
/* Whether the source of this part does not know yet, and has no memory. */
bool dns_zone_lacks(const struct dns_zone *z, enum table_part part);
/* Whether names of this part may be missing: in that case, or because they come from a memory. */
bool dns_zone_is_incomplete(const struct dns_zone *z, enum table_part part);
uint32_t dns_zone_serial(const struct dns_zone *z);
size_t dns_zone_n_names(const struct dns_zone *z); /* with an address */
