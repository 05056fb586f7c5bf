/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/holders.h"

#include <sys/param.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/strset.h"

#define HASH_FUNCTION STRSET_UTHASH
#include <uthash.h>
#include <utlist.h>

/* A name, an address or a host name. */
struct subject {
	UT_hash_handle hh;
	struct tag *tags;
	uint32_t n_files;
	bool is_held, undecided;
	struct holder holder; /* owns its text */
	uint64_t until;       /* when the holder's claim ends */
	char what[];
};

/* A claim, or a tagged service that wants the subject. */
struct tag {
	struct tag *prev, *next;
	void *node;
	uint64_t since, until; /* 0 for a service: it counts for nothing */
	char owner[];
};

struct stakes {
	size_t n;
	struct stake {
		struct subject *subject;
		struct tag *tag; /* NULL: a file */
	} * list;
};

struct holders {
	struct subject *subjects;
	size_t n_undecided;
	struct subject **undecided;
	uint64_t until; /* no holder's claim ends before */
};

struct holders *holders_new(void)
{
	return xcalloc(1, sizeof(struct holders));
}

struct holders *holders_free(struct holders *h)
{
	if (!h)
		return NULL;
	holders_decide(h, 0, NULL, NULL);
	free(h->undecided);
	free(h);
	return NULL;
}

static struct subject *find(const struct holders *h, const char *what)
{
	struct subject *s;

	HASH_FIND_STR(h->subjects, what, s);
	return s;
}

const struct holder *holders_find(const struct holders *h, const char *what)
{
	const struct subject *s = find(h, what);

	return s && s->is_held ? &s->holder : NULL;
}

/* ---- stakes ---- */

static void reopen(struct holders *h, struct subject *s)
{
	if (!s->undecided)
		*ARRAY_ADD(h->undecided, h->n_undecided) = s;
	s->undecided = true;
}

/* Whether the subject's holder is the one of this claim. */
static bool is_holder(const struct subject *s, const struct tag *t)
{
	return s->is_held && s->holder.since == t->since && str_equal(s->holder.owner, t->owner);
}

static struct tag *tag_new(void *node, const struct claim *c)
{
	struct tag *t = xcalloc(1, sizeof(*t) + (c ? strlen(c->owner) : 0) + 1);

	t->node = node;
	if (c) {
		t->since = c->since;
		t->until = claims_end(c);
		strcpy(t->owner, c->owner);
	}
	return t;
}

static bool same_tag(const struct tag *a, const struct tag *b)
{
	return a && b ? a->since == b->since && a->until == b->until &&
				str_equal(a->owner, b->owner)
		      : a == b;
}

struct renewal {
	struct holders *holders;
	struct stakes old, fresh;
	size_t next; /* in `old` */
};

/* Takes the tag over. A stake that the node had before reopens nothing: its subject may have thousands of others. */
static void add_stake(struct renewal *r, const char *what, struct tag *tag)
{
	struct subject *s = find(r->holders, what);

	for (size_t i = r->next; s && i < r->old.n; i++) {
		struct stake *old = &r->old.list[i];

		if (old->subject != s || !same_tag(old->tag, tag))
			continue;
		*ARRAY_ADD(r->fresh.list, r->fresh.n) = *old;
		*old = r->old.list[r->next++];
		free(tag);
		return;
	}
	if (!s) {
		s = xcalloc(1, sizeof(*s) + strlen(what) + 1);
		strcpy(s->what, what);
		HASH_ADD_STR(r->holders->subjects, what, s);
	}
	if (tag)
		DL_APPEND(s->tags, tag);
	else
		s->n_files++;
	reopen(r->holders, s);
	*ARRAY_ADD(r->fresh.list, r->fresh.n) = (struct stake){s, tag};
}

static void remove_stake(struct holders *h, const struct stake *stake)
{
	if (stake->tag)
		DL_DELETE(stake->subject->tags, stake->tag);
	else
		stake->subject->n_files--;
	free(stake->tag);
	reopen(h, stake->subject);
}

static void add_service(struct renewal *r, const struct offered *o, void *node, struct arena *arena)
{
	add_stake(r, claims_name_vip(o, arena), o->owner ? tag_new(node, NULL) : NULL);
	if (!o->owner && *o->host)
		add_stake(r, claims_name_host(o->host, arena), NULL);
	for (const char *route = NULL; o->owner && (route = offered_next_route(o, route));)
		add_stake(r, claims_name_host(route, arena), tag_new(node, NULL));
}

void holders_set(
	struct holders *h, struct stakes **stakes, const struct offered_list *list, void *node)
{
	struct renewal r = {.holders = h, .old = *stakes ? **stakes : (struct stakes){0}};
	struct arena *arena = arena_new();

	for (size_t i = 0; i < list->n; i++)
		add_service(&r, &list->list[i], node, arena);
	for (size_t i = 0; i < list->n_claims; i++)
		add_stake(&r, list->claims[i].what, tag_new(node, &list->claims[i]));
	for (size_t i = r.next; i < r.old.n; i++)
		remove_stake(h, &r.old.list[i]);
	arena_free(arena);
	free(r.old.list);
	free(*stakes);
	*stakes = r.fresh.n ? memcpy(xcalloc(1, sizeof(r.fresh)), &r.fresh, sizeof(r.fresh)) : NULL;
}

/* ---- decisions ---- */

static bool comes_before(const struct tag *a, const struct tag *b)
{
	return (COMPARE(a->since, b->since) ?: strcmp(a->owner, b->owner) ?: COMPARE(b->until, a->until)) < 0;
}

/* True if it has another holder now. */
static bool decide(struct subject *s, uint64_t now)
{
	const struct tag *first = NULL;

	for (const struct tag *t = s->tags; t && !s->n_files; t = t->next)
		if (t->until > now && (!first || comes_before(t, first)))
			first = t;
	s->undecided = false;
	s->until = first ? first->until : UINT64_MAX;
	if (first ? is_holder(s, first) : !s->holder.owner && s->is_held == (s->n_files > 0))
		return false;
	free((char *)s->holder.owner);
	s->holder =
		first ? (struct holder){xstrdup(first->owner), first->since} : (struct holder){0};
	s->is_held = first || s->n_files;
	return true;
}

static void reopen_ended(struct holders *h, uint64_t now)
{
	h->until = UINT64_MAX;
	for (struct subject *s = h->subjects; s; s = s->hh.next)
		if (s->until <= now)
			reopen(h, s);
		else
			h->until = MIN(h->until, s->until);
}

void holders_decide(struct holders *h, uint64_t now, void (*concerns)(void *userdata, void *node),
	void *userdata)
{
	if (h->until <= now)
		reopen_ended(h, now);
	for (size_t i = 0; i < h->n_undecided; i++) {
		struct subject *s = h->undecided[i];

		if (decide(s, now) && concerns)
			for (const struct tag *t = s->tags; t; t = t->next)
				concerns(userdata, t->node);
		h->until = MIN(h->until, s->until);
		if (s->tags || s->n_files)
			continue;
		/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): it is in the hash table */
		HASH_DEL(h->subjects, s);
		free(s);
	}
	h->n_undecided = 0;
}
