/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/merge.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/table/names.h"
#include "agent/table/owners.h"

struct merger {
	const struct vip_table *tasks, *last;
	size_t n_passed; /* The position of was_taken() in the VIPs of `last`. */
	/* The result. It has only the services' VIPs until merge_vips() ends. */
	struct vip_table *table;
	const char *zone;
	/* The framework id of the last backend that was found to be a Mesos task. Many backends in a row share this
	 * pointer, which saves comparing strings. */
	const char *last_other;
	/* The names of the services' VIPs. The set is filled at its first use. */
	struct strset names;
};

/* ---- before the services get their addresses ---- */

/* Adds the addresses of Mesos' tasks to `o->backends`, so that no service can take one as its VIP. Only addresses that
 * a service asks for are added. */
static void note_backends(struct offers *o, const struct vip_table *tasks)
{
	struct ip_addr *wanted = arena_array(o->scratch, o->n, sizeof(*wanted));
	size_t n = 0;

	for (size_t i = 0; i < o->n; i++)
		if (o->list[i].name == OFFER_NO_NAME)
			wanted[n++] = o->list[i].key.address;
	n = addresses_sort(wanted, n);
	for (size_t i = 0; n && i < tasks->n_vips; i++)
		for (size_t k = 0; k < tasks->vips[i].n_backends; k++) {
			const struct vip_backend *b = &tasks->vips[i].backends[k];

			if (addresses_have(wanted, n, &b->address))
				*ARRAY_ADD(o->backends, o->n_backends) = b->address;
			if (addresses_have(wanted, n, &b->local_address))
				*ARRAY_ADD(o->backends, o->n_backends) = b->local_address;
		}
}

void vip_table_prepare_merge(const struct vip_table *tasks, struct offers *offers)
{
	for (size_t i = 0; i < tasks->n_agents; i++)
		offers_add_agent(offers, &tasks->agents[i]);
	note_backends(offers, tasks);
}

/* ---- VIPs ---- */

static bool is_service(struct merger *m, const struct vip_backend *b)
{
	if (b->framework_id == m->last_other)
		return false;
	if (vip_backend_is_service(b, m->zone))
		return true;
	m->last_other = b->framework_id;
	return false;
}

/* Returns whether to drop a VIP of Mesos' tasks. A Mesos framework can choose a name in the DNS zone of the services
 * from outside Mesos. Its VIP then loses to such a service with the same name, or the same address and port. */
static bool gives_way(struct merger *m, const struct vip *vip)
{
	if (!m->table->n_vips || !vip_is_in_zone(vip))
		return false;
	if (!m->names.n)
		for (size_t i = 0; i < m->table->n_vips; i++)
			strset_number(&m->names, str_or(m->table->vips[i].name, ""));
	return strset_find(&m->names, vip->name, strlen(vip->name)) != STRSET_NONE ||
	       vip_table_find(m->table, &vip->key);
}

/* Returns whether the last merged table has this VIP unchanged, which shows that all its backends are Mesos tasks.
 * Calls must come in the order of the VIPs' keys. */
static bool was_taken(struct merger *m, const struct vip *vip)
{
	while (m->last && m->n_passed < m->last->n_vips) {
		const struct vip *old = &m->last->vips[m->n_passed];
		bool shared = vip_is_shared(old, vip);

		if (!shared && service_key_cmp(&old->key, &vip->key) > 0)
			break;
		m->n_passed++;
		if (shared)
			return true;
	}
	return false;
}

/* Returns a copy of a VIP with only those backends that are Mesos tasks. The result is all zeros if none is left, or if
 * the VIP collides with that of a service from outside Mesos. */
static struct vip only_tasks(struct merger *m, const struct vip *from)
{
	struct vip vip = *from;
	size_t n_tasks = 0;

	if (was_taken(m, from))
		n_tasks = from->n_backends;
	else
		for (size_t i = 0; i < from->n_backends; i++)
			n_tasks += !is_service(m, &from->backends[i]);
	if (n_tasks == 0 || gives_way(m, from))
		return (struct vip){0};
	if (n_tasks == from->n_backends)
		return vip;
	vip.backends = arena_array(m->table->arena, n_tasks, sizeof(*vip.backends));
	vip.n_backends = 0;
	for (size_t i = 0; i < from->n_backends; i++)
		if (!is_service(m, &from->backends[i]))
			vip.backends[vip.n_backends++] = from->backends[i];
	return vip;
}

static int cmp_granted_first(const void *pa, const void *pb)
{
	const struct vip_backend *a = pa, *b = pb;
	int r = vip_backend_cmp(a, b);

	return r ? r : COMPARE(a->refused, b->refused);
}

/* Merges two VIPs that have the same address and port. Only one of them owns the address. The other's backends are
 * already marked as refused, and stay only so that vipd can explain why they are not used. */
static struct vip join(struct arena *arena, const struct vip *a, const struct vip *b)
{
	size_t n = a->n_backends + b->n_backends;
	struct vip vip = {.key = a->key,
		.name = a->name ? a->name : b->name,
		.backends = arena_array(arena, n, sizeof(*vip.backends))};

	memcpy(vip.backends, a->backends, a->n_backends * sizeof(*vip.backends));
	memcpy(vip.backends + a->n_backends, b->backends, b->n_backends * sizeof(*vip.backends));
	qsort(vip.backends, n, sizeof(*vip.backends), cmp_granted_first);
	for (size_t i = 0; i < n; i++)
		if (i == 0 || vip_backend_cmp(&vip.backends[i], &vip.backends[vip.n_backends - 1]))
			vip.backends[vip.n_backends++] = vip.backends[i];
	return vip;
}

static void merge_vips(struct merger *m)
{
	struct vip_table *t = m->table;
	struct vip *vips = arena_reserve(t->arena, t->n_vips + m->tasks->n_vips, sizeof(*vips));
	size_t n = 0, at = 0;

	for (size_t i = 0; i < m->tasks->n_vips; i++) {
		struct vip vip = only_tasks(m, &m->tasks->vips[i]);

		if (vip.n_backends == 0)
			continue;
		while (at < t->n_vips && service_key_cmp(&t->vips[at].key, &vip.key) < 0)
			vips[n++] = t->vips[at++];
		if (at < t->n_vips && service_key_equal(&t->vips[at].key, &vip.key))
			vip = join(t->arena, &vip, &t->vips[at++]);
		vips[n++] = vip;
	}
	while (at < t->n_vips)
		vips[n++] = t->vips[at++];
	t->vips = vips;
	t->n_vips = n;
}

/* ---- former owners, rejections and zones ---- */

/* Merges the lists of addresses that stay reserved for their former owners. Entries of Mesos frameworks come from
 * `m->tasks`, and those of services from outside Mesos from `m->table`. */
static void merge_left(struct merger *m, uint64_t now)
{
	struct vip_table *t = m->table;
	struct vip_owner *left = arena_array(t->arena, t->n_left + m->tasks->n_left, sizeof(*left));
	size_t n = 0;

	for (size_t i = 0; i < t->n_left; i++)
		if (offers_owner_in(t->left[i].framework_id, m->zone))
			left[n++] = t->left[i];
	for (size_t i = 0; i < m->tasks->n_left; i++) {
		const struct vip_owner *o = &m->tasks->left[i];

		if (!offers_owner_in(o->framework_id, m->zone) && o->left + OWNERS_KEPT >= now)
			left[n++] = *o;
	}
	t->left = left;
	t->n_left = owners_sort(left, n);
}

void vip_table_add_rejections(struct vip_table *t, const struct vip_table *from)
{
	size_t n = from->n_rejections + t->n_rejections;
	struct rejection *list = arena_array(t->arena, n, sizeof(*list));

	for (size_t i = 0; i < n; i++)
		list[i] = i < t->n_rejections ? t->rejections[i]
					      : from->rejections[i - t->n_rejections];
	t->rejections = list;
	t->n_rejections = n;
	for (size_t i = 0; i < _REJECT_N; i++)
		t->n_rejected[i] += from->n_rejected[i];
}

/* Merges two lists of the nodes' availability zones. For a node that is in both, its own setting (`a`) wins over what
 * Mesos reports (`b`). */
static struct zones merge_zones(struct arena *arena, const struct zones *a, const struct zones *b)
{
	AUTO_FREE struct node_zone *both = NULL;

	if (!a->n || !b->n)
		return a->n ? *a : *b;
	both = xcalloc(a->n + b->n, sizeof(*both));
	memcpy(mempcpy(both, a->list, a->n * sizeof(*both)), b->list, b->n * sizeof(*both));
	return zones_new(arena, both, a->n + b->n);
}

/* Gives the merged table `t` the fields that come from Mesos alone, such as agents and masters, and adds the counts of
 * tasks. */
static void take_rest(struct vip_table *t, struct vip_table *tasks)
{
	t->n_agents = tasks->n_agents;
	t->agents = tasks->agents;
	t->n_masters = tasks->n_masters;
	t->masters = tasks->masters;
	t->n_recovered = tasks->n_recovered;
	t->n_recovered_nowhere = tasks->n_recovered_nowhere;
	t->recovered = tasks->recovered;
	memcpy(t->n_kept, tasks->n_kept, sizeof(t->n_kept));
	t->n_tasks_seen += tasks->n_tasks_seen;
	t->n_tasks += tasks->n_tasks;
	t->pools = vip_table_share(tasks->pools);
	t->tasks = vip_table_share(tasks);
}

struct vip_table *vip_table_merge(struct vip_table *tasks, struct vip_table *services,
	const struct vip_table *last, const char *zone, uint64_t now)
{
	struct vip_table *t = xcalloc(1, sizeof(*t));
	struct merger m = {.tasks = tasks, .last = last, .table = t, .zone = zone};

	*t = (struct vip_table){.arena = arena_new(),
		.lender = vip_table_share(services),
		.master = "",
		.n_vips = services->n_vips,
		.vips = services->vips,
		.n_left = services->n_left,
		.left = services->left,
		.n_idle = services->n_idle,
		.idle = services->idle,
		.n_tasks = services->n_tasks,
		.n_tasks_seen = services->n_tasks_seen};
	strset_init(&m.names, t->arena);
	merge_vips(&m);
	strset_done(&m.names);
	merge_left(&m, now);
	vip_table_add_rejections(t, services);
	vip_table_add_rejections(t, tasks);
	t->zones = merge_zones(t->arena, &services->zones, &tasks->zones);
	take_rest(t, tasks);
	return t;
}
