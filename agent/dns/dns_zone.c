/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/dns/dns_zone.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/strset.h"
#include "agent/base/util.h"
#include "agent/table/names.h"

/* The zone knows the names above a name only up to this many labels. Otherwise one VIP could cost a hundred entries. */
#define ABOVE_LABELS_MAX 6
/* Queries wait while the zone changes: about a millisecond for so many VIPs. */
#define STEP_MAX 2000

/* The VIPs of a name at one address. */
struct use {
	struct ip_addr address;
	bool lingers;
	int n;
};

/* It stays when its name goes, because a strset only grows. */
struct entry {
	struct dns_name found;
	uint32_t n_below; /* the entries next below it that exist */
	uint32_t n_uses;
	struct use *uses;
};

struct lingerer {
	uint32_t name;
	struct ip_addr address;
};

struct dns_zone {
	struct arena *arena;
	struct strset names;   /* without the zone, in DNS' form */
	struct entry *entries; /* by number of the name */
	size_t n_existing, n_names, n_lingerers;
	struct lingerer *lingerers;
	uint32_t serial;
	unsigned int lacks, incomplete; /* as its table */
};

/* "redis.marathon.l4lb.thisdcos.directory" without the zone and in DNS' form, or all of "redis.vip.internal"; returns its
 * length, 0 if this is no name. */
static size_t relative_name(const char *text, uint8_t ret[static NAMES_MAX + 1])
{
	size_t n = names_bare_length(text), length_at = 0;

	if (strlen(text) > NAMES_MAX)
		return 0;
	for (size_t i = 0; i <= n; i++) {
		size_t n_label = i - length_at;

		if (i < n && text[i] != '.') {
			ret[i + 1] = (uint8_t)text[i];
			continue;
		}
		if (n_label < 1 || n_label > NAMES_LABEL_MAX)
			return 0;
		ret[length_at] = (uint8_t)n_label;
		length_at = i + 1;
	}
	return n + 1;
}

size_t dns_zone_name(const char *text, uint8_t ret[static DNS_ZONE_NAME_MAX])
{
	size_t n = relative_name(text, ret);

	if (n)
		ret[n++] = 0;
	return n;
}

static uint32_t add_name(struct dns_zone *z, const uint8_t *name, size_t n_name)
{
	size_t n = z->names.n;
	uint32_t i = strset_add(&z->names, name, n_name);

	if (i == n)
		*ARRAY_ADD(z->entries, n) = (struct entry){0};
	return i;
}

/* Where the last ABOVE_LABELS_MAX labels of a name begin; 0 if it has no more than those. */
static size_t find_tail(const uint8_t *name, size_t n_name)
{
	size_t tail = 0;

	for (size_t at = 0, n_labels = 1; at < n_name; at += 1U + name[at], n_labels++)
		if (n_labels > ABOVE_LABELS_MAX)
			tail += 1U + name[tail];
	return tail;
}

static bool exists(const struct dns_name *name)
{
	return name->has_below || name->v4.family || name->v6.family;
}

/* Addresses that linger count only if the table does not have the name. */
static struct dns_name choose_addresses(const struct entry *e)
{
	struct dns_name present = {0}, lingering = {0};

	for (size_t i = 0; i < e->n_uses; i++) {
		const struct use *u = &e->uses[i];
		struct dns_name *name = u->lingers ? &lingering : &present;
		struct ip_addr *to = u->address.family == AF_INET ? &name->v4 : &name->v6;

		if (!to->family || ip_addr_cmp(&u->address, to) > 0)
			*to = u->address;
	}
	return exists(&present) ? present : lingering;
}

/* Brings an entry up to date, and those of the names that it ends in. */
static void settle(struct dns_zone *z, uint32_t i)
{
	const uint8_t *name = (const uint8_t *)z->names.strings[i];
	size_t n = z->names.lengths[i], tail = find_tail(name, n), above = tail ?: 1U + name[0];
	struct entry *e = &z->entries[i];
	bool existed = exists(&e->found);
	int more;

	e->found = choose_addresses(e);
	e->found.has_below = e->n_below || (tail && e->n_uses); /* with many labels: it may have */
	more = exists(&e->found) - existed;
	z->n_existing += (size_t)more;
	if (!more || above == n)
		return;
	i = add_name(z, name + above, n - above);
	z->entries[i].n_below += (uint32_t)more;
	settle(z, i);
}

/* `more.n` is 1 or -1. */
static void count_use(struct dns_zone *z, uint32_t name, struct use more)
{
	struct entry *e = &z->entries[name];
	size_t at = 0;

	while (at < e->n_uses && (e->uses[at].lingers != more.lingers ||
					 !ip_addr_equal(&e->uses[at].address, &more.address)))
		at++;
	z->n_names -= e->n_uses > 0;
	if (at == e->n_uses)
		*ARRAY_ADD(e->uses, e->n_uses) = more;
	else
		e->uses[at].n += more.n;
	if (e->uses[at].n == 0)
		ARRAY_REMOVE(e->uses, e->n_uses, at);
	z->n_names += e->n_uses > 0;
	settle(z, name);
}

/* Takes NULL. */
static void count_vip(struct dns_zone *z, const struct vip *vip, bool lingers, int more)
{
	uint8_t name[NAMES_MAX + 1];
	size_t n = vip && vip->name ? relative_name(vip->name, name) : 0;
	uint32_t i;

	if (!n)
		return;
	i = add_name(z, name, n);
	count_use(z, i, (struct use){vip->key.address, lingers, more});
	if (lingers)
		*ARRAY_ADD(z->lingerers, z->n_lingerers) = (struct lingerer){i, vip->key.address};
}

static void set_version(struct dns_zone *z, const struct vip_table *table, uint32_t serial)
{
	z->serial = serial;
	z->lacks = table->lacks;
	z->incomplete = table->incomplete | table->lacks;
}

struct dns_zone *dns_zone_new(const struct vip_table *table, uint32_t serial)
{
	struct dns_zone *z = xcalloc(1, sizeof(*z));

	z->arena = arena_new();
	strset_init(&z->names, z->arena);
	set_version(z, table, serial);
	for (size_t i = 0; i < table->n_vips; i++)
		count_vip(z, &table->vips[i], false, 1);
	return z;
}

void dns_zone_set_lingering(struct dns_zone *z, const struct vip *vips, size_t n)
{
	while (z->n_lingerers) {
		const struct lingerer *l = &z->lingerers[--z->n_lingerers];

		count_use(z, l->name, (struct use){l->address, true, -1});
	}
	for (size_t i = 0; i < n; i++)
		count_vip(z, &vips[i], true, 1);
}

bool dns_zone_should_follow(const struct dns_zone *z, const struct dns_names *names)
{
	const struct vip_table_diff *diff = names->diff;

	return z && diff && (!diff->other_names || diff->n_changes <= STEP_MAX) &&
	       z->names.n <= 2 * z->n_existing + STEP_MAX;
}

void dns_zone_follow(struct dns_zone *z, const struct dns_names *names)
{
	const struct vip_table_diff *diff = names->diff;

	set_version(z, names->table, names->serial);
	for (size_t i = 0; diff->other_names && i < diff->n_changes; i++) {
		count_vip(z, diff->changes[i].fresh, false, 1);
		count_vip(z, diff->changes[i].old, false, -1);
	}
	if (names->other_lingering)
		dns_zone_set_lingering(z, names->lingering, names->n_lingering);
}

struct dns_zone *dns_zone_free(struct dns_zone *z)
{
	if (!z)
		return NULL;
	for (size_t i = 0; i < z->names.n; i++)
		free(z->entries[i].uses);
	strset_done(&z->names);
	arena_free(z->arena);
	free(z->entries);
	free(z->lingerers);
	free(z);
	return NULL;
}

const struct dns_name *dns_zone_find(const struct dns_zone *z, const uint8_t *name, size_t n_name)
{
	static const struct dns_name between = {.has_below = true};
	uint32_t i = strset_find(&z->names, name, n_name);
	size_t tail;

	if (i != STRSET_NONE && exists(&z->entries[i].found))
		return &z->entries[i].found;
	/* A longer name may end in this one. A resolver that hears "no such name" would not ask for that. */
	tail = find_tail(name, n_name);
	i = tail ? strset_find(&z->names, name + tail, n_name - tail) : STRSET_NONE;
	return i != STRSET_NONE && z->entries[i].found.has_below ? &between : NULL;
}

bool dns_zone_lacks(const struct dns_zone *z, enum table_part part)
{
	return z->lacks & part;
}

bool dns_zone_is_incomplete(const struct dns_zone *z, enum table_part part)
{
	return z->incomplete & part;
}

uint32_t dns_zone_serial(const struct dns_zone *z)
{
	return z->serial;
}

size_t dns_zone_n_names(const struct dns_zone *z)
{
	return z->n_names;
}
