/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The filter of /v1/top, which people type into the dashboard. It lets through the VIPs that the text means or partly
 * means (why/query.h), those with that port or a backend at that port, and those with a backend on the host of that name.
 *
 * A part of a host's name counts only if the text fits no VIP. Otherwise "web" would list all VIPs of the host "web1".
 */
#include "agent/base/node.h"
#include "agent/cluster/liveness.h"
#include "agent/inspect/why/query.h"

struct top_filter {
	struct query query;
	uint16_t port; /* It is 0 unless the text is "80" or ":80". */
	size_t n_hosts;
	/* These are the sorted addresses of the hosts that the text names. */
	struct ip_addr *hosts;
};

/* An empty text lets all VIPs through. `text` must outlive the filter, and `table` may be NULL. */
void top_filter_init(struct top_filter *f, const char *text, const struct vip_table *table,
	const struct liveness *l, const struct node *self);
void top_filter_done(struct top_filter *f);
bool top_filter_has(const struct top_filter *f, const struct vip *vip);
