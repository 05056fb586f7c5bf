/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * These functions read the answer of GET /v1/pools, to say which nodes run a pool and why others
 * do not. An instance is one node's report about a pool.
 *
 * A pool is a load balancer for outside clients: a part of HAProxy's configuration that some nodes run.
 */
#include <json-c/json.h>
#include <stdbool.h>

#include "vipctl.h"

/* Makes the pool's texts safe to print on a terminal, and adds the node's name to each instance
 * as "host". `pool` may be NULL. */
void prepare_pool(const struct options *o, json_object *pool);
/* Asks vipd for all pools; with `for_people`, it calls prepare_pool() on each. Returns 0, or
 * prints the error and returns vipctl's exit status. */
int ask_pools(const struct options *o, bool for_people, json_object **ret);
/* Asks vipd what a pool means by a VIP such as "web:80". Returns NULL in silence if vipd does not answer. The caller
 * releases the answer. */
json_object *ask_pool_vip(const struct options *o, const char *vip);
/* Returns the pool with this name, or NULL. */
json_object *find_pool(json_object *pools, const char *name);
bool does_run(json_object *instance);
/* Returns how many nodes run this version of the pool without an error. Version 0 means any. */
int64_t count_running(json_object *pool, int64_t version);
/* Returns how many nodes should run the pool, but at least 1. */
int64_t count_wanted(json_object *pool);
/* Returns whether some node keeps an earlier version because HAProxy refuses `version`. */
bool is_refused(json_object *pool, int64_t version);
/* Prints "vipctl: " and the message to stderr, without control characters and wrapped to the
 * terminal's width. The message needs no final newline. */
__attribute__((format(printf, 1, 2))) void tell_lines(const char *format, ...);
/* Warns that the ports of pools will close at `node`, which is about to be drained or to leave; "" means this node. A
 * drained node keeps a pool that no other node can run, so such a pool is mentioned only if `surely` is set. */
void tell_closing(const char *socket, const char *node, bool surely);
/* Prints why too few nodes run this version of the pool, and which of them lack its statistics.
 * Returns the exit status, which is 1 if a node reports an error. */
int tell_missing(json_object *pool, int64_t version);
