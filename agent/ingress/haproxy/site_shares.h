/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Keeps the option `weight` of the servers of sites and applications for the next vipd, which may know these servers only from HAProxy.
 * HAProxy's own weights do not tell that option, because a guard (guard.h) may have changed them.
 *
 * The file has a line "GROUP ENDPOINT SHARE" for each server with the option. It is in the folder of HAProxy's
 * configuration, so it ends with that configuration.
 */
#include "agent/ingress/haproxy/slots.h"

/* Writes the file if it has changed. `folder` is that of struct haproxy_settings. */
void site_shares_save(const char *folder, const struct slots *sites);
/* Returns the servers that have a share; without the file there are none. Caller frees. */
struct slots *site_shares_load(const char *folder);
