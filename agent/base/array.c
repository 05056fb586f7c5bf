/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/array.h"

size_t array_lower_bound(const void *list, size_t n, size_t size, const void *key,
	int (*cmp)(const void *element, const void *key))
{
	size_t low = 0, high = n;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (cmp((const char *)list + middle * size, key) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

void *array_find(const void *list, size_t n, size_t size, const void *key,
	int (*cmp)(const void *element, const void *key))
{
	size_t i = array_lower_bound(list, n, size, key, cmp);
	const char *found;

	if (i >= n)
		return NULL;
	found = (const char *)list + i * size;
	return cmp(found, key) == 0 ? (void *)found : NULL;
}

void *array_assign(void *to, const void *from, size_t n, size_t size)
{
	size_t room = 1;

	while (room < n)
		room *= 2;
	to = xrealloc(to, room, size);
	return n ? memcpy(to, from, n * size) : to;
}

/* Returns the first of the elements that it skips. */
static const void *skip(const void **list, size_t *n_left, size_t n, size_t size)
{
	const char *first = *list;

	*list = first + n * size;
	*n_left -= n;
	return first;
}

const void *array_next_unpaired(struct array_pair *p, int (*cmp)(const void *a, const void *b))
{
	const size_t run = 32;

	while (p->n_a || p->n_b) {
		bool same = p->n_a >= run && p->n_b >= run && memcmp(p->a, p->b, run * p->size) == 0;
		int c = same ? 0 : !p->n_a ? 1 : !p->n_b ? -1 : cmp(p->a, p->b);

		if (c < 0)
			return skip(&p->a, &p->n_a, 1, p->size);
		if (c > 0)
			return skip(&p->b, &p->n_b, 1, p->size);
		skip(&p->a, &p->n_a, same ? run : 1, p->size);
		skip(&p->b, &p->n_b, same ? run : 1, p->size);
	}
	return NULL;
}

size_t array_sort_unique(void *list, size_t n, size_t size, int (*cmp)(const void *a, const void *b))
{
	char *bytes = list;
	size_t n_kept = 1;

	if (n < 2)
		return n;
	qsort(list, n, size, cmp);
	for (size_t i = 1; i < n; i++)
		if (cmp(bytes + (n_kept - 1) * size, bytes + i * size) != 0)
			memmove(bytes + n_kept++ * size, bytes + i * size, size);
	return n_kept;
}

int array_cmp_address(const void *a, const void *b)
{
	return ip_addr_cmp(a, b);
}

int array_cmp_service(const void *a, const void *b)
{
	return service_key_cmp(a, b);
}

size_t addresses_sort(struct ip_addr *list, size_t n)
{
	size_t n_kept = 0;

	if (n)
		qsort(list, n, sizeof(*list), array_cmp_address);
	for (size_t i = 0; i < n; i++)
		if (list[i].family != AF_UNSPEC &&
			!(n_kept && ip_addr_equal(&list[i], &list[n_kept - 1])))
			list[n_kept++] = list[i];
	return n_kept;
}

bool addresses_have(const struct ip_addr *sorted, size_t n, const struct ip_addr *address)
{
	return array_find(sorted, n, sizeof(*sorted), address, array_cmp_address);
}

bool addresses_include(const struct ip_addr *list, size_t n, const struct ip_addr *address)
{
	for (size_t i = 0; i < n; i++)
		if (ip_addr_equal(&list[i], address))
			return true;
	return false;
}
