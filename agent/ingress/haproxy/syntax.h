/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Puts a user's text into HAProxy's configuration so that it stays text. */
#include <stdbool.h>
#include <stdio.h>

/* One word, whatever is in it. */
void syntax_put_quoted(FILE *out, const char *text);
/* " { FETCH -m MATCH -- 'pattern' }"; nothing if `pattern` is NULL. */
void syntax_put_condition(FILE *out, const char *fetch, const char *match, const char *pattern);

/* The next word of a line as HAProxy takes it, without quotes and escapes; NULL: there is none. It moves `line` on, and sets
 * `has_variable` if HAProxy would put something of its environment in. Caller frees. */
char *syntax_read_word(const char **line, bool *has_variable);
/* The same for an argument in a word's parentheses, which has quotes of its own. */
char *syntax_read_argument(const char *text);
