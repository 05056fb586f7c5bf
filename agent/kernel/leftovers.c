/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/leftovers.h"

#include "agent/base/array.h"
#include "agent/readiness/roles.h"
#include "agent/table/destination.h"
#include "agent/table/owners.h"
#include "ipvs/plan.h"

static void add_service(
	struct kernel_state *to, const struct service *from, const struct drains *drains)
{
	for (size_t i = 0; i < from->n_destinations; i++) {
		const struct destination *old = &from->destinations[i];
		const struct drain_key key = {from->key, old->address, old->port};
		const struct destination d = {
			.address = old->address, .port = old->port, .weight = old->weight > 0};
		struct service *svc;

		if (d.weight == 0 && drains_find(drains, &key))
			continue;
		svc = kernel_state_service(to, &from->key);
		if (!svc || service_append_destination(svc, &d) < 0)
			abort(); /* out of memory */
		if (from->flags == SERVICE_STICKY)
			svc->flags = SERVICE_STICKY;
	}
}

struct kernel_state *leftovers_new(const struct kernel_state *have, const struct drains *drains)
{
	struct kernel_state *s = kernel_state_new();

	if (!s)
		abort(); /* out of memory */
	for (size_t i = 0; i < have->n_services; i++)
		if (kernel_state_owns(have, have->services[i]))
			add_service(s, have->services[i], drains);
	return s;
}

static void take_out_backends(struct service *svc, const struct vip *vip, const struct node *node)
{
	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct vip_backend *b = &vip->backends[i];
		const struct service_key to = destination_at(node, b);
		const struct destination *d = service_find_destination(svc, &to.address, to.port);

		if (d && !(d->weight > 0 && b->remembered && b->weight == 0))
			(void)service_remove_destination(svc, &to.address, to.port);
	}
}

/*
 * Removes the destinations at this node's own addresses from a service that the previous vipd has left in IPVS. Other
 * destinations are kept until their nodes have reported, but this node already knows which services it offers itself.
 */
static void take_out_own(struct service *svc, const struct node *node)
{
	for (size_t i = svc->n_destinations; i-- > 0;) {
		const struct destination d = svc->destinations[i];

		if (node_owns(node, &d.address))
			(void)service_remove_destination(svc, &d.address, d.port);
	}
}

struct kernel_state *leftovers_settle(struct kernel_state *leftovers, const struct vip_table *table,
	const struct node *node, const char *zone)
{
	if (!leftovers || !table->incomplete)
		return kernel_state_free(leftovers);
	/* Iterate backwards, so that removing a service moves few array elements. */
	for (size_t i = leftovers->n_services; i-- > 0;) {
		struct service *svc = leftovers->services[i];
		const struct service_key key = svc->key;
		const struct vip *vip = vip_table_find(table, &key);
		const struct vip_backend *owner = vip ? owners_first_granted(vip) : NULL;
		enum table_part part;

		if (!owner)
			continue;
		part = vip_backend_is_service(owner, zone) ? TABLE_SERVICES : TABLE_TASKS;
		if (table->incomplete & part)
			take_out_backends(svc, vip, node);
		if (part == TABLE_SERVICES && !(table->lacks & part))
			take_out_own(svc, node);
		if (!(table->incomplete & part) || svc->n_destinations == 0)
			(void)kernel_state_remove_service(leftovers, &key);
	}
	return leftovers->n_services ? leftovers : kernel_state_free(leftovers);
}

/* Returns the first destination that gets connections, or NULL if all have weight 0. */
static struct destination *find_used(const struct service *svc)
{
	for (size_t i = 0; i < svc->n_destinations; i++)
		if (svc->destinations[i].weight > 0)
			return &svc->destinations[i];
	return NULL;
}

static bool is_remembered(const struct vip *vip, const struct destination *d)
{
	const struct vip_backend *b = vip_find_backend(vip, &d->address, d->port);

	return b && b->remembered;
}

void leftovers_add(const struct service *leftover, const struct vip *vip,
	const struct node_health *healths, size_t n_healths, struct service *to)
{
	struct destination *used = find_used(to);
	bool has_primary = used && vip && vip_options_of(vip).primary, has_other = used;

	/*
	 * Only one backend of a database's VIP, the primary, gets connections. If the VIP table knows it only from
	 * saved state (it is "remembered"), the primary that the previous vipd has left in the kernel is newer, and
	 * wins. A primary that its own node has reported wins over the kernel's.
	 */
	if (has_primary && find_used(leftover) && is_remembered(vip, used)) {
		used->weight = used->share = 0;
		has_primary = has_other = false;
	}
	for (size_t i = 0; i < leftover->n_destinations; i++) {
		struct destination d = leftover->destinations[i];
		const struct node_health *host = array_find(
			healths, n_healths, sizeof(*healths), &d.address, array_cmp_address);

		if (has_primary || (has_other && host && host->health != HEALTH_UP))
			d.weight = 0;
		if (service_set_destination(to, &d) < 0)
			abort(); /* out of memory */
	}
}
