/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/dns/dns_all.h"

#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/base/util.h"
#include "agent/table/notes.h"
#include "agent/table/options.h"

#define LABEL_SIZE (sizeof(DNS_ALL_LABEL) - 1)

struct instances {
	size_t n, n_examined;
	const struct vip_backend **list;
};

bool dns_all_parse(const uint8_t *name, size_t n, size_t n_zone, uint8_t *ret_name, size_t *ret_n)
{
	size_t end = n - n_zone, last = 0;

	for (size_t at = 0; at < end; at += 1U + name[at])
		last = at;
	if (end - last != LABEL_SIZE || memcmp(name + last, DNS_ALL_LABEL, LABEL_SIZE) != 0)
		return false;
	memcpy(mempcpy(ret_name, name, last), name + end, n_zone);
	*ret_n = last + n_zone;
	return true;
}

/* An instance that is being stopped is left out. So is one whose port may be another program's by now, which has the
 * same weight_reason. */
static bool is_listed(const struct vip_backend *b, const struct dns_srv_search *search)
{
	bool is_spare = b->address.family == AF_INET6 && notes_or_none(b->notes)->is_ipv6_spare;

	return !b->refused && b->weight_reason != WEIGHT_KILLING &&
	       !(is_spare && search->addresses[0].family);
}

static void add_vip(
	struct instances *to, const struct vip *vip, const struct dns_srv_search *search)
{
	const struct dns_srv_filter *f = &search->filter;

	if ((f->protocol && f->protocol != vip->key.protocol) ||
		(f->port && f->port != vip->key.port))
		return;
	for (size_t i = 0; i < vip->n_backends && to->n_examined++ < DNS_SRV_EXAMINED_MAX; i++)
		if (is_listed(&vip->backends[i], search))
			*ARRAY_ADD(to->list, to->n) = &vip->backends[i];
}

static int cmp_task_port(const struct vip_backend *a, const struct vip_backend *b)
{
	return strcmp(a->task, b->task) ?: COMPARE(a->port, b->port);
}

static int cmp_instance(const void *pa, const void *pb)
{
	const struct vip_backend *a = *(const struct vip_backend *const *)pa;
	const struct vip_backend *b = *(const struct vip_backend *const *)pb;

	return cmp_task_port(a, b) ?: ip_addr_cmp(&a->address, &b->address);
}

/* Drops the IPv6 address of each instance that has an IPv4 address, too. */
static void drop_twins(struct instances *all)
{
	size_t n_sorted = array_sort_unique(all->list, all->n, sizeof(*all->list), cmp_instance);

	all->n = 0;
	for (size_t i = 0; i < n_sorted; i++) {
		const struct vip_backend *b = all->list[i];

		if (!all->n || b->address.family == AF_INET ||
			cmp_task_port(all->list[all->n - 1], b) != 0)
			all->list[all->n++] = b;
	}
}

static int cmp_record(const void *a, const void *b)
{
	return destination_cmp(a, b);
}

struct destination *dns_all_find(const struct vip_table *table, const struct dns_srv_search *search,
	uint8_t family, struct dns_srv_set *ret)
{
	struct instances all = {0};
	struct destination *records;
	size_t n, first;

	for (size_t i = 0; i < ARRAY_SIZE(search->addresses); i++) {
		const struct ip_addr *a = &search->addresses[i];

		if (!a->family || (family && a->family != family))
			continue;
		for (const struct vip *vip = NULL; (vip = vip_table_next_at(table, a, vip));)
			add_vip(&all, vip, search);
	}
	if (all.n > 1 && !family && search->addresses[0].family && search->addresses[1].family)
		drop_twins(&all);
	records = xcalloc(all.n + 1, sizeof(*records));
	for (size_t i = 0; i < all.n; i++)
		records[i] = (struct destination){.address = all.list[i]->address,
			.port = family ? 0 : all.list[i]->port,
			.share = options_or_none(all.list[i]->options)->weight};
	n = array_sort_unique(records, all.n, sizeof(*records), cmp_record);
	free(all.list);

	ret->cut = n > search->max || all.n_examined > DNS_SRV_EXAMINED_MAX;
	ret->n = MIN(n, search->max);
	first = n > search->max ? search->seed % (n - search->max + 1) : 0;
	for (size_t i = 0; i < ret->n; i++)
		ret->list[i] = &records[first + i];
	return records;
}
