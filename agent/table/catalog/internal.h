/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What the files of the catalog share. */
#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/epoch.h"
#include "agent/table/catalog/catalog.h"
#include "agent/table/names.h"

#define HASH_FUNCTION STRSET_UTHASH
#include <uthash.h>

/* An offer with all its texts, in one block of an epoch. Backends of tables point into it. */
struct entry {
	struct offer offer;
	struct offerer by; /* its framework is an index in catalog.frameworks */
	struct ip_addr agent;
	uint32_t index; /* in its part */
	uint64_t part;
	struct home *home;
	const char *name; /* NULL: an IP VIP */
};

/* All offers that want one address: as an IP VIP, or because it is their name's home (names.h). */
struct home {
	UT_hash_handle hh;
	struct ip_addr address;
	bool touched;        /* it is in catalog.touched */
	uint32_t n_backends; /* offers of any home whose backend has this address */
	size_t n;
	struct entry **entries; /* in the order of a table */
	/* The name that has the address in the last table, as long as no other offer wants it; else NULL. */
	const char *name;
};

/* What a part says beside its offers. */
struct remarks;

struct catalog {
	struct vip_table_options options;
	struct epoch *epoch; /* of the next table */
	struct part *parts;
	size_t n_tasks;
	struct strset framework_ids;
	struct offering_framework
		*frameworks; /* by number of id; the name begins a block of an epoch */
	struct home *homes;
	size_t n_touched;
	struct home **touched;     /* their VIPs are to be built anew */
	struct vip_table *remarks; /* of all parts, without VIPs; NULL: they have changed */

	/* The rest is about the last table. Each VIP of `services` is a block of an epoch, which begins with its backends. */
	struct vip_table *services, *last;
	uint64_t basis; /* a checksum */
	size_t n_contested;
	struct ip_addr *contested; /* wanted by an offer that has not got them, or got instead */
	bool has_refused, is_cut;
};

/* NULL: no offer has to do with this address. */
struct home *catalog_find_home(const struct catalog *c, const struct ip_addr *address);
struct ip_addr catalog_home_of(
	const struct catalog *c, const char *name, const struct service_key *key);
void catalog_touch(struct catalog *c, struct home *home); /* takes NULL */
void catalog_clear_touched(struct catalog *c);
/* Zones, rejections and idle routers of all parts; a reference. */
struct vip_table *catalog_remarks(struct catalog *c);

/* NULL: the offers have none. All functions take that. */
struct remarks *remarks_new(const struct offers *from);
struct remarks *remarks_free(struct remarks *r);
bool remarks_equal(const struct remarks *a, const struct remarks *b);
void remarks_add(const struct remarks *r, struct offers *to);
