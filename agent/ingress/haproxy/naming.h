/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Writes and parses the names that vipd gives to a pool's files, backends and servers, and the two lines of HAProxy's
 * configuration that vipd reads back.
 *
 * HAProxy and its files outlast an upgrade of vipd, so the parsers must also accept what earlier releases wrote.
 *
 * Indexes count from 0, and the numbers in names from 1. The caller frees every returned string.
 */
#include <stdio.h>

#include "agent/ingress/haproxy/slots.h"

/* ---- files ---- */

enum pool_file {
	POOL_FILE_CONFIG,   /* the pool's part of HAProxy's configuration */
	POOL_FILE_DOCUMENT, /* the pool's JSON document */
	POOL_FILE_SPARES,   /* which application has which backend (spares.h) */
};

/* Returns a name such as "pool-lb.cfg". */
char *naming_file(const char *pool, enum pool_file file);
/* Returns the file's path in the configuration in use. `folder` is that of struct haproxy_settings. */
char *naming_path(const char *folder, const char *pool, enum pool_file file);
/* Returns whether an error message of HAProxy points at a line of this pool's configuration. */
bool naming_error_cites_pool(const char *error, const char *pool);

/* ---- backends of applications that publish themselves ---- */

#define NAMING_APP_PREFIX "app:"

/* Returns the backend's name within its pool: "app:17" for index 16. */
char *naming_app(size_t index);
/* Returns the name of the backend's only group of slots: "lb.app:17/service1". */
char *naming_app_group(const char *pool, size_t index);
/* Returns whether a backend's name within its pool is reserved for applications. */
bool naming_is_app(const char *backend);
/* Returns whether a group of slots belongs to an application's backend. */
bool naming_is_app_group(const char *group);
/* Returns 16 for "app:17" or "lb.app:17", and SIZE_MAX for the name of any other kind of backend. */
size_t naming_app_index(const char *backend);

/* ---- slots (slots.h) ---- */

/* Returns the name of a service's group of slots: "lb.web/service1" for index 0. */
char *naming_group(const char *pool, const char *backend, size_t service);
/* Returns the group "lb.web/service1" and the number 3 for HAProxy's backend "lb.web" and its server "service1-3".
 * Returns NULL if the server is not a slot. */
char *naming_group_of_server(const char *backend, const char *server, unsigned long *ret_number);

/* ---- lines of the configuration ---- */

/* The endpoint of a slot without a task. No endpoint is shorter. Without a port, HAProxy would use the frontend's. */
#define NAMING_NO_ENDPOINT "0.0.0.0:1"

/* Writes an empty line, and the line that opens a backend. `defaults` names the section that the backend inherits. */
void naming_put_backend(FILE *out, const char *pool, const char *backend, const char *defaults);
/* Returns a name such as "lb.web" if `line` opens a backend, and otherwise NULL. */
char *naming_read_backend(const char *line);

/* Writes a slot's line up to its options. If `slot` is NULL or not ready, the server is disabled. */
void naming_put_slot(FILE *out, size_t service, size_t index, const struct slot *slot);
/* If `line` of `backend` declares a slot with a task, returns the name of its group, the slot, and the offset of the
 * endpoint in the line. Otherwise returns NULL. */
char *naming_read_slot(
	const char *line, const char *backend, struct slot *ret_slot, size_t *ret_offset);
