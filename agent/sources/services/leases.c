/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/leases.h"

#include "agent/sources/services/process.h"

/* The origin of a container has the time of its start, so each start has a new lease. */
static bool is_same_lease(const struct offered *a, const struct offered *b)
{
	return a->port == b->port && a->protocol == b->protocol && a->family == b->family &&
	       str_equal(a->origin, b->origin);
}

static const struct lease *find_lease(const struct offered_list *l, const struct offered *o)
{
	for (size_t i = 0; i < l->n; i++)
		if (l->list[i].lease.term && is_same_lease(&l->list[i], o))
			return &l->list[i].lease;
	return NULL;
}

/* Finds the process of service `i`. A search can take milliseconds, so the services of a container share one. */
static struct process find_process(const struct offered_list *l, size_t i)
{
	const struct lease *lease = &l->list[i].lease;

	if (!*lease->container)
		return (struct process){0};
	for (size_t k = 0; k < i; k++)
		if (strcmp(l->list[k].lease.container, lease->container) == 0 &&
			str_equal(l->list[k].origin, l->list[i].origin))
			return l->list[k].lease.seen.process;
	return process_find_container(lease->container, lease->told_pid);
}

/* A closed port proves nothing if the process is known: a new dockerd with live-restore closes the ports of running
 * containers for a moment. */
static bool has_ended(const struct lease *lease)
{
	if (lease->seen.process.pid)
		return lease->seen.process_ended || (lease->unheard && lease->seen.ended);
	return lease->unheard && (lease->seen.ended || lease->seen.port == LEASE_PORT_CLOSED);
}

void leases_update(struct offered_list *l, const struct offered_list *before)
{
	for (size_t i = 0; i < l->n; i++) {
		struct offered *o = &l->list[i];
		const struct lease *old = o->lease.term ? find_lease(before, o) : NULL;

		if (old) {
			o->lease.seen = old->seen;
		} else if (o->lease.term) {
			/* While the program is not heard, a new lease is a mix of old and new answers: Docker may have told
			 * of a container's new start, but not yet of its new port. */
			o->lease.seen = (struct lease_seen){
				.process = find_process(l, i), .ended = o->lease.unheard};
		}
	}
	(void)leases_check(l);
	for (struct offered *o = l->list; o && o < l->list + l->n; o++) {
		o->lease.seen.ended = has_ended(&o->lease);
		if (o->lease.seen.ended)
			o->state = OFFERED_STOPPING;
	}
}

static bool is_watched(const struct lease *lease)
{
	return lease->unheard && lease->seen.process.pid && !lease->seen.process_ended;
}

bool leases_are_watched(const struct offered_list *l)
{
	for (size_t i = 0; i < l->n; i++)
		if (is_watched(&l->list[i].lease))
			return true;
	return false;
}

bool leases_check(struct offered_list *l)
{
	bool any = false;

	for (size_t i = 0; i < l->n; i++) {
		struct lease *lease = &l->list[i].lease;

		if (is_watched(lease) && process_has_ended(&lease->seen.process))
			any = lease->seen.process_ended = true;
	}
	return any;
}

/* A port that this vipd has never seen open may belong to a task that is still starting. So vipd misses a port that has
 * changed hands during its own restart, if it cannot ask Nomad afterwards. */
bool leases_follow_ports(struct offered_list *l, const struct listeners *ports)
{
	bool any = false;

	for (struct offered *o = l->list; o && o < l->list + l->n; o++) {
		bool six = o->family == AF_INET6 || !l->address.family;
		const struct service_key key = {
			six ? l->address6 : l->address, o->port, o->protocol};
		const struct listener *found = o->lease.term ? listeners_find(ports, &key) : NULL;

		if (!found)
			continue;
		if (found->state != LISTENING_NO)
			o->lease.seen.port = LEASE_PORT_OPEN;
		else if (o->lease.seen.port == LEASE_PORT_OPEN)
			o->lease.seen.port = LEASE_PORT_CLOSED;
		any |= has_ended(&o->lease) != o->lease.seen.ended;
	}
	return any;
}
