/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/crash_loops.h"

#include "agent/base/array.h"
#include "agent/readiness/ports/listeners.h"

/* The most backends whose stops are remembered to detect crash loops. A further one replaces the least recent. */
#define REMEMBERED_MAX 128
/* Stops of a backend within this time count as one, because the ports of a container close one after the other. */
#define SAME_END (50 * NSEC_PER_MSEC)

struct ended_backend {
	struct service_key vip;
	struct ip_addr host;
	uint32_t instance; /* Tells the replicas on one host apart; see instance_of(). */
	/* When the backend stopped listening, the latest time first. Unused elements are 0. */
	nsec_t ends[CRASH_LOOP_ENDS];
	nsec_t loop_until;
};

/*
 * Returns a hash that tells replicas apart, and stays the same when one restarts. A container may get another port with
 * each start, so the hash is of its container ID. Other backends use task and port.
 */
static uint32_t instance_of(const struct vip_backend *b)
{
	struct origin_parts parts = origin_split(notes_or_none(b->notes)->origin.instance);
	AUTO_FREE char *name = NULL;

	if (parts.n_id)
		name = xstrndup(parts.id, parts.n_id);
	else
		name = xasprintf("%s:%u", b->task, b->port);
	return listener_task(name);
}

static struct ended_backend *find_or_add(struct crash_loops *c, const struct ended_backend *fresh)
{
	struct ended_backend *place = c->list;

	for (size_t i = 0; i < c->n; i++) {
		struct ended_backend *e = &c->list[i];

		if (e->instance == fresh->instance && ip_addr_equal(&e->host, &fresh->host) &&
			service_key_cmp(&e->vip, &fresh->vip) == 0)
			return e;
		if (e->ends[0] < place->ends[0])
			place = e;
	}
	if (c->n < REMEMBERED_MAX)
		place = ARRAY_ADD(c->list, c->n);
	*place = *fresh;
	return place;
}

void crash_loops_note(struct crash_loops *c, const struct service_key *vip,
	const struct vip_backend *b, nsec_t now)
{
	const struct ended_backend fresh = {*vip, b->agent, instance_of(b)};
	struct ended_backend *e = find_or_add(c, &fresh);
	nsec_t first = e->ends[CRASH_LOOP_ENDS - 2];

	if (e->ends[0] && now < e->ends[0] + SAME_END)
		return;
	memmove(e->ends + 1, e->ends, sizeof(e->ends) - sizeof(*e->ends));
	e->ends[0] = now;
	if (now < e->loop_until || (first && now - first <= CRASH_LOOP_TIME))
		c->last_until = e->loop_until = now + CRASH_LOOP_TIME;
}

const struct ip_addr *crash_loops_find(
	const struct crash_loops *c, const struct service_key *vip, nsec_t now)
{
	for (size_t i = 0; now < c->last_until && i < c->n; i++)
		if (now < c->list[i].loop_until && service_key_cmp(&c->list[i].vip, vip) == 0)
			return &c->list[i].host;
	return NULL;
}

void crash_loops_done(struct crash_loops *c)
{
	free(c->list);
}
