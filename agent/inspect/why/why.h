/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Why something does not work: follows one VIP, backend or task from its label to the kernel, one
 * step at a time, and names the first that stands in its way. Pure: all that it looks at is
 * passed to it.
 */
#include <json-c/json.h>

#include "agent/inspect/standing/why_input.h"

/*
 * An array with one object for each thing that the query means, at least one:
 *
 *   {"object": "redis.marathon.l4lb.thisdcos.directory:6379", "kind": "vip", "ok": false,
 *    "problem": "...", "fix": "...", both of the first error, or null,
 *    "standing": "degraded", "text": "...", "advice": "...", of a VIP or a published application,
 *    "steps": [findings.h]}
 *
 * Kinds: vip, backend, drain (a backend that has left the table), rejected (a task or label), gone, pool,
 * application (one that a pool selects), unknown.
 */
json_object *why_trace(const struct why_input *in);

/* The same for a URL of clients outside the cluster, through the pool that serves it: one object, of kind "url" and with a
 * "pool", for each pool that can be meant. Of `in` it needs `query`, `pools`, `table`,
 * `healths`, `readiness` and `liveness`. */
/* "host:port", also if the port goes without saying; NULL: it is malformed. Caller frees. */
char *why_url_endpoint(const char *url);
int why_url_port(const char *url); /* 0: it is malformed */
json_object *why_trace_url(const struct why_input *in);

/* "weight=2 host=shop.example.com"; NULL: it has none. Caller frees. */
char *why_options_text(const struct vip_backend *b);
