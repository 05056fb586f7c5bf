/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/publish/delivery.h"

void delivery_add(struct delivery *d, struct store *store, const struct version *version)
{
	store_free(d->waiting.store);
	d->waiting = (struct parcel){store, *version};
}

bool delivery_is_busy(const struct delivery *d)
{
	return d->begun.store || d->waiting.store;
}

struct vip_table *delivery_step(struct delivery *d, bool no_ipv6, struct version *ret_version)
{
	struct vip_table *table;

	if (!d->begun.store && d->waiting.store) {
		size_t n;
		const struct record *const *records = store_sorted(d->waiting.store, &n);

		if (!d->maker || d->no_ipv6 != no_ipv6) {
			table_maker_free(d->maker);
			d->maker = table_maker_new(no_ipv6);
			d->no_ipv6 = no_ipv6;
		}
		table_maker_begin(d->maker, records, n);
		d->begun = d->waiting;
		d->waiting.store = NULL;
	}
	table = d->begun.store ? table_maker_read(d->maker, DELIVERY_PORTION) : NULL;
	if (table) {
		*ret_version = d->begun.version;
		store_free(d->last);
		d->last = STEAL(d->begun.store);
	}
	return table;
}

void delivery_clear(struct delivery *d)
{
	d->maker = table_maker_free(d->maker);
	d->last = store_free(d->last);
	d->begun.store = store_free(d->begun.store);
	d->waiting.store = store_free(d->waiting.store);
}
