/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/dns/dns_zone.h"

#include "agent/base/arena.h"
#include "agent/base/strset.h"
#include "agent/base/util.h"
#include "agent/table/names.h"

/* The zone knows the names above a name only up to this many labels. Otherwise one VIP could cost a hundred entries. */
#define ABOVE_LABELS_MAX 6

struct dns_zone {
	struct arena *arena;
	struct strset names;    /* without the zone, in DNS' form */
	struct dns_name *found; /* by number of the name */
	size_t allocated, n_names;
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

static struct dns_name *add_name(struct dns_zone *z, const uint8_t *name, size_t n_name)
{
	size_t n_before = z->names.n;
	uint32_t i = strset_add(&z->names, name, n_name);

	if (z->names.n > z->allocated) {
		z->allocated = z->allocated ? 2 * z->allocated : 64;
		z->found = xrealloc(z->found, z->allocated, sizeof(*z->found));
	}
	if (z->names.n > n_before)
		z->found[i] = (struct dns_name){0};
	return &z->found[i];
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

/* The names that this one ends in. */
static void add_above(struct dns_zone *z, const uint8_t *name, size_t n_name)
{
	for (size_t at = find_tail(name, n_name) ?: 1U + name[0]; at < n_name;
		at += 1U + name[at]) {
		struct dns_name *above = add_name(z, name + at, n_name - at);

		if (above->has_below)
			return; /* then those above it are known too */
		above->has_below = true;
	}
}

static void add_vip(struct dns_zone *z, const struct vip *vip)
{
	uint8_t name[NAMES_MAX + 1];
	size_t n = vip->name ? relative_name(vip->name, name) : 0;
	struct dns_name *found;

	if (!n)
		return;
	found = add_name(z, name, n);
	z->n_names += !found->v4.family && !found->v6.family;
	if (vip->key.address.family == AF_INET)
		found->v4 = vip->key.address;
	else
		found->v6 = vip->key.address;
	found->has_below |= find_tail(name, n) > 0; /* it may have */
	add_above(z, name, n);
}

struct dns_zone *dns_zone_new(const struct vip_table *table, uint32_t serial)
{
	struct dns_zone *z = xcalloc(1, sizeof(*z));

	z->arena = arena_new();
	strset_init(&z->names, z->arena);
	z->serial = serial;
	z->lacks = table->lacks;
	z->incomplete = table->incomplete | table->lacks;
	for (size_t i = 0; i < table->n_vips; i++)
		add_vip(z, &table->vips[i]);
	return z;
}

static bool has_address(const struct dns_zone *z, const char *text)
{
	uint8_t name[NAMES_MAX + 1];
	uint32_t i = strset_find(&z->names, name, relative_name(text, name));

	return i != STRSET_NONE && (z->found[i].v4.family || z->found[i].v6.family);
}

void dns_zone_add_missing(struct dns_zone *z, const struct vip *vips, size_t n)
{
	AUTO_FREE bool *had = xcalloc(n + 1, sizeof(*had));

	for (size_t i = 0; i < n; i++) /* first, because a name may come with two addresses */
		had[i] = has_address(z, vips[i].name);
	for (size_t i = 0; i < n; i++)
		if (!had[i])
			add_vip(z, &vips[i]);
}

struct dns_zone *dns_zone_free(struct dns_zone *z)
{
	if (!z)
		return NULL;
	strset_done(&z->names);
	arena_free(z->arena);
	free(z->found);
	free(z);
	return NULL;
}

const struct dns_name *dns_zone_find(const struct dns_zone *z, const uint8_t *name, size_t n_name)
{
	static const struct dns_name between = {.has_below = true};
	uint32_t i = strset_find(&z->names, name, n_name);
	size_t tail;

	if (i != STRSET_NONE)
		return &z->found[i];
	/* A longer name may end in this one. A resolver that hears "no such name" would not ask for that. */
	tail = find_tail(name, n_name);
	i = tail ? strset_find(&z->names, name + tail, n_name - tail) : STRSET_NONE;
	return i != STRSET_NONE && z->found[i].has_below ? &between : NULL;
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
