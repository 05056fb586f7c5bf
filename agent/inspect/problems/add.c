/* SPDX-License-Identifier: GPL-2.0-or-later */
/* The functions that detect problems (kinds_*.c) use these helpers to add them to the list. */
#include <stdarg.h>
#include <stdio.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/inspect/problems/problems.h"

/* A problem's message names at most this many of the affected objects. */
#define NAMES_SHOWN 5

const char *problem_copy(struct problems *to, const char *text)
{
	return text ? arena_strdup(to->arena, text) : NULL;
}

void problem_note(struct problems *to, struct problem *group, const char *object)
{
	if (group->n_all++ < PROBLEM_OBJECTS_MAX)
		group->objects[group->n_objects++] = problem_copy(to, object);
}

struct problem *problem_add(struct problems *to, const char *object, const char *format, ...)
{
	struct problem *p = ARRAY_ADD(to->list, to->n);
	AUTO_FREE char *text = NULL;
	va_list args;

	va_start(args, format);
	if (vasprintf(&text, format, args) < 0)
		abort(); /* Memory has run out. */
	va_end(args);
	*p = (struct problem){
		.kind = to->kind, .text = problem_copy(to, text), .fix = to->kind->fix};
	if (object)
		problem_note(to, p, object);
	return p;
}

const char *problem_name(struct problems *to, const char *object)
{
	struct ip_addr address;
	char name[HOST_STRLEN];
	uint16_t port = 0;

	if (ip_addr_parse(object, &address) < 0 && endpoint_parse(object, &address, &port) < 0)
		return object;
	return problem_copy(to, liveness_name(to->hosts, &address, port, name));
}

const char *problem_object_name(
	struct problems *to, const struct problem_kind *kind, const char *object)
{
	return kind && kind->flags & PROBLEM_OF_SITES ? object : problem_name(to, object);
}

static size_t count_named(const struct problem *group, size_t n, const char *object)
{
	size_t n_named = 0;

	for (size_t i = 0; i < n; i++)
		n_named += strcmp(group->objects[i], object) == 0;
	return n_named;
}

const char *problem_names(struct problems *to, const struct problem *group)
{
	const char *names = "";
	size_t n_shown = 0;

	for (size_t i = 0; i < group->n_objects; i++) {
		const char *object = group->objects[i];
		bool both = group->of_vips && count_named(group, group->n_objects, object) > 1;

		if (count_named(group, i, object))
			continue;
		if (n_shown++ == NAMES_SHOWN)
			return arena_printf(to->arena, "%s, ...", names);
		names = arena_printf(to->arena, "%s%s%s%s", names, i ? ", " : "",
			problem_object_name(to, to->kind, object), both ? " (TCP and UDP)" : "");
	}
	return group->n_all > group->n_objects ? arena_printf(to->arena, "%s, ...", names) : names;
}

struct problem *problem_add_group(
	struct problems *to, const struct problem *group, const char *one, const char *several)
{
	struct problem *p;

	if (!group->n_all)
		return NULL;
	p = problem_add(to, NULL, "%zu %s: %s", group->n_all, group->n_all == 1 ? one : several,
		problem_names(to, group));
	memcpy(p->objects, group->objects, sizeof(p->objects));
	p->n_objects = group->n_objects;
	p->n_all = group->n_all;
	p->evidence = group->evidence;
	p->culprits = group->culprits;
	return p;
}
