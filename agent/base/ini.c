/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/ini.h"

#include <ctype.h>
#include <sys/param.h>

#include "agent/base/util.h"

#define ASCII_SPACE " \t\v\f"

/*
 * The characters that count as white space. The last three (no-break space, zero-width space and byte order mark) occur
 * in text that was copied from a web page or joined from several files.
 */
static const char *const spaces[] = {" ", "\t", "\v", "\f", "\u00a0", "\u200b", "\ufeff"};

static const struct {
	const char *open, *close;
} quotes[] = {
	{"\"", "\""}, {"'", "'"}, {"\u201c", "\u201d"}, {"\u2018", "\u2019"}, {"\u201e", "\u201c"}};

/* The length of `start` if `s` begins with it, else 0. */
static size_t match(const char *s, const char *start)
{
	return strncmp(s, start, strlen(start)) == 0 ? strlen(start) : 0;
}

/* Returns the number of bytes of white space at the start of `s`. */
static size_t space_length(const char *s)
{
	size_t n = 0, before;

	do {
		before = n;
		for (size_t i = 0; i < ARRAY_SIZE(spaces); i++)
			n += match(s + n, spaces[i]);
	} while (n > before);
	return n;
}

static bool is_comment(const char *s)
{
	return *s == '#' || *s == ';';
}

/* Returns the length of `s` without its trailing white space and comment. */
static size_t content_length(const char *s)
{
	for (size_t at = 0;;) {
		size_t n = space_length(s + at);

		if (!s[at + n] || (n && is_comment(s + at + n)))
			return at;
		at += n + 1;
	}
}

static char *keep_part(char *text, const char *from, size_t n)
{
	memmove(text, from, n);
	text[n] = '\0';
	return text;
}

static char *trim(char *text)
{
	size_t n = content_length(text), n_space = n ? space_length(text) : 0;

	return keep_part(text, text + n_space, n - n_space);
}

char *ini_value(char *text)
{
	const char *s = text + space_length(text);

	for (size_t i = 0; i < ARRAY_SIZE(quotes); i++) {
		const char *inner = s + match(s, quotes[i].open);
		const char *end = inner > s ? strstr(inner, quotes[i].close) : NULL;

		if (end && content_length(end + strlen(quotes[i].close)) == 0)
			return keep_part(text, inner, (size_t)(end - inner));
	}
	return trim(text);
}

char *ini_unquote_items(char *text)
{
	/* No closing quote of a kind is left before this offset, so each byte is searched only once for it. */
	size_t searched[ARRAY_SIZE(quotes)] = {0}, length = strlen(text);

	for (char *s = text; *(s += strspn(s, ", \t")); s += strcspn(s, ", \t"))
		for (size_t i = 0; i < ARRAY_SIZE(quotes); i++) {
			size_t n = match(s, quotes[i].open);
			char *end;

			if (!n)
				continue;
			end = strstr(MAX(s + n, text + searched[i]), quotes[i].close);
			searched[i] = end ? (size_t)(end - text) : length;
			if (end) {
				memset(s, ' ', n);
				memset(end, ' ', strlen(quotes[i].close));
				break;
			}
		}
	return text;
}

bool ini_has_quote(const char *text)
{
	for (size_t i = 0; i < ARRAY_SIZE(quotes); i++)
		if (match(text, quotes[i].open) || str_ends_with(text, quotes[i].close))
			return true;
	return false;
}

/*
 * Returns a copy of `s` without a " ;" comment and without ASCII white space at the ends. Release 0.1.0 reads values in
 * this way, and nodes of different releases join only if they read the cluster's name as the same bytes.
 */
static char *verbatim(const char *s)
{
	size_t n = 0, n_space = strspn(s, ASCII_SPACE);

	while (s[n] && !(s[n] == ';' && n && strchr(ASCII_SPACE, s[n - 1])))
		n++;
	while (n > n_space && strchr(ASCII_SPACE, s[n - 1]))
		n--;
	return xstrndup(s + n_space, n - n_space);
}

/* Parses the line `s` into the fields of `ini`. The line must begin with neither white space nor a comment. */
static void take_line(struct ini *ini, const char *s)
{
	bool section = *s == '[';
	size_t n = strcspn(s, section ? "]" : "=:");
	bool divided = n < content_length(s);

	if (section)
		ini->kind = INI_SECTION;
	else if (divided)
		ini->kind = INI_ENTRY;
	else
		ini->kind = INI_OTHER;
	ini->whole = verbatim(s);
	if (!divided)
		return;
	ini->name = ini_value(xstrndup(s + section, n - section));
	for (char *p = ini->name; !section && *p; p++)
		*p = (char)tolower((unsigned char)*p);
	ini->verbatim = verbatim(s + n + 1);
	ini->value = ini_value(xstrdup(section && is_comment(s + n + 1) ? "" : s + n + 1));
}

bool ini_next(struct ini *ini)
{
	free(STEAL(ini->whole));
	free(STEAL(ini->name));
	free(STEAL(ini->value));
	free(STEAL(ini->verbatim));
	while (*ini->rest) {
		size_t n = strcspn(ini->rest, "\n");
		AUTO_FREE char *line = xstrndup(ini->rest, n);
		const char *s = line + space_length(line);

		ini->rest += n + (ini->rest[n] != '\0');
		ini->line++;
		if (*s && !is_comment(s)) {
			ini->indented = s > line;
			take_line(ini, s);
			return true;
		}
	}
	return false;
}
