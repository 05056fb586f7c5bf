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

/* The data with which a database server has started. All fields are zero if its check does not tell that. */
struct primary_start {
	uint64_t run; /* An id that changes with each start of the server. */
	/* The server's position (sources/services/position.h) when it first passed in that run. `stored` is that of
	 * position_reached(). */
	uint64_t stored, applied;
};

/* How much of the holder's log a standby has copied. That proves that the holder has had it. */
struct primary_copy {
	uint32_t term; /* The holder's term; 0 if nothing is known. */
	uint64_t stored;
};

static inline bool primary_copy_equal(const struct primary_copy *a, const struct primary_copy *b)
{
	return a->term == b->term && a->stored == b->stored;
}

/* Whether a server has the data that the name has had. Only with DATA_PRESUMED does it get reads. */
enum primary_data {
	DATA_PRESUMED,
	DATA_UNCHECKED, /* The holder has stopped, and no check has read its position since. */
	DATA_LACKING,
};

/* What a node tells the others about its server with the option `primary`. The holder is the server that has the name
 * now. */
struct primary_words {
	/* The server's last check has failed, but not often enough to count yet; or the check is slow. */
	bool shaky;
	bool standby;  /* The server's last check has answered "standby". */
	bool detached; /* That standby receives nothing. */
	/* The server has missed writes of the holder, and has not caught up since. */
	bool behind;
	bool unclear; /* The server's check has told no role for a while. */
	bool full;    /* The server has had no free connection slot for PRIMARY_FULL_AFTER. */
	bool astray;  /* The holder works, but this standby might be following another server. */
	bool deposed; /* Sentinel has promoted one of its replicas. */
	bool cut_off; /* It is the holder, and may have been replaced (primary/minority.h). */
	bool holds;   /* The record (primary/record.h) names this server as the holder. */
	/* The server has lost the name, or is barred. */
	bool replaced;
	/* The words are from a state file of a release that kept no records, so they are not derived from one. */
	bool old;
	/* PostgreSQL's system identifier, which a primary shares with its standbys, and with no database that was made
	 * anew. It is 0 if the check tells none. */
	uint64_t system_id;
	/* A hash of the id of the writes that it has last passed with. Only the check by Sentinel tells one. */
	uint64_t history;
	struct primary_start
		start; /* The start is that of the last run in which the server has passed. */
	struct primary_copy copied; /* What the server had when it last lost touch with a holder. */
	enum primary_data data;
};

enum crash_news : uint8_t {
	CRASH_NO_NEWS,
	CRASH_LOOPS, /* The backend keeps crashing, whether it runs now or not. */
	CRASH_FINAL, /* It has crashed, and nothing will start it again. */
};

/* A struct of zeros means that the backend has no notes. */
struct backend_notes {
	struct primary_words primary;
	/* Clients that have IPv4 are not sent to the service's IPv6 address; see node.is_address6_spare. */
	bool is_ipv6_spare;
	/* The check fails, and the server itself has said that it does not serve. Only a check by gRPC tells that. */
	bool sick;
	/* The backend's container or unit has crashed; origin.objection says how. */
	bool crashed;
	enum crash_news crash;
	bool is_held; /* The container is well, but a rollout holds it out. */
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
