/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/holders.h"

#include <sys/param.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/strset.h"

#define HASH_FUNCTION STRSET_UTHASH
#include <uthash.h>
#include <utlist.h>

/* Something that only one owner (a tenant, or the operator's service files) can hold: a VIP's name, a VIP's address, or
 * a public host name. A VIP with its port is here too, and is held while it has a backend that has not crashed. */
struct name {
	UT_hash_handle hh;
	struct request *requests;
	uint32_t n_files;
	bool is_held, undecided;
	struct holder holder; /* This struct owns the string `holder.owner`. */
	uint64_t until;       /* When the current owner's claim expires, in seconds since 1970. */
	char what[];
};

/* A node's interest in a VIP or host name. It is either a tenant's claim, which competes to own the name, or a service
 * from Nomad, Consul or Docker, whose node only needs to hear when the name's owner changes. */
struct request {
	struct request *prev, *next;
	void *node;
	/* When the claim began, and when it expires. Both are 0 for a service, which therefore never wins the name. */
	uint64_t since, until;
	char owner[];
};

struct name_refs {
	size_t n;
	struct name_ref {
		struct name *name;
		/* The request is NULL if a service file uses the name. */
		struct request *request;
	} *list;
};

struct holders {
	struct name *names;
	size_t n_undecided;
	struct name **undecided;
	uint64_t until; /* No name's winning claim expires before this time. */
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

static struct name *find(const struct holders *h, const char *what)
{
	struct name *name;

	HASH_FIND_STR(h->names, what, name);
	return name;
}

const struct holder *holders_find(const struct holders *h, const char *what)
{
	const struct name *name = find(h, what);

	return name && name->is_held ? &name->holder : NULL;
}

bool holders_hide_crashed(const struct holders *h, const struct offered *o, struct arena *arena)
{
	const char *what = claims_name_vip(o, arena);
	const struct holder *holder = holders_find(h, what);

	return (!o->outlasts_others && holders_find(h, claims_name_port(o, what, arena))) ||
	       (holder && !holder->has_ended && !str_equal(holder->owner, o->owner));
}

/* ---- the names to which each node refers ---- */

static void mark_undecided(struct holders *h, struct name *name)
{
	if (!name->undecided)
		*ARRAY_ADD(h->undecided, h->n_undecided) = name;
	name->undecided = true;
}

/* Returns whether this request is the claim that now owns the VIP or host name: its owner and start time match. */
static bool is_holder(const struct name *name, const struct request *request)
{
	return name->is_held && name->holder.since == request->since &&
	       name->holder.has_ended == (request->until != UINT64_MAX) &&
	       str_equal(name->holder.owner, request->owner);
}

static struct request *request_new(void *node, const struct claim *c)
{
	struct request *request = xcalloc(1, sizeof(*request) + (c ? strlen(c->owner) : 0) + 1);

	request->node = node;
	if (c) {
		request->since = c->since;
		request->until = claims_end(c);
		strcpy(request->owner, c->owner);
	}
	return request;
}

static bool same_request(const struct request *a, const struct request *b)
{
	if (!a || !b)
		return a == b;
	return a->since == b->since && a->until == b->until && str_equal(a->owner, b->owner);
}

struct renewal {
	struct holders *holders;
	struct name_refs old, fresh;
	size_t next; /* The entries of `old` from this index on have not been reused yet. */
};

/* Adds a node's reference to the VIP or host name `what`, and takes ownership of `request`. If the node had the same
 * reference before, that is reused, and the name's owner is not decided anew: a name may have thousands of requests. */
static void add_ref(struct renewal *r, const char *what, struct request *request)
{
	struct name *name = find(r->holders, what);

	for (size_t i = r->next; name && i < r->old.n; i++) {
		struct name_ref *old = &r->old.list[i];

		if (old->name != name || !same_request(old->request, request))
			continue;
		*ARRAY_ADD(r->fresh.list, r->fresh.n) = *old;
		*old = r->old.list[r->next++];
		free(request);
		return;
	}
	if (!name) {
		name = xcalloc(1, sizeof(*name) + strlen(what) + 1);
		strcpy(name->what, what);
		HASH_ADD_STR(r->holders->names, what, name);
	}
	if (request)
		DL_APPEND(name->requests, request);
	else
		name->n_files++;
	mark_undecided(r->holders, name);
	*ARRAY_ADD(r->fresh.list, r->fresh.n) = (struct name_ref){name, request};
}

static void remove_ref(struct holders *h, const struct name_ref *ref)
{
	if (ref->request)
		DL_DELETE(ref->name->requests, ref->request);
	else
		ref->name->n_files--;
	free(ref->request);
	mark_undecided(h, ref->name);
}

static void add_service(struct renewal *r, const struct offered *o, void *node, struct arena *arena)
{
	const char *what = claims_name_vip(o, arena);
	bool has_crashed = o->state == OFFERED_CRASHED;

	add_ref(r, what, o->owner || has_crashed ? request_new(node, NULL) : NULL);
	if (o->state != OFFERED_MISTAKEN)
		add_ref(r, claims_name_port(o, what, arena),
			has_crashed ? request_new(node, NULL) : NULL);
	if (!o->owner && *o->host)
		add_ref(r, claims_name_host(o->host, arena), NULL);
	for (const char *route = NULL; o->owner && (route = offered_next_route(o, route));)
		add_ref(r, claims_name_host(route, arena), request_new(node, NULL));
}

void holders_set(
	struct holders *h, struct name_refs **refs, const struct offered_list *list, void *node)
{
	struct renewal r = {.holders = h, .old = *refs ? **refs : (struct name_refs){0}};
	struct arena *arena = arena_new();

	for (size_t i = 0; i < list->n; i++)
		add_service(&r, &list->list[i], node, arena);
	for (size_t i = 0; i < list->n_claims; i++)
		add_ref(&r, list->claims[i].what, request_new(node, &list->claims[i]));
	for (size_t i = r.next; i < r.old.n; i++)
		remove_ref(h, &r.old.list[i]);
	arena_free(arena);
	free(r.old.list);
	free(*refs);
	*refs = NULL;
	if (r.fresh.n) {
		*refs = xcalloc(1, sizeof(**refs));
		**refs = r.fresh;
	}
}

/* ---- decisions ---- */

static bool comes_before(const struct request *a, const struct request *b)
{
	if (a->since != b->since)
		return a->since < b->since;
	if (!str_equal(a->owner, b->owner))
		return strcmp(a->owner, b->owner) < 0;
	return a->until > b->until;
}

/* Decides who owns a VIP or host name: the operator's service files if any uses it, or else the tenant with the oldest
 * unexpired claim. Returns true if the result has changed. */
static bool decide(struct name *name, uint64_t now)
{
	const struct request *first = NULL;

	for (const struct request *request = name->requests; request && !name->n_files;
		request = request->next)
		if (request->until > now && (!first || comes_before(request, first)))
			first = request;
	name->undecided = false;
	name->until = first ? first->until : UINT64_MAX;
	if (first && is_holder(name, first))
		return false;
	if (!first && !name->holder.owner && name->is_held == (name->n_files > 0))
		return false;
	free((char *)name->holder.owner);
	name->holder = (struct holder){0};
	if (first)
		name->holder = (struct holder){
			xstrdup(first->owner), first->since, first->until != UINT64_MAX};
	name->is_held = first || name->n_files;
	return true;
}

static void mark_expired(struct holders *h, uint64_t now)
{
	h->until = UINT64_MAX;
	for (struct name *name = h->names; name; name = name->hh.next)
		if (name->until <= now)
			mark_undecided(h, name);
		else
			h->until = MIN(h->until, name->until);
}

void holders_decide(struct holders *h, uint64_t now, void (*concerns)(void *userdata, void *node),
	void *userdata)
{
	if (h->until <= now)
		mark_expired(h, now);
	for (size_t i = 0; i < h->n_undecided; i++) {
		struct name *name = h->undecided[i];

		if (decide(name, now) && concerns)
			for (const struct request *request = name->requests; request;
				request = request->next)
				concerns(userdata, request->node);
		h->until = MIN(h->until, name->until);
		if (name->requests || name->n_files)
			continue;
		/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): it is in the hash table */
		HASH_DEL(h->names, name);
		free(name);
	}
	h->n_undecided = 0;
}
