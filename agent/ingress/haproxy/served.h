/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Reads back what an earlier vipd has told HAProxy. */
#include "agent/ingress/haproxy/haproxy_config.h"

/* The tasks and applications of a pool as the wish (haproxy_wish.tasks) that would change nothing, but without tasks that are
 * off. `running` are HAProxy's slots; NULL: it does not run, and will start with those in its files. Caller frees. */
struct slots *served_read(const struct haproxy_settings *settings, const struct pool *pool,
	const struct slots *running);
