/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/traefik/definitions.h"

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/items.h"
#include "agent/base/strset.h"
#include "agent/base/util.h"
#include "agent/traefik/middleware.h"
#include "agent/traefik/traefik.h"

/* A router may use so many middlewares, with its chains and their links. This also ends a chain that contains itself. */
#define USED_MAX 64
/* Their headers must fit into what HAProxy keeps free of a buffer (tune.maxrewrite). */
#define STEPS_BYTES_MAX 4000

struct definition {
	const char *task, *service;
	json_object *labels;
	bool is_disputed;              /* Another service defines the name in another way. */
	const struct middleware *read; /* NULL until it is needed. */
};

struct definitions {
	struct arena *arena;
	json_object *lines;
	/* Each definition is known as "OWNER TASK NAME". The owner's first one of a name is also known as "OWNER  NAME".
	 * "OWNER TASK " says that the task's line has arrived. */
	struct strset keys;
	size_t n;
	struct definition *list; /* By number in `keys`. */
};

struct definitions *definitions_new(void)
{
	struct definitions *d = xcalloc(1, sizeof(*d));

	*d = (struct definitions){arena_new_small(), json_object_new_array()};
	strset_init(&d->keys, d->arena);
	return d;
}

struct definitions *definitions_free(struct definitions *d)
{
	if (d) {
		json_object_put(d->lines);
		strset_done(&d->keys);
		arena_free(d->arena);
		free(d->list);
	}
	free(d);
	return nullptr;
}

static const char *key_of(
	struct definitions *d, const char *owner, const char *task, const char *name)
{
	return arena_printf(d->arena, "%s %s %s", owner, task, name);
}

/* Returns the definition that has this key, which is `fresh` unless there was one. */
static struct definition *put(struct definitions *d, const char *key, struct definition fresh)
{
	uint32_t k = strset_number(&d->keys, key);

	if (k == d->n)
		*ARRAY_ADD(d->list, d->n) = fresh;
	return &d->list[k];
}

static bool may_restrict(json_object *labels)
{
	const struct lh_entry *first = json_object_is_type(labels, json_type_object)
					       ? lh_table_head(json_object_get_object(labels))
					       : nullptr;
	enum middleware_kind kind =
		first ? middleware_kind_of(lh_entry_k(first)) : MIDDLEWARE_UNKNOWN;

	return !kind || kind == MIDDLEWARE_CHAIN || *text_at(labels, "headers.allowedhosts");
}

void definitions_add(struct definitions *d, const char *owner, const char *task, const char *text)
{
	json_object *line = text ? json_tokener_parse(text) : nullptr;
	json_object *all = json_object_object_get(line, "middlewares");

	if (line)
		json_object_array_add(d->lines, line);
	if (!json_object_is_type(all, json_type_object))
		return;
	(void)put(d, key_of(d, owner, task, ""), (struct definition){task, task});
	json_object_object_foreach(all, name, labels)
	{
		const struct definition own = {task, get_text(line, "service", task), labels};
		struct definition *first;

		(void)put(d, key_of(d, owner, task, name), own);
		first = put(d, key_of(d, owner, "", name), own);
		/* The releases of one service may differ, unless one of them may keep clients out. */
		first->is_disputed |=
			(strcmp(first->service, own.service) != 0 || may_restrict(labels) ||
				may_restrict(first->labels)) &&
			!json_object_equal(first->labels, labels);
	}
}

/* ---- a router's middlewares ---- */

struct use {
	struct definitions *d;
	const char *owner;
	const struct router_policy *policy;
	json_object *steps;
	size_t n;
	bool changes_url, redirects, is_recent;
	struct router_flaw flaw;
};

static struct definition *find(const struct use *u, const char *task, const char *name)
{
	const char *key = key_of(u->d, u->owner, task, name);
	uint32_t k = strset_find(&u->d->keys, key, strlen(key));

	return k == STRSET_NONE ? nullptr : &u->d->list[k];
}

static struct router_flaw find_flaw(const struct use *u, struct definition *def, const char *name)
{
	struct arena *arena = u->d->arena;
	const char *prefix = arena_printf(arena, "traefik.http.middlewares.%s", name);

	if (def->is_disputed)
		return (struct router_flaw){ROUTER_DISPUTED, prefix, ""};
	if (get_text(def->labels, DEFINITION_SPOILT, nullptr))
		return (struct router_flaw){
			ROUTER_UNKNOWN, text_at(def->labels, DEFINITION_SPOILT), ""};
	if (get_text(def->labels, DEFINITION_TOO_LARGE, nullptr))
		return (struct router_flaw){
			ROUTER_TOO_LARGE, prefix, text_at(def->labels, DEFINITION_TOO_LARGE)};
	if (!def->read) {
		const struct middleware m = middleware_read(arena, def->labels);

		def->read = arena_copy(arena, &m, sizeof(m));
	}
	if (def->read->kind)
		return (struct router_flaw){def->read->flaw.fault,
			arena_printf(arena, "%s.%s", prefix, str_or(def->read->flaw.label, "")),
			def->read->flaw.about};
	if (json_object_is_type(def->labels, json_type_object)) {
		json_object_object_foreach(def->labels, kind, nothing)
		{
			if (traefik_restricts(arena_printf(arena, "%s.%s.", prefix, kind), ""))
				return (struct router_flaw){ROUTER_RESTRICTS, "", name};
		}
	}
	return (struct router_flaw){ROUTER_MIDDLEWARE, "", name};
}

static void use(struct use *u, const char *task, const char *name)
{
	/* Without its line, the task may have a definition of its own that is not known here. */
	struct definition *def = find(u, task, name)
					 ?: find(u, task, "") ? find(u, "", name)
							      : nullptr;
	const struct middleware *m;

	if (strcmp(name, ROUTER_NO_SERVICE) == 0) {
		json_object_array_add(u->steps, json_object_new_string(name));
		u->n++;
		u->is_recent = true;
		return;
	}
	if (u->flaw.fault || router_ignores(u->policy, name))
		return;
	if (++u->n > USED_MAX)
		u->flaw = (struct router_flaw){ROUTER_TOO_LARGE, "", "64 middlewares"};
	else
		u->flaw = def ? find_flaw(u, def, name)
			      : (struct router_flaw){ROUTER_UNDEFINED, "", name};
	if (u->flaw.fault)
		return;
	m = def->read;
	u->is_recent |= m->kind != MIDDLEWARE_TO_HTTPS || !find(u, task, name);
	for (size_t i = 0; m->kind == MIDDLEWARE_CHAIN && i < m->words.n; i++)
		use(u, def->task, m->words.list[i]);
	u->changes_url |= m->kind >= MIDDLEWARE_REDIRECT;
	if (m->kind == MIDDLEWARE_TO_HTTPS && !u->changes_url)
		u->redirects = true; /* That needs no backend. */
	else if (m->kind != MIDDLEWARE_CHAIN && m->kind != MIDDLEWARE_IDLE)
		json_object_array_add(u->steps, json_object_get(def->labels));
}

static void use_all(struct use *u, const char *task, struct router *r)
{
	struct arena *arena = u->d->arena;
	AUTO_JSON json_object *steps = u->steps = json_object_new_array();
	char *rest = arena_strdup(arena, r->middlewares);
	const char *text;

	while (rest)
		use(u, task, strsep(&rest, ","));
	text = json_object_to_json_string_ext(
		steps, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE);
	if (!u->flaw.fault && strlen(text) > STEPS_BYTES_MAX)
		u->flaw = (struct router_flaw){ROUTER_TOO_LARGE, "", "4,000 bytes of middlewares"};
	r->flaw = u->flaw;
	if (u->flaw.fault || !u->n)
		return;
	r->middlewares = "";
	r->is_recent |= u->is_recent;
	r->redirects |= u->redirects && !(u->policy->waits && r->is_recent);
	if (length_of(steps))
		r->steps = arena_strdup(arena, text);
}

struct router definitions_apply(struct definitions *d, const char *owner, const char *task,
	const struct router *r, const struct router_policy *policy)
{
	struct router applied = *r;

	if (*r->middlewares)
		use_all(&(struct use){d, owner, policy}, task, &applied);
	router_settle(d->arena, &applied, policy);
	return applied;
}
