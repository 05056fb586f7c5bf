/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Problems of names with `primary`. A name has at most one, and every node derives it from its own record. */
#include "agent/inspect/problems/problems.h"
#include "agent/inspect/why/why_input.h"
#include "agent/inspect/why/why_primary.h"

/* True if the name has a problem of the kind whose function runs. */
static bool add_trouble(const struct daemon *d, struct problems *to, const struct vip *vip)
{
	CLEANUP(primary_report_done) struct primary_report r = {0};
	CLEANUP(primary_trouble_done) struct primary_trouble t = {0};
	AUTO_FREE char *name = view_vip_short_text(vip);
	const struct why_input in = view_node(d, NULL);

	if (keeper_report(d->primaries, vip, &r))
		t = why_primary_trouble(&in, &r);
	if (!t.id || strcmp(t.id, to->kind->id) != 0)
		return false;
	problem_add(to, problem_copy(to, name), "%s %s", name, t.text)->fix =
		problem_copy(to, t.fix);
	return true;
}

static void find_troubles(const struct daemon *d, struct problems *to)
{
	const struct vip *vip;

	for (size_t at = 0, n = 0;
		n < PROBLEM_OBJECTS_MAX && (vip = keeper_next(d->primaries, &at));)
		n += add_trouble(d, to, vip);
}

const struct problem_kind kinds_of_primaries[] = {
	{"several-primaries", "vips", SEVERITY_ERROR, PROBLEM_FAILS, find_troubles,
		"a VIP has several primaries", "vipctl primary NAME"},
	{"primary-replaced", "vips", SEVERITY_ERROR, PROBLEM_FAILS, find_troubles,
		"only a barred server passes its check", "vipctl primary NAME"},
	{"primary-missing", "vips", SEVERITY_ERROR, PROBLEM_FAILS, find_troubles,
		"a VIP has no primary", "vipctl primary NAME"},
	{"primary-unknown", "vips", SEVERITY_ERROR, PROBLEM_FAILS, find_troubles,
		"vipd cannot know who is the primary", "vipctl primary NAME"},
	{"primary-slow", "vips", SEVERITY_ERROR, PROBLEM_FAILS, find_troubles,
		"the check of a primary gives no answer within 2 s", "vipctl primary NAME"},
	{"primary-not-followed", "vips", SEVERITY_WARNING, 0, find_troubles,
		"a standby does not follow its primary", "vipctl primary NAME"},
	{"primary-unclear", "vips", SEVERITY_WARNING, 0, find_troubles,
		"the check of a server does not tell its role", "vipctl primary NAME"},
	{0},
};
