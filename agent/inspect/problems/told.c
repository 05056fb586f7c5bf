/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/problems/told.h"

#include <inttypes.h>
#include <stdio.h>

static void make_printable(char *text)
{
	for (; *text; text++)
		if (*text < ' ' || *text > '~')
			*text = '?';
}

static const struct told *find(
	const struct told_list *l, const struct told *t, size_t *ret_n_of_kind)
{
	const struct told *found = NULL;

	*ret_n_of_kind = 0;
	for (const struct told *other = l->list; other < l->list + l->n; other++) {
		if (strcmp(other->id, t->id) != 0)
			continue;
		++*ret_n_of_kind;
		found = strcmp(other->object, t->object) == 0 ? other : found;
	}
	return found;
}

void told_add(struct told_list *ret, const struct problems *p, const struct told_list *before,
	uint64_t now)
{
	for (const struct problem *one = p->list; one && one < p->list + p->n; one++)
		for (size_t i = 0; (i == 0 || i < one->n_objects) && ret->n < TOLD_MAX; i++) {
			struct told t = {.severity = one->kind->severity,
				.fails = one->kind->flags & PROBLEM_FAILS};
			const struct told *old;
			size_t n_of_kind;

			snprintf(t.id, sizeof(t.id), "%s", one->kind->id);
			snprintf(t.object, sizeof(t.object), "%s",
				one->n_objects ? one->objects[i] : "");
			make_printable(t.object);
			old = find(before, &t, &n_of_kind);
			t.since = old ? old->since : now;
			if (!find(ret, &t, &n_of_kind) && n_of_kind < TOLD_OF_KIND_MAX)
				ret->list[ret->n++] = t;
		}
}

char *told_to_text(const struct told_list *l)
{
	char *text = NULL;
	size_t n;
	FILE *f = xopen_memstream(&text, &n);

	for (const struct told *t = l->list; t < l->list + l->n; t++)
		fprintf(f, "%s %s %d %" PRIu64 " %s\n", t->id, severity_name(t->severity), t->fails,
			t->since, t->object);
	fclose(f);
	return text;
}

/* Parses one line of the problems that another node has shared. An unknown severity, as from a later release, counts
 * as a warning. */
static struct told read_line(const char *line)
{
	struct told t = {.severity = SEVERITY_WARNING};
	char severity[16], fails;
	int end = 0;

	if (sscanf(line, "%31[-a-z0-9] %15s %c %11" SCNu64 "%n", t.id, severity, &fails, &t.since,
		    &end) != 4)
		return (struct told){.id = "unreadable", .severity = SEVERITY_WARNING};
	for (enum severity s = SEVERITY_NOTE; s < _SEVERITY_N; s++)
		t.severity = strcmp(severity, severity_name(s)) == 0 ? s : t.severity;
	t.fails = fails == '1';
	snprintf(t.object, sizeof(t.object), "%s", line + end + (line[end] == ' '));
	make_printable(t.object);
	return t;
}

void told_from_text(struct told_list *ret, const uint8_t *bytes, size_t n)
{
	AUTO_FREE char *text = n ? xstrndup((const char *)bytes, n) : NULL;
	char *save = NULL;

	ret->n = 0;
	for (char *line = text ? strtok_r(text, "\n", &save) : NULL; line && ret->n < TOLD_MAX;
		line = strtok_r(NULL, "\n", &save))
		ret->list[ret->n++] = read_line(line);
}
