/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What vipd has found out about a service that a node offers. options.h has what its owner has written. Pure. */
#include <stdbool.h>

#include "ipvs/model.h"

/* The container behind a published port, as its runtime tells it. All zero: not known. */
struct container_port {
	struct ip_addr address, address6; /* AF_UNSPEC: it has none that its node can reach */
	uint16_t port;
};
bool container_port_equal(const struct container_port *a, const struct container_port *b);

/* What its node tells about a server with the option `primary`. */
struct primary_words {
	bool shaky;   /* its check has failed last, but not often enough yet; or it is slow */
	bool standby; /* its check has given that answer last */
	bool behind;  /* as in struct primary_watch */
	bool unclear; /* primary_is_unclear() */
	bool astray;  /* primary_may_follow_another(), beside a holder that works */
	/* Nodes of earlier releases know no record, and choose by the next two. */
	uint32_t reign; /* 0: it does not have the name */
	bool replaced;  /* it must not get it */
	bool old;       /* such a node has written them; otherwise they follow the record */
};

/* All zero: none. */
struct backend_notes {
	struct primary_words primary;
	/* Only this node knows the next three. */
	bool orphaned; /* it is elsewhere, and the node that offers it is down */
	bool stale;    /* of a primary: its vipd has not renewed the check's result for long */
	struct container_port container; /* only of this node's own services */
	/* Of a service that tags offer, for people: "allocation ID of job web, owner nomad/default". NULL for all others. */
	const char *origin;
};

/* The notes of a backend that has `n`, which may be NULL. */
const struct backend_notes *notes_or_none(const struct backend_notes *n);
/* What Nomad, Consul or Docker has against the service: the end of its origin, after the owner. NULL: nothing. Takes NULL. */
const char *notes_objection(const struct backend_notes *n);
/* Both may be NULL. */
bool notes_equal(const struct backend_notes *a, const struct backend_notes *b);

struct arena;
/* A copy for a table; NULL if there are none. */
const struct backend_notes *notes_keep(struct arena *arena, const struct backend_notes *n);
