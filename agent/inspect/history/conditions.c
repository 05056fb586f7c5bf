/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/history/conditions.h"

#include <inttypes.h>
#include <sys/param.h>

static struct condition *find_or_add(
	struct condition **all, const char *key, const char *subject, nsec_t now)
{
	struct condition *c;

	HASH_FIND_STR(*all, key, c);
	if (!c) {
		c = xcalloc(1, sizeof(*c));
		*c = (struct condition){.key = xstrdup(key),
			.subject = xstrdup(subject),
			.since = now,
			.bad_since = now};
		HASH_ADD_KEYPTR(hh, *all, c->key, strlen(c->key), c);
	}
	return c;
}

struct condition *conditions_see(
	struct condition **all, const char *key, const char *subject, nsec_t now)
{
	struct condition *c = find_or_add(all, key, subject, now);

	c->first_seen = c->first_seen ?: now;
	c->seen = true;
	return c;
}

void conditions_drop(struct condition **all, struct condition *c)
{
	/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): it is in the hash table */
	HASH_DEL(*all, c);
	free(c->key);
	free(c->subject);
	free(c->text);
	free(c);
}

void conditions_free(struct condition **all)
{
	struct condition *c, *next;

	HASH_ITER (hh, *all, c, next)
		conditions_drop(all, c);
}

static uint64_t to_wall(nsec_t time, nsec_t now, uint64_t wall_us)
{
	return (wall_us - (now - time) / NSEC_PER_USEC + 500000) / 1000000;
}

/* If the clock has been set back, the time is now. */
static nsec_t from_wall(uint64_t seconds, nsec_t now, uint64_t wall_us)
{
	return now - (wall_us - MIN(seconds * 1000000, wall_us)) * NSEC_PER_USEC;
}

void conditions_save(FILE *f, const struct condition *all, nsec_t now, uint64_t wall_us)
{
	for (const struct condition *c = all; c; c = c->hh.next)
		if ((c->said || c->is_problem) && !strpbrk(c->key, "\t\n") &&
			!strpbrk(c->subject, "\t\n"))
			fprintf(f, "%" PRIu64 " %" PRIu64 " %s %" PRIx64 "\t%s\t%s\t%s\n",
				to_wall(c->since, now, wall_us),
				to_wall(c->bad_since, now, wall_us), verdict_text(c->verdict),
				c->said, c->key, c->subject, str_or(c->text, ""));
}

void conditions_load(struct condition **of_vips, struct condition **problems, char *text,
	nsec_t now, uint64_t wall_us)
{
	for (char *line; (line = strsep(&text, "\n"));) {
		const char *head = strsep(&line, "\t"), *key = strsep(&line, "\t");
		const char *subject = strsep(&line, "\t"), *title = strsep(&line, "\t");
		uint64_t since, bad_since, said;
		char verdict[16];
		struct condition *c;

		if (!title || sscanf(head, "%11" SCNu64 " %11" SCNu64 " %15s %16" SCNx64, &since,
				      &bad_since, verdict, &said) != 4)
			continue;
		c = find_or_add(said ? of_vips : problems, key, subject, now);
		c->since = from_wall(since, now, wall_us);
		c->bad_since = from_wall(bad_since, now, wall_us);
		c->said = said;
		c->is_problem = !said;
		c->text = c->text ?: xstrdup(title);
		for (enum verdict v = 0; v < _VERDICT_N; v++)
			if (strcmp(verdict, verdict_text(v)) == 0)
				c->verdict = v;
	}
}
