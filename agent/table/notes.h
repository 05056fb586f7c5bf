/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What vipd has found out about a service that a node offers. options.h has what its owner has written. Pure. */
#include <stdbool.h>

#include "agent/table/origin.h"
#include "ipvs/model.h"

/* The address and port of the container behind a published port, as its runtime tells them. All fields are zero if they
 * are not known. */
struct container_port {
	/* The family is AF_UNSPEC if the container has no such address that its node can reach. */
	struct ip_addr address, address6;
	uint16_t port;
};
bool container_port_equal(const struct container_port *a, const struct container_port *b);

/* What a node tells the others about its server with the option `primary`. The holder is the server that has the name
 * now. */
struct primary_words {
	/* The server's last check has failed, but not often enough to count yet; or the check is slow. */
	bool shaky;
	bool standby; /* The server's last check has answered "standby". */
	/* The server has missed writes of the holder, and has not followed a primary since. */
	bool behind;
	bool unclear; /* The server's check has told no role for a while. */
	bool full;    /* The server has had no free connection slot for PRIMARY_FULL_AFTER. */
	bool astray;  /* The holder works, but this standby might be following another server. */
	/* Nodes of earlier releases do not know the record of holders (primary/record.h). They choose the server with
	 * the highest `reign`, which is 0 if the server does not have the name. */
	uint32_t reign;
	bool replaced; /* Nodes of earlier releases must not give the name to this server. */
	/* A node of an earlier release has written `reign` and `replaced`. Otherwise they are derived from the
	 * record. */
	bool old;
	/* PostgreSQL's system identifier, which a primary shares with its standbys, and with no database that was made
	 * anew. It is 0 if the check tells none. */
	uint64_t system_id;
};

/* A struct of zeros means that the backend has no notes. */
struct backend_notes {
	struct primary_words primary;
	/* Clients that have IPv4 are not sent to the service's IPv6 address; see node.is_address6_spare. */
	bool is_ipv6_spare;
	/* The next three fields are not sent to other nodes. */
	/* The backend is on another machine than the node that offers it, and that node is down. */
	bool orphaned;
	/* The backend has the option `primary`, and its vipd has long not renewed the check's result. */
	bool stale;
	/* The container is known only for this node's own services. */
	struct container_port container;
	struct service_origin origin; /* The origin is empty unless tags offer the service. */
};

/* Returns `n`, or empty notes if `n` is NULL. */
const struct backend_notes *notes_or_none(const struct backend_notes *n);
/* `a` and `b` may be NULL, which equals empty notes. */
bool notes_equal(const struct backend_notes *a, const struct backend_notes *b);

struct arena;
/* Copies the notes into a table's arena. Returns NULL if they are empty. */
const struct backend_notes *notes_keep(struct arena *arena, const struct backend_notes *n);
