/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/heap.h"

#include <malloc.h>

/*
 * malloc() keeps freed blocks of up to this many bytes for reuse. That covers the largest arrays that a change of the
 * VIP table needs; getting new pages for them each time would be slow.
 */
#define REUSED_MAX (4 << 20)

void heap_init(void)
{
	mallopt(M_MMAP_THRESHOLD, REUSED_MAX);
	mallopt(M_TRIM_THRESHOLD, REUSED_MAX);
}

void heap_trim(void)
{
	malloc_trim(0);
}
