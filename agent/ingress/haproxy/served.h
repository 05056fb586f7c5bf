/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Reads back what an earlier vipd has told HAProxy, and corrects the files where they must not be out of date. */
#include "agent/ingress/haproxy/haproxy_config.h"

/* The tasks and applications of a pool as the wish (haproxy_wish.tasks) that would change nothing, but without tasks that are
 * off. `running` are HAProxy's slots; NULL: it does not run, and will start with those in its files. Caller frees. */
struct slots *served_read(const struct haproxy_settings *settings, const struct pool *pool,
	const struct slots *running);

/* Makes the pool's file stop naming former primaries, also if it cannot be replaced: HAProxy may start with it at any time. */
void served_drop_former(const char *folder, const char *pool, const struct slots *tasks);
