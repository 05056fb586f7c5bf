/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A site's second backend in HAProxy, which gets the WebSockets and event streams. `balance random` takes each open
 * request for load. In one backend with the others, idle streams would drive most requests to the server that has the
 * fewest streams, such as one that has just been deployed.
 *
 * Each backend with `is_exposed` has such a twin. It has the same rules and servers, and takes the servers in turn.
 */
#include "agent/ingress/haproxy/slots.h"
#include "agent/ingress/pool/pool.h"

/* The twin's name is the site's with this ending. */
#define STREAMS_ENDING ":vipd-streams"
/* In the name of a backend, HAProxy replaces this with the ending if the request opens a stream. */
#define STREAMS_CHOICE "%[var(txn.vipd_streams)]"
/* The frontend's rule that STREAMS_CHOICE needs. HAProxy also gives a WebSocket over HTTP/2 the header Upgrade. */
#define STREAMS_RULE                                                       \
	"\thttp-request set-var(txn.vipd_streams) str(" STREAMS_ENDING ")" \
	" if { req.hdr(upgrade) -i -m str websocket }"                     \
	" or { req.hdr(accept) -i -m beg text/event-stream }\n"

/* Returns the twin of a site's backend. The caller frees `ret_name`, which is the twin's name. */
struct pool_backend streams_backend(const struct pool_backend *site, char **ret_name);
/* Gives the twins in this pool the tasks of their sites. */
void streams_add_tasks(const struct pool *pool, struct slots *tasks);
