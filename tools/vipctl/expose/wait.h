/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * After `vipctl expose` has changed a pool, these functions wait until clients can use it. If a
 * wait fails, the function prints why and returns false.
 *
 * A change that breaks a working site stops it for 7 to 11 s, until it is taken back. The waits
 * test neither a TCP port nor whether clients trust a certificate. If --allow or a login keeps
 * vipctl out, it tests the backend directly, and misses a wrong --backend-ca.
 *
 * A pool is a load balancer for outside clients: a part of HAProxy's configuration that some nodes run.
 */
#include <json-c/json.h>
#include <stdbool.h>

#include "tools/vipctl/expose/exposure.h"
#include "tools/vipctl/vipctl.h"

/* Waits until a node holds the pool's own address. It succeeds at once if the pool has no
 * address or runs nowhere. */
bool expose_wait_address(const struct options *o, const char *pool);

/* Waits until all nodes of the pool have a certificate for the host name. */
bool expose_wait_certificate(const struct options *o, const char *pool, const char *host);

/* Waits until the site's backend has answered a request for this URL. */
bool expose_wait_answer(
	const struct options *o, json_object *pool, const struct entrance *e, const char *url);

/* These bits name what can break in a pool when one exposed host name or port is changed. */
enum expose_working {
	WORKING_POOL = 1,    /* Some node runs the pool. */
	WORKING_ADDRESS = 2, /* Some node holds the pool's own address. */
	WORKING_SITE = 4,    /* A request for the exposed host name gets an answer. */
};
/* Returns the bits of `wanted` (enum expose_working) that hold now, and prints nothing. With
 * `patient`, it repeats a failed request for some seconds. `pool` may be NULL. */
unsigned int expose_find_working(const struct options *o, json_object *pool,
	const struct entrance *e, unsigned int wanted, bool patient);

/* Returns the nodes that run the pool, such as "10.0.0.11, 10.0.0.12". `key` chooses what is
 * shown of each: "address", "external" or "host". The caller frees the text. */
char *expose_nodes(json_object *pool, const char *key);
/* Returns the addresses to which DNS must point for the pool's sites. The caller frees the text. */
char *expose_destination(json_object *pool);
