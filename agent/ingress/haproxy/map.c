/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/map.h"

#include "agent/base/arena.h"
#include "agent/base/strset.h"
#include "agent/base/util.h"
#include "agent/ingress/haproxy/syntax.h"

struct entries {
	struct arena *arena;
	struct strset keys;
	const char **values; /* by number of key */
	unsigned int *counts;
};

/* Lines of "KEY VALUE"; HAProxy writes an address before them. */
static struct entries read_entries(const char *text)
{
	struct entries e = {.arena = arena_new()};
	char *rest = arena_strdup(e.arena, text), *line;
	size_t n = 1;

	for (const char *c = text; *c; c++)
		n += *c == '\n';
	e.values = arena_array(e.arena, n, sizeof(char *));
	e.counts = arena_array(e.arena, n, sizeof(*e.counts));
	strset_init(&e.keys, e.arena);
	while ((line = strsep(&rest, "\n"))) {
		char *value = strrchr(line, ' '), *key;
		uint32_t k;

		if (!value)
			continue;
		*value++ = '\0';
		key = strrchr(line, ' ');
		key = key ? key + 1 : line;
		k = strset_add(&e.keys, key, strlen(key));
		e.values[k] = value;
		e.counts[k]++;
	}
	return e;
}

static void entries_done(struct entries *e)
{
	strset_done(&e->keys);
	arena_free(e->arena);
}

/* "add map" would make a second entry of a key that is there, and "del map" removes all of them. */
void map_plan(FILE *commands, const char *path, const char *have_text, const char *want_text)
{
	struct entries have = read_entries(have_text), want = read_entries(want_text);
	AUTO_FREE char *map = syntax_escape_for_command(path);

	for (size_t i = 0; i < want.keys.n; i++) {
		const char *key = want.keys.strings[i];
		uint32_t k = strset_find(&have.keys, key, strlen(key));
		unsigned int n = k == STRSET_NONE ? 0 : have.counts[k];

		if (n == 1 && strcmp(have.values[k], want.values[i]) == 0)
			continue;
		if (n > 1)
			fprintf(commands, "del map %s %s\n", map, key);
		fprintf(commands, "%s map %s %s %s\n", n == 1 ? "set" : "add", map, key,
			want.values[i]);
	}
	/* What is closed stays until the routes around it are gone. */
	for (int closed = 0; closed < 2; closed++)
		for (size_t i = 0; i < have.keys.n; i++) {
			const char *key = have.keys.strings[i];

			if ((strcmp(have.values[i], MAP_NOWHERE) == 0) == closed &&
				strset_find(&want.keys, key, strlen(key)) == STRSET_NONE)
				fprintf(commands, "del map %s %s\n", map, key);
		}
	entries_done(&have);
	entries_done(&want);
}
