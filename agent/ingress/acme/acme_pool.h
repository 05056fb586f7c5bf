/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
#include <stddef.h>
#include <stdint.h>

/* A pool that runs on this node, and the host names for which it needs certificates. */
struct acme_pool {
	char *name;
	/* One line for each host: "HOST", or "HOST OWNER" if an application publishes it. */
	char *hosts;
	size_t n_nodes;
	/* The nodes that run the pool, this one among them, in an order that all agree on. */
	uint64_t *nodes;
	char *left_out; /* acme.c notes the first host beyond its limits here. */
};
