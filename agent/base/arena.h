/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Memory that is freed all at once, for a document or a table. */
#include <stddef.h>

struct arena;

struct arena *arena_new(void);
/* For a few bytes, where there are thousands of arenas. */
struct arena *arena_new_small(void);
struct arena *arena_free(struct arena *a); /* takes NULL; returns NULL */
/* n zeroed bytes, aligned for any type. */
void *arena_alloc(struct arena *a, size_t n);
/* n zeroed elements of `size` bytes. If their product overflows, the process ends, as when it is out of memory. */
void *arena_array(struct arena *a, size_t n, size_t size);
/* The same, but not zeroed. */
void *arena_reserve(struct arena *a, size_t n, size_t size);
void *arena_copy(struct arena *a, const void *bytes, size_t n);
char *arena_strndup(struct arena *a, const char *s, size_t n);
char *arena_strdup(struct arena *a, const char *s);
__attribute__((format(printf, 2, 3))) char *arena_printf(struct arena *a, const char *format, ...);
/* Frees everything, but keeps some memory for new allocations. */
void arena_reset(struct arena *a);
