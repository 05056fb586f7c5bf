/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/heap.h"

#include <malloc.h>

/* The largest arrays that a change needs. It would be slow to get new pages for them each time. */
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
