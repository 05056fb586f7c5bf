/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/zones.h"

#include <ctype.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"

bool zone_is_name(const char *name)
{
	size_t n = 0;

	while (isalnum((unsigned char)name[n]) || (name[n] && strchr("._-", name[n])))
		n++;
	return n > 0 && n <= ZONE_NAME_MAX && !name[n];
}

/* Orders pointers into one array of zones by the node's address, and then by position, which makes qsort() stable. */
static int cmp_entry(const void *pa, const void *pb)
{
	const struct node_zone *a = *(const struct node_zone *const *)pa;
	const struct node_zone *b = *(const struct node_zone *const *)pb;
	int r = ip_addr_cmp(&a->address, &b->address);

	return r ? r : COMPARE(a, b);
}

struct zones zones_new(struct arena *arena, const struct node_zone *list, size_t n)
{
	AUTO_FREE const struct node_zone **sorted = xcalloc(n + 1, sizeof(struct node_zone *));
	struct zones z = {.list = arena_array(arena, n, sizeof(*z.list))};

	for (size_t i = 0; i < n; i++)
		sorted[i] = &list[i];
	qsort(sorted, n, sizeof(struct node_zone *), cmp_entry);
	for (size_t i = 0; i < n; i++)
		if (sorted[i]->address.family &&
			(i == 0 || !ip_addr_equal(&sorted[i]->address, &sorted[i - 1]->address)))
			z.list[z.n++] = (struct node_zone){
				sorted[i]->address, arena_strdup(arena, sorted[i]->name)};
	return z;
}

const char *zones_find(const struct zones *z, const struct ip_addr *address)
{
	const struct node_zone *found =
		array_find(z->list, z->n, sizeof(*z->list), address, array_cmp_address);

	return found ? found->name : NULL;
}

const char *zones_find_own(const struct zones *z, const struct node *node)
{
	const char *zone = zones_find(z, &node->address);

	for (size_t i = 0; !zone && i < node->n_own; i++)
		zone = zones_find(z, &node->own[i]);
	return zone;
}

bool zones_equal(const struct zones *a, const struct zones *b)
{
	if (a->n != b->n)
		return false;
	for (size_t i = 0; a->list != b->list && i < a->n; i++)
		if (!ip_addr_equal(&a->list[i].address, &b->list[i].address) ||
			strcmp(a->list[i].name, b->list[i].name) != 0)
			return false;
	return true;
}
