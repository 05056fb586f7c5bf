/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The addresses that dcos-l4lb has routed. An upgrade of DC/OS starts that program again, and it replaces vipd's routes
 * with its own. The kernel then refuses vipd's commands, although the VIPs work.
 */
#include "ipvs/model.h"

struct dcos_routes {
	size_t n;
	struct ip_addr *addresses; /* The addresses are sorted. */
};

/* Replaces the list with the kernel's. It is empty if the kernel cannot be read. */
void dcos_routes_read(struct dcos_routes *r);
void dcos_routes_done(struct dcos_routes *r);
/* `r` may be NULL. */
bool dcos_routes_have(const struct dcos_routes *r, const struct ip_addr *address);
