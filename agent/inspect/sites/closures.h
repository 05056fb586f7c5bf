/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A closure is a host name that labels ask for, and that vipd itself keeps visitors from. Either a router of Traefik
 * that is left out closes it, or its service is left out or has crashed, or an application that has gone still keeps it. The module is pure.
 */
#include "agent/ingress/vips.h"
#include "agent/inspect/left_out.h"

struct closure {
	const char *host, *text, *fix;
	/* An application keeps the name until this time, in seconds since 1970. It is 0 for a router, which may
	 * close only some paths of the host. */
	int64_t until;
	bool is_of_router;
	bool is_mistake; /* Nobody has meant to close these paths, so it counts although others work. */
};

struct closures {
	size_t n;
	struct closure *list; /* The caller frees the list. A host can be in it several times. */
};

/* Finds the pool's closures, with their texts in `arena`. */
struct closures closures_find(struct arena *arena, const struct pool *p,
	const struct vip_table *table, const struct left_out *left_out,
	const struct host_routes *routes);
/* Returns the closure's text, with the time that is left at `now`. */
const char *closure_say(struct arena *arena, const struct closure *c, int64_t now);
