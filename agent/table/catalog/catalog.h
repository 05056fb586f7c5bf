/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Keeps the offers of all services, so that a change costs what it changes. Offers come in parts, one for each node. The
 * next table has new VIPs only where a part has changed, and shares the others with the last one. The first table is the
 * change from nothing. Pure, and for one thread.
 */
#include "agent/table/owners.h"

struct catalog;

/* options->zone must outlive it. */
struct catalog *catalog_new(const struct vip_table_options *options);
/* Its tables may live on. Takes NULL; returns NULL. */
struct catalog *catalog_free(struct catalog *c);

/* Replaces a part, and takes the offers over. Of equal offers, that of the part with the lower id counts. */
void catalog_set(struct catalog *c, uint64_t id, struct offers *offers);

/* The table of all parts and of `tasks`, which may be NULL. It follows the last one (struct table_step). `now` is in s
 * since 1970. The caller gets a reference, and may still set `lacks`, `incomplete` and `unchecked`. */
struct vip_table *catalog_build(
	struct catalog *c, struct vip_table *tasks, struct owners_basis *basis, uint64_t now);
