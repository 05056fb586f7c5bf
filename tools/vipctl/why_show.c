/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "why_show.h"

#include "agent/inspect/findings.h"
#include "show.h"

static void show_object(json_object *o)
{
	json_object *warning;
	json_object *steps = get(o, "steps");
	const char *problem = get_text(o, "problem", NULL), *fix = get_text(o, "fix", NULL);

	printf("%s%s%s (%s)\n", style_begin(STYLE_HEADING), get_text(o, "object", "?"),
		style_end(STYLE_HEADING), get_text(o, "kind", "?"));
	for (size_t i = 0; i < get_length(steps); i++)
		show_finding(json_object_array_get_idx(steps, i));
	findings_count(&(struct findings){.list = steps}, SEVERITY_WARNING, &warning);
	if (problem) {
		printf("%sProblem:%s ", style_begin(STYLE_BAD), style_end(STYLE_BAD));
		text_wrap(stdout, problem, 9);
		if (fix) {
			printf("Fix:     ");
			text_wrap(stdout, fix, 9);
		}
	} else if (warning) {
		printf("%sWarning:%s ", style_begin(STYLE_WARNING), style_end(STYLE_WARNING));
		text_wrap(stdout, get_text(warning, "text", "?"), 9);
		if (get_text(warning, "fix", NULL)) {
			printf("Fix:     ");
			text_wrap(stdout, get_text(warning, "fix", NULL), 9);
		}
	} else {
		printf("%sOK%s\n", style_begin(STYLE_GOOD), style_end(STYLE_GOOD));
	}
}

/* One of several: "!!  backend 10.0.0.5:31000: it does not listen on its port yet". */
static void show_line(json_object *o)
{
	const char *problem = get_text(o, "problem", NULL);
	enum style style = problem ? STYLE_BAD : STYLE_GOOD;

	printf("  %s%s%s  %s %s%s%s\n", style_begin(style), problem ? "!!" : "OK", style_end(style),
		get_text(o, "kind", "?"), get_text(o, "object", "?"), problem ? ": " : "",
		problem ? problem : "");
}

bool why_is_of_url(json_object *list)
{
	return strcmp(get_text(json_object_array_get_idx(list, 0), "kind", ""), "url") == 0;
}

/* They are all called the same, as a VIP with an IPv4 and an IPv6 address is, or they are the ports of one task. */
static bool are_one(json_object *list)
{
	json_object *first = json_object_array_get_idx(list, 0);
	const char *key = get(first, "task") ? "task" : "object";
	bool one_name = true, one_task = true;

	for (size_t i = 1; i < get_length(list); i++) {
		json_object *o = json_object_array_get_idx(list, i);

		one_name &= json_object_equal(get(o, "object"), get(first, "object"));
		one_task &= !get(o, key) || json_object_equal(get(o, key), get(first, key));
	}
	return one_name || one_task;
}

/* Those with problems first. */
static void show_lines(json_object *list)
{
	size_t n_shown = 0;

	for (int well = 0; well <= 1; well++)
		FOR_ITEMS (o, list)
			if (well == (get(o, "problem") == NULL) && n_shown++ < WHY_LISTED_MAX)
				show_line(o);
	if (n_shown > WHY_LISTED_MAX)
		printf("  and %zu more\n", n_shown - WHY_LISTED_MAX);
}

void why_show(json_object *list, const char *name)
{
	size_t n = get_length(list);

	/* A URL has no other name by which one of several pools could be asked for. */
	if (are_one(list) || why_is_of_url(list)) {
		for (size_t i = 0; i < n; i++)
			show_object(json_object_array_get_idx(list, i));
		return;
	}
	printf("%s matches several objects. Run vipctl why with one of these names:\n", name);
	show_lines(list);
}
