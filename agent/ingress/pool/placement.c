/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/placement.h"

#include <stdlib.h>

/* Another order of the nodes for each pool, so that the pools spread over them. FNV-1a, and splitmix64's end. */
static uint64_t rank_of(const char *pool, uint64_t node)
{
	uint64_t h = 0xcbf29ce484222325;

	for (; *pool; pool++)
		h = (h ^ (uint8_t)*pool) * 0x100000001b3;
	h ^= node;
	h = (h ^ h >> 30) * 0xbf58476d1ce4e5b9;
	h = (h ^ h >> 27) * 0x94d049bb133111eb;
	return h ^ h >> 31;
}

static int compare(const void *a, const void *b, void *pool)
{
	const struct candidate *x = a, *y = b;
	uint64_t rank_x = rank_of(pool, x->node), rank_y = rank_of(pool, y->node);

	if (x->remote != y->remote)
		return x->remote ? 1 : -1;
	if (x->holds != y->holds)
		return x->holds ? -1 : 1;
	if (x->holds && x->since != y->since)
		return x->since > y->since ? -1 : 1;
	if (x->runs != y->runs)
		return x->runs ? -1 : 1;
	if (x->failed != y->failed)
		return x->failed ? 1 : -1;
	return (rank_x > rank_y) - (rank_x < rank_y);
}

bool placement_has(const char *pool, struct candidate *list, size_t n, size_t count, uint64_t node)
{
	qsort_r(list, n, sizeof(*list), compare, (void *)(uintptr_t)pool);
	for (size_t i = 0; i < n && i < count; i++)
		if (list[i].node == node)
			return true;
	return false;
}
