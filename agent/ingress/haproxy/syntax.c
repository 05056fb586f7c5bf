/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/syntax.h"

void syntax_put_quoted(FILE *out, const char *text)
{
	fputc('\'', out);
	for (; *text; text++)
		if (*text == '\'')
			fputs("'\\''", out);
		else
			fputc(*text, out);
	fputc('\'', out);
}

void syntax_put_condition(FILE *out, const char *fetch, const char *match, const char *pattern)
{
	if (!pattern)
		return;
	fprintf(out, " { %s -m %s -- ", fetch, match);
	syntax_put_quoted(out, pattern);
	fputs(" }", out);
}
