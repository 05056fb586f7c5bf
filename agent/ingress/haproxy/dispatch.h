/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The part of HAProxy's configuration that brings a request from a frontend to its backend.
 *
 * If a server closes without an answer, HAProxy answers 502 only to the first request of a connection by HTTP/1.1. To all
 * others it signals that nothing was done, and the client sends its POST again. So all methods but GET and HEAD take an *inner
 * hop*: a new connection to one more frontend of the same HAProxy. There each request is the first. That frontend chooses the
 * backend itself, because after a reload it belongs to the next process, whose backends may have other names.
 */
#include <stdio.h>

#include "agent/ingress/haproxy/haproxy_config.h"

/* The backend that answers for names that a pool of sites does not have. */
#define DISPATCH_NO_SITE "vipd:no-site"
/* Below HAProxy's folder: the sockets of inner hops. Their names are checksums, because a socket's path has to be short. */
#define DISPATCH_HOPS "/hops"
/* For backends: defines the ACL vipd_tls, which holds if the client came by TLS. */
#define DISPATCH_TLS_ACL "\tacl vipd_tls ssl_fc\n\tacl vipd_tls var(txn.vipd_tls) -m found\n"

/* The fetch for the name that a client asks for. */
const char *dispatch_host(const struct pool_frontend *f);
/* The last lines of a frontend. */
void dispatch_put_frontend(FILE *out, const struct haproxy_settings *settings, const struct pool *p,
	const struct pool_frontend *f);
/* The sections of a pool's inner hop, if it needs one. */
void dispatch_put_hop(FILE *out, const struct haproxy_settings *settings, const struct pool *p);
/* The line that lets a frontend log all requests, if a backend wants that. */
void dispatch_put_logging(FILE *out, const struct pool *p);
bool dispatch_logs_all(const struct pool *p);
