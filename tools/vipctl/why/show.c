/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/why/show.h"

#include <ctype.h>

#include "tools/vipctl/show.h"

/* The last two lines that `vipctl why` prints for an object: the verdict with its text, and the fix. */
struct ending {
	const char *word, *text, *fix;
	enum style style;
};

/*
 * `o` is vipd's diagnosis of an object such as a VIP, with a step for each check. Returns the first step of this
 * severity that is not marked as a detail and does not repeat the summary, or NULL.
 */
static json_object *find_step(json_object *o, const char *severity)
{
	FOR_ITEMS (step, get(o, "steps"))
		if (str_equal(get_text(step, "severity", ""), severity) &&
			!get_bool(step, "detail") &&
			!strstr(get_text(o, "text", ""), get_text(step, "text", "")))
			return step;
	return NULL;
}

/*
 * Chooses the verdict that `vipctl why` prints for an object such as a VIP. In order of precedence: it is down, a step
 * has found an error, its state is otherwise not good, a step has a warning, or all is OK.
 */
static struct ending ending_of(json_object *o)
{
	json_object *error = find_step(o, "error"), *warning = find_step(o, "warning");

	if (str_equal(get_standing(o), "down") && get(o, "problem"))
		return (struct ending){
			"down", get_text(o, "problem", ""), get_text(o, "fix", NULL), STYLE_BAD};
	if (error)
		return (struct ending){"problem", get_text(error, "text", ""),
			get_text(error, "fix", NULL), STYLE_BAD};
	if (standing_rank(o))
		return (struct ending){get_standing(o), get_text(o, "text", ""),
			get_text(o, "advice", NULL), standing_style(o)};
	if (warning)
		return (struct ending){"warning", get_text(warning, "text", ""),
			get_text(warning, "fix", NULL), STYLE_WARNING};
	return (struct ending){"OK", .style = STYLE_GOOD};
}

static const char *title_of(json_object *step)
{
	return get_text(step, "title", get_text(step, "check", "?"));
}

/*
 * Returns whether a step of the diagnosis `o` is left out of the short output. Steps that pass are, except those that
 * say what the object is ("document"), where a request goes ("rule"), or what it gets ("answer").
 */
static bool folds(json_object *o, json_object *step)
{
	const char *check = get_text(step, "check", "");

	return str_equal(get_text(step, "severity", ""), "ok") && !str_equal(check, "rule") &&
	       !str_equal(check, "answer") &&
	       (!str_equal(check, "document") || str_equal(get_text(o, "kind", ""), "vip"));
}

/* Prints one line that names the checks in which all steps pass, such as "OK  source, table, name". */
static void show_passed(json_object *o)
{
	json_object *steps = get(o, "steps");
	size_t n = 0;

	FOR_ITEMS (step, steps) {
		json_object *first = NULL;
		bool all_pass = true;

		FOR_ITEMS (other, steps)
			if (str_equal(title_of(other), title_of(step))) {
				first = first ?: other;
				all_pass &= folds(o, other);
			}
		if (first != step || !all_pass)
			continue;
		if (n++ == 0)
			printf("  %sOK%s  ", style_begin(STYLE_GOOD), style_end(STYLE_GOOD));
		printf("%s%s", n > 1 ? ", " : "", title_of(step));
	}
	if (n)
		putchar('\n');
}

static void show_object(json_object *o, bool all)
{
	const struct ending end = ending_of(o);
	int indent = (int)strlen(end.word) + 2;

	printf("%s%s%s (%s)\n", style_begin(STYLE_HEADING), get_text(o, "object", "?"),
		style_end(STYLE_HEADING), get_text(o, "kind", "?"));
	if (!all)
		show_passed(o);
	FOR_ITEMS (step, get(o, "steps"))
		if (all || !(folds(o, step) || get_bool(step, "detail") ||
				   str_equal(get_text(step, "text", ""), end.text)))
			show_finding(step);
	printf("%s%c%s%s%s", style_begin(end.style), toupper((unsigned char)*end.word),
		end.word + 1, end.text ? ": " : "\n", style_end(end.style));
	if (end.text)
		text_wrap(stdout, end.text, indent);
	if (end.fix) {
		printf("%-*s", indent, "Fix:");
		text_wrap(stdout, end.fix, indent);
	}
}

/*
 * Prints the objects, the worst one last. A service's DNS name has a VIP in each address family. Unless `all` is set,
 * one of the two is left out if it is unused or has the same verdict.
 */
static void show_objects(json_object *list, bool all)
{
	json_object *last = NULL;

	for (enum style style = STYLE_GOOD; style <= STYLE_BAD; style++)
		FOR_ITEMS (o, list) {
			const struct ending end = ending_of(o);
			bool repeats = last && get(o, "standing") &&
				       str_equal(ending_of(last).word, end.word) &&
				       json_object_equal(get(o, "object"), get(last, "object")) &&
				       json_object_equal(get(o, "protocol"), get(last, "protocol"));
			bool unused = get_length(list) > 1 && !end.text &&
				      str_equal(get_standing(o), "unused");

			if (end.style != style || (!all && (repeats || unused)))
				continue;
			show_object(o, all);
			last = o;
		}
}

/* Prints an object as one line of a list, such as "!!  backend 10.0.0.5:31000: it does not listen on its port yet". */
static void show_line(json_object *o)
{
	const struct ending end = ending_of(o);
	const char *mark = "OK";

	if (end.style == STYLE_BAD)
		mark = "!!";
	else if (end.text)
		mark = "! ";
	printf("  %s%s%s  %s %s%s%s\n", style_begin(end.style), mark, style_end(end.style),
		get_text(o, "kind", "?"), get_text(o, "object", "?"), end.text ? ": " : "",
		str_or(end.text, ""));
}

bool why_is_of_url(json_object *list)
{
	return strcmp(get_text(json_object_array_get_idx(list, 0), "kind", ""), "url") == 0;
}

/*
 * Returns whether the objects are one thing to the user: they have the same name, as the IPv4 and IPv6 VIP of a name
 * do, or they are the ports of one task.
 */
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

/* Prints a line for each of up to WHY_LISTED_MAX objects, beginning with those that have a problem. */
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

void why_show(json_object *list, const char *name, bool all)
{
	/* If several pools serve a URL, show all in full, because the user has no narrower query to choose one. */
	if (are_one(list) || why_is_of_url(list)) {
		show_objects(list, all);
		return;
	}
	printf("%s matches several objects. Run vipctl why with one of these names:\n", name);
	show_lines(list);
}
