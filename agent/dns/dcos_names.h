/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * On DC/OS, dcos-net answers the names of VIPs, and vipd serves their addresses. The two disagree if labels spell a name in
 * two ways, or if two names collide. The table shows neither, so this module looks up all names in turn. On other nodes it
 * asks nothing.
 */
#include <systemd/sd-event.h>

#include "agent/table/vip_table.h"

/* At most this many differences are kept. */
#define DCOS_NAMES_MAX 20

struct name_difference {
	char *name;
	struct service_key vip; /* This is the first of the name's VIPs. */
	/* The node's resolver gives this address, which vipd does not have for the name. */
	struct ip_addr answer;
};

struct dcos_names *dcos_names_new(sd_event *loop);
struct dcos_names *dcos_names_free(struct dcos_names *d); /* takes NULL; returns NULL */
/* Takes the answers that have come, and asks for the next names. Call it about once a second; it waits for nothing.
 * Returns the differences, which are valid until the next call. */
const struct name_difference *dcos_names_update(
	struct dcos_names *d, const struct vip_table *table, size_t *ret_n);
