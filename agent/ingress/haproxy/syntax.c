/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/syntax.h"

#include <ctype.h>
#include <limits.h>
#include <stdarg.h>

#include "agent/base/util.h"

#define BLANKS " \t\r\n"

__attribute__((format(printf, 1, 0))) static char *quote_word(const char *format, va_list ap)
{
	AUTO_FREE char *text = NULL;
	char *word, *end;

	if (vasprintf(&text, format, ap) < 0)
		abort();
	end = word = xcalloc(4 * strlen(text) + 3, 1);
	*end++ = '\'';
	for (const char *c = text; *c; c++)
		if (*c == '\'')
			end = stpcpy(end, "'\\''");
		else
			*end++ = *c;
	*end = '\'';
	return word;
}

char *syntax_quote(const char *format, ...)
{
	va_list ap;
	char *word;

	va_start(ap, format);
	word = quote_word(format, ap);
	va_end(ap);
	return word;
}

void syntax_put_word(FILE *out, const char *before, const char *format, ...)
{
	AUTO_FREE char *word = NULL;
	va_list ap;

	va_start(ap, format);
	word = quote_word(format, ap);
	va_end(ap);
	fprintf(out, "%s%s", before, word);
}

/* HAProxy removes quotes twice: from the word, and then from each argument in it. */
char *syntax_quote_argument(const char *text)
{
	AUTO_FREE char *argument = syntax_quote("%s", text);

	return strpbrk(text, BLANKS "'\"\\#,()") ? syntax_quote("%s", argument) : xstrdup(text);
}

char *syntax_quote_endpoint(const char *address, int port)
{
	return syntax_quote(strchr(address, ':') ? "[%s]:%d" : "%s:%d", address, port);
}

char *syntax_escape_for_command(const char *text)
{
	char *word = xcalloc(2 * strlen(text) + 1, 1), *end = word;

	for (; *text; text++) {
		if (strchr(" \t;\\", *text))
			*end++ = '\\';
		*end++ = *text;
	}
	return word;
}

void syntax_put_condition(FILE *out, const char *fetch, const char *match, const char *pattern)
{
	if (!pattern)
		return;
	fprintf(out, " { %s -m %s --", fetch, match);
	syntax_put_word(out, " ", "%s", pattern);
	fputs(" }", out);
}

/* Returns the character for the escape sequence at *at, and moves *at from the backslash to the sequence's last
 * character. A backslash stands for itself unless one of `escaped` follows. */
static char read_escape(const char **at, const char *escaped)
{
	const char *c = *at + 1;

	if (!*c || !strchr(escaped, *c))
		return '\\';
	if (*c == 'x' && isxdigit((unsigned char)c[1]) && isxdigit((unsigned char)c[2])) {
		*at += 3;
		return (char)strtol((char[]){c[1], c[2], '\0'}, NULL, 16);
	}
	*at = c;
	switch (*c) {
	case 'n':
		return '\n';
	case 'r':
		return '\r';
	case 't':
		return '\t';
	default:
		return *c;
	}
}

/* Reads a word of HAProxy's configuration at *at, advances *at, and returns up to `max` characters without quotes and
 * escapes. If `has_variable` is NULL, it reads an argument in parentheses instead. The caller frees the result. */
static char *unquote(const char **at, size_t max, bool *has_variable)
{
	const char *ends = has_variable ? BLANKS "#" : ",)";
	char *text = xcalloc(max + 1, 1), quote = '\0';

	for (size_t n = 0; n < max && **at && (quote || !strchr(ends, **at)); ++*at) {
		char c = **at;

		if (c == '$' && quote == '"' && has_variable)
			*has_variable = true;
		if (c == quote)
			quote = '\0';
		else if (!quote && (c == '"' || c == '\''))
			quote = c;
		else if (c != '\\' || quote == '\'')
			text[n++] = c;
		else if (has_variable)
			text[n++] = read_escape(at, quote ? " \\'\"nrtx#$" : " \\'\"nrtx#");
		else
			text[n++] = read_escape(at, " \\'\"nrt");
	}
	return text;
}

char *syntax_read_word(const char **line, bool *has_variable)
{
	*line += strspn(*line, BLANKS);
	return **line && **line != '#' ? unquote(line, strlen(*line), has_variable) : NULL;
}

char *syntax_read_argument(const char *text)
{
	return unquote(&text, strnlen(text, PATH_MAX), NULL);
}
