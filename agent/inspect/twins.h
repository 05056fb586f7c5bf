/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* A service with IPv4 and IPv6 is a backend of two VIPs, which are twins (families.h). People count it once. */
#include "agent/inspect/daemon.h"

#define TWINS_NONE SIZE_MAX

/* For each backend of `vip`, the index of the same task and port in `twin`, or TWINS_NONE. Caller frees. */
size_t *twins_match(const struct vip *vip, const struct vip *twin);

struct twins_count {
	size_t n_vips, n_backends;
	size_t n_not_listening; /* backends that listen in no family */
	size_t n_queue_full;
};

/* Adds a VIP and its twin of IPv6, which may be NULL. What has both families counts once. `r` NULL: all listen. */
void twins_add(struct twins_count *count, const struct readiness *r, const struct vip *first,
	const struct vip *six);
