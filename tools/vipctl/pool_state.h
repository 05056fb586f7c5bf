/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Reading what GET /v1/pools answers: which nodes run a pool, and telling why not. */
#include <json-c/json.h>
#include <stdbool.h>

#include "vipctl.h"

/* Makes a pool fit to be shown: disarms it, and gives each instance a "host" (host_name_of()). Takes NULL. */
void prepare_pool(const struct options *o, json_object *pool);
/* All pools, prepared if they are `for_people`. 0, or the exit status (told). */
int ask_pools(const struct options *o, bool for_people, json_object **ret);
/* The one of this name among them; NULL: there is none. */
json_object *find_pool(json_object *pools, const char *name);
bool does_run(json_object *instance);
/* How many nodes run it; with a version: this one. */
int64_t count_running(json_object *pool, int64_t version);
/* On how many nodes it should run; at least one. */
int64_t count_wanted(json_object *pool);
/* Whether a node goes on with the version before, because HAProxy refuses this one. */
bool is_refused(json_object *pool, int64_t version);
/* Writes "vipctl: " and lines to stderr, disarmed and broken where the terminal ends. The last line needs no end. */
__attribute__((format(printf, 1, 2))) void tell_lines(const char *format, ...);
/* Warns of the ports that close when pools leave a node; "": this one. `surely`: also those that no other node can run. */
void tell_closing(const char *socket, const char *node, bool surely);
/* Tells why nodes do not run this version. Returns the exit status: 1 if there are errors. */
int tell_missing(json_object *pool, int64_t version);
