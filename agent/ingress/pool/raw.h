/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What vipd can tell of a pool's raw lines, which are in HAProxy's own language. Pure. */
#include "agent/ingress/pool/pool.h"

/* How the line begins by which `vipctl expose` serves a site only at some addresses. These follow, and " }". It is a raw line so that
 * nodes of all releases obey it. */
#define RAW_ONLY_AT "http-request deny unless { dst "

/* Returns how many addresses such a line has, up to one of each family; 0: it is another line, or NULL. */
size_t raw_only_at(const char *line, char ret[static 2][IP_ADDR_STRLEN]);

/* A word by which the lines of an HTTP frontend choose a backend, or by which those of its backends look at the client's
 * connection or at what the frontend has noted. None of that passes the inner hop (haproxy/dispatch.h). NULL: there is none. */
const char *raw_needs_client(const struct pool_haproxy *h, const struct pool_frontend *f);
