/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/origin.h"

#include "agent/base/arena.h"
#include "agent/base/util.h"

#define OF_JOB " of job "

const char *origin_describe_allocation(struct arena *arena, const char *id, const char *job)
{
	return arena_printf(arena, "allocation %s" OF_JOB "%s", id, job);
}

const char *origin_describe_registration(struct arena *arena, const char *id)
{
	return arena_printf(arena, "registration %s in Consul", id);
}

const char *origin_describe_container(struct arena *arena, const char *id, const char *started)
{
	/* The first 23 characters have the time down to the millisecond. */
	return arena_printf(arena, "container %s (started %.23s)", id, started);
}

struct origin_parts origin_split(const char *instance)
{
	const char *space = instance ? strchr(instance, ' ') : NULL, *of_job;

	if (!space)
		return (struct origin_parts){.id = ""};
	of_job = strstr(space, OF_JOB);
	return (struct origin_parts){.id = space + 1,
		.n_id = strcspn(space + 1, " "),
		.job = of_job ? of_job + strlen(OF_JOB) : NULL};
}

const char *origin_find_container(const char *text)
{
	const char *at = strstr(text, "(container ");

	return at ? at + 1 : NULL;
}

char *origin_format(const struct service_origin *o)
{
	if (!o->instance)
		return NULL;
	return xasprintf("%s, owner %s%s%s", o->instance, o->owner, o->objection ? ": " : "",
		str_or(o->objection, ""));
}

bool origin_equal(const struct service_origin *a, const struct service_origin *b)
{
	return str_equal(a->instance, b->instance) && str_equal(a->owner, b->owner) &&
	       str_equal(a->objection, b->objection) && str_equal(a->project, b->project) &&
	       str_equal(a->image, b->image) && a->shares == b->shares;
}

static const char *copy_text(struct arena *arena, const char *text)
{
	return text ? arena_strdup(arena, text) : NULL;
}

struct service_origin origin_copy(struct arena *arena, const struct service_origin *o)
{
	return (struct service_origin){.instance = copy_text(arena, o->instance),
		.owner = copy_text(arena, o->owner),
		.objection = copy_text(arena, o->objection),
		.project = copy_text(arena, o->project),
		.image = copy_text(arena, o->image),
		.shares = o->shares};
}
