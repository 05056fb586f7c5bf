/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Builds the next table of VIPs from the last one.
 *
 * An offer is one backend for one VIP. A home is all offers whose VIPs want one address, and is touched if one of them
 * has changed. vip_table_build() gets only the touched homes, and its VIPs replace the old ones at these addresses.
 * The result equals a whole build, because a home whose offers all got their address depends on no other home.
 * There are three exceptions:
 *
 * - A name that had to take another address, and a refused IP VIP, depend on other homes. They are few, and are all
 *   built again unless it is certain that no address changes its owner.
 * - Mesos' tasks and agents get their addresses before services do, so these addresses count as touched.
 * - A limit on the table's size, or a full address range, affects the whole table. Then all homes are built, as they
 *   are when the inputs for assigning addresses (struct owners_basis) change.
 */
#include "agent/base/checksum.h"
#include "agent/table/catalog/internal.h"
#include "agent/table/merge.h"

/* How many entries a loop prefetches ahead. Entries are scattered in memory, so each would be a cache miss. */
#define ENTRIES_AHEAD 8

struct build {
	struct catalog *catalog;
	struct vip_table *tasks;
	struct owners_basis *basis;
	uint64_t now;
	bool whole;
	size_t n_addresses;
	struct ip_addr *addresses;     /* The sorted addresses whose VIPs this build replaces. */
	struct vip_table *old, *fresh; /* The VIPs at `addresses`, before and after the build. */
};

/* ---- what is to be built ---- */

static uint64_t checksum_of(const struct owners_basis *basis)
{
	uint64_t sum = checksum_add(CHECKSUM_START, basis->key, sizeof(basis->key));

	sum = checksum_add(sum, &basis->budget, sizeof(basis->budget));
	return checksum_add(sum, basis->nodes, basis->n_nodes * sizeof(*basis->nodes));
}

/* Returns whether the build can start from the catalog's last table: that table is still in force, and the inputs for
 * assigning addresses have not changed. */
static bool follows_last(const struct build *b)
{
	const struct catalog *c = b->catalog;

	return c->last && b->basis->in_force == c->last && checksum_of(b->basis) == c->basis &&
	       (b->tasks || (b->basis->previous == c->last && !c->last->tasks));
}

static void touch_address(struct catalog *c, const struct ip_addr *address)
{
	struct home *home = catalog_find_home(c, address);

	if (home && home->n)
		catalog_touch(c, home);
}

static void touch_tasks(struct catalog *c, const struct vip_table *tasks)
{
	for (size_t i = 0; i < tasks->n_agents; i++)
		touch_address(c, &tasks->agents[i]);
	for (size_t i = 0; i < tasks->n_left; i++)
		touch_address(c, &tasks->left[i].address);
	for (size_t i = 0; i < tasks->n_vips; i++) {
		const struct vip_backend *first = owners_first_granted(&tasks->vips[i]);

		if (first && !vip_backend_is_service(first, c->options.zone))
			touch_address(c, &tasks->vips[i].key.address);
	}
}

static bool may_change_hands(const struct build *b)
{
	const struct catalog *c = b->catalog;

	for (size_t i = 0; i < c->n_touched; i++)
		if (!c->touched[i]->name || !c->touched[i]->n)
			return true;
	return b->whole || b->tasks || c->has_refused || owners_have_expired(c->last, b->now);
}

static void choose_addresses(struct build *b)
{
	struct catalog *c = b->catalog;

	for (struct home *home = c->homes; b->whole && home; home = home->hh.next)
		catalog_touch(c, home);
	if (b->tasks && c->homes)
		touch_tasks(c, b->tasks);
	if (may_change_hands(b)) {
		for (size_t i = 0; i < c->n_contested; i++) {
			touch_address(c, &c->contested[i]);
			*ARRAY_ADD(b->addresses, b->n_addresses) = c->contested[i];
		}
		c->n_contested = 0;
		c->has_refused = false;
	}
	for (size_t i = 0; i < c->n_touched; i++)
		*ARRAY_ADD(b->addresses, b->n_addresses) = c->touched[i]->address;
	b->n_addresses = addresses_sort(b->addresses, b->n_addresses);
}

/* Returns a table with only those VIPs of `from` that are at b->addresses, and with its whole list of addresses that
 * stay reserved for former owners (`left`). The result holds a reference to `from`. */
static struct vip_table *select_vips(const struct build *b, struct vip_table *from)
{
	struct vip_table *t = xcalloc(1, sizeof(*t));
	AUTO_FREE struct vip *vips = NULL;

	for (size_t i = 0; i < b->n_addresses; i++)
		for (const struct vip *vip = NULL;
			(vip = vip_table_next_at(from, &b->addresses[i], vip));)
			/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): the list grows from 0 */
			*ARRAY_ADD(vips, t->n_vips) = *vip;
	array_sort_unique(vips, t->n_vips, sizeof(*vips), array_cmp_service);
	t->arena = arena_new();
	t->vips = arena_copy(t->arena, vips, t->n_vips * sizeof(*vips));
	t->n_left = from->n_left;
	t->left = from->left;
	t->lender = vip_table_share(from);
	return t;
}

/* ---- building the chosen VIPs ---- */

/* Appends the backends of all VIPs that want one address (`home`) to `to`, which must have room for them. Their texts
 * are not copied, because the new table's backends must point into the catalog. */
static void add_offers(const struct catalog *c, const struct home *home, struct offers *to)
{
	uint32_t framework = UINT32_MAX, number = 0, name = strset_number(&to->names, home->name);
	struct ip_addr *agents = arena_reserve(to->scratch, home->n, sizeof(*agents));

	if (home->n_backends)
		*ARRAY_ADD(to->backends, to->n_backends) = home->address;
	for (size_t i = 0; i < home->n; i++) {
		const struct entry *e = home->entries[i];
		struct offerer *by = &to->by[to->n_by];
		struct offer *offer = &to->list[to->n++];

		if (i + ENTRIES_AHEAD < home->n) {
			__builtin_prefetch(&home->entries[i + ENTRIES_AHEAD]->offer);
			__builtin_prefetch(&home->entries[i + ENTRIES_AHEAD]->by);
			__builtin_prefetch(&home->entries[i + ENTRIES_AHEAD]->name);
		}
		if (e->by.framework != framework) {
			framework = e->by.framework;
			number = offers_add_framework(to, &c->frameworks[framework]);
			to->frameworks[number] = c->frameworks[framework];
		}
		*by = e->by;
		by->framework = number;
		agents[i] = e->agent;
		by->agent = &agents[i];
		*offer = e->offer;
		offer->by = (uint32_t)to->n_by++;
		if (e->name)
			offer->name = home->name ? name : strset_number(&to->names, e->name);
	}
}

static int cmp_home(const void *a, const void *b)
{
	return ip_addr_cmp(
		&(*(struct home *const *)a)->address, &(*(struct home *const *)b)->address);
}

static struct offers *collect_offers(const struct build *b)
{
	struct catalog *c = b->catalog;
	struct vip_table *in_force =
		b->whole ? vip_table_share(b->basis->in_force) : select_vips(b, c->last);
	struct offers *o = offers_new(owners_basis_with(b->basis, b->tasks, in_force), b->now);
	size_t n = 0;

	vip_table_free(in_force);
	array_sort_unique(c->touched, c->n_touched, sizeof(*c->touched), cmp_home);
	for (size_t i = 0; i < c->n_touched; i++)
		n += c->touched[i]->n;
	o->list = xrealloc(NULL, n, sizeof(*o->list));
	o->by = xrealloc(NULL, n, sizeof(*o->by));
	for (size_t i = 0; i < c->n_touched; i++)
		add_offers(c, c->touched[i], o);
	if (b->tasks)
		vip_table_prepare_merge(b->tasks, o);
	return o;
}

static bool stays(const void *catalog, const struct ip_addr *address)
{
	const struct home *home = catalog_find_home(catalog, address);

	return home && home->n && !home->touched;
}

static void build_chosen(struct build *b)
{
	struct vip_table_options options = b->catalog->options;

	choose_addresses(b);
	options.others = (struct address_set){stays, b->catalog};
	vip_table_free(b->old);
	vip_table_free(b->fresh);
	b->old = select_vips(b, b->catalog->services);
	b->fresh = vip_table_build(collect_offers(b), &options);
}

static bool has_room(const struct build *b)
{
	const struct vip_table *all = b->catalog->services;

	return !b->fresh->n_rejections &&
	       owners_budget_has_room(&b->basis->budget,
		       all->n_vips - b->old->n_vips + b->fresh->n_vips,
		       vip_table_count_backends(all) - vip_table_count_backends(b->old) +
			       vip_table_count_backends(b->fresh));
}

/* ---- the next table ---- */

static void keep_vip(struct catalog *c, struct vip *vip)
{
	size_t n = vip->n_backends * sizeof(*vip->backends);
	char *block = epoch_alloc(c->epoch, n + strlen(str_or(vip->name, "")) + 1);

	vip->backends = memcpy(block, vip->backends, n);
	if (vip->name)
		vip->name = strcpy(block + n, vip->name);
}

static void note_outcome(struct catalog *c, const struct vip *vip)
{
	const struct ip_addr wanted = catalog_home_of(c, vip->name, &vip->key);
	struct home *home = catalog_find_home(c, &wanted);
	bool refused = false;

	for (size_t i = 0; i < vip->n_backends; i++)
		refused |= vip->backends[i].refused != REFUSAL_NONE;
	c->has_refused |= refused;
	/* The catalog has no record (`home`) of the address that a VIP wants if the build has renamed the VIP. `is_cut`
	 * then makes the next build start from scratch. */
	c->is_cut |= !home;
	if (!home || refused || !ip_addr_equal(&wanted, &vip->key.address)) {
		*ARRAY_ADD(c->contested, c->n_contested) = wanted;
		*ARRAY_ADD(c->contested, c->n_contested) = vip->key.address;
	} else {
		home->name = vip->name;
	}
}

/* Copies the new VIPs into memory that later tables can share, and records which name has got each address, and which
 * addresses are contested: a VIP has wanted them in vain, or has got them instead. */
static void keep_vips(struct catalog *c, struct vip_table *fresh)
{
	size_t n_contested = c->n_contested;

	c->is_cut = fresh->n_rejections > 0;
	for (size_t i = 0; i < c->n_touched; i++)
		c->touched[i]->name = NULL;
	for (size_t i = 0; i < fresh->n_vips; i++) {
		keep_vip(c, &fresh->vips[i]);
		note_outcome(c, &fresh->vips[i]);
	}
	for (size_t i = n_contested; i < c->n_contested; i++) {
		struct home *home = catalog_find_home(c, &c->contested[i]);

		if (home)
			home->name = NULL;
	}
	for (size_t i = 0; c->is_cut && i < c->n_touched; i++)
		c->touched[i]->name = NULL;
}

static void append(struct vip_table *t, const struct vip_table *from, size_t begin, size_t end)
{
	if (end > begin)
		memcpy(t->vips + t->n_vips, from->vips + begin, (end - begin) * sizeof(*t->vips));
	t->n_vips += end - begin;
}

static void replace_vips(const struct build *b, struct vip_table *t)
{
	const struct vip_table *last = b->catalog->services;
	size_t n, at = 0;
	AUTO_FREE struct vip_change *changes = vip_table_changes(b->old, b->fresh, &n);

	t->vips = arena_reserve(
		t->arena, last->n_vips - b->old->n_vips + b->fresh->n_vips, sizeof(*t->vips));
	for (size_t i = 0; i < n; i++) {
		struct vip_change *change = &changes[i];
		size_t next = array_lower_bound(last->vips, last->n_vips, sizeof(*last->vips),
			vip_change_key(change), array_cmp_service);

		append(t, last, at, next);
		at = next + (change->old != NULL);
		if (change->old)
			epoch_retire(b->catalog->epoch, change->old->backends);
		if (change->fresh) {
			t->vips[t->n_vips] = *change->fresh;
			change->fresh = &t->vips[t->n_vips++];
		}
	}
	append(t, last, at, last->n_vips);
	vip_table_follow(t, last, changes, n);
}

/* Copies the results of a build that belong to no single VIP: the rejected backends, and the addresses that stay
 * reserved for their former owners. */
static void copy_findings(struct vip_table *t, const struct vip_table *from)
{
	struct reject_list kept = {.arena = t->arena};

	reject_add_all(
		&kept, &(struct reject_list){.n = from->n_rejections, .list = from->rejections});
	t->n_rejections = kept.n;
	t->rejections = kept.list;
	memcpy(t->n_rejected, from->n_rejected, sizeof(t->n_rejected));
	t->n_left = from->n_left;
	t->left = arena_array(t->arena, t->n_left, sizeof(*t->left));
	for (size_t i = 0; i < t->n_left; i++)
		t->left[i] = owners_copy(t->arena, &from->left[i]);
}

static struct vip_table *next_table(const struct build *b)
{
	struct catalog *c = b->catalog;
	struct vip_table *t = xcalloc(1, sizeof(*t)), *remarks = catalog_remarks(c);

	*t = (struct vip_table){.arena = arena_new(),
		.epoch = c->epoch,
		.lender = remarks,
		.master = "",
		.zones = remarks->zones,
		.n_idle = remarks->n_idle,
		.idle = remarks->idle,
		.n_tasks = c->n_tasks,
		.n_tasks_seen = c->n_tasks};
	keep_vips(c, b->fresh);
	replace_vips(b, t);
	copy_findings(t, b->fresh);
	vip_table_add_rejections(t, remarks);
	c->epoch = epoch_new(c->epoch);
	return t;
}

struct vip_table *catalog_build(
	struct catalog *c, struct vip_table *tasks, struct owners_basis *basis, uint64_t now)
{
	struct build b = {c, tasks, basis, now};
	struct vip_table *services, *table;

	b.whole = c->is_cut || !follows_last(&b);
	build_chosen(&b);
	if (!b.whole && !has_room(&b)) {
		b.whole = true;
		build_chosen(&b);
	}
	services = next_table(&b);
	table = tasks ? vip_table_merge(tasks, services, c->last, c->options.zone, now)
		      : vip_table_share(services);
	if (tasks)
		vip_table_set_revisions(table, c->last);
	free(b.addresses);
	vip_table_free(b.old);
	vip_table_free(b.fresh);
	vip_table_free(c->services);
	vip_table_free(c->last);
	c->services = services;
	c->last = table;
	c->basis = checksum_of(basis);
	catalog_clear_touched(c);
	return vip_table_share(table);
}
