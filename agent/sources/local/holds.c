/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/local/holds.h"

#include <sys/param.h>

#include "agent/base/arena.h"

bool holds_keep(struct reading *r, const char *origin, nsec_t limit)
{
	json_object *known = member(r->holds_before, origin);
	nsec_t end = known ? json_object_get_uint64(known) : r->now + limit;

	if (!r->holds)
		r->holds = json_object_new_object();
	json_object_object_add(r->holds, origin, json_object_new_uint64(end));
	if (end <= r->now)
		return false;
	r->again = r->again ? MIN(r->again, end) : end;
	return true;
}

static bool follows(const struct reading *r, nsec_t event)
{
	return event && r->now < event + HOLDS_BEGIN;
}

bool holds_follows_restart(const struct reading *r, const char *origin)
{
	return follows(r, r->broke) || member(r->holds_before, origin);
}

/* The words are those of Go's libraries. */
bool holds_is_timeout(const char *error)
{
	return strstr(error, "i/o timeout") || strstr(error, "deadline exceeded") ||
	       strstr(error, "Timeout exceeded");
}

const struct time_out *holds_copy(struct reading *r, struct time_out t)
{
	return memcpy(arena_alloc(r->arena, sizeof(t)), &t, sizeof(t));
}

static bool has_result(const struct offered_list *list, const char *origin)
{
	for (const struct offered *o = list->list; o < list->list + list->n; o++)
		if ((o->state == OFFERED_PASSES || o->state == OFFERED_FAILS) &&
			strncmp(o->origin, origin, SERVICE_ORIGIN_MAX) == 0)
			return true;
	return false;
}

enum hold holds_after_pause(
	struct reading *r, const char *origin, const struct time_out *list, nsec_t limit)
{
	const char *key = arena_printf(r->arena, "pause of %s", origin);
	bool may_wait = true, is_new;

	if (!(follows(r, r->paused) || member(r->holds_before, key)) ||
		!holds_keep(r, key, limit) || !has_result(r->before, origin))
		return HOLD_NONE;
	is_new = holds_keep(r, arena_printf(r->arena, "start of %s", key), HOLDS_BEGIN);
	for (const struct time_out *t = list; t; t = t->next) {
		enum recheck_result own = r->recheck(r->rechecks, t->error);

		may_wait &= own == RECHECK_PASSES || (own == RECHECK_UNKNOWN && t->scheduled);
	}
	return (is_new || may_wait) && !follows(r, r->paused_long) ? HOLD_UNCLEAR
								   : HOLD_LAST_RESORT;
}
