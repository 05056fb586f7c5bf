/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/acme/retry_after.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "agent/base/array.h"

static void remove_hold(struct retry_afters *h, size_t i)
{
	free(h->list[i].scope);
	free(h->list[i].reason);
	ARRAY_REMOVE(h->list, h->n, i);
}

void retry_after_add(
	struct retry_afters *h, const char *scope, const char *reason, int64_t seconds, int64_t now)
{
	for (size_t i = h->n; i > 0; i--)
		if (h->list[i - 1].until <= now)
			remove_hold(h, i - 1);
	*ARRAY_ADD(h->list, h->n) = (struct retry_after){xstrdup(scope), xstrdup(reason),
		now + (seconds < RETRY_AFTER_MAX ? seconds : RETRY_AFTER_MAX)};
}

static bool covers(const char *scope, const char *host, bool first)
{
	if (*scope == '.')
		return first && (str_ends_with(host, scope) || strcmp(host, scope + 1) == 0);
	return strcmp(scope, "*") == 0 || strcmp(scope, host) == 0;
}

const struct retry_after *retry_after_find(
	const struct retry_afters *h, const char *host, bool first, int64_t now)
{
	const struct retry_after *longest = NULL;

	for (size_t i = 0; i < h->n; i++)
		if (h->list[i].until > (longest ? longest->until : now) &&
			covers(h->list[i].scope, host, first))
			longest = &h->list[i];
	return longest;
}

char *retry_after_text(const struct retry_after *hold)
{
	const time_t until = hold->until;
	char text[32] = "?";
	struct tm tm;

	if (gmtime_r(&until, &tm))
		(void)strftime(text, sizeof(text), "%F %T", &tm);
	return xasprintf("the authority allows the next order at %s UTC: %s", text, hold->reason);
}

char *retry_after_format(const struct retry_afters *h, const char *authority)
{
	char *text = NULL;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	for (size_t i = 0; i < h->n; i++)
		fprintf(out, "%s %" PRId64 " %s %s\n", authority, h->list[i].until,
			h->list[i].scope, h->list[i].reason);
	fclose(out);
	return text;
}

bool retry_after_parse(struct retry_afters *h, char *text, const char *authority, int64_t now)
{
	bool whole = str_ends_with(text, "\n");
	char *rest = text, *line;

	while ((line = strsep(&rest, "\n"))) {
		const char *of = strsep(&line, " ");
		int64_t until = strtoll(str_or(strsep(&line, " "), ""), NULL, 10);
		const char *scope = strsep(&line, " ");

		if (*of && (!line || until <= 0))
			whole = false;
		if (line && until > now && strcmp(of, authority) == 0)
			retry_after_add(h, scope, line, until - now, now);
	}
	return whole;
}

void retry_after_done(struct retry_afters *h)
{
	while (h->n)
		remove_hold(h, h->n - 1);
	free(STEAL(h->list));
}
