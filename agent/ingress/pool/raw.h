/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What vipd can tell of a pool's raw lines, which are in HAProxy's own language. Pure.
 *
 * A pool is the JSON definition of a load balancer. vipd copies its raw lines into HAProxy's configuration as they are.
 */
#include "agent/ingress/pool/pool.h"

/* The start of the line by which `vipctl expose` limits a site to some addresses. The addresses and " }" follow. It is
 * a raw line so that nodes of all releases obey it. */
#define RAW_ONLY_AT "http-request deny unless { dst "

/* Copies the addresses of a RAW_ONLY_AT line to `ret`, up to one of each family, and returns their number. Returns 0
 * for any other line, and for NULL. */
size_t raw_only_at(const char *line, char ret[static 2][IP_ADDR_STRLEN]);

/* Looks for raw lines that would not work across the inner hop, a request's second pass through HAProxy
 * (haproxy/dispatch.h). These are lines of the HTTP frontend `f` that choose a backend, and lines of its backends that
 * look at the client's connection or at what the frontend has noted. Returns the first such keyword, or NULL. */
const char *raw_needs_client(const struct pool_haproxy *h, const struct pool_frontend *f);

/* Returns whether a raw line of this frontend may choose the backend of this name. */
bool raw_may_choose(const struct pool_frontend *f, const char *backend);
/* Returns whether one of these lines sets `timeout client`, `timeout server` or `timeout tunnel`. */
bool raw_limits_silence(const char *const *lines, size_t n);
