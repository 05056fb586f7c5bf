/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Which nodes run a pool. There is no leader: all nodes know the same candidates, and so come to the same answer.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct candidate {
	uint64_t node;
	bool remote; /* the pool has an address of its own, and the node is not in its network */
	bool holds;  /* that address: it keeps it when others join */
	uint64_t since; /* it has had clients there, ms since 1970. Of two, the later one has taken over */
	bool runs;   /* the pool already: it keeps it, too */
	bool failed; /* it tried and could not: a port is taken, for example */
	bool lingers; /* it has failed, but has an earlier version; candidates.h looks at it */
	bool drained; /* by an operator; candidates.h looks at it */
	bool leaving; /* its host is shutting down; likewise */
};

/* Whether `node` is among the first `count` candidates. Sorts them: the pool's nodes come first, and the first one of all has the
 * pool's own address. */
bool placement_has(const char *pool, struct candidate *list, size_t n, size_t count, uint64_t node);
