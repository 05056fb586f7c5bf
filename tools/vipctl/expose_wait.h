/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* After `vipctl expose` has changed a pool: waits until clients can use it, or tells why they cannot. */
#include <json-c/json.h>
#include <stdbool.h>

#include "exposure.h"
#include "vipctl.h"

/* Waits until a node has the pool's own address, if it has one and runs. False: none gets it (told). */
bool expose_wait_address(const struct options *o, const char *pool);

/* Waits until all nodes of the pool have a certificate for the host name. False: they do not (told). */
bool expose_wait_certificate(const struct options *o, const char *pool, const char *host);

/* Waits until the site's backend has answered a request for this URL. False: it does not (told). */
bool expose_wait_answer(
	const struct options *o, json_object *pool, const struct entrance *e, const char *url);

/* "10.0.0.11, 10.0.0.12": the nodes that run it; with `outside`, as clients know them. Caller frees. */
char *expose_nodes(json_object *pool, bool outside);
/* Where DNS must point to. Caller frees. */
char *expose_destination(json_object *pool);
