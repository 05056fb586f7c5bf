/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Writes folders with a configuration of HAProxy, and lets HAProxy check them. Functions of type int return 0 or a
 * negative errno. */
#include "agent/ingress/haproxy/haproxy_config.h"

/* Replaces FOLDER/NAME atomically if its content differs from `text`, so that HAProxy never sees half a file. If that
 * fails, as on a full disk, it notes the shortage (shortage.h) and overwrites the file in place. */
[[nodiscard]] int folder_write(const char *folder, const char *name, const char *text);
/* Overwrites a file in place. That needs no room on the disk if the text fits the file's blocks, except on file systems
 * that copy on write. */
[[nodiscard]] int folder_overwrite(const char *path, const char *text);
/* Writes the pool's map of routes and its lists of certificates. They are outside the configuration's folder, so
 * HAProxy finds them both before and after that folder is exchanged. */
[[nodiscard]] int folder_write_lists(
	const struct haproxy_settings *settings, const struct pool *pool, const char *map);
void folder_remove(const char *folder);
/* Makes FOLDER/hops, which only its owner and the user haproxy can enter. */
[[nodiscard]] int folder_make_hops(const char *folder);

/* The result of folder_check() or folder_check_pool() begins with this text if HAProxy could not be started. */
#define FOLDER_UNCHECKED "vipd cannot start HAProxy to check the configuration: "
/* folder_check() lets HAProxy check the configuration of these pools in `folder`; folder_check_pool() checks one pool
 * alone. Both return the errors, or NULL if there are none. Caller frees. */
char *folder_check(const struct haproxy_settings *settings, const char *folder,
	const struct pool *const *pools, size_t n);
char *folder_check_pool(const struct haproxy_settings *settings, const struct pool *pool);
/* Returns false if HAProxy refuses `text`, a certificate with its key. */
bool folder_takes_certificate(const struct haproxy_settings *settings, const char *text);
