/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/cut/doomed.h"

#include "agent/base/array.h"

static bool cuts(const struct step *s)
{
	return (s->kind == STEP_DESTINATION_DEL || s->kind == STEP_SERVICE_DEL) &&
	       s->key.protocol == IPPROTO_TCP;
}

struct service_key *doomed_services(const struct plan *p, size_t *ret_n)
{
	struct service_key *keys = NULL;
	size_t n = 0;

	/* A plan's deletions for one service are adjacent, so comparing with the previous key avoids duplicates. */
	for (size_t i = 0; i < p->n_steps; i++)
		if (cuts(&p->steps[i]) && !(n && service_key_equal(&keys[n - 1], &p->steps[i].key)))
			*ARRAY_ADD(keys, n) = p->steps[i].key;
	if (n)
		qsort(keys, n, sizeof(*keys), array_cmp_service);
	*ret_n = n;
	return keys;
}

/*
 * Returns whether a destination has connections that are worth listing, so that they can be reset when it is deleted.
 * Inactive connections are nearly always closed, and only seldom half-closed. So they count only if the weight is
 * already 0, as after a drain or on a dead host: a listing requires weight 0, and then costs no extra kernel command.
 */
static bool is_used(const struct destination *dest)
{
	return dest->n_active > 0 || (dest->n_inactive > 0 && dest->weight == 0);
}

static void add_doomed(
	struct doomed_list *d, const struct step *s, const struct destination *dest, bool counted)
{
	if (!dest || (counted && !is_used(dest)))
		return;
	*ARRAY_ADD(d->list, d->n) = (struct doomed){.key = {s->key, dest->address, dest->port},
		.weight = dest->weight,
		.n_active = dest->n_active,
		.vip_ends = s->kind == STEP_SERVICE_DEL};
}

/*
 * Adds all destinations of a service that is being deleted, if any of them may have connections. The idle ones are
 * added too, because they must take no new connections while the deletion waits.
 */
static void add_service(
	struct doomed_list *d, const struct step *s, const struct service *svc, bool counted)
{
	bool waits = !counted;

	for (size_t k = 0; k < svc->n_destinations; k++)
		waits |= is_used(&svc->destinations[k]);
	for (size_t k = 0; waits && k < svc->n_destinations; k++)
		add_doomed(d, s, &svc->destinations[k], false);
}

struct doomed_list doomed_find(const struct plan *p, const struct kernel_state *state, bool counted)
{
	struct doomed_list d = {0};

	for (size_t i = 0; i < p->n_steps; i++) {
		const struct step *s = &p->steps[i];
		const struct destination *one = &s->destination;
		const struct service *svc = cuts(s) ? kernel_state_find(state, &s->key) : NULL;

		if (svc && s->kind == STEP_DESTINATION_DEL)
			add_doomed(&d, s, service_find_destination(svc, &one->address, one->port),
				counted);
		if (svc && s->kind == STEP_SERVICE_DEL)
			add_service(&d, s, svc, counted);
	}
	if (d.n)
		qsort(d.list, d.n, sizeof(*d.list), array_cmp_drain_key);
	return d;
}

struct doomed *doomed_get(const struct doomed_list *d, const struct drain_key *key)
{
	return array_find(d->list, d->n, sizeof(*d->list), key, array_cmp_drain_key);
}

struct drain_key doomed_key_of(const struct vip_connection *c)
{
	return (struct drain_key){
		{c->vip.address, c->vip.port, IPPROTO_TCP}, c->backend.address, c->backend.port};
}

static void add_step(struct plan *p, const struct step *s)
{
	*ARRAY_ADD(p->steps, p->n_steps) = *s;
	p->steps_allocated = p->n_steps;
}

/*
 * Adds the next kernel command for deleting a destination. The first sets weight 0, which stops new connections. The
 * deletion follows once the existing ones are listed, so that they can be reset.
 */
static void add_next_step(struct plan *p, const struct doomed *d)
{
	const struct step s = {.kind = d->listed ? STEP_DESTINATION_DEL : STEP_DESTINATION_EDIT,
		.key = d->key.service,
		.destination = {.address = d->key.address, .port = d->key.port}};

	if (d->listed || d->weight > 0)
		add_step(p, &s);
}

static bool removes_vip(const struct step *s)
{
	return s->kind == STEP_ROUTE_DEL || s->kind == STEP_PORT_DEL ||
	       s->kind == STEP_SERVICE_DEL || s->kind == STEP_ADDRESS_DEL;
}

static const struct doomed *deleted_by(const struct doomed_list *d, const struct step *s)
{
	if (s->kind != STEP_DESTINATION_DEL)
		return NULL;
	return doomed_get(
		d, &(struct drain_key){s->key, s->destination.address, s->destination.port});
}

void doomed_split(struct plan *p, struct plan *later, const struct doomed_list *d,
	const struct ip_addr *kept, size_t n_kept)
{
	AUTO_FREE struct ip_addr *waiting = NULL;
	struct plan now = {0};
	size_t n_waiting = 0;

	for (size_t i = 0; i < d->n; i++) {
		const struct ip_addr *address = &d->list[i].key.service.address;

		if (!n_waiting || !ip_addr_equal(&waiting[n_waiting - 1], address))
			*ARRAY_ADD(waiting, n_waiting) = *address;
		if (d->list[i].vip_ends)
			add_next_step(&now, &d->list[i]);
	}
	for (size_t i = 0; i < p->n_steps; i++) {
		const struct step *s = &p->steps[i];
		const struct doomed *doomed = deleted_by(d, s);
		bool waits = doomed && !doomed->listed;

		if (waits)
			add_next_step(&now, doomed);
		else if (removes_vip(s))
			waits = addresses_have(waiting, n_waiting, step_address(s)) ||
				addresses_have(kept, n_kept, step_address(s));
		add_step(waits ? later : &now, s);
	}
	free(p->steps);
	p->steps = now.steps;
	p->n_steps = p->steps_allocated = now.n_steps;
}
