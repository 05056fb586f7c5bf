/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/dns/dcos_names.h"

#include <errno.h>

#include "agent/base/array.h"
#include "agent/base/dcos.h"
#include "agent/base/resolve.h"
#include "agent/table/names.h"

/* To find VIP names that DC/OS resolves to other addresses, vipd looks up BATCH names about once a second. A pass over
 * 1,000 names takes under four minutes. */
#define BATCH 5
#define BATCH_PAUSE (900 * NSEC_PER_MSEC)
#define ROUND_PAUSE (10 * NSEC_PER_SEC)
/* If a name resolves to another address than its VIP has, it is looked up again after this time before that is
 * reported. The time is longer than the TTL of the answers from DC/OS' DNS server, 5 s. */
#define CONFIRM_AFTER (6 * NSEC_PER_SEC)

struct dcos_names {
	sd_event *loop;
	/* Each batch of names gets a new resolver, so that no answer comes from a cache. The pointer is NULL while
	 * no look-up runs. */
	struct resolver *resolver;
	size_t n_batch, n_found;
	struct name_difference batch[BATCH], found[DCOS_NAMES_MAX];
	bool is_second_try;
	/* The next batch continues at this VIP of the table. The key is all zeros between two passes over the table. */
	struct service_key last;
	nsec_t due;
};

static struct name_difference *find(struct dcos_names *d, const struct ip_addr *address)
{
	for (size_t i = 0; i < d->n_found; i++)
		if (ip_addr_equal(&d->found[i].vip.address, address))
			return &d->found[i];
	return NULL;
}

static void drop(struct dcos_names *d, struct name_difference *one)
{
	free(one->name);
	*one = d->found[--d->n_found];
}

static void drop_ended(struct dcos_names *d, const struct vip_table *table)
{
	for (size_t i = d->n_found; i-- > 0;) {
		const struct vip *vip = vip_table_find(table, &d->found[i].vip);

		if (!vip || !str_equal(vip->name, d->found[i].name))
			drop(d, &d->found[i]);
	}
}

static void clear_batch(struct dcos_names *d)
{
	for (; d->n_batch; d->n_batch--)
		free(d->batch[d->n_batch - 1].name);
}

static void choose_batch(struct dcos_names *d, const struct vip_table *table)
{
	size_t i = array_lower_bound(
		table->vips, table->n_vips, sizeof(*table->vips), &d->last, array_cmp_service);

	clear_batch(d);
	if (!d->last.port && !dcos_is_here())
		return;
	for (; i < table->n_vips && d->n_batch < BATCH; i++) {
		const struct vip *vip = &table->vips[i];

		if (vip->name && str_ends_with(vip->name, "." NAMES_SUFFIX) &&
			!ip_addr_equal(&vip->key.address, &d->last.address))
			d->batch[d->n_batch++] =
				(struct name_difference){xstrdup(vip->name), vip->key};
		d->last = vip->key;
	}
}

/* Starts the look-ups that have not begun, and returns whether all have ended. */
static bool ask_batch(struct dcos_names *d)
{
	bool have_ended = true;

	for (size_t i = 0; i < d->n_batch; i++) {
		AUTO_FREE char *absolute = xasprintf("%s.", d->batch[i].name);
		struct ip_addr first;

		have_ended &= resolver_ask(d->resolver, absolute, &first) != -EAGAIN;
	}
	return have_ended;
}

/* Compares the resolver's answer for a name with the address of its VIP, and updates the list of differences.
 * Returns true if a new difference must be confirmed by a second look-up. Without an answer in the VIP's address
 * family, the list stays as it is. */
static bool take_answer(struct dcos_names *d, const struct name_difference *asked)
{
	AUTO_FREE char *absolute = xasprintf("%s.", asked->name);
	struct ip_addr got[RESOLVER_ADDRESSES_MAX];
	size_t n = resolver_ask_all(d->resolver, absolute, got), other = 0;
	struct name_difference *known = find(d, &asked->vip.address);

	if (!n || got[0].family != asked->vip.address.family)
		return false;
	while (other < n && ip_addr_equal(&got[other], &asked->vip.address))
		other++;
	if (known && other == n)
		drop(d, known);
	if (known || other == n || d->n_found == DCOS_NAMES_MAX)
		return false;
	if (!d->is_second_try)
		return true;
	d->found[d->n_found++] =
		(struct name_difference){xstrdup(asked->name), asked->vip, got[other]};
	return false;
}

/* The resolver's callback has nothing to do, because the next dcos_names_update() fetches the answers. */
static void on_ready(void *userdata)
{
}

/* Collects the answers for the current batch of names, and starts the next batch. Returns the time until the next
 * call. */
static nsec_t step(struct dcos_names *d, const struct vip_table *table)
{
	if (d->resolver) {
		bool tries_again = false;

		if (!ask_batch(d))
			return BATCH_PAUSE;
		for (size_t i = 0; i < d->n_batch; i++)
			tries_again |= take_answer(d, &d->batch[i]);
		d->resolver = resolver_free(d->resolver);
		d->is_second_try = tries_again;
		if (tries_again)
			return CONFIRM_AFTER;
	}
	if (!d->is_second_try)
		choose_batch(d, table);
	if (!d->n_batch) {
		d->last = (struct service_key){0};
		return ROUND_PAUSE;
	}
	if (resolver_new(d->loop, on_ready, NULL, &d->resolver) == 0)
		(void)ask_batch(d);
	return BATCH_PAUSE;
}

const struct name_difference *dcos_names_update(
	struct dcos_names *d, const struct vip_table *table, size_t *ret_n)
{
	if (now_ns() >= d->due)
		d->due = now_ns() + step(d, table);
	drop_ended(d, table);
	*ret_n = d->n_found;
	return d->found;
}

struct dcos_names *dcos_names_new(sd_event *loop)
{
	struct dcos_names *d = xcalloc(1, sizeof(*d));

	d->loop = loop;
	return d;
}

struct dcos_names *dcos_names_free(struct dcos_names *d)
{
	if (!d)
		return NULL;
	resolver_free(d->resolver);
	clear_batch(d);
	for (size_t i = 0; i < d->n_found; i++)
		free(d->found[i].name);
	free(d);
	return NULL;
}
