/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Makes systemd-resolved ask vipd for the names of VIPs, and for no others: vipd becomes the DNS server of its own
 * link. A global server would displace those of /etc/resolv.conf. The settings go when the link does.
 */
#include <systemd/sd-event.h>

#include "agent/base/node.h"
#include "agent/config.h"

struct resolved;

/* Begins to tell systemd-resolved, and does so again whenever it, the link or `dns_listen` is another one. NULL unless
 * this process is vipd.service: the bus names links by number, so a vipd in another network namespace would change
 * one of the host's links. `config` and `node` must outlive it. */
struct resolved *resolved_new(sd_event *loop, const struct config *config, const struct node *node);
struct resolved *resolved_free(struct resolved *r); /* takes NULL; returns NULL */
/* Why the running systemd-resolved does not have the settings; NULL: it has, or none runs. Takes NULL. */
const char *resolved_error(const struct resolved *r);
/* Whether the first attempt to tell it is still under way. Takes NULL. */
bool resolved_is_pending(const struct resolved *r);
