/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The filter of /v1/top, which people type into the dashboard. It lets through the VIPs that the text means or partly
 * means (why/query.h), those with that port or that verdict, and those behind the site of that name. Of a backend, it
 * looks at the port, a part of the address or the project, and the name of its host.
 *
 * A part of a host's name counts unless the text is a VIP's name. Otherwise "web" would list all VIPs of the host "web1".
 */
#include "agent/inspect/daemon.h"
#include "agent/inspect/sites/verdict.h"
#include "agent/inspect/why/query.h"

struct top_filter {
	struct query query;
	uint16_t port; /* It is 0 unless the text is "80" or ":80". */
	size_t n_hosts;
	/* These are the sorted addresses of the hosts that the text names. */
	struct ip_addr *hosts;
	bool is_part_of_address;
	enum verdict verdict;    /* It is _VERDICT_N unless the text is one. */
	const struct site *site; /* It is NULL unless the text names one. */
};

/* An empty text lets all VIPs through. `text` must outlive the filter, which is valid until the loop goes on. */
void top_filter_init(struct top_filter *f, const char *text, const struct daemon *d);
/* Returns the verdict that the text is, or _VERDICT_N. */
enum verdict top_filter_verdict(const char *text);
void top_filter_done(struct top_filter *f);
/* It does not look at the verdict. */
bool top_filter_has(const struct top_filter *f, const struct vip *vip);
