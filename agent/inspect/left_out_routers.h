/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module finds the Traefik routers (routing rules in labels) that no pool publishes. For
 * Mesos applications, the table already lists them as rejections. For services each load
 * balancer decides, so the rejected routers are computed here from the table and the pools.
 */
#include "agent/inspect/left_out.h"

/* Adds the rejected routers of services to `to`. If `only` is not NULL, the other pools do not count. */
void left_out_add_routers(const struct daemon *d, const struct pool *only, struct left_out *to);

/* A router_log logs each rejected router once. It does so on load balancers, on the node of the
 * router's service, and on nodes that read Mesos' documents. */
struct router_log;
struct router_log *router_log_new(const struct daemon *d);
/* Accepts NULL, and always returns NULL. */
struct router_log *router_log_free(struct router_log *l);
/* Call this when the table or a pool has changed. `l` may be NULL. */
void router_log_look(struct router_log *l);
