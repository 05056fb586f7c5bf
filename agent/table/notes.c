/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/notes.h"

#include "agent/base/arena.h"
#include "agent/base/util.h"

bool container_port_equal(const struct container_port *a, const struct container_port *b)
{
	return a->port == b->port && ip_addr_equal(&a->address, &b->address) &&
	       ip_addr_equal(&a->address6, &b->address6);
}

const struct backend_notes *notes_or_none(const struct backend_notes *n)
{
	static const struct backend_notes none;

	return n ? n : &none;
}

static bool words_equal(const struct primary_words *a, const struct primary_words *b)
{
	return a->shaky == b->shaky && a->standby == b->standby && a->holds == b->holds &&
	       a->behind == b->behind && a->astray == b->astray && a->replaced == b->replaced &&
	       a->unclear == b->unclear && a->full == b->full && a->old == b->old &&
	       a->history == b->history && a->deposed == b->deposed && a->cut_off == b->cut_off &&
	       a->system_id == b->system_id && a->detached == b->detached && a->data == b->data &&
	       primary_copy_equal(&a->copied, &b->copied) &&
	       memcmp(&a->start, &b->start, sizeof(a->start)) == 0;
}

bool notes_equal(const struct backend_notes *a, const struct backend_notes *b)
{
	if (a == b)
		return true;
	a = notes_or_none(a);
	b = notes_or_none(b);
	return words_equal(&a->primary, &b->primary) && a->orphaned == b->orphaned &&
	       a->is_ipv6_spare == b->is_ipv6_spare && a->stale == b->stale && a->sick == b->sick &&
	       a->crashed == b->crashed && a->crash == b->crash && a->is_held == b->is_held &&
	       container_port_equal(&a->container, &b->container) &&
	       origin_equal(&a->origin, &b->origin);
}

const struct backend_notes *notes_keep(struct arena *arena, const struct backend_notes *n)
{
	struct backend_notes *copy = notes_equal(n, NULL) ? NULL : arena_copy(arena, n, sizeof(*n));

	if (copy)
		copy->origin = origin_copy(arena, &n->origin);
	return copy;
}
