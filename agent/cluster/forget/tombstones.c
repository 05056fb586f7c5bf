/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/forget/tombstones.h"

#include <inttypes.h>
#include <stdio.h>

#include "agent/base/array.h"

static int cmp_id(const void *element, const void *key)
{
	return COMPARE(((const struct node_tombstone *)element)->id, *(const uint64_t *)key);
}

const struct node_tombstone *tombstones_find(const struct tombstones *s, uint64_t id)
{
	return array_find(s->list, s->n, sizeof(*s->list), &id, cmp_id);
}

bool tombstones_cover(const struct tombstones *s, uint64_t id, uint64_t incarnation)
{
	const struct node_tombstone *t = tombstones_find(s, id);

	return t && tombstone_is_in_force(t) && incarnation <= t->incarnation;
}

static bool is_newer(const struct node_tombstone *a, const struct node_tombstone *b)
{
	if (a->incarnation != b->incarnation)
		return a->incarnation > b->incarnation;
	return a->round != b->round ? a->round > b->round : a->until > b->until;
}

static bool expires_before(const struct node_tombstone *a, const struct node_tombstone *b)
{
	return a->until != b->until ? a->until < b->until : a->id < b->id;
}

/* Makes room for `t` by removing the tombstone that expires first. Returns false if `t` would expire even earlier. */
static bool make_room(struct tombstones *s, const struct node_tombstone *t)
{
	size_t first = 0;

	for (size_t i = 1; i < s->n; i++)
		if (expires_before(&s->list[i], &s->list[first]))
			first = i;
	if (expires_before(t, &s->list[first]))
		return false;
	ARRAY_REMOVE(s->list, s->n, first);
	return true;
}

/* Inserts `t` into the set, or replaces an older tombstone of the same node. Returns whether the set has changed. */
static bool put(struct tombstones *s, const struct node_tombstone *t)
{
	const struct node_tombstone *old = tombstones_find(s, t->id);
	size_t at;

	if (old && !is_newer(t, old))
		return false;
	if (!old && s->n == TOMBSTONES_KEPT && !make_room(s, t))
		return false;
	at = array_lower_bound(s->list, s->n, sizeof(*s->list), &t->id, cmp_id);
	if (!old)
		memmove(&s->list[at + 1], &s->list[at], (s->n++ - at) * sizeof(*s->list));
	s->list[at] = *t;
	return true;
}

void tombstones_forget(struct tombstones *s, uint64_t id, uint64_t incarnation,
	const struct ip_addr *address, uint64_t until)
{
	const struct node_tombstone *old = tombstones_find(s, id);
	struct node_tombstone t = {id, incarnation, 1, until, *address};

	if (old && old->incarnation >= incarnation) {
		t.incarnation = old->incarnation;
		t.round = old->round | 1;
	}
	put(s, &t);
}

void tombstones_revoke(struct tombstones *s, uint64_t id)
{
	const struct node_tombstone *t = tombstones_find(s, id);

	if (t && tombstone_is_in_force(t))
		s->list[t - s->list].round++;
}

bool tombstones_merge(struct tombstones *s, const struct tombstones *other)
{
	bool changed = false;

	for (size_t i = 0; i < other->n; i++)
		changed |= put(s, &other->list[i]);
	return changed;
}

void tombstones_expire(struct tombstones *s, uint64_t now)
{
	size_t n = 0;

	for (size_t i = 0; i < s->n; i++)
		if (s->list[i].until > now)
			s->list[n++] = s->list[i];
	s->n = n;
}

char *tombstones_to_text(const struct tombstones *s)
{
	char *text = NULL, address[IP_ADDR_STRLEN];
	size_t size;
	FILE *f = xopen_memstream(&text, &size);

	for (const struct node_tombstone *t = s->list; t < s->list + s->n; t++)
		fprintf(f, "%016" PRIx64 " %016" PRIx64 " %" PRIu32 " %" PRIu64 " %s\n", t->id,
			t->incarnation, t->round, t->until, ip_addr_format(&t->address, address));
	fclose(f);
	return text;
}

void tombstones_from_text(struct tombstones *ret, const uint8_t *bytes, size_t n)
{
	AUTO_FREE char *text = xstrndup(bytes ? (const char *)bytes : "", n);
	char *save = NULL, address[IP_ADDR_STRLEN];

	ret->n = 0;
	for (char *line = strtok_r(text, "\n", &save); line; line = strtok_r(NULL, "\n", &save)) {
		struct node_tombstone t = {0};

		/*
		 * Reject the id 0, which stands for the whole cluster and not for a node. Reject the greatest `round`,
		 * because revoking a tombstone must increment that counter.
		 */
		if (sscanf(line, "%" SCNx64 " %" SCNx64 " %" SCNu32 " %" SCNu64 " %45s", &t.id,
			    &t.incarnation, &t.round, &t.until, address) == 5 &&
			t.id != 0 && t.round != UINT32_MAX &&
			ip_addr_parse(address, &t.address) == 0)
			put(ret, &t);
	}
}
