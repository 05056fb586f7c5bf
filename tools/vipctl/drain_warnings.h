/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* `vipctl drain` warns if visitors may fail at the server or the node that takes over. */
#include <json-c/json.h>

#include "tools/vipctl/vipctl.h"

/* Warns of remaining servers to which HAProxy cannot connect. `drain` is an element of GET /v1/drains. */
void drain_warn_of_servers(const struct options *o, json_object *drain);
/* Warns if a pool's address may move from `node` to one that lacks a certificate file, or the servers; "" means this
 * node. Call it before the drain. */
void drain_warn_of_successors(const struct options *o, const char *node);
