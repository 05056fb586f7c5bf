/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Puts a user's text into HAProxy's configuration so that it stays text. */
#include <stdio.h>

/* One word, whatever is in it. */
void syntax_put_quoted(FILE *out, const char *text);
/* " { FETCH -m MATCH -- 'pattern' }"; nothing if `pattern` is NULL. */
void syntax_put_condition(FILE *out, const char *fetch, const char *match, const char *pattern);
