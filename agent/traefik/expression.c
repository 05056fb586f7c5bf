/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/traefik/expression.h"

#include <ctype.h>
#include <stdio.h>
#include <sys/param.h>

#include "agent/base/arena.h"
#include "agent/base/util.h"

#define BYTES_MAX 500
#define DEPTH_MAX 16
#define COUNT_MAX 1000 /* Go allows no more in {n,m}. */
/* Each "?" and each group with "|" can double the work. */
#define CHOICES_MAX 16
#define STEPS_MAX "200000"

#define SYNTAX "a mistake, or a form that vipd does not know"
#define WORD "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

/* A set of characters. Bit 0 stands for all bytes beyond ASCII. */
__extension__ typedef unsigned __int128 charset;
#define BIT(c) ((charset)1 << (c))
#define ANY (~(charset)0)

struct parser {
	struct arena *arena;
	struct expression *to;
	const char *at;
	FILE *out;
	bool ignores_case;
	unsigned int depth, n_choices;
	/* So many repeats up to here can end at several places, and each multiplies the later work by the text's length. */
	unsigned int n_open;
	unsigned int degree; /* The work grows with this power of the text's length. */
};

static void refuse(struct parser *p, const char *flaw)
{
	p->to->flaw = str_or(p->to->flaw, flaw);
	p->at = "";
}

static bool skip(struct parser *p, const char *text)
{
	if (!str_starts_with(p->at, text))
		return false;
	p->at += strlen(text);
	return true;
}

static void put_character(FILE *out, int c)
{
	if (isalnum(c))
		fputc(c, out);
	else
		fprintf(out, "\\x%02x", (unsigned int)c);
}

/* ---- sets of characters ---- */

static charset set_of(const char *characters)
{
	charset s = 0;

	for (const char *c = characters; *c; c++)
		s |= BIT(*c);
	return s;
}

static charset fold(const struct parser *p, charset s)
{
	for (int c = 'a'; c <= 'z' && p->ignores_case; c++)
		if (s & (BIT(c) | BIT(toupper(c))))
			s |= BIT(c) | BIT(toupper(c));
	return s;
}

/* Reads a character, or an escape such as \d. *ret is the character, or 0 for a set of several. */
static charset read_character(struct parser *p, int *ret)
{
	static const char *const classes[] = {
		['d'] = "0123456789", ['s'] = " \t\n\f\r", ['w'] = WORD};
	bool escaped = skip(p, "\\");
	int c = (unsigned char)*p->at;

	*ret = 0;
	if (c < ' ' || c > '~' || (escaped && isalnum(c) && !strchr("dsw", tolower(c)))) {
		refuse(p, SYNTAX);
		return 0;
	}
	p->at++;
	if (escaped && isalpha(c))
		return set_of(classes[tolower(c)]) ^ (isupper(c) ? ANY : 0);
	*ret = c;
	return BIT(c);
}

static charset read_class(struct parser *p)
{
	bool negated = skip(p, "^");
	charset s = 0;

	do {
		int first, last;

		if (str_starts_with(p->at, "[:"))
			refuse(p, SYNTAX);
		s |= read_character(p, &first);
		if (!first || str_starts_with(p->at, "-]") || !skip(p, "-"))
			continue;
		(void)read_character(p, &last);
		if (last < first)
			refuse(p, SYNTAX);
		for (int c = first; c <= last; c++)
			s |= BIT(c);
	} while (!p->to->flaw && !skip(p, "]"));
	return fold(p, s) ^ (negated ? ANY : 0);
}

static void put_set(FILE *out, charset s)
{
	if (s == ANY || !s) {
		fputs(s ? "." : "[^\\x00-\\xff]", out);
		return;
	}
	fputs(s & 1 ? "[\\x80-\\xff" : "[", out);
	for (int first = 1, last; first < 128; first = last + 1) {
		last = first;
		if (!(s & BIT(first)))
			continue;
		while (last < 127 && s & BIT(last + 1))
			last++;
		put_character(out, first);
		if (last > first) {
			fputc('-', out);
			put_character(out, last);
		}
	}
	fputc(']', out);
}

/* ---- repeats ---- */

/* Returns the length of the operator at `at`, such as "*" or "{2,5}", or 0 if there is none. */
static size_t measure_repeat(const char *at)
{
	size_t n = *at == '{' ? strspn(at + 1, "0123456789") : 0;

	if (!n)
		return *at && strchr("?*+", *at);
	if (at[++n] == ',')
		n += 1 + strspn(at + n + 1, "0123456789");
	return at[n] == '}' ? n + 1 : 0;
}

/* Returns whether the number of repeats can vary by more than one. */
static bool read_count(struct parser *p)
{
	char *end;
	unsigned long least = strtoul(p->at + 1, &end, 10), most = least;

	if (*end == ',')
		most = end[1] == '}' ? COUNT_MAX : strtoul(end + 1, nullptr, 10);
	if (most < least || most > COUNT_MAX)
		p->to->flaw = str_or(p->to->flaw, SYNTAX);
	return *end == ',';
}

/* A repeat can end at only one place if a character must follow that it does not take itself. */
static void count_work(struct parser *p, charset repeated)
{
	const char *next = p->at;
	bool is_last, is_certain;
	int c;

	while (*next == ')')
		next += 1 + (next[1] == '?');
	is_last = !*next || strcmp(next, "$") == 0;
	if (is_last && repeated == ANY)
		return;
	next += *next == '\\' && ispunct((unsigned char)next[1]) ? 1 : 0;
	c = (unsigned char)*next;
	is_certain = c && c < 128 && !strchr(next[-1] == '\\' ? "\\" : "\\.[()|^$", c) &&
		     !(repeated & fold(p, BIT(c))) && !measure_repeat(next + 1);
	p->degree = MAX(p->degree, p->n_open + 1);
	p->n_open += !is_last && !is_certain;
}

/* Reads the operator after a set of characters, or else after a group, if there is one. */
static void read_repeat(struct parser *p, const charset *repeated)
{
	size_t n = measure_repeat(p->at);
	bool is_choice = *p->at == '?', varies;

	if (!n)
		return;
	varies = *p->at == '{' ? read_count(p) : !is_choice;
	n += p->at[n] == '?';
	fwrite(p->at, 1, n, p->out);
	p->at += n;
	p->n_choices += is_choice;
	if (!repeated && !is_choice)
		refuse(p, "a repeated group, which is too costly");
	else if (varies)
		count_work(p, *repeated);
}

/* ---- the whole ---- */

static bool read_branches(struct parser *p);

static void read_group(struct parser *p)
{
	bool captures = !skip(p, "?:");
	const char *name = nullptr;

	if (captures && (skip(p, "?P<") || skip(p, "?<"))) {
		name = arena_strndup(p->arena, p->at, strspn(p->at, WORD));
		if (!*name || !skip(p, name) || !skip(p, ">"))
			refuse(p, SYNTAX);
	}
	if (captures && p->to->n_groups == EXPRESSION_GROUPS_MAX)
		refuse(p, "more than 9 groups");
	else if (captures)
		p->to->names[++p->to->n_groups] = name;
	if (++p->depth > DEPTH_MAX)
		refuse(p, SYNTAX);
	fputs(captures ? "(" : "(?:", p->out);
	(void)read_branches(p);
	if (!skip(p, ")"))
		refuse(p, SYNTAX);
	fputc(')', p->out);
	p->depth--;
	read_repeat(p, nullptr);
}

static void read_part(struct parser *p)
{
	static const char *const places[] = {"^", "$", "\\b", "\\B", "\\A", "\\z"};
	charset s;
	int c = 0;

	for (size_t i = 0; i < ARRAY_SIZE(places); i++)
		if (skip(p, places[i])) {
			fputs(places[i], p->out);
			return;
		}
	if (measure_repeat(p->at)) {
		refuse(p, SYNTAX);
	} else if (skip(p, "(")) {
		read_group(p);
	} else {
		s = skip(p, ".")   ? ANY
		    : skip(p, "[") ? read_class(p)
				   : fold(p, read_character(p, &c));
		if (c && s == BIT(c))
			put_character(p->out, c);
		else
			put_set(p->out, s);
		read_repeat(p, &s);
	}
}

/* Returns whether there are several. */
static bool read_branches(struct parser *p)
{
	bool several = false;

	while (*p->at && *p->at != ')')
		if (skip(p, "|")) {
			fputc('|', p->out);
			several = true;
		} else {
			read_part(p);
		}
	p->n_choices += several;
	return several;
}

static bool begins_at_start(const char *text)
{
	return *text == '^' || str_starts_with(text, ".*") ||
	       (str_starts_with(text, "(.*)") && !measure_repeat(text + 4));
}

struct expression expression_read(struct arena *arena, const char *text)
{
	struct expression e = {};
	AUTO_FREE char *body = nullptr;
	size_t n;
	struct parser p = {arena, &e, text, xopen_memstream(&body, &n)};
	bool searches;

	if (strlen(text) > BYTES_MAX)
		refuse(&p, "more than 500 bytes");
	p.ignores_case = skip(&p, "(?i)");
	searches = !begins_at_start(p.at);
	searches |= read_branches(&p);
	fclose(p.out);
	if (*p.at)
		refuse(&p, SYNTAX);
	p.degree += searches;
	if (p.degree > 2 || p.n_choices > CHOICES_MAX)
		refuse(&p, "so many repeats or choices that it is too costly");
	e.is_quadratic = p.degree == 2;
	/* PCRE2 counts its steps anew for each place at which it begins, so the search is part of the expression. */
	if (!e.flaw)
		e.pcre = arena_printf(arena, "(*LIMIT_MATCH=" STEPS_MAX ")\\A%s(?:%s)",
			searches ? ".*?\\K" : "", body);
	return e;
}

/* ---- replacements ---- */

/* As in Go, "$1x" names the group "1x", and a group that does not exist is empty. */
static void put_group(FILE *out, const struct expression *e, const char *name, size_t n)
{
	for (size_t i = 0; i <= e->n_groups; i++)
		if ((n == 1 && *name == (char)('0' + i)) ||
			(e->names[i] && strlen(e->names[i]) == n &&
				memcmp(e->names[i], name, n) == 0))
			fprintf(out, "\\%zu", i);
}

const char *expression_replacement(
	struct arena *arena, const struct expression *e, const char *text)
{
	AUTO_FREE char *result = nullptr;
	size_t n_bytes;
	FILE *out = xopen_memstream(&result, &n_bytes);

	while (*text) {
		bool is_braced = str_starts_with(text, "${");
		const char *name = text + 1 + is_braced;
		size_t n = *text == '$' ? strspn(name, WORD) : 0;

		if (n && (!is_braced || name[n] == '}')) {
			put_group(out, e, name, n);
			text = name + n + is_braced;
		} else {
			put_character(out, (unsigned char)*text);
			text += 1 + str_starts_with(text, "$$");
		}
	}
	fclose(out);
	return arena_strdup(arena, result);
}
