/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What vipd can tell of a pool's raw lines, which are in HAProxy's own language. Pure. */
#include "agent/ingress/pool/pool.h"

/* A word by which the lines of an HTTP frontend choose a backend, or by which those of its backends look at the client's
 * connection or at what the frontend has noted. None of that passes the inner hop (haproxy/dispatch.h). NULL: there is none. */
const char *raw_needs_client(const struct pool_haproxy *h, const struct pool_frontend *f);
