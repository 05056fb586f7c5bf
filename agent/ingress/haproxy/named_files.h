/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * HAProxy reads its configuration as root, and any node can write a pool, the definition of a load balancer. A pool's
 * raw values are lines in HAProxy's own language, which go into that configuration as they are. So they may name only
 * files that the user haproxy may read, vipd's secrets, and files in HAProxy's folder.
 *
 * A pool is also refused if a raw value has a private file's path only as plain text, as in a
 * header's value.
 */
#include "agent/ingress/haproxy/haproxy_config.h"

/* These two return why HAProxy must not get this pool or this backend, or NULL if it may. Caller frees. */
char *named_files_check(const struct haproxy_settings *settings, const struct pool *pool);
char *named_files_check_backend(
	const struct haproxy_settings *settings, const struct pool_backend *backend);

/* Calls `permitted` with each word of the pool's raw values that would be allowed as a file name. Most of these words
 * are no file names at all. */
void named_files_each(const struct haproxy_settings *settings, const struct pool *pool,
	void (*permitted)(void *userdata, const char *name), void *userdata);
