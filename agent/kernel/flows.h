/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Where containers are connected to, by connection tracking: outgoing.h does not see their sockets. */
#include "agent/base/node.h"
#include "ipvs/connections.h"

/* So many entries are read. They come in the order of a hash, so they are a fair sample of a larger table. */
#define FLOWS_MAX 32768

struct flow {
	struct ip_addr client;
	struct service_key backend;
	struct service_key asked; /* a VIP, a published port, or the backend itself */
};

struct flows {
	/* Of all clients but the node itself, also if they have just ended. Sorted by client, backend and `asked`. */
	size_t n;
	struct flow *list; /* the owner frees it */
	/* The families (NETCONF_*) in which NAT may have changed the port of an open connection through a VIP. */
	unsigned int moved;
};

/* Of `node` it needs the addresses. */
struct flows flows_read(const struct node *node);
