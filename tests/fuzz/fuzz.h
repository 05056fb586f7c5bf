/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What several fuzz targets need. Texts are in an arena, where AddressSanitizer sees a read beyond any one of them. */
#include <stdio.h>

#include "agent/base/arena.h"
#include "agent/base/util.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static inline void require_at(bool holds, const char *what, const char *file, int line)
{
	if (holds)
		return;
	fprintf(stderr, "%s:%d: this does not hold: %s\n", file, line, what);
	abort();
}
#define REQUIRE(condition) require_at(condition, #condition, __FILE__, __LINE__)

/* A copy of *rest up to the separator; "" if there is nothing. *rest moves behind the separator. */
static inline char *fuzz_cut(struct arena *arena, const char **rest, char separator)
{
	const char *begin = *rest, *end = strchrnul(begin, separator);

	*rest = end + (*end != '\0');
	return arena_strndup(arena, begin, (size_t)(end - begin));
}

/* The next line. A "\v" in it stands for a line end, so that a label can have one. */
static inline char *fuzz_line(struct arena *arena, const char **rest)
{
	char *line = fuzz_cut(arena, rest, '\n');

	for (char *c = line; (c = strchr(c, '\v'));)
		*c = '\n';
	return line;
}

static inline bool fuzz_is_printable(const char *text)
{
	for (; *text; text++)
		if (*text < ' ' || *text > '~')
			return false;
	return true;
}

static inline bool fuzz_is_word(const char *text)
{
	return fuzz_is_printable(text) && !strchr(text, ' ');
}
