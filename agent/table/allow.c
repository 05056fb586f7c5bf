/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/allow.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "agent/base/arena.h"
#include "agent/base/prefix.h"
#include "agent/base/util.h"

enum who { WHO_FRAMEWORK, WHO_PRINCIPAL, WHO_FOLDER, WHO_OWNER };

struct rule {
	enum who kind;
	const char *who;     /* of a folder as it stands in task ids: "prod_db" */
	const char *pattern; /* of names; NULL: a network */
	struct prefix network;
	const char *text; /* "folder /prod: db.*" */
};

struct allow {
	struct arena *arena;
	size_t n;
	struct rule *rules; /* one for each address or name that a line gives */
};

struct allow *allow_new(void)
{
	struct allow *a = calloc(1, sizeof(*a));

	if (!a)
		abort();
	a->arena = arena_new();
	return a;
}

struct allow *allow_free(struct allow *a)
{
	if (!a)
		return NULL;
	arena_free(a->arena);
	free(a->rules);
	free(a);
	return NULL;
}

/* ---- reading ---- */

static void add_rule(struct allow *a, const struct rule *rule)
{
	a->rules = reallocarray(a->rules, a->n + 1, sizeof(*a->rules));
	if (!a->rules)
		abort();
	a->rules[a->n++] = *rule;
}

/* "/prod/db" as Marathon writes it into ids: "prod_db". */
static const char *folder_of(char *path)
{
	size_t n = strlen(path);

	while (n && path[n - 1] == '/')
		path[--n] = '\0';
	while (*path == '/')
		path++;
	for (char *p = path; *p; p++)
		*p = *p == '/' ? '_' : *p;
	return path;
}

static char *trim(char *s)
{
	size_t n;

	s += strspn(s, " \t");
	for (n = strlen(s); n && (s[n - 1] == ' ' || s[n - 1] == '\t');)
		s[--n] = '\0';
	return s;
}

static bool read_who(char *text, struct rule *ret)
{
	static const char *const words[] = {"framework ", "principal ", "folder /", "owner "};

	for (size_t i = 0; i < ARRAY_SIZE(words); i++) {
		size_t n = strlen(words[i]) - (i == WHO_FOLDER);

		if (strncmp(text, words[i], strlen(words[i])) != 0)
			continue;
		ret->kind = (enum who)i;
		ret->who = i == WHO_FOLDER ? folder_of(text + n) : trim(text + n);
		return *ret->who;
	}
	return false;
}

static int read_rule(struct allow *a, char *text, const char **ret_error)
{
	char *colon = strstr(text, ": "), *save = NULL;
	size_t n_before = a->n;
	const char *who;
	struct rule rule;

	*ret_error = "each rule is as \"owner NAME: 1.2.3.0/24, db.*\"; vipd.conf(5) has the other "
		     "kinds";
	if (!colon)
		return -EINVAL;
	*colon = '\0';
	who = arena_strdup(a->arena, trim(text));
	if (!read_who(trim(text), &rule))
		return -EINVAL;
	for (char *w = strtok_r(colon + 1, ", \t", &save); w; w = strtok_r(NULL, ", \t", &save)) {
		rule.pattern = prefix_parse(w, &rule.network) < 0 ? w : NULL;
		if (rule.pattern && strchr(w, '/')) {
			*ret_error = "each network is an address and a length such as 10.0.0.0/8";
			return -EINVAL;
		}
		rule.text = arena_printf(a->arena, "%s: %s", who, w);
		add_rule(a, &rule);
	}
	return a->n > n_before ? 0 : -EINVAL;
}

int allow_parse(struct allow *a, const char *text, const char **ret_error)
{
	char *copy = arena_strdup(a->arena, text), *save = NULL;
	int r = 0;

	for (char *rule = strtok_r(copy, "|", &save); rule && r == 0;
		rule = strtok_r(NULL, "|", &save))
		if (*trim(rule))
			r = read_rule(a, rule, ret_error);
	return r;
}

/* ---- asking ---- */

static bool is_for(const struct rule *r, const struct allow_claimant *who)
{
	size_t n = strlen(r->who);

	if (r->kind == WHO_OWNER || (who->owner && *who->owner))
		return r->kind == WHO_OWNER && who->owner && strcmp(r->who, who->owner) == 0;
	if (r->kind == WHO_FRAMEWORK)
		return strcmp(r->who, who->framework) == 0;
	if (r->kind == WHO_PRINCIPAL)
		return strcmp(r->who, who->principal) == 0;
	/* "prod" has "prod_db.1f2e" and "prod_db_web.1f2e", not "production.1f2e" or "prod.1f2e". Other frameworks
	 * can give their tasks any id. */
	return strcmp(who->framework, "marathon") == 0 && strncmp(who->task, r->who, n) == 0 &&
	       who->task[n] == '_';
}

static enum allow_verdict judge(const struct allow *a, const struct allow_claimant *who,
	const struct ip_addr *address, const char *name)
{
	enum allow_verdict verdict = ALLOW_OPEN;

	for (size_t i = 0; a && i < a->n; i++) {
		const struct rule *r = &a->rules[i];

		if (name ? !r->pattern || fnmatch(r->pattern, name, 0) != 0
			 : r->pattern || !prefix_covers(&r->network, address))
			continue;
		if (is_for(r, who))
			return ALLOW_YES;
		if (r->kind != WHO_OWNER || !who->owner || *who->owner)
			verdict = ALLOW_NO;
	}
	return verdict;
}

enum allow_verdict allow_address(
	const struct allow *a, const struct allow_claimant *who, const struct ip_addr *address)
{
	return judge(a, who, address, NULL);
}

enum allow_verdict allow_name(
	const struct allow *a, const struct allow_claimant *who, const char *name)
{
	return judge(a, who, NULL, name);
}

const char *allow_rule_against(
	const struct allow *a, const struct allow_claimant *who, const char *zone)
{
	for (const struct rule *r = a ? a->rules : NULL; r && r < a->rules + a->n; r++)
		if (r->pattern && !str_ends_with(r->pattern, zone) &&
			!str_ends_with(r->pattern, ".marathon") && allow_name(a, who, r->pattern) == ALLOW_NO)
			return r->text;
	return NULL;
}

const char *allow_rule_of(const struct allow *a, const char *name)
{
	for (size_t i = 0; a && i < a->n; i++)
		if (a->rules[i].pattern && fnmatch(a->rules[i].pattern, name, 0) == 0)
			return a->rules[i].text;
	return NULL;
}
