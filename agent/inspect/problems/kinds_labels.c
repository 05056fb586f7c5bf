/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Detects tags and labels of services that have no effect. Every node finds them in its own table. */
#include "agent/base/arena.h"
#include "agent/ingress/vips.h"
#include "agent/inspect/problems/problems.h"
#include "agent/table/task_id.h"

/* Of the names that other owners have, so many are listed. */
#define TAKEN_MAX 20

/* Returns the next rejection of a tag or label after `last`, or NULL. The first call passes NULL. */
static const struct rejection *next_of(
	const struct daemon *d, const struct rejection *last, const char *key)
{
	const struct vip_table *t = d->intake.table;

	for (size_t i = last ? (size_t)(last - t->rejections) + 1 : 0; t && i < t->n_rejections;
		i++)
		if (task_id_is_service(t->rejections[i].task) &&
			strcmp(t->rejections[i].key, key) == 0 &&
			(!t->rejections[i].is_of_router ||
				problems_pools_publish(d, VIPS_OF_TRAEFIK)))
			return &t->rejections[i];
	return nullptr;
}

/* Adds the object unless `seen` has it. */
static void note_once(
	struct problems *to, struct problem *group, struct strset *seen, const char *object)
{
	if (strset_number(seen, object) == group->n_all)
		problem_note(to, group, object);
}

/* Returns the length of the text without the origin in parentheses at its end. */
static int without_origin(const char *text)
{
	int n = (int)strlen(text), depth = 0;

	if (!str_ends_with(text, ")"))
		return n;
	do
		depth += text[--n] == ')' ? 1 : text[n] == '(' ? -1 : 0;
	while (depth && n > 1);
	return n - 1;
}

static void add_first(
	struct problems *to, const struct problem *group, const struct rejection *first)
{
	struct problem *p = problem_add_group(to, group, "", "");

	p->text = arena_printf(
		to->arena, "%s: %.*s", first->value, without_origin(first->detail), first->detail);
	if (group->n_all > 1)
		p->text = arena_printf(to->arena, "%zu names are affected (%s), such as %s",
			group->n_all, problem_names(to, group), p->text);
	p->evidence = arena_printf(to->arena, "service %s", first->task);
	p->fix = problem_copy(to, first->fix) ?: p->fix;
}

static void find_by_key(const struct daemon *d, struct problems *to, const char *key)
{
	const struct rejection *first = nullptr;
	struct problem group = {};
	struct strset names;

	strset_init(&names, to->arena);
	for (const struct rejection *r = nullptr; (r = next_of(d, r, key));)
		if (!r->taken) {
			first = first ?: r;
			note_once(to, &group, &names, r->value);
		}
	strset_done(&names);
	if (first)
		add_first(to, &group, first);
}

static void find_refused_projects(const struct daemon *d, struct problems *to)
{
	find_by_key(d, to, REJECT_KEY_PROJECT);
}

static void find_mistakes(const struct daemon *d, struct problems *to)
{
	find_by_key(d, to, REJECT_KEY_TAG);
}

static void add_taken(const struct daemon *d, struct problems *to, const struct rejection *first)
{
	struct problem services = {};
	struct strset seen;
	struct problem *p;

	strset_init(&seen, to->arena);
	for (const struct rejection *r = first; r; r = next_of(d, r, REJECT_KEY_TAG))
		if (str_equal(r->taken, first->taken))
			note_once(to, &services, &seen, r->task);
	strset_done(&seen);
	p = problem_add(to, first->taken, "%.*s, so it leaves out %s",
		(int)strcspn(first->detail, ","), first->detail, problem_names(to, &services));
	p->evidence = services.n_all > 5 ? arena_printf(to->arena, "%zu services", services.n_all)
					 : nullptr;
}

static void find_taken(const struct daemon *d, struct problems *to)
{
	struct strset names;

	strset_init(&names, to->arena);
	for (const struct rejection *r = nullptr;
		names.n < TAKEN_MAX && (r = next_of(d, r, REJECT_KEY_TAG));) {
		size_t before = names.n;

		if (r->taken && strset_number(&names, r->taken) == before)
			add_taken(d, to, r);
	}
	strset_done(&names);
}

const struct problem_kind kinds_of_labels[] = {
	{"label-wrong", "labels", SEVERITY_WARNING, PROBLEM_ANYWHERE, find_mistakes,
		"a tag or a container's label has a mistake", "vipctl why NAME"},
	{"name-taken", "labels", SEVERITY_WARNING, PROBLEM_ANYWHERE, find_taken,
		"services ask for a name that another owner has",
		"withdraw or rename one of them, or share the name by an allow rule in vipd.conf"},
	{"project-refused", "labels", SEVERITY_WARNING, PROBLEM_ANYWHERE, find_refused_projects,
		"a container is refused a name that another project had", "vipctl why NAME"},
	{},
};
