/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A list of blocks, the newest first. An allocation takes the next bytes of the newest one. Blocks grow from 4 KiB to
 * 256 KiB, so a small table needs little memory and a large one few blocks. What is larger gets a block of its own.
 *
 * Under AddressSanitizer a gap follows each allocation, and every byte of a block that is not allocated is poisoned.
 */
#include "agent/base/arena.h"

#include <stdarg.h>
#include <stdckdint.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/base/util.h"

#if __has_feature(address_sanitizer)
#include <sanitizer/asan_interface.h>
/* The gap has at least 32 bytes. It ends at a multiple of 8, because the sanitizer tracks groups of 8 bytes. */
#define WITH_GAP(n) (((n) + 32 + 7) / 8 * 8)
#else
#define WITH_GAP(n) (n)
#define ASAN_POISON_MEMORY_REGION(p, n) ((void)0)
#define ASAN_UNPOISON_MEMORY_REGION(p, n) ((void)0)
#endif

#define BLOCK_SMALL ((size_t)128)
#define BLOCK_MIN ((size_t)4096)
#define BLOCK_MAX ((size_t)256 * 1024)

struct block {
	struct block *next;
	size_t size, used;
	max_align_t data[];
};

struct arena {
	struct block *blocks;
	size_t block_size; /* of the next ordinary block */
};

struct arena *arena_new(void)
{
	struct arena *a = xcalloc(1, sizeof *a);

	a->block_size = BLOCK_MIN;
	return a;
}

struct arena *arena_new_small(void)
{
	struct arena *a = arena_new();

	a->block_size = BLOCK_SMALL;
	return a;
}

static void free_blocks(struct block *b)
{
	for (struct block *next; b; b = next) {
		next = b->next;
		free(b);
	}
}

struct arena *arena_free(struct arena *a)
{
	if (!a)
		return NULL;
	free_blocks(a->blocks);
	free(a);
	return NULL;
}

void arena_reset(struct arena *a)
{
	if (!a->blocks)
		return;
	free_blocks(a->blocks->next);
	a->blocks->next = NULL;
	ASAN_POISON_MEMORY_REGION(a->blocks->data, a->blocks->used);
	a->blocks->used = 0;
}

static struct block *block_new(struct arena *a, size_t n)
{
	struct block *b;
	size_t size = n > a->block_size / 4 ? n : a->block_size, n_bytes;

	if (ckd_add(&n_bytes, sizeof *b, size))
		abort();
	b = xrealloc(NULL, 1, n_bytes);
	b->size = size;
	b->used = 0;
	ASAN_POISON_MEMORY_REGION(b->data, size);
	if (size == n && a->blocks) { /* a block of its own: the newest one stays in use */
		b->next = a->blocks->next;
		a->blocks->next = b;
		return b;
	}
	b->next = a->blocks;
	a->blocks = b;
	if (a->block_size < BLOCK_MAX)
		a->block_size *= 2;
	return b;
}

static void *take(struct arena *a, size_t n)
{
	struct block *b = a->blocks;
	void *p;

	if (!b || b->size - b->used < WITH_GAP(n))
		b = block_new(a, WITH_GAP(n));
	p = (char *)b->data + b->used;
	b->used += WITH_GAP(n);
	ASAN_UNPOISON_MEMORY_REGION(p, n);
	return p;
}

void *arena_reserve(struct arena *a, size_t n, size_t size)
{
	const size_t align = _Alignof(max_align_t);
	struct block *b = a->blocks;
	size_t n_bytes;

	if (ckd_mul(&n_bytes, n, size))
		abort();
	if (b) {
		size_t pad = -b->used & (align - 1);
		b->used = b->size - b->used < pad ? b->size : b->used + pad;
	}
	return take(a, n_bytes);
}

void *arena_array(struct arena *a, size_t n, size_t size)
{
	return memset(arena_reserve(a, n, size), 0, n * size);
}

void *arena_alloc(struct arena *a, size_t n)
{
	return arena_array(a, n, 1);
}

void *arena_copy(struct arena *a, const void *bytes, size_t n)
{
	void *copy = arena_reserve(a, n, 1);

	return n ? memcpy(copy, bytes, n) : copy;
}

char *arena_strndup(struct arena *a, const char *s, size_t n)
{
	char *p = take(a, n + 1);

	memcpy(p, s, n);
	p[n] = '\0';
	return p;
}

char *arena_strdup(struct arena *a, const char *s)
{
	return arena_strndup(a, s, strlen(s));
}

char *arena_printf(struct arena *a, const char *format, ...)
{
	va_list args;
	char *text, *p;
	int n;

	va_start(args, format);
	n = vasprintf(&text, format, args);
	va_end(args);
	if (n < 0)
		abort();
	p = arena_strndup(a, text, (size_t)n);
	free(text);
	return p;
}
