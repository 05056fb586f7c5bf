/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Detects names that have gone and that clients still look up. Every node lists those of all nodes. */
#include "agent/base/arena.h"
#include "agent/inspect/missed.h"
#include "agent/inspect/problems/problems.h"

struct collection {
	struct problems *to;
	size_t n;
	const char *names[PROBLEM_OBJECTS_MAX];
	struct problem hosts[PROBLEM_OBJECTS_MAX];
};

static void collect(void *userdata, struct gone_name name, const struct ip_addr *host)
{
	struct collection *c = userdata;
	char text[IP_ADDR_STRLEN];
	size_t i = 0;

	while (i < c->n && strcmp(c->names[i], name.name) != 0)
		i++;
	if (i == PROBLEM_OBJECTS_MAX)
		return;
	if (i == c->n)
		c->names[c->n++] = problem_copy(c->to, name.name);
	problem_note(c->to, &c->hosts[i], ip_addr_format(host, text));
}

static void find_missed(const struct daemon *d, struct problems *to)
{
	struct collection c = {to};

	missed_each(d, collect, &c);
	for (size_t i = 0; i < c.n; i++) {
		const struct rejection *cause = missed_find_cause(d, c.names[i]);
		struct problem *p = problem_add(to, c.names[i],
			cause ? "%s is left out, but clients on %s look it up"
			      : "%s is gone, but clients on %s still look it up",
			c.names[i], problem_names(to, &c.hosts[i]));

		if (cause) {
			p->evidence = arena_printf(
				to->arena, "service %s: %s", cause->task, cause->detail);
			p->fix = problem_copy(to, cause->fix) ?: "correct its tags or labels";
			continue;
		}
		p->fix = arena_printf(to->arena,
			"offer it again, or change these clients; to dismiss it: vipctl forget %s",
			c.names[i]);
	}
}

const struct problem_kind kinds_of_missed[] = {
	{"name-gone", "vips", SEVERITY_ERROR, PROBLEM_FAILS | PROBLEM_ANYWHERE, find_missed,
		"clients look up a name that is gone", "vipctl forget NAME"},
	{0},
};
