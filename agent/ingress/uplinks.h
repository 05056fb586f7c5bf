/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Watches the uplinks, the interfaces by which visitors come to the addresses of pools: whether each has a carrier, and
 * whether its IPv4 default gateway answers ARP. pool/rules.h says what follows from that. A node also watches for pools that it
 * does not run, so that other nodes can compare their uplinks with its own.
 *
 * A node stops warning of a failed uplink once it has left the pool to other nodes.
 */
#include <json-c/json.h>
#include <systemd/sd-event.h>

#include "agent/ingress/address.h"

struct uplinks;

/* `addresses` must outlive the result. `changed` is called whenever the state of an uplink has changed. */
struct uplinks *uplinks_new(sd_event *loop, struct addresses *addresses,
	void (*changed)(void *userdata), void *userdata);
struct uplinks *uplinks_free(struct uplinks *u); /* takes NULL; returns NULL */

void uplinks_want(struct uplinks *u, const struct ip_addr *address);
/* Stops watching for the addresses that uplinks_want() has not named since the last sweep. */
void uplinks_sweep(struct uplinks *u);

enum uplink_state uplinks_state(const struct uplinks *u, const struct ip_addr *address);
/* Returns whether the gateway of this address' uplink is silent now, but has answered before. */
bool uplinks_has_lost_gateway(const struct uplinks *u, const struct ip_addr *address);
/* Returns whether an interface has no carrier now. It need not be a watched one, so this serves pools without an
 * address. */
bool uplinks_lacks_carrier(const char *interface);
/* Returns the name of this address' uplink, or "" if it is not known. */
const char *uplinks_name(const struct uplinks *u, const struct ip_addr *address);
/* Returns the map node_report.uplinks (pool/report.h), or NULL if no address is watched. The caller releases it. */
json_object *uplinks_report(const struct uplinks *u);
