/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What connection tracking tells of second ways. Unlike outgoing.h, it sees containers, and what NAT has done. */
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
	struct flow *list;
	/* The open connections through a VIP whose port NAT has changed, because an older one to that backend had it. */
	size_t n_moved;
	struct vip_connection *moved;
	bool is_whole; /* all entries were read */
};

/* Of `node` it needs the addresses. Caller frees both lists. */
struct flows flows_read(const struct node *node);
