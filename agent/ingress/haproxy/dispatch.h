/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The part of HAProxy's configuration that brings a request from a frontend to its backend.
 *
 * If a server closes without an answer, HAProxy before 2.6.18 or 2.8.10 answers 502 only to the first request of a connection
 * by HTTP/1.1. To all others it signals that nothing was done, and the client sends its POST again. So all methods but GET
 * and HEAD take an *inner hop*: a new connection to one more frontend of the same HAProxy. There each request is the first. That
 * frontend chooses the backend itself, because after a reload it belongs to the next process, whose backends may have other names.
 */
#include <stdio.h>

#include "agent/ingress/haproxy/haproxy_config.h"

/* The name of the backend that answers requests for a host name that is none of the pool's sites. */
#define DISPATCH_NO_SITE "vipd:no-site"
/* The subfolder of HAProxy's folder with the sockets of inner hops. Their names are checksums, because a socket's path
 * has to be short. */
#define DISPATCH_HOPS "/hops"
/* These lines for a backend define the ACL vipd_tls, which holds if the client came by TLS. */
#define DISPATCH_TLS_ACL "\tacl vipd_tls ssl_fc\n\tacl vipd_tls var(txn.vipd_tls) -m found\n"

/* The URL of the request at port 443, as a word of a format. */
#define DISPATCH_HTTPS_URL "'https://%[req.hdr(host),host_only]%[pathq]'"
#define DISPATCH_DOT_SEGMENT "'[/\\\\][.][.]?([/\\\\;]|$)'"
/* This condition holds if the path has a segment "." or "..". */
#define DISPATCH_HAS_DOTS " { path,url_dec -m reg " DISPATCH_DOT_SEGMENT " }"

/* Returns HAProxy's expression for the host name that a client asks for: the Host header, or the SNI of TLS. */
const char *dispatch_host(const struct pool_frontend *f);
/* Writes a frontend's lines that note whether a load balancer in front may have ended TLS. They have to come before
 * the client's headers are removed. Without them, no name from vipd.host is redirected. */
void dispatch_put_scheme(FILE *out, const struct pool *p, const struct pool_frontend *f);
/* Writes the last lines of a frontend, which choose the backend. */
void dispatch_put_frontend(FILE *out, const struct haproxy_settings *settings, const struct pool *p,
	const struct pool_frontend *f);
/* Writes the last rules of an HTTP backend. Some versions of HAProxy cut off a page that comes in one packet with the server's
 * "100 Continue". These versions then send that answer themselves, and the server is not asked for it. */
void dispatch_put_continue(FILE *out, const struct pool *p);
/* Writes the frontend and the backend of a pool's inner hop, if the pool needs one. */
void dispatch_put_hop(FILE *out, const struct haproxy_settings *settings, const struct pool *p);
/* Writes a frontend's lines about its log. It logs all requests if a backend of the pool wants an access log. In the
 * pools that vipctl makes, each line ends with the server's address, because a server's name is only that of a slot. */
void dispatch_put_logging(FILE *out, const struct pool *p);
bool dispatch_logs_all(const struct pool *p);
