/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Arrays that grow one element at a time, and sorted ones. Memory is allocated for the next power of two, so that an
 * array is only its `list` and `n`. A list must be NULL at first, and grow by these macros only.
 */
#include "agent/base/util.h"
#include "ipvs/model.h"

static inline void *array_grow(void *list, size_t n, size_t size)
{
	return n & (n - 1) ? list : xrealloc(list, n ? 2 * n : 1, size);
}

/* Adds an element, whose content is undefined, and returns its place. */
#define ARRAY_ADD(list, n) ((list) = array_grow((list), (n), sizeof(*(list))), &(list)[(n)++])
/* The same at an index, before the elements that are there. */
#define ARRAY_INSERT(list, n, at)                                                  \
	({                                                                         \
		size_t _at = (at), _after = (n)-_at;                               \
		(void)ARRAY_ADD(list, n);                                          \
		memmove(&(list)[_at + 1], &(list)[_at], _after * sizeof(*(list))); \
		&(list)[_at];                                                      \
	})
#define ARRAY_REMOVE(list, n, at) \
	memmove(&(list)[at], &(list)[(at) + 1], (--(n) - (at)) * sizeof(*(list)))

/* The index of the first element that is not less than the key. `cmp` gets an element and the key. */
size_t array_lower_bound(const void *list, size_t n, size_t size, const void *key,
	int (*cmp)(const void *element, const void *key));
/* As bsearch(), but the list may be NULL if it is empty. */
void *array_find(const void *list, size_t n, size_t size, const void *key,
	int (*cmp)(const void *element, const void *key));
/* Gives `to`, which may be NULL, these elements instead of its own. Returns its new place, where it may grow. */
void *array_assign(void *to, const void *from, size_t n, size_t size);

/* What is left of two sorted lists. */
struct array_pair {
	const void *a, *b;
	size_t n_a, n_b, size;
};
/* The next element that only one of them has; NULL: none. Fast where they have the same bytes. */
const void *array_next_unpaired(struct array_pair *p, int (*cmp)(const void *a, const void *b));

/* As qsort(), but it keeps one of equal elements, and the list may be NULL if it is empty. Returns how many are left. */
size_t array_sort_unique(void *list, size_t n, size_t size, int (*cmp)(const void *a, const void *b));

/* For qsort() and the functions above: elements that are, or begin with, a struct ip_addr or a struct service_key. */
int array_cmp_address(const void *a, const void *b);
int array_cmp_service(const void *a, const void *b);

/* Sorts addresses, and removes duplicates and those of AF_UNSPEC. Returns how many are left. */
size_t addresses_sort(struct ip_addr *list, size_t n);
bool addresses_have(const struct ip_addr *sorted, size_t n, const struct ip_addr *address);
/* The same for a short list in any order. */
bool addresses_include(const struct ip_addr *list, size_t n, const struct ip_addr *address);
