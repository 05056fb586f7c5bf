/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Translates a regular expression of a label for HAProxy. Traefik runs it in linear time, but HAProxy's PCRE2 backtracks,
 * and all sites share that HAProxy. So an expression is refused unless its work is at most quadratic in the text's length.
 * The result is written anew from what was understood, and thus always compiles. Pure.
 */
#include <stddef.h>

struct arena;

/* HAProxy's replacements have \0 to \9. */
#define EXPRESSION_GROUPS_MAX 9
/* A quadratic expression may only get texts of up to so many bytes. It then needs some 20 ms at worst. */
#define EXPRESSION_TEXT_MAX "8192"

struct expression {
	/* For PCRE2: it finds the first match, or gives up after a bounded number of steps. NULL if it is refused. */
	const char *pcre;
	const char *flaw; /* What a refused one has, such as "a repeated group". */
	bool is_quadratic;
	size_t n_groups;
	const char
		*names[EXPRESSION_GROUPS_MAX + 1]; /* By the group's number; NULL if it has none. */
};

/* Reads an expression in the syntax of Go. */
struct expression expression_read(struct arena *arena, const char *text);
/* Translates a replacement such as "https://${1}" for HAProxy's regsub(). */
const char *expression_replacement(
	struct arena *arena, const struct expression *e, const char *text);
