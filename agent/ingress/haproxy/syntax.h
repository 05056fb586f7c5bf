/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Quotes a user's text for HAProxy's configuration, so that HAProxy does not take it for syntax; and reads such
 * words. */
#include <stdbool.h>
#include <stdio.h>

/* Returns the formatted text in quotes, so that HAProxy reads one word. The text must have no line break.
 * All functions that quote for the configuration build on this one. Caller frees. */
__attribute__((format(printf, 1, 2))) char *syntax_quote(const char *format, ...);
/* Writes `before` as it is, and then the formatted text in quotes. */
__attribute__((format(printf, 3, 4))) void syntax_put_word(
	FILE *out, const char *before, const char *format, ...);
/* Returns `text` as an argument, such as FILE in "map(FILE)", for a word that is not in quotes yet. Caller frees. */
char *syntax_quote_argument(const char *text);
/* Returns "'ADDRESS:PORT'", with brackets for IPv6. Caller frees. */
char *syntax_quote_endpoint(const char *address, int port);
/* Returns `text` as one word of a command at HAProxy's socket, where quotes have no meaning. Caller frees. */
char *syntax_escape_for_command(const char *text);
/* Writes the condition " { FETCH -m MATCH -- 'pattern' }", or nothing if `pattern` is NULL. */
void syntax_put_condition(FILE *out, const char *fetch, const char *match, const char *pattern);

/* Returns the next word of a line as HAProxy reads it, without quotes and escapes, or NULL at the line's end. It
 * advances `line`, and sets `has_variable` if HAProxy would expand an environment variable in the word. Caller
 * frees. */
char *syntax_read_word(const char **line, bool *has_variable);
/* Returns the argument that begins at `text`, such as FILE in "map(FILE)", without its own quotes and escapes. Caller
 * frees. */
char *syntax_read_argument(const char *text);
