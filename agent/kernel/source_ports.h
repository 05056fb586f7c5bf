/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Finds the containers that run out of source ports toward a VIP. vipd can read neither their sockets nor their settings,
 * so it looks at IPVS' table of connections. The same works for other hosts that route to VIPs through this one.
 * collisions/outgoing.h does it for the host's own programs.
 *
 * A port is *taken* while its connection is open, and for a minute after its end. Linux spreads connections over its whole
 * range of ports, so the lowest and the highest taken port show that range. It uses every second port first, and the others
 * only when none of those is free. So a client that reuses ports, or whose servers close first, seems to take at most half.
 *
 * The table is read only on a host that forwards packets, while a VIP has hundreds of connections. Its order is that of a
 * hash, so its first entries are a fair sample. Beyond some 400,000 entries the sample is too thin, and shows nobody. A
 * container with IPVS of its own (containers/namespaces.h) is not seen.
 */
#include "agent/base/node.h"
#include "agent/kernel/counters.h"
#include "ipvs/connections.h"

/* Source ports count as running out from this share on. It is below 100, because a single burst can take the rest. */
#define SOURCE_PORTS_SHORT_PERCENT 80

/* A client that runs out of ports. The numbers are estimates. */
struct short_client {
	struct ip_addr address;
	struct service_key vip;
	size_t n_ports, n_taken;
	size_t n_closed;   /* So many of the taken ports are in TIME_WAIT. */
	bool is_container; /* The client is behind a bridge of this host's containers. */
};

/* The list has each client once, with the first VIP toward which it is short. */
struct short_clients {
	size_t n;
	struct short_client *list;
};

struct port_sample {
	size_t n;
	struct port_entry *entries;
	size_t n_read; /* So many entries of the table were read, also those that take no port. */
	size_t n_all;  /* The table has so many. */
};

/* Returns the clients that have taken `percent` of their ports; the caller frees the list. It reorders the sample, and
 * does not set `is_container`. Pure. */
struct short_clients short_clients_find(struct port_sample *sample, unsigned int percent);

struct source_ports;

/* `node` must outlive the result. With `sets_sysctls`, it also calls sysctls_size_connections() when that is due. */
struct source_ports *source_ports_new(
	struct auditor *auditor, const struct node *node, bool sets_sysctls);
/* Call this after auditor_free(). It accepts NULL, and always returns NULL. */
struct source_ports *source_ports_free(struct source_ports *p);
/* Call this after each reading of the counters. */
void source_ports_counted(struct source_ports *p, const struct traffic_table *counted);
/* `p` may be NULL. The list is valid until the next turn of the event loop. */
struct short_clients source_ports_short(const struct source_ports *p);
