/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/local/crashed.h"

#include <sys/param.h>

#include "agent/base/arena.h"
#include "agent/sources/local/holds.h"

/* Another node has replaced a crashed container when it has served the VIP for this long. Without the wait, two
 * containers that crash together would each count as replaced by the other. */
#define REPLACED_AFTER (10 * NSEC_PER_SEC)
/* How often to look whether another node serves the VIP. */
#define LOOK_EVERY (2 * NSEC_PER_SEC)

/* A container that has only a host name gets a VIP by its own name. So the same site counts like the same VIP. */
static bool serve_alike(const struct offered *a, const struct offered *b)
{
	const char *x = offered_next_route(a, NULL), *y = offered_next_route(b, NULL);

	if (x && y && strcspn(x, " ") == strcspn(y, " ") && strncmp(x, y, strcspn(x, " ")) == 0)
		return true;
	return offered_have_same_vip(a, b);
}

/* Of several crashed containers with one VIP, only the first that is added stays. */
static bool is_replaced_here(const struct reading *r, const struct offered *crashed)
{
	for (size_t i = 0; i < r->to->n; i++) {
		const struct offered *o = &r->to->list[i];

		if ((offered_is_well(o) || o->state == OFFERED_CRASHED) &&
			strcmp(o->origin, crashed->origin) != 0 && serve_alike(o, crashed))
			return true;
	}
	return false;
}

static bool is_replaced_elsewhere(struct reading *r, const struct offered *crashed)
{
	const char *key = arena_printf(r->arena, "%s of %s", crashed->vip, crashed->origin);

	r->again = MIN(r->again ?: UINT64_MAX, r->now + LOOK_EVERY);
	return r->others_serve && r->others_serve(r->others, crashed) &&
	       !holds_keep(r, key, REPLACED_AFTER);
}

void crashed_keep(struct reading *r, const char *id, const char *why)
{
	for (size_t i = 0; i < r->before->n; i++) {
		struct offered o = r->before->list[i];

		if (o.state == OFFERED_MISTAKEN || strcmp(tags_id(r, &o), id) != 0)
			continue;
		if (why)
			o = offered_after_crash(&o, why);
		else if (o.state != OFFERED_CRASHED)
			o.state = OFFERED_STOPPING;
		if (!is_replaced_here(r, &o) &&
			!(o.state == OFFERED_CRASHED && is_replaced_elsewhere(r, &o)))
			(void)offered_add_copy(r->to, &o);
	}
}
