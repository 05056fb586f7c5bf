/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/families.h"

#include "agent/base/array.h"
#include "agent/base/strset.h"
#include "agent/kernel/desired.h"
#include "agent/readiness/roles.h"

#define NO_TWIN UINT32_MAX
/*
 * The IPv4 and the IPv6 VIP of one DNS name and port are paired. VIPs fall into this many groups by the hash of name
 * and port, so that after a change only one group has to be paired again.
 */
#define GROUPS 8192
/*
 * Once this many addresses wait for a new decision whether DNS should hide them, families_hide() checks all VIPs, which
 * is about as fast.
 */
#define DOUBTS_MAX 1000

struct pairing {
	uint32_t hash; /* The hash of the VIP's name and port. */
	/* The table index of the VIP with the same name and port in the other address family, or NO_TWIN. */
	uint32_t twin;
};

void families_done(struct families *f)
{
	free(f->pairs);
	free(f->hidden);
	free(f->doubts);
	free(f->silent);
	for (size_t i = 0; i < ARRAY_SIZE(f->poor); i++)
		free(f->poor[i]);
	*f = (struct families){0};
}

const struct vip *families_twin(const struct families *f, const struct vip *vip)
{
	uint32_t i = f && f->pairs ? f->pairs[vip - f->table->vips].twin : NO_TWIN;

	return i == NO_TWIN ? NULL : &f->table->vips[i];
}

/*
 * Queues the addresses of a VIP and of its twin in the other address family, so that families_hide() checks again
 * whether DNS should hide them. `vip` may be NULL.
 */
static void queue_recheck(struct families *f, const struct vip *vip)
{
	const struct vip *twin = vip ? families_twin(f, vip) : NULL;

	if (!twin || f->n_doubts >= DOUBTS_MAX)
		return;
	*ARRAY_ADD(f->doubts, f->n_doubts) = vip->key.address;
	*ARRAY_ADD(f->doubts, f->n_doubts) = twin->key.address;
}

/* ---- twins: the IPv4 and the IPv6 VIP of one name and port ---- */

static int cmp_name(const struct families *f, uint32_t i, uint32_t k)
{
	const struct vip *a = &f->table->vips[i], *b = &f->table->vips[k];

	if (f->pairs[i].hash != f->pairs[k].hash)
		return COMPARE(f->pairs[i].hash, f->pairs[k].hash);
	if (a->key.port != b->key.port)
		return COMPARE(a->key.port, b->key.port);
	return COMPARE(a->key.protocol, b->key.protocol) ?: strcmp(a->name, b->name);
}

static int cmp_index(const void *pa, const void *pb, void *families)
{
	uint32_t a = *(const uint32_t *)pa, b = *(const uint32_t *)pb;

	return cmp_name(families, a, b) ?: COMPARE(a, b);
}

/*
 * Returns the entry of a VIP that is not yet paired with its twin in the other address family. If the VIP has a DNS
 * name, marks its hash in `groups`, so that pair_groups() looks for the twin.
 */
static struct pairing unpaired(const struct vip *vip, bool groups[static GROUPS])
{
	const char *name = str_or(vip->name, "");
	uint32_t hash = strset_hash_here(name, strlen(name)) + vip->key.port;

	groups[hash % GROUPS] |= vip->name != NULL;
	return (struct pairing){hash, NO_TWIN};
}

static void pair_groups(struct families *f, const bool groups[static GROUPS])
{
	const struct vip *vips = f->table->vips;
	AUTO_FREE uint32_t *list = NULL;
	size_t n = 0;

	for (uint32_t i = 0; i < f->table->n_vips; i++)
		if (groups[f->pairs[i].hash % GROUPS] && vips[i].name) {
			queue_recheck(f, &vips[i]);
			f->pairs[i].twin = NO_TWIN;
			*ARRAY_ADD(list, n) = i;
		}
	if (n)
		qsort_r(list, n, sizeof(*list), cmp_index, f);
	for (size_t i = 1; i < n; i++) {
		uint32_t a = list[i - 1], b = list[i];

		if (cmp_name(f, a, b) || vips[a].key.address.family == vips[b].key.address.family)
			continue;
		f->pairs[a].twin = b;
		f->pairs[b].twin = a;
		queue_recheck(f, &vips[a]);
	}
}

/*
 * Returns f->pairs, which links the IPv4 and the IPv6 VIP of each DNS name, renumbered for the indices of the new
 * `table`. VIPs that were added, removed or renamed are left unpaired, and their hash groups are marked in `groups`.
 */
static struct pairing *move_pairs(struct families *f, const struct vip_table *table,
	const struct vip_table_diff *diff, bool groups[static GROUPS])
{
	struct pairing *pairs = xcalloc(table->n_vips + 1, sizeof(*pairs));
	AUTO_FREE uint32_t *moved = xcalloc(f->table->n_vips + 1, sizeof(*moved));
	uint32_t from = 0, to = 0;

	for (size_t i = 0; i < diff->n_changes; i++) {
		const struct vip_change *c = &diff->changes[i];

		if (!vip_change_has_other_name(c))
			continue;
		while (c->old ? from < c->old - f->table->vips : to < c->fresh - table->vips)
			moved[from++] = to++;
		queue_recheck(f, c->old);
		if (c->old)
			moved[from++] = unpaired(c->old, groups).twin;
		if (c->fresh)
			pairs[to++] = unpaired(c->fresh, groups);
	}
	while (to < table->n_vips)
		moved[from++] = to++;
	for (uint32_t i = 0; i < from; i++) {
		struct pairing p = f->pairs[i];

		if (p.twin != NO_TWIN)
			p.twin = moved[p.twin];
		if (moved[i] != NO_TWIN)
			pairs[moved[i]] = p;
	}
	return pairs;
}

static bool brings_ipv6(const struct vip_table_diff *diff)
{
	for (size_t i = 0; i < diff->n_changes; i++) {
		const struct vip *vip = diff->changes[i].fresh;

		if (vip && vip->name && vip->key.address.family == AF_INET6)
			return true;
	}
	return false;
}

void families_set_table(
	struct families *f, const struct vip_table *table, const struct vip_table_diff *diff)
{
	bool groups[GROUPS] = {0};
	struct pairing *pairs = NULL;

	if (diff->other_names && f->pairs) {
		pairs = move_pairs(f, table, diff, groups);
	} else if (diff->other_names && brings_ipv6(diff)) {
		pairs = xcalloc(table->n_vips, sizeof(*pairs));
		for (size_t i = 0; i < table->n_vips; i++)
			pairs[i] = unpaired(&table->vips[i], groups);
	}
	f->table = table;
	if (!pairs)
		return;
	free(f->pairs);
	f->pairs = pairs;
	pair_groups(f, groups);
}

/* ---- unused VIPs ---- */

static bool has_family(const struct node *node, const struct vip *vip)
{
	return (vip->key.address.family == AF_INET ? node->address : node->address6).family;
}

bool families_node_lacks(const struct families *f, const struct node *node, const struct vip *vip)
{
	const struct vip *twin = families_twin(f, vip);

	return twin && !has_family(node, vip) && has_family(node, twin);
}

static bool is_among(const struct service_key *keys, size_t n, const struct vip *vip)
{
	return array_find(keys, n, sizeof(*keys), &vip->key, array_cmp_service);
}

/* Rates a VIP by its best backend; greater is better. Returns an enum prospect, or -1 if no backend listens. */
static int rank_of(const struct desired *d, const struct vip *vip)
{
	int rank = 0;

	if (is_among(d->silent, d->n_silent, vip))
		return -1;
	while (rank < PROSPECT_GOOD && !is_among(d->poor[rank], d->n_poor[rank], vip))
		rank++;
	return rank;
}

/*
 * Returns whether clients should use `twin`, the same DNS name's VIP in the other address family, instead of `vip`.
 * Many clients have only IPv4. So the IPv4 VIP gives way only if none of its backends listens, and one is known to
 * listen on IPv6.
 */
static bool does_better(const struct desired *d, const struct vip *twin, const struct vip *vip)
{
	if (vip->key.address.family == AF_INET6)
		return rank_of(d, twin) > rank_of(d, vip);
	return rank_of(d, vip) < 0 && rank_of(d, twin) > PROSPECT_AWAITED;
}

static bool has_spare_address(const struct vip *vip)
{
	for (size_t i = 0; i < vip->n_backends; i++)
		if (notes_or_none(vip->backends[i].notes)->is_ipv6_spare)
			return true;
	return false;
}

const char *families_unused(const struct families *f, const struct node *node,
	const struct desired *desired, const struct vip *vip)
{
	const struct vip *twin = families_twin(f, vip);
	bool six = vip->key.address.family == AF_INET6;

	if (families_node_lacks(f, node, vip))
		return six ? "this node has no IPv6 address; the name leads to IPv4"
			   : "this node has no IPv4 address; the name leads to IPv6";
	if (!twin || !desired || !does_better(desired, twin, vip) ||
		families_node_lacks(f, node, twin) || desired_refusal(desired, twin, NULL))
		return NULL;
	if (six && has_spare_address(vip))
		return "backends with a public IPv6 address need node_address6; the name leads to "
		       "IPv4";
	if (rank_of(desired, vip) >= 0)
		return "a better backend listens only on IPv4; the name leads there";
	if (vip_options_of(vip).primary)
		return six ? "no primary listens on IPv6; the name leads to IPv4"
			   : "no primary listens on IPv4; the name leads to IPv6";
	return six ? "no backend listens on IPv6; the name leads to IPv4"
		   : "no backend listens on IPv4; the name leads to IPv6";
}

/*
 * Returns whether DNS should hide the address `a`, and answer only with the name's address in the other family. `a`
 * stays if, on some port, clients should avoid that other address. Otherwise `a` is hidden if some port cannot work on
 * it at all, or if some port has worse backends on it and none has better ones.
 */
static bool should_hide(const struct families *f, const struct node *node,
	const struct desired *desired, const struct ip_addr *a)
{
	bool dead = false, worse = false, better = false;

	for (const struct vip *vip = NULL; (vip = vip_table_next_at(f->table, a, vip));) {
		const struct vip *twin = families_twin(f, vip);

		if (!twin)
			continue;
		if (families_unused(f, node, desired, twin))
			return false;
		if (families_unused(f, node, desired, vip)) {
			worse = true;
			dead |= !desired || families_node_lacks(f, node, vip) ||
				rank_of(desired, vip) < 0;
		}
		better |= desired && rank_of(desired, vip) > rank_of(desired, twin);
	}
	return dead || (worse && !better);
}

struct ip_addr *families_hidden(const struct families *f, const struct node *node,
	const struct desired *desired, size_t *ret_n)
{
	struct ip_addr *list = NULL;
	size_t n = 0;

	for (size_t i = 0; f->pairs && i < f->table->n_vips; i++)
		if (families_unused(f, node, desired, &f->table->vips[i]))
			*ARRAY_ADD(list, n) = f->table->vips[i].key.address;
	*ret_n = 0;
	if (!list)
		return NULL;
	n = addresses_sort(list, n);
	for (size_t i = 0; i < n; i++)
		if (should_hide(f, node, desired, &list[i]))
			list[(*ret_n)++] = list[i];
	return list;
}

static bool hide_all(struct families *f, const struct node *node, const struct desired *desired)
{
	size_t n_before = f->n_hidden, n;
	AUTO_FREE struct ip_addr *before = f->hidden;

	f->hidden = families_hidden(f, node, desired, &n);
	f->n_hidden = n;
	return n != n_before || (n && memcmp(before, f->hidden, n * sizeof(*before)) != 0);
}

static bool hide_address(struct families *f, const struct node *node, const struct desired *desired,
	const struct ip_addr *a)
{
	size_t at = array_lower_bound(f->hidden, f->n_hidden, sizeof(*a), a, array_cmp_address);
	bool was = at < f->n_hidden && ip_addr_equal(&f->hidden[at], a);

	if (was == should_hide(f, node, desired, a))
		return false;
	if (was)
		ARRAY_REMOVE(f->hidden, f->n_hidden, at);
	else
		*ARRAY_INSERT(f->hidden, f->n_hidden, at) = *a;
	return true;
}

/*
 * Queues each VIP that is in only one of `*seen` and `keys` for a new decision whether DNS should hide it. Then makes
 * `*seen` a copy of `keys`.
 */
static void recheck_changed(struct families *f, struct service_key **seen, size_t *n_seen,
	const struct service_key *keys, size_t n)
{
	struct array_pair both = {*seen, keys, *n_seen, n, sizeof(*keys)};
	const struct service_key *key = array_next_unpaired(&both, array_cmp_service);

	if (!key)
		return;
	for (; key && f->n_doubts < DOUBTS_MAX; key = array_next_unpaired(&both, array_cmp_service))
		queue_recheck(f, vip_table_find(f->table, key));
	*seen = array_assign(*seen, keys, n, sizeof(*keys));
	*n_seen = n;
}

static void recheck_refused(struct families *f, const struct desired *d)
{
	for (size_t i = 0; i < d->n_refused; i++)
		queue_recheck(f, d->refused[i].vip);
}

bool families_hide(struct families *f, const struct node *node, const struct desired *desired)
{
	int of_node = node->address.family + node->address6.family;
	bool changed = false;

	if (!f->pairs)
		return false;
	recheck_changed(f, &f->silent, &f->n_silent, desired->silent, desired->n_silent);
	for (size_t i = 0; i < ARRAY_SIZE(f->poor); i++)
		recheck_changed(
			f, &f->poor[i], &f->n_poor[i], desired->poor[i], desired->n_poor[i]);
	recheck_refused(f, desired);
	if (f->n_doubts >= DOUBTS_MAX || of_node != f->node_families)
		changed = hide_all(f, node, desired);
	else
		for (size_t i = addresses_sort(f->doubts, f->n_doubts); i-- > 0;)
			changed |= hide_address(f, node, desired, &f->doubts[i]);
	f->node_families = of_node;
	f->n_doubts = 0;
	/*
	 * Queue the VIPs that this node refuses to install for the next call too, because they may be accepted by then.
	 */
	recheck_refused(f, desired);
	return changed;
}

size_t families_count_silent(
	const struct families *f, const struct node *node, const struct desired *desired)
{
	size_t n = 0;

	for (size_t i = 0; f->pairs && i < desired->n_silent; i++) {
		const struct vip *vip = vip_table_find(f->table, &desired->silent[i]);

		n += vip && families_unused(f, node, desired, vip);
	}
	return n;
}
