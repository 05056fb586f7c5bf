/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A JSON document defines each pool, an HAProxy load balancer. It has an object for each of HAProxy's backends. This
 * module stores options of `vipctl expose` as keys of that object. It is pure.
 */
#include "tools/vipctl/expose/exposure.h"

void entrance_options_write(const struct entrance *e, json_object *backend);
/* Reads the options from any backend, and skips unknown keys. The backend must outlive the
 * result. */
struct entrance_options entrance_options_read(struct arena *arena, json_object *backend);
/* Returns all options except --address as on a command line, such as "--allow=10.0.0.0/8
 * --grpc", or "". The caller frees the text. */
char *entrance_options_text(const struct entrance_options *o);

/* These two functions convert between the JSON array at `key` and a text of comma-separated
 * networks. NULL stands for no networks. */
void networks_write(json_object *o, const char *key, const char *networks);
const char *networks_read(struct arena *arena, json_object *o, const char *key);
/* Returns the addresses at which a site is served, joined by `between`, or "all". The caller
 * frees the text. */
char *entrance_addresses(const struct entrance_options *o, const char *between);
