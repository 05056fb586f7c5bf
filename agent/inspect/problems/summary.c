/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/problems/summary.h"

#include <stdio.h>
#include <sys/param.h>

#include "agent/inspect/put.h"

/* VIPs that the summary names, and problems of one kind; the others are counted. */
#define NAMES_SHOWN 5

static bool is_kind(const struct problem *p, const char *id)
{
	return strcmp(p->kind->id, id) == 0;
}

/* The sentences of those where connections fail, or else of the warnings; without the kind `but`. */
static json_object *list_sentences(const struct problems *p, bool failing, const char *but)
{
	json_object *list = json_object_new_array();
	size_t n_of_kind = 0;

	for (size_t i = 0; i < p->n; i++) {
		const struct problem_kind *kind = p->list[i].kind;

		if (is_kind(&p->list[i], but))
			continue;
		n_of_kind = i && kind == p->list[i - 1].kind ? n_of_kind + 1 : 0;
		if (!!(kind->flags & PROBLEM_FAILS) == failing && kind->severity >= SEVERITY_WARNING && n_of_kind <= NAMES_SHOWN)
			put_append(list, n_of_kind < NAMES_SHOWN ? p->list[i].text : "vipctl doctor lists more");
	}
	return list;
}

static void join(FILE *f, json_object *list, const char **between)
{
	for (size_t i = 0; i < json_object_array_length(list); i++) {
		fprintf(f, "%s%s", *between, json_object_get_string(json_object_array_get_idx(list, i)));
		*between = "; ";
	}
}

/* "OK", "OK; ..." or "PROBLEM: ...; ..." */
static char *write_line(const struct problems *p, json_object *failing, json_object *warnings)
{
	bool problem = json_object_array_length(failing), warning = json_object_array_length(warnings);
	const char *between = ": ";
	char *text = NULL;
	size_t size = 0;
	FILE *f = xopen_memstream(&text, &size);

	fputs(problem ? "PROBLEM" : warning ? "WARNING" : "OK", f);
	join(f, failing, &between);
	join(f, warnings, &between);
	for (size_t i = 0; i < p->n && !problem; i++)
		if (is_kind(&p->list[i], "node-drained") || is_kind(&p->list[i], "vip-degraded") ||
			is_kind(&p->list[i], "vipd-crashed") || is_kind(&p->list[i], "public-ipv6"))
			fprintf(f, "; %s", p->list[i].text);
	fclose(f);
	return text;
}

void summary_put(json_object *o, const struct daemon *d, struct problems *p)
{
	const struct vip_tally *t = problems_tally(d, p);
	json_object *failing = list_sentences(p, true, ""), *warnings = list_sentences(p, false, "");
	json_object *problems = json_object_new_object();
	AUTO_FREE char *text = write_line(p, failing, warnings);

	put_string(o, "verdict",
		json_object_array_length(failing) ? "problem" : json_object_array_length(warnings) ? "warning" : "ok");
	put_string(o, "summary", text);
	put_int(problems, "vips", t->n);
	put_int(problems, "down", t->down.all.n_all);
	put_int(problems, "degraded", t->degraded.all.n_all);
	put_strings(problems, "down_names", t->down.all.objects, MIN(t->down.all.n_objects, NAMES_SHOWN));
	put_strings(problems, "degraded_names", t->degraded.all.objects, MIN(t->degraded.all.n_objects, NAMES_SHOWN));
	json_object_put(failing);
	json_object_object_add(problems, "others", list_sentences(p, true, "vip-down"));
	json_object_object_add(problems, "warnings", warnings);
	json_object_object_add(problems, "list", problems_to_json(p));
	json_object_object_add(o, "problems", problems);
}
