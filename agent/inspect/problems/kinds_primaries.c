/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Detects problems of VIPs with the option `primary`, which lead to a database's primary server. A VIP has at most
 * one such problem, and every node derives it from its own record of who the primary is. */
#include "agent/inspect/problems/problems.h"

static void find_troubles(const struct daemon *d, struct problems *to)
{
	const struct problems *all = problems_tally(d, to)->of_primaries;

	for (size_t i = 0, n = 0; i < all->n; i++)
		if (all->list[i].kind == to->kind && n++ < PROBLEM_OBJECTS_MAX) {
			struct problem *p =
				problem_add(to, all->list[i].objects[0], "%s", all->list[i].text);

			p->fix = all->list[i].fix;
			p->quote = all->list[i].quote;
			p->culprits = all->list[i].culprits;
		}
}

#define TROUBLE (PROBLEM_NO_EVENT | PROBLEM_ANYWHERE)

const struct problem_kind kinds_of_primaries[] = {
	{"several-primaries", "vips", SEVERITY_ERROR, PROBLEM_FAILS | TROUBLE, find_troubles,
		"a VIP has several primaries", "vipctl primary NAME"},
	{"primary-replaced", "vips", SEVERITY_ERROR, PROBLEM_FAILS | TROUBLE, find_troubles,
		"only a barred server passes its check", "vipctl primary NAME"},
	{"primary-missing", "vips", SEVERITY_ERROR, PROBLEM_FAILS | TROUBLE, find_troubles,
		"a VIP has no primary", "vipctl primary NAME"},
	{"primary-unknown", "vips", SEVERITY_ERROR, PROBLEM_FAILS | TROUBLE, find_troubles,
		"vipd cannot know who is the primary", "vipctl primary NAME"},
	{"primary-slow", "vips", SEVERITY_ERROR, PROBLEM_FAILS | TROUBLE, find_troubles,
		"the check of a primary gives no answer within 2 s", "vipctl primary NAME"},
	{"primary-full", "vips", SEVERITY_ERROR, PROBLEM_FAILS | TROUBLE, find_troubles,
		"a primary has no free connection slot", "vipctl primary NAME"},
	{"primary-not-followed", "vips", SEVERITY_WARNING, TROUBLE, find_troubles,
		"a standby does not follow its primary", "vipctl primary NAME"},
	{"primary-unclear", "vips", SEVERITY_WARNING, TROUBLE, find_troubles,
		"the check of a server does not tell its role", "vipctl primary NAME"},
	{0},
};
