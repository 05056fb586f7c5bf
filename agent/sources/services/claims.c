/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/claims.h"

#include <sys/param.h>

#include "agent/base/arena.h"
#include "agent/table/names.h"
#include "agent/table/owners.h"
#include "agent/table/vip_label.h"

/* A claim reserves a VIP or host name for one tenant. A node keeps at most this many after their services have ended. A
 * tenant who keeps making new names must not fill the node's list. */
#define ENDED_MAX 100

const char *claims_name_vip(const struct offered *o, struct arena *arena)
{
	char name[NAMES_MAX + 1];
	struct vip_label label;
	const char *error;

	if (vip_label_parse(o->vip, &label, &error) < 0)
		return "-";
	if (label.address.family)
		ip_addr_format(&label.address, name);
	else if (names_mangle(o->vip, label.n_name, name, sizeof(name)) <= 0)
		return "-";
	return arena_strdup(arena, name);
}

const char *claims_name_port(const struct offered *o, const char *name, struct arena *arena)
{
	return arena_printf(arena, "%s%s/%u", name, str_or(strrchr(o->vip, ':'), ""), o->protocol);
}

const char *claims_name_host(const char *route, struct arena *arena)
{
	return arena_printf(arena, "//%.*s", (int)strcspn(route, "/ "), route);
}

uint64_t claims_end(const struct claim *c)
{
	return c->ended ? c->ended + OWNERS_KEPT : UINT64_MAX;
}

static bool counts(const struct claim *c, uint64_t now)
{
	return claims_end(c) > now;
}

/* ---- this node's claims ---- */

static const struct claim *find(const struct offered_list *l, const char *owner, const char *what)
{
	for (const struct claim *c = l->claims; c && c < l->claims + l->n_claims; c++)
		if (strcmp(c->what, what) == 0 && strcmp(c->owner, owner) == 0)
			return c;
	return NULL;
}

struct seniority {
	uint64_t own;    /* When the same owner's oldest claim on the name began. */
	uint64_t rivals; /* When the newest claim of any other owner began. */
};

static void compare_with(
	struct seniority *s, const struct offered_list *l, const struct claim *new, uint64_t now)
{
	for (const struct claim *c = l->claims; c && c < l->claims + l->n_claims; c++) {
		if (strcmp(c->what, new->what) != 0 || !counts(c, now))
			continue;
		if (strcmp(c->owner, new->owner) == 0)
			s->own = MIN(s->own, c->since);
		else
			s->rivals = MAX(s->rivals, c->since);
	}
}

struct update {
	struct offered_list *fresh;
	const struct offered_list *before;
	const struct claims_others *others;
	uint64_t now;
};

static void claim(const struct update *u, const char *owner, const char *what)
{
	const struct claim *old = find(u->before, owner, what);
	struct claim c = {(char *)owner, (char *)what};
	struct seniority s = {.own = UINT64_MAX};

	if (find(u->fresh, owner, what))
		return;
	compare_with(&s, u->before, &c, u->now);
	compare_with(&s, u->fresh, &c, u->now);
	for (size_t i = 0; (!old || old->ended) && i < u->others->n; i++)
		compare_with(&s, u->others->lists[i], &c, u->now);
	/* The oldest claim on a name wins it. An owner keeps the time of its oldest claim. A new owner ranks after all
	 * rivals, even if this node's clock is behind. */
	c.since = s.own != UINT64_MAX ? s.own : MAX(u->now, s.rivals + 1);
	offered_add_claim(u->fresh, &c);
}

uint64_t claims_update(struct offered_list *fresh, const struct offered_list *before,
	const struct claims_others *others, uint64_t now)
{
	const struct update u = {fresh, before, others, now};
	struct arena *arena = arena_new();
	uint64_t next = 0;
	size_t n_ended = 0;

	for (const struct offered *o = fresh->list; o && o < fresh->list + fresh->n; o++) {
		if (!o->owner || o->state == OFFERED_MISTAKEN || o->state == OFFERED_CRASHED)
			continue;
		claim(&u, o->owner, claims_name_vip(o, arena));
		for (const char *route = NULL; (route = offered_next_route(o, route));)
			claim(&u, o->owner, claims_name_host(route, arena));
	}
	/* Keep a name reserved for its owner after its services have ended, until the claim expires. `before` has the
	 * most recently ended first, so the limit drops the oldest. */
	for (size_t i = 0; i < before->n_claims && n_ended < ENDED_MAX; i++) {
		struct claim c = before->claims[i];

		c.ended = c.ended ? c.ended : now;
		if (!counts(&c, now) || find(fresh, c.owner, c.what) ||
			!offered_add_claim(fresh, &c))
			continue;
		next = next ? MIN(next, c.ended + OWNERS_KEPT) : c.ended + OWNERS_KEPT;
		n_ended++;
	}
	arena_free(arena);
	return next;
}
