/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* A service with IPv4 and IPv6 is a backend of two VIPs, which are twins (families.h). People count it once. */
#include "agent/inspect/daemon.h"

#define TWINS_NONE SIZE_MAX

/* Returns an array with an entry for each backend of `vip`: the index of the same task and port
 * in `twin`, or TWINS_NONE. The caller frees it. */
size_t *twins_match(const struct vip *vip, const struct vip *twin);

struct twins_count {
	size_t n_vips, n_backends;
	size_t n_not_listening; /* This many backends listen in neither address family. */
	size_t n_queue_full;
};

/* Counts the VIP `first` and its IPv6 twin `six`, which may be NULL. A backend of both counts
 * once. The VIPs must be of the table of `r`. If `r` is NULL, all backends count as listening. */
void twins_add(struct twins_count *count, const struct readiness *r, const struct vip *first,
	const struct vip *six);
