/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What the files of the catalog share. A part has the offers of one node. Memory that several tables share is allocated
 * in blocks of an epoch (base/epoch.h).
 *
 * The catalog builds the table of all VIPs from offers. An offer is one backend for one VIP. An epoch is the life of
 * one table, and a block is freed when no table uses it any more.
 */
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
	/* Who makes the offer. Its `framework` is an index into catalog.frameworks. */
	struct offerer by;
	struct ip_addr agent;
	uint32_t index; /* The offer's position in its part. */
	uint64_t part;
	struct home *home;
	const char *name; /* The VIP's name; NULL if the VIP is given by its address. */
};

/* All offers that want one address: because they give it as their VIP, or because it is the first choice for their name
 * (names.h). */
struct home {
	UT_hash_handle hh;
	struct ip_addr address;
	bool touched;        /* The home is listed in catalog.touched. */
	uint32_t n_backends; /* How many offers, in any home, have a backend at this address. */
	size_t n;
	struct entry **entries; /* The `n` offers, sorted as in a table. */
	/* The name that has the address in the last table, as long as no other offer wants it; else NULL. */
	const char *name;
};

/* Remarks are what a part has besides its offers: the node's zone, labels with mistakes, and Traefik routers that lead
 * to no VIP. */
struct remarks;

struct catalog {
	struct vip_table_options options;
	struct epoch *epoch; /* The epoch of the next table. */
	struct part *parts;
	size_t n_tasks;
	struct strset framework_ids;
	/* The frameworks, indexed by their number in `framework_ids`. The strings of each are one block of an epoch,
	 * which begins with the name. */
	struct offering_framework *frameworks;
	struct home *homes;
	size_t n_touched;
	struct home **touched; /* The homes whose VIPs must be built anew. */
	/* The remarks of all parts, as a table without VIPs; NULL if they have changed since it was built. */
	struct vip_table *remarks;

	/* The fields below are about the last table. Each VIP of `services` has one block of an epoch, which begins
	 * with its backends. */
	struct vip_table *services, *last;
	/* A checksum of the struct owners_basis, the facts by which the last table's VIPs got their addresses. It shows
	 * when these have changed. */
	uint64_t basis;
	size_t n_contested;
	/* The addresses that an offer wanted but did not get, and those that it got instead. */
	struct ip_addr *contested;
	bool has_refused, is_cut;
};

/* Returns the home of an address, or NULL if no offer wants the address or has a backend there. */
struct home *catalog_find_home(const struct catalog *c, const struct ip_addr *address);
struct ip_addr catalog_home_of(
	const struct catalog *c, const char *name, const struct service_key *key);
/* Notes that the VIPs of `home`, which may be NULL, must be built anew. */
void catalog_touch(struct catalog *c, struct home *home);
void catalog_clear_touched(struct catalog *c);
/* Returns a new reference to a table with the remarks of all parts. */
struct vip_table *catalog_remarks(struct catalog *c);

/* Copies the remarks from `from`. Returns NULL if there are none, and the functions below accept that NULL. */
struct remarks *remarks_new(const struct offers *from);
struct remarks *remarks_free(struct remarks *r);
bool remarks_equal(const struct remarks *a, const struct remarks *b);
void remarks_add(const struct remarks *r, struct offers *to);
