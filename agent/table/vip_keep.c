/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Both tables are sorted, so they are merged like lists: VIPs by key, backends by endpoint. But a
 * named VIP's key depends on what other names there are (names.h): without the names that stay, a
 * name of the fresh table may have got the address of one of them. So all names get their
 * addresses anew before the merge.
 */
#include "agent/table/vip_keep.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/strset.h"
#include "agent/table/names.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

struct merge {
	struct vip_table *fresh;
	const struct vip_table *old;
	struct arena *scratch;
	size_t n_stay;
	struct vip *stay; /* VIPs of `old`, with only those of their backends that stay */
	const struct vip_keep_judge *judge;
	const char *zone; /* the framework of services that nodes offer; these never stay */
	size_t n_hosts;
	struct ip_addr *hosts; /* agents of unreachable tasks that stay; sorted in the end */
	/* The last of them, as many in a row are the same. */
	const char *last_framework, *last_framework_id; /* in `old` */
	const char *framework, *framework_id;           /* the same in fresh's arena */
};

/* Whether the master may yet hear from the agent that is, or was, at this address. */
static bool is_awaited(const struct vip_table *fresh, const struct ip_addr *agent)
{
	return addresses_have(fresh->recovered, fresh->n_recovered, agent) ||
	       (fresh->n_recovered_nowhere &&
		       !addresses_have(fresh->agents, fresh->n_agents, agent));
}

/* ---- what stays ---- */

static bool is_listed(const struct vip_table *t, const struct vip_backend *b)
{
	struct unreachable_task key = {b->framework_id, b->task};

	return t->n_unreachable &&
	       bsearch(&key, t->unreachable, t->n_unreachable, sizeof key, unreachable_task_cmp);
}

static bool is_of_new_master(const struct merge *m)
{
	const char *old = m->old->master, *fresh = m->fresh->master;

	return (m->judge && m->judge->new_master) ||
	       (old && *old && fresh && *fresh && strcmp(old, fresh) != 0);
}

/* Why a backend may run whose agent `fresh` does not have. */
static enum vip_kept why_missing(const struct merge *m, const struct vip_backend *b)
{
	bool new_master = is_of_new_master(m);

	if (is_listed(m->fresh, b))
		return KEPT_UNREACHABLE;
	if (b->kept == KEPT_FORGOTTEN || (b->kept == KEPT_UNREACHABLE && new_master))
		return KEPT_FORGOTTEN;
	if (m->fresh->n_recovered_nowhere)
		return KEPT_RECOVERED;
	return new_master ? KEPT_FORGOTTEN : KEPT_NOT;
}

static enum vip_kept why_kept(
	const struct merge *m, const struct vip *vip, const struct vip_backend *b)
{
	const struct vip_table *t = m->fresh;
	enum vip_kept kept;

	if (vip_backend_is_service(b, m->zone))
		return KEPT_NOT;
	if (addresses_have(t->agents, t->n_agents, &b->agent))
		return addresses_have(t->recovered, t->n_recovered, &b->agent) ? KEPT_RECOVERED
									       : KEPT_NOT;
	kept = why_missing(m, b);
	if (kept >= KEPT_UNREACHABLE && m->judge && m->judge->has_gone(m->judge->userdata, vip, b))
		return KEPT_NOT;
	return kept;
}

static void find_staying(struct merge *m)
{
	const struct vip_table *old = m->old;

	m->hosts = arena_array(m->scratch, vip_table_count_backends(old), sizeof *m->hosts);
	m->stay = arena_array(m->scratch, old->n_vips, sizeof *m->stay);
	for (size_t i = 0; i < old->n_vips; i++) {
		const struct vip *from = &old->vips[i];
		struct vip *to = &m->stay[m->n_stay];

		*to = (struct vip){.key = from->key, .name = from->name, .wish = from->wish};
		for (size_t k = 0; k < from->n_backends; k++) {
			enum vip_kept kept = why_kept(m, from, &from->backends[k]);

			if (!kept)
				continue;
			if (kept != KEPT_RECOVERED)
				m->hosts[m->n_hosts++] = from->backends[k].agent;
			if (!to->n_backends)
				to->backends = arena_array(
					m->scratch, from->n_backends - k, sizeof *to->backends);
			to->backends[to->n_backends] = from->backends[k];
			to->backends[to->n_backends++].kept = kept;
		}
		m->n_stay += to->n_backends > 0;
	}
	m->n_hosts = addresses_sort(m->hosts, m->n_hosts);
}

/* ---- names ---- */

struct naming {
	struct arena *scratch;
	const struct address_range *range;
	size_t n_entries, n_taken;
	struct names_entry *entries; /* sorted, distinct */
	struct ip_addr *taken;
};

static int entry_cmp(const void *a, const void *b)
{
	return strcmp(((const struct names_entry *)a)->name, ((const struct names_entry *)b)->name);
}

static void note_vips(struct naming *n, const struct vip *vips, size_t n_vips)
{
	for (size_t i = 0; i < n_vips; i++)
		if (!vips[i].name)
			n->taken[n->n_taken++] = vips[i].key.address;
		else if (vips[i].key.address.family == n->range->min.family)
			n->entries[n->n_entries++].name = names_bare(vips[i].name, n->scratch);
}

static void sort_noted(struct naming *n)
{
	size_t distinct = 0;

	qsort(n->entries, n->n_entries, sizeof *n->entries, entry_cmp);
	for (size_t i = 0; i < n->n_entries; i++)
		if (!i || entry_cmp(&n->entries[i], &n->entries[distinct - 1]) != 0)
			n->entries[distinct++] = n->entries[i];
	n->n_entries = distinct;
}

/* A name for which the range has no room gets AF_UNSPEC. */
static void rename_vips(const struct naming *n, struct vip *vips, size_t n_vips)
{
	for (size_t i = 0; i < n_vips; i++) {
		struct names_entry key, *found;

		if (!vips[i].name || vips[i].key.address.family != n->range->min.family)
			continue;
		key.name = names_bare(vips[i].name, n->scratch);
		found = bsearch(&key, n->entries, n->n_entries, sizeof key, entry_cmp);
		vips[i].key.address = found->address;
	}
}

static void name_family(struct merge *m, const struct address_range *range)
{
	struct vip_table *t = m->fresh;
	size_t n = t->n_vips + m->n_stay;
	struct naming naming = {
		.scratch = m->scratch,
		.range = range,
		.entries = arena_array(m->scratch, n, sizeof *naming.entries),
		.taken = arena_array(m->scratch, n, sizeof *naming.taken),
	};

	note_vips(&naming, t->vips, t->n_vips);
	note_vips(&naming, m->stay, m->n_stay);
	sort_noted(&naming);
	names_allocate(
		naming.entries, naming.n_entries, naming.taken, naming.n_taken, naming.range);
	rename_vips(&naming, t->vips, t->n_vips);
	rename_vips(&naming, m->stay, m->n_stay);
}

/* Drops VIPs that lost their address, and sorts the others anew. */
static size_t sort_vips(struct vip *vips, size_t n)
{
	size_t n_placed = 0;

	for (size_t i = 0; i < n; i++)
		if (vips[i].key.address.family != AF_UNSPEC)
			vips[n_placed++] = vips[i];
	qsort(vips, n_placed, sizeof *vips, array_cmp_service);
	return n_placed;
}

static void name_all(struct merge *m, const struct vip_table_options *options)
{
	struct address_range range4 = names_default_range(AF_INET);
	struct address_range range6 = names_default_range(AF_INET6);

	if (options && options->range4.min.family != AF_UNSPEC)
		range4 = options->range4;
	if (options && options->range6.min.family != AF_UNSPEC)
		range6 = options->range6;
	name_family(m, &range4);
	name_family(m, &range6);
	m->fresh->n_vips = sort_vips(m->fresh->vips, m->fresh->n_vips);
	m->n_stay = sort_vips(m->stay, m->n_stay);
}

/* Names have the same addresses in both tables, as they belong to them (owners.h). Only if `fresh` was made before
 * `old` was known, what stays follows it. */
static void follow_names(struct merge *m)
{
	struct strset names;
	const struct vip **vips = arena_array(m->scratch, m->fresh->n_vips, sizeof *vips);

	strset_init(&names, m->scratch);
	for (size_t i = 0; i < m->fresh->n_vips; i++) {
		const struct vip *vip = &m->fresh->vips[i];

		if (vip->name)
			vips[strset_add(&names, vip->name, strlen(vip->name))] = vip;
	}
	for (size_t i = 0; i < m->n_stay; i++) {
		struct vip *vip = &m->stay[i];
		uint32_t k =
			vip->name ? strset_find(&names, vip->name, strlen(vip->name)) : STRSET_NONE;

		if (k != STRSET_NONE && vips[k]->key.address.family == vip->key.address.family)
			vip->key.address = vips[k]->key.address;
	}
	m->n_stay = sort_vips(m->stay, m->n_stay);
	strset_done(&names);
}

/* ---- merging ---- */

static struct vip_backend copy_backend(struct merge *m, const struct vip_backend *from)
{
	struct arena *arena = m->fresh->arena;
	struct vip_backend b = *from;

	if (from->framework != m->last_framework)
		m->framework = arena_strdup(arena, from->framework);
	if (from->framework_id != m->last_framework_id)
		m->framework_id = arena_strdup(arena, from->framework_id);
	m->last_framework = from->framework;
	m->last_framework_id = from->framework_id;
	b.remembered = false; /* a master has been asked since */
	b.framework = m->framework;
	b.framework_id = m->framework_id;
	b.task = arena_strdup(arena, from->task);
	b.options = options_keep(arena, from->options);
	b.notes = notes_keep(arena, from->notes);
	return b;
}

/* Whose comes next: < 0: fresh's, > 0: that of what stays, 0: both. */
static int next_backend(const struct vip *fresh, size_t i, const struct vip *stay, size_t k)
{
	if (i == fresh->n_backends)
		return 1;
	if (k == stay->n_backends)
		return -1;
	return vip_backend_cmp(&fresh->backends[i], &stay->backends[k]);
}

static void merge_backends(
	struct merge *m, const struct vip *fresh, const struct vip *stay, struct vip *ret)
{
	size_t n = fresh->n_backends + stay->n_backends;

	ret->n_backends = 0;
	ret->backends = arena_array(m->fresh->arena, n, sizeof *ret->backends);
	for (size_t i = 0, k = 0; i < fresh->n_backends || k < stay->n_backends;) {
		int c = next_backend(fresh, i, stay, k);

		ret->backends[ret->n_backends++] =
			c <= 0 ? fresh->backends[i] : copy_backend(m, &stay->backends[k]);
		if (c > 0)
			m->fresh->n_kept[MIN(stay->backends[k].kept, KEPT_UNREACHABLE)]++;
		i += c <= 0;
		k += c >= 0;
	}
}

static int next_vip(const struct merge *m, size_t i, size_t k)
{
	if (i == m->fresh->n_vips)
		return 1;
	if (k == m->n_stay)
		return -1;
	return array_cmp_service(&m->fresh->vips[i], &m->stay[k]);
}

static void merge_vips(struct merge *m)
{
	static const struct vip none = {0};
	struct vip_table *t = m->fresh;
	struct vip *vips = arena_array(t->arena, t->n_vips + m->n_stay, sizeof *vips);
	size_t n = 0;

	for (size_t i = 0, k = 0; i < t->n_vips || k < m->n_stay; n++) {
		int c = next_vip(m, i, k);

		vips[n] = c <= 0 ? t->vips[i] : m->stay[k];
		if (c > 0 && vips[n].name)
			vips[n].name = arena_strdup(t->arena, vips[n].name);
		if (c > 0 && vips[n].wish)
			vips[n].wish = arena_strdup(t->arena, vips[n].wish);
		if (c >= 0)
			merge_backends(m, c == 0 ? &t->vips[i] : &none, &m->stay[k], &vips[n]);
		i += c <= 0;
		k += c >= 0;
	}
	t->vips = vips;
	t->n_vips = n;
}

/* The agents of `old` that are awaited, or have unreachable tasks, are nodes still. */
static void merge_agents(struct merge *m)
{
	struct vip_table *t = m->fresh;
	const struct vip_table *old = m->old;
	struct ip_addr *agents =
		arena_array(t->arena, t->n_agents + old->n_agents, sizeof *agents);
	size_t n = 0;

	for (size_t i = 0; i < t->n_agents; i++)
		agents[n++] = t->agents[i];
	for (size_t i = 0; i < old->n_agents; i++)
		if (is_awaited(t, &old->agents[i]) ||
			addresses_have(m->hosts, m->n_hosts, &old->agents[i]))
			agents[n++] = old->agents[i];
	t->agents = agents;
	t->n_agents = addresses_sort(agents, n);
}

void vip_table_keep(struct vip_table *fresh, const struct vip_table *old,
	const struct vip_table_options *options, const struct vip_keep_judge *judge)
{
	struct merge m = {
		.fresh = fresh, .old = old, .judge = judge, .zone = options ? options->zone : NULL};
	size_t n_missing = fresh->n_recovered + fresh->n_recovered_nowhere + fresh->n_unreachable +
			   (old ? old->n_kept[KEPT_UNREACHABLE] : 0);

	if (!old || (n_missing == 0 && !is_of_new_master(&m)))
		return;
	m.scratch = arena_new();
	find_staying(&m);
	if (m.n_stay > 0) {
		if (options && options->basis)
			follow_names(&m);
		else
			name_all(&m, options);
		merge_vips(&m);
	}
	merge_agents(&m);
	arena_free(m.scratch);
}

/* `t` may be NULL. The result has the agents of `whole`, and counts only what it will keep itself. */
static struct vip_table *borrow(struct vip_table *t, const struct vip_table *whole)
{
	struct vip_table *copy = xcalloc(1, sizeof(*copy));

	*copy = (struct vip_table){.arena = arena_new(),
		.lender = vip_table_share(t),
		.n_agents = whole->n_agents,
		.agents = whole->agents};
	if (!t)
		return copy;
	copy->vips = arena_copy(copy->arena, t->vips, (copy->n_vips = t->n_vips) * sizeof(*t->vips));
	copy->zones = t->zones;
	copy->masters = t->masters;
	copy->n_masters = t->n_masters;
	copy->left = t->left;
	copy->n_left = t->n_left;
	return copy;
}

struct vip_table *vip_table_keep_beside(struct vip_table *published, const struct vip_table *old,
	const struct vip_table_options *options, const struct vip_keep_judge *judge)
{
	struct vip_table *t;
	size_t at = 0;

	while (old && at < old->n_agents &&
		addresses_have(published->agents, published->n_agents, &old->agents[at]))
		at++;
	if (!old || at == old->n_agents)
		return NULL;
	t = borrow(published, published);
	vip_table_keep(t, old, options, judge);
	if (old->pools || published->pools) {
		t->pools = borrow(published->pools, published);
		vip_table_keep(t->pools, old->pools, NULL, judge);
		t->pools->n_agents = 0;
	}
	if (!vip_table_has_unreachable(t))
		return vip_table_free(t);
	t->n_kept[KEPT_UNREACHABLE] += published->n_kept[KEPT_UNREACHABLE];
	return t;
}
