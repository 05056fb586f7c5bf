/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What vipd and vipctl know of dcos-net, which runs beside them on DC/OS (docs/start/migration.md). */
#include <stdbool.h>

#include "ipvs/route.h"

/* dcos-l4lb has the routes of its VIPs on this link. */
#define DCOS_L4LB_LINK "minuteman"
/* dcos-net answers names at the addresses of this link. */
#define DCOS_DNS_LINK "spartan"

/* DC/OS is installed here. Early in a boot, only that shows it. */
#define DCOS_HOME "/opt/mesosphere"
/* vipd-migrate and the manual steps keep dcos-l4lb out of the kernel with this file. */
#define DCOS_OFF_SWITCH DCOS_HOME "/etc/dcos-net.config.d/vipd.config"

#define DCOS_ACTIVE_FIX "vipd-migrate take (docs/start/migration.md)"
#define DCOS_ADDRESS_FIX "vipd-migrate check names the cause, such as a second spelling of the name"
/* DC/OS overwrites /etc/resolv.conf, and dcos-net cannot forward the names of tasks to vipd. */
#define DCOS_NAMES_FIX                                                                             \
	"on DC/OS, dcos-net answers the names: see systemctl status dcos-net, and keep enable_lb " \
	"true. "                                                                                   \
	"The names of other services need dns_forward_zones (docs/start/migration.md)"

/* Returns whether this is a node of DC/OS. The links stay while dcos-net is stopped. */
static inline bool dcos_is_here(void)
{
	return route_link_index(DCOS_DNS_LINK) || route_link_index(DCOS_L4LB_LINK);
}
