/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module says how well each site of each pool works. It may be asked often, because it
 * parses the pools and the nodes' reports again only when they have changed.
 *
 * A pool is a load balancer for outside clients. A site is one host name or port that it serves.
 */
#include "agent/inspect/sites/verdict.h"

struct daemon;
struct sites;

/* d->facts must exist already, and `d` must outlive the result. */
struct sites *sites_new(const struct daemon *d);
/* Accepts NULL, and always returns NULL. */
struct sites *sites_free(struct sites *s);
/* Accepts NULL. */
void sites_table_changed(struct sites *s);

/* Returns all sites, sorted from worst to best and then by name. The list is valid until the
 * next sites_get() or sites_find(). With thousands of sites it can be some seconds old. */
const struct site_standing *sites_get(struct sites *s, size_t *ret_n);
/* Returns the worst site with this name, or NULL if there is none. If `pool` is NULL, all pools
 * are searched. */
const struct site_standing *sites_find(struct sites *s, const char *pool, const char *name);
/* Returns site_list_times() for a result of sites_get(). */
json_object *sites_list_times(struct sites *s, const struct site_standing *site);
/* Adds the nodes that get no new certificate for the pool from the authority. */
void sites_blame_failed_orders(struct sites *s, const char *pool, struct culprits *to);
