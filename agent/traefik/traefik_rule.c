/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/traefik/traefik_rule.h"

#include <ctype.h>
#include <fnmatch.h>
#include <strings.h>

#include "agent/base/arena.h"
#include "agent/base/util.h"
#include "agent/table/options.h"

#define RULE_BYTES_MAX 4000
#define PATH_BYTES_MAX 200
#define DEPTH_MAX 16
/* A rule may have this many matchers and operators. With the other limits, this bounds the work for one rule. */
#define STEPS_MAX 250
#define SPACE " \t\r\n"
#define SYNTAX "a mistake in its syntax"

struct parser {
	struct arena *arena;
	const char *at;
	const char *inexact;
	unsigned int depth, n_steps;
	bool lost; /* Parsing has failed, so the rule may match any request. */
	bool vague, recent;
};

struct set {
	size_t n;
	struct traefik_route *routes;
};

static void note_inexact(struct parser *p, const char *what)
{
	p->inexact = str_or(p->inexact, what);
}

static struct set one(struct parser *p, const char *host, const char *path)
{
	return (struct set){1, arena_copy(p->arena, &(struct traefik_route){host, path},
				       sizeof(struct traefik_route))};
}

static struct set everything(struct parser *p, const char *because)
{
	note_inexact(p, because);
	p->vague = true;
	return one(p, "*", "/");
}

static struct set give_up(struct parser *p, const char *because)
{
	if (!p->lost)
		p->inexact = because;
	p->lost = true;
	p->at = "";
	return everything(p, because);
}

/* ---- operators ---- */

static struct set either(struct parser *p, struct set a, struct set b)
{
	struct set s = {a.n + b.n};

	if (s.n > TRAEFIK_ROUTES_MAX || ++p->n_steps > STEPS_MAX)
		return give_up(p, "too many parts");
	s.routes = arena_array(p->arena, s.n + 1, sizeof(*s.routes));
	for (size_t i = 0; i < s.n; i++)
		s.routes[i] = i < a.n ? a.routes[i] : b.routes[i - a.n];
	return s;
}

bool traefik_host_fits(const char *pattern, const char *host)
{
	return *pattern == '*' ? strstr(host, pattern + 1) != NULL : strcmp(pattern, host) == 0;
}

/* Returns the narrower of two host names or patterns, for the operator &&. Returns NULL if no host matches both. */
static const char *both_hosts(const char *a, const char *b)
{
	if (*a == '*' && *b == '*')
		return strlen(a) > strlen(b) ? a : b;
	if (*a == '*')
		return traefik_host_fits(a, b) ? b : NULL;
	return traefik_host_fits(b, a) ? a : NULL;
}

/* Returns whether the route `a` has all paths of `b`. */
static bool covers(const struct traefik_route *a, const struct traefik_route *b)
{
	return a->is_exact ? b->is_exact && strcmp(a->path, b->path) == 0
			   : str_starts_with(b->path, a->path);
}

static struct set both(struct parser *p, struct set a, struct set b)
{
	struct set s = {0};

	if (a.n * b.n > TRAEFIK_ROUTES_MAX || ++p->n_steps > STEPS_MAX)
		return give_up(p, "too many parts");
	s.routes = arena_array(p->arena, a.n * b.n + 1, sizeof(*s.routes));
	for (size_t i = 0; i < a.n * b.n; i++) {
		const struct traefik_route *x = &a.routes[i / b.n], *y = &b.routes[i % b.n];
		const struct traefik_route *narrower = covers(y, x) ? x : covers(x, y) ? y : NULL;

		if (both_hosts(x->host, y->host) && narrower)
			s.routes[s.n++] =
				(struct traefik_route){both_hosts(x->host, y->host), narrower->path,
					narrower->is_exact, x->has_condition || y->has_condition,
					x->asks_address || y->asks_address};
	}
	return s;
}

/* ---- matchers ---- */

static struct set match_host(struct parser *p, char *host)
{
	size_t n = strlen(host);

	for (char *c = host; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	if (n && host[n - 1] == '.')
		host[n - 1] = '\0';
	if (options_is_host(host))
		return one(p, host, "/");
	note_inexact(p, "a Host that is no plain host name");
	return str_starts_with(host, "*.") && options_is_host(host + 2) ? one(p, host, "/")
									: everything(p, "");
}

/* Approximates a HostRegexp by the literal text at its end, which every matching host contains. `^.+\.example\.com$`
 * becomes "*.example.com", and so does Traefik 2's `{name:.+}.example.com`. An unescaped dot counts as a literal
 * dot. */
static struct set match_host_pattern(struct parser *p, const char *pattern)
{
	char *text = arena_alloc(p->arena, strlen(pattern) + 2), *end = stpcpy(text, "*");
	int depth = 0;

	for (const char *c = pattern; *c && strcmp(c, "$") != 0; c++) {
		bool escaped = *c == '\\' && c[1];

		c += escaped;
		depth += escaped ? 0 : !!strchr("([{", *c) - !!strchr(")]}", *c);
		if (*c == '|' && !escaped && depth <= 0)
			return everything(p, "");
		if (!depth && (strchr("-._", *c) || (!escaped && isalnum((unsigned char)*c))))
			*end++ = (char)tolower((unsigned char)*c);
		else
			end = text + 1;
	}
	*end = '\0';
	return one(p, strlen(text) <= OPTIONS_HOST_MAX ? text : "*", "/");
}

/* These are the usual ways to say "any host" in Traefik 2 and 3. */
static bool is_any_host(const char *pattern)
{
	static const char *const forms[] = {".[+*]", "^.[+*]$", "{+([a-z]):.[+*]}"};

	for (size_t i = 0; i < ARRAY_SIZE(forms); i++)
		if (fnmatch(forms[i], pattern, FNM_EXTMATCH) == 0)
			return true;
	return false;
}

size_t traefik_plain_length(const char *path)
{
	size_t n = 0;

	while (n < PATH_BYTES_MAX && path[n] &&
		(isalnum((unsigned char)path[n]) || strchr("/-._~+,=:@", path[n])) &&
		!(n && path[n] == '/' && path[n - 1] == '/'))
		n++;
	return n;
}

/* Returns the route for a PathPrefix. The load balancer decodes a request's path and merges its slashes before it
 * compares. So the prefix is cut at the first special character or double slash, and the rule is marked as one that
 * vipd cannot follow exactly. */
static struct set match_prefix(struct parser *p, char *path)
{
	size_t n = traefik_plain_length(path);

	if (*path != '/')
		return everything(p, "a path that does not begin with a slash");
	if (path[n])
		note_inexact(p, "a path with special characters");
	path[n] = '\0';
	return one(p, "*", path);
}

static struct set match_path(struct parser *p, char *path)
{
	bool is_plain = *path == '/' && !path[traefik_plain_length(path)];
	struct set s = match_prefix(p, path);

	s.routes->is_exact = is_plain;
	p->recent = true;
	return s;
}

/* Method and PathRegexp are no such conditions: they choose what is asked for, so a router with them can keep those
 * requests from another router's servers. */
static bool is_condition(const char *matcher)
{
	static const char *const names[] = {"Header", "Headers", "HeaderRegexp", "HeadersRegexp",
		"Query", "QueryRegexp", "ClientIP"};

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (strcasecmp(matcher, names[i]) == 0)
			return true;
	return false;
}

static struct set match(struct parser *p, const char *name, char *argument)
{
	struct set s;

	if (strcasecmp(name, "Host") == 0 || strcasecmp(name, "HostHeader") == 0)
		return match_host(p, argument);
	if (strcasecmp(name, "PathPrefix") == 0)
		return match_prefix(p, argument);
	if (strcasecmp(name, "Path") == 0)
		return match_path(p, argument);
	if (strcasecmp(name, "HostRegexp") == 0 && is_any_host(argument)) {
		p->recent = true;
		return one(p, "*", "/");
	}
	note_inexact(p, name);
	if (strcasecmp(name, "HostRegexp") == 0)
		return match_host_pattern(p, argument);
	if (strcasecmp(name, "PathStrip") == 0 || strcasecmp(name, "PathPrefixStrip") == 0)
		return match_prefix(p, argument);
	s = everything(p, name);
	s.routes->has_condition = is_condition(name);
	s.routes->asks_address = strcasecmp(name, "ClientIP") == 0;
	return s;
}

/* ---- the syntax since version 2 ---- */

static bool accept_word(struct parser *p, const char *word)
{
	p->at += strspn(p->at, SPACE);
	if (!str_starts_with(p->at, word))
		return false;
	p->at += strlen(word);
	return true;
}

/* Reads the quoted string at the parser's position, and returns its content. Returns NULL if there is no valid
 * string. */
static char *read_string(struct parser *p)
{
	const char *begin = p->at + strspn(p->at, SPACE), *end;

	if (!*begin || !strchr("`\"'", *begin) || !(end = strchr(begin + 1, *begin)))
		return NULL;
	if (*begin == '\'')
		(void)everything(p, "single quotes in place of backticks");
	if (*begin == '"' && end[-1] == '\\')
		return NULL;
	p->at = end + 1;
	return arena_strndup(p->arena, begin + 1, (size_t)(end - begin - 1));
}

static struct set read_matcher(struct parser *p)
{
	struct set s = {0};
	size_t n = 0;
	const char *name;

	while (isalpha((unsigned char)p->at[n]))
		n++;
	name = arena_strndup(p->arena, p->at, n);
	p->at += n;
	if (!n || !accept_word(p, "("))
		return give_up(p, SYNTAX);
	do {
		char *argument = read_string(p);

		if (!argument)
			return give_up(p, SYNTAX);
		s = either(p, s, match(p, name, argument));
	} while (accept_word(p, ","));
	return accept_word(p, ")") ? s : give_up(p, SYNTAX);
}

static struct set read_either(struct parser *p);

static struct set read_term(struct parser *p)
{
	struct set s;

	if (++p->depth > DEPTH_MAX)
		return give_up(p, "too many parts");
	if (accept_word(p, "!")) {
		s = everything(p, "a negation");
		(void)read_term(p);
	} else if (accept_word(p, "(")) {
		s = read_either(p);
		if (!accept_word(p, ")"))
			s = give_up(p, SYNTAX);
	} else {
		s = read_matcher(p);
	}
	p->depth--;
	return s;
}

static struct set read_both(struct parser *p)
{
	struct set s = read_term(p);

	while (accept_word(p, "&&"))
		s = both(p, s, read_term(p));
	return s;
}

static struct set read_either(struct parser *p)
{
	struct set s = read_both(p);

	while (accept_word(p, "||"))
		s = either(p, s, read_both(p));
	return s;
}

/* ---- whole rules ---- */

static struct traefik_rule finish(struct parser *p, struct set s)
{
	size_t n_conditions = 0;
	bool lacks_host = false;

	if (p->lost)
		s = one(p, "*", "/");
	if (!s.n)
		note_inexact(p, "conditions that no request meets");
	for (size_t i = 0; i < s.n; i++)
		lacks_host |= *s.routes[i].host == '*';
	for (size_t i = 0; i < s.n; i++)
		n_conditions += s.routes[i].has_condition &&
				(!s.routes[i].asks_address || strcmp(s.routes[i].path, "/") == 0);
	return (struct traefik_rule){s.n, s.routes, p->inexact, p->vague,
		s.n && n_conditions == s.n, lacks_host, !p->inexact && (p->recent || lacks_host)};
}

struct traefik_rule traefik_rule_read(struct arena *arena, const char *text)
{
	struct parser p = {.arena = arena, .at = text};
	struct set s =
		strlen(text) > RULE_BYTES_MAX ? give_up(&p, "too many parts") : read_either(&p);

	if (p.at[strspn(p.at, SPACE)])
		s = give_up(&p, SYNTAX);
	return finish(&p, s);
}

static struct set read_old_matcher(struct parser *p, char *text)
{
	char *arguments = strchr(text, ':'), *name = text + strspn(text, SPACE), *save = NULL;
	struct set s = {0};

	if (!arguments)
		return give_up(p, SYNTAX);
	*arguments++ = '\0';
	name[strcspn(name, SPACE)] = '\0';
	for (char *a = strtok_r(arguments, "," SPACE, &save); a && !p->lost;
		a = strtok_r(NULL, "," SPACE, &save))
		s = either(p, s, match(p, name, a));
	return s.n ? s : give_up(p, SYNTAX);
}

struct traefik_rule traefik_rule_read_old(struct arena *arena, const char *text)
{
	struct parser p = {.arena = arena};
	struct set s =
		strlen(text) > RULE_BYTES_MAX ? give_up(&p, "too many parts") : one(&p, "*", "/");
	char *rest = arena_strdup(arena, p.lost ? "" : text), *save = NULL;

	if (!rest[strspn(rest, ";" SPACE)])
		s = give_up(&p, SYNTAX);
	for (char *m = strtok_r(rest, ";", &save); m && !p.lost; m = strtok_r(NULL, ";", &save))
		if (m[strspn(m, SPACE)])
			s = both(&p, s, read_old_matcher(&p, m));
	return finish(&p, s);
}
