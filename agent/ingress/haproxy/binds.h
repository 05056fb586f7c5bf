/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Whether HAProxy can listen at an address and port of this node. It can if vipd can bind a socket there, or if HAProxy
 * has the port already, by a `bind` line of the configuration in force. vipd asks before a reload, because all ports of
 * HAProxy rest while it tries to get one that is taken.
 */
#include "agent/ingress/haproxy/haproxy_config.h"

/* Returns whether any program would answer at this address and port, if the node had the address. */
bool binds_is_taken(const char *address, int port);
/* Returns whether this port is free, or HAProxy has it. */
bool binds_can_have(const struct haproxy_settings *settings, const char *address, int port);
/* Returns whether the pool must run without its port for statistics, because another program has it. A version that is
 * `in_force` without the port stays so, or HAProxy would take the port while that program restarts. */
bool binds_lack_stats(const struct haproxy_settings *settings, const struct pool *p, bool in_force);
/* Returns an error that names a port of the pool which HAProxy cannot have, or NULL. Caller frees. */
char *binds_check(const struct haproxy_settings *settings, const struct pool *p);
/* Returns an error if the pool would take the port of a server that is stopped, which might then not start again.
 * Otherwise it returns NULL. Caller frees. */
char *binds_spare_server(const struct haproxy_settings *settings, const struct pool *p, int port);

/* Returns whether a process may run that sends its inner hops to the abstract socket. After a reload it still serves its
 * open connections, so the next process has to listen there. */
bool binds_need_abstract_hop(const struct haproxy_settings *settings);

/* The ports of a configuration that is being made. `haproxy -c` accepts a port twice, but HAProxy then does not start.
 * Set `settings`, and leave the rest 0. */
struct node_ports {
	const struct haproxy_settings *settings;
	uint8_t bits[65536 / 8];
};

/* Notes the ports of a pool's document as used. */
void binds_use_pool(struct node_ports *used, const struct pool *p);
/* Notes an application's port as used. Returns false if it is used already, or HAProxy cannot have it. `userdata` is a
 * struct node_ports, so that this fits struct spares_ports. */
bool binds_claim(void *userdata, const char *address, int port);
/* Returns whether the port is unused, and neither HAProxy nor another program has it. */
bool binds_is_free(const struct node_ports *used, const char *address, int port);
