/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Makes systemd-resolved ask vipd for the names of VIPs, and for no others: vipd becomes the DNS server of its own
 * network interface. A global server would displace those of /etc/resolv.conf. The settings vanish with the interface.
 *
 * If systemd-resolved starts after a stop of 12 s or more on a host with IPv6, names of VIPs fail
 * for up to 3 s. If another program deletes vipd0, the kernel refuses ff15::61 until the next boot,
 * so the new interface gets 239.255.61.61.
 */
#include <systemd/sd-event.h>

#include "agent/base/node.h"
#include "agent/config.h"

/* The daemon and vipctl share these messages. */
#define RESOLVED_FAILS                                                                            \
	"systemd-resolved runs, but vipd cannot register with it, so it does not know the names " \
	"of VIPs"
#define RESOLVED_FAILS_FIX "systemctl restart systemd-resolved"

struct resolved;

/* Sends the settings to systemd-resolved, and again whenever that restarts, or the interface or `dns_listen` changes.
 * Returns NULL if the configuration turns this off, or if this process is not vipd.service: D-Bus names interfaces by
 * number, so a vipd in another network namespace would change one of the host's. `config` and `node` must outlive the
 * result. */
struct resolved *resolved_new(sd_event *loop, const struct config *config, const struct node *node);
struct resolved *resolved_free(struct resolved *r); /* takes NULL; returns NULL */
/* Returns why systemd-resolved lacks the settings, or NULL if it has them or does not run. `r` may be NULL. */
const char *resolved_error(const struct resolved *r);
/* Returns whether that error has lasted for longer than a restart of systemd-resolved takes. `r` may be NULL. */
bool resolved_keeps_failing(const struct resolved *r);
/* Returns how often systemd-resolved has taken the settings. `r` may be NULL. */
unsigned int resolved_n_registrations(const struct resolved *r);
/* Returns whether the first attempt to send the settings is still under way. `r` may be NULL. */
bool resolved_is_pending(const struct resolved *r);
