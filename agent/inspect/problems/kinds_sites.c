/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Detects sites that are down or degraded. A site is a host name or port that a load balancer serves. Sites with the
 * same cause are reported as one problem. */
#include "agent/base/arena.h"
#include "agent/inspect/problems/problems.h"
#include "agent/inspect/sites/sites.h"

/* Faulty sites are grouped by cause into at most this many problems. The last group takes all remaining causes. */
#define GROUPS_MAX 5

static const char *fix_of(struct problems *to, const struct site_standing *s)
{
	return s->fix ? problem_copy(to, s->fix)
		      : arena_printf(to->arena, "vipctl why '%s'", s->site->name);
}

static void add_sites(
	struct problems *to, const struct site_standing *list, size_t n, enum verdict verdict)
{
	struct problem groups[GROUPS_MAX] = {0};

	for (size_t i = 0; i < n; i++) {
		struct problem *g = groups;

		if (list[i].verdict != verdict)
			continue;
		while (g < groups + GROUPS_MAX - 1 && g->n_all &&
			!str_equal(g->evidence, list[i].text))
			g++;
		if (!g->n_all)
			*g = (struct problem){.evidence = problem_copy(to, list[i].text),
				.fix = fix_of(to, &list[i])};
		else if (!str_equal(g->evidence, list[i].text))
			g->evidence = "they have several causes";
		problem_note(to, g, list[i].site->name);
		if (list[i].culprits)
			culprits_merge(&g->culprits, list[i].culprits);
	}
	for (struct problem *g = groups; g < groups + GROUPS_MAX && g->n_all; g++) {
		/* `vipctl status` lists the causes apart from their problems. */
		if (groups[1].n_all)
			g->evidence = arena_printf(
				to->arena, "%s: %s", problem_names(to, g), g->evidence);
		problem_add_group(to, g,
			arena_printf(to->arena, "site is %s", verdict_text(verdict)),
			arena_printf(to->arena, "sites are %s", verdict_text(verdict)))
			->fix = g->fix;
	}
}

static void find_down(const struct daemon *d, struct problems *to)
{
	size_t n;
	const struct site_standing *list = sites_get(d->sites, &n);

	add_sites(to, list, n, VERDICT_DOWN);
	add_sites(to, list, n, VERDICT_FAILING);
}

static void find_degraded(const struct daemon *d, struct problems *to)
{
	size_t n;
	const struct site_standing *list = sites_get(d->sites, &n);

	add_sites(to, list, n, VERDICT_DEGRADED);
}

const struct problem_kind kinds_of_sites[] = {
	{"site-down", "pools", SEVERITY_ERROR,
		PROBLEM_FAILS | PROBLEM_NO_EVENT | PROBLEM_ANYWHERE | PROBLEM_OF_SITES, find_down,
		"a site is down", "vipctl why SITE"},
	{"site-degraded", "pools", SEVERITY_WARNING,
		PROBLEM_NO_EVENT | PROBLEM_ANYWHERE | PROBLEM_OF_SITES, find_degraded,
		"a site is degraded", "vipctl why SITE"},
	{0},
};
