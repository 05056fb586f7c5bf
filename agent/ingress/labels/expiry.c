/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/labels/expiry.h"

#include "agent/base/loop.h"
#include "agent/table/owners.h"

#define USEC_PER_SEC 1000000

struct expiry {
	sd_event_source *timer;
	void (*ended)(void *userdata);
	void *userdata;
	/* The part of the VIP table with the applications behind HAProxy, including those that have lost all tasks; can
	 * be NULL. */
	const struct vip_table *services;
	uint64_t told; /* When `ended` was last called, in seconds since 1970. */
};

/* Returns when the next application without tasks loses its host names and ports, in seconds since 1970. Returns
 * UINT64_MAX if there is no such application. */
static uint64_t next_end(const struct expiry *h)
{
	uint64_t next = UINT64_MAX;

	for (size_t i = 0; h->services && i < h->services->n_left; i++) {
		uint64_t end = h->services->left[i].left + OWNERS_KEPT;

		if (end > h->told && end < next)
			next = end;
	}
	return next;
}

/* Sets the timer to the next expiry. Expiries go by the wall clock, which can jump. So the timer waits no longer than
 * OWNERS_KEPT, the full time for which an application's host names are reserved. */
static void arm(struct expiry *h)
{
	uint64_t end = next_end(h), now = wall_us() / USEC_PER_SEC;
	uint64_t wait = end > now ? end - now : 0;

	if (wait > OWNERS_KEPT)
		wait = OWNERS_KEPT;
	timer_at(h->timer, end == UINT64_MAX ? UINT64_MAX : now_ns() + wait * NSEC_PER_SEC);
}

static int on_timer(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct expiry *h = userdata;
	uint64_t now = wall_us() / USEC_PER_SEC;

	if (next_end(h) <= now) {
		h->told = now;
		h->ended(h->userdata);
	}
	arm(h);
	return 0;
}

void expiry_take(void *expiry, const struct table_change *change)
{
	struct expiry *h = expiry;

	h->services = change->table->pools;
	arm(h);
}

struct expiry *expiry_new(sd_event *loop, void (*ended)(void *userdata), void *userdata)
{
	struct expiry *h = xcalloc(1, sizeof(*h));

	*h = (struct expiry){
		.timer = loop_timer(loop, on_timer, h), .ended = ended, .userdata = userdata};
	return h;
}

struct expiry *expiry_free(struct expiry *h)
{
	if (h)
		sd_event_source_disable_unref(h->timer);
	free(h);
	return NULL;
}
