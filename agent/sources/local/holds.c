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

/* Nomad and Consul are written in Go, and these are the messages of Go's libraries for a time-out. */
bool holds_is_timeout(const char *error)
{
	return strstr(error, "i/o timeout") || strstr(error, "deadline exceeded") ||
	       strstr(error, "Timeout exceeded") || strstr(error, "TLS handshake timeout") ||
	       strstr(error, "code = DeadlineExceeded");
}

enum hold holds_after_timeout(struct reading *r, const char *origin, nsec_t limit)
{
	const char *key = arena_printf(r->arena, "pause of %s", origin);
	bool paused = follows(r, r->paused) || member(r->holds_before, key);

	return paused && holds_keep(r, key, limit) ? HOLD_UNCLEAR : HOLD_LAST_RESORT;
}
