/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Reads back what an earlier vipd has told HAProxy, and corrects the files where they must not be out of date.
 *
 * A pool is one load balancer within this node's HAProxy, and a JSON document defines it.
 *
 * On a full disk the files may keep old backends, but no former primary. Where the disk copies on
 * write, as Btrfs does, vipd may have to remove a pool's file for that, and HAProxy cannot start
 * again until there is room.
 */
#include "agent/ingress/haproxy/haproxy_config.h"

/* Returns the servers that HAProxy has for a pool, except those in maintenance mode. There is a group for each service
 * of the pool's document, and for each application that labels have added, as in `tasks` of struct haproxy_wish.
 * `running` are the servers of the running HAProxy. If it is NULL, HAProxy does not run, and the servers are read from
 * its files. Caller frees. */
struct slots *served_read(const struct haproxy_settings *settings, const struct pool *pool,
	const struct slots *running);

/* Removes servers that are no longer the primary from the pool's configuration file. It writes in place, so it also
 * works if the file cannot be replaced: HAProxy may start with that file at any time. */
void served_drop_former(const char *folder, const char *pool, const struct slots *tasks);
