/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/options.h"

#include <stdio.h>
#include <strings.h>

#include "agent/base/arena.h"
#include "agent/base/util.h"

#define AT(member) offsetof(struct backend_options, member)
#define END (option_table + n_option_table)

const struct backend_option option_table[] = {
	{"address", OPTION_ADDRESS, AT(elsewhere), "--address=IP",
		"where the backend is, if not on this node", .files_only = true},
	{"primary", OPTION_SWITCH, AT(primary), "--primary",
		"only the primary gets clients; =any: one at a time",
		"is neither yes nor no nor any", {"any"}, .files_only = true},
	{"backup", OPTION_SWITCH, AT(backup), "--backup",
		"it gets connections only while no other backend can"},
	{"weight", OPTION_NUMBER, AT(weight), "--weight=N", "its share, from 1 to 100 [1]",
		"is not between 1 and 100", .max = OPTIONS_WEIGHT_MAX},
	{"affinity", OPTION_WORD, AT(affinity), "--affinity=client",
		"a client stays with its backend", "is neither client nor none",
		{"none", "client"}},
	{"prefer", OPTION_WORD, AT(prefer), "--prefer=host|zone",
		"clients use near backends while there are any",
		"is neither host nor zone nor none",
		{[PREFER_NONE] = "none", [PREFER_ZONE] = "zone", [PREFER_HOST] = "host"}},
	{"host", OPTION_HOST, AT(host), "--host=NAME",
		"clients outside reach it under this name, by a pool"},
};
const size_t n_option_table = ARRAY_SIZE(option_table);
_Static_assert(ARRAY_SIZE(option_table) <= OPTION_TABLE_MAX, "each option needs a bit");

/* Returns an option's stored value, which is 0 if the option is not set. A host name gives 1. */
static uint8_t value_of(const struct backend_options *o, const struct backend_option *option)
{
	return option->type == OPTION_HOST ? o->host != NULL : ((const uint8_t *)o)[option->offset];
}

static bool is_plain(const struct backend_option *option)
{
	return option->type != OPTION_ADDRESS && option->type != OPTION_HOST;
}

const struct backend_options options_none = {0};

bool options_equal(const struct backend_options *a, const struct backend_options *b)
{
	if (a == b)
		return true;
	a = options_or_none(a);
	b = options_or_none(b);
	for (const struct backend_option *k = option_table; k < END; k++)
		if (k->type != OPTION_HOST && value_of(a, k) != value_of(b, k))
			return false;
	return strcmp(str_or(a->host, ""), str_or(b->host, "")) == 0 &&
	       strcmp(str_or(a->routes, ""), str_or(b->routes, "")) == 0;
}

const struct backend_options *options_keep(struct arena *arena, const struct backend_options *o)
{
	struct backend_options *copy = options_are_set(o) ? arena_copy(arena, o, sizeof(*o)) : NULL;

	if (copy && copy->host)
		copy->host = arena_strdup(arena, copy->host);
	if (copy && copy->routes)
		copy->routes = arena_strdup(arena, copy->routes);
	return copy;
}

bool options_have_host(const struct backend_options *o)
{
	return o && (o->host || strncmp(str_or(o->routes, ""), OPTIONS_HOST_GROUP,
					strlen(OPTIONS_HOST_GROUP)) == 0);
}

const char *options_next_route(const char *at)
{
	at = at ? strchr(at, ' ') : NULL;
	return at ? at + 1 : NULL;
}

bool options_is_host(const char *name)
{
	size_t n = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-._");

	return n > 0 && n <= OPTIONS_HOST_MAX && !name[n] && *name != '.' && name[n - 1] != '.' &&
	       !strstr(name, "..");
}

/* ---- parsing the options of service files, tags and labels ---- */

unsigned int options_used(const struct backend_options *o)
{
	unsigned int used = 0;

	for (size_t i = 0; o && i < n_option_table; i++)
		used |= value_of(o, &option_table[i]) ? 1U << i : 0;
	return used;
}

char *options_keys(bool of_file, const char *prefix)
{
	char *list = NULL;

	for (const struct backend_option *k = option_table; k < END; k++)
		if (of_file || !k->files_only) {
			AUTO_FREE char *before = list;
			const char *between = k + 1 < END ? ", " : " and ";

			list = xasprintf("%s%s%s%s", str_or(before, ""), before ? between : "",
				prefix, k->key);
		}
	return list;
}

const struct backend_option *options_find(const char *key)
{
	for (const struct backend_option *k = option_table; k < END; k++)
		if (is_plain(k) && strcasecmp(key, k->key) == 0)
			return k;
	return NULL;
}

/* Returns the index of `value` in the NULL-terminated list `words`, or -1. */
static int find_word(const char *value, const char *const *words)
{
	for (int i = 0; words[i]; i++)
		if (strcasecmp(value, words[i]) == 0)
			return i;
	return -1;
}

/* Returns 0 for "no" and its synonyms, 1 for "yes" and its synonyms, 2 for the option's extra word (such as "any"), or
 * else -1. */
static int parse_switch(const char *value, const struct backend_option *option)
{
	static const char *const words[] = {
		"no", "yes", "false", "true", "off", "on", "0", "1", NULL};

	return find_word(value, option->words) == 0 ? 2 : find_word(value, words) % 2;
}

/* Parses a number from 1 to `max`, or returns -1. The default, 1, is returned as 0, which is stored for "not set". */
static int parse_number(const char *value, uint8_t max)
{
	size_t n = strspn(value, "0123456789");
	int number = n <= 3 && !value[n] ? (int)strtol(value, NULL, 10) : 0;

	if (number < 1 || number > max)
		return -1;
	return number == 1 ? 0 : number;
}

const char *options_set(
	struct backend_options *o, const struct backend_option *option, const char *value)
{
	int n;

	if (option->type == OPTION_SWITCH)
		n = parse_switch(value, option);
	else if (option->type == OPTION_NUMBER)
		n = parse_number(value, option->max);
	else
		n = find_word(value, option->words);
	if (n < 0)
		return str_or(option->wrong, "is neither yes nor no");
	((uint8_t *)o)[option->offset] = (uint8_t)n;
	return NULL;
}

/* ---- as text ---- */

static void append(char buf[static OPTIONS_TEXT_MAX], const char *key, const char *value)
{
	size_t n = strlen(buf);

	snprintf(buf + n, OPTIONS_TEXT_MAX - n, "%s%s=%s", n ? " " : "", key, value);
}

const char *options_format(const struct backend_options *o, char buf[static OPTIONS_TEXT_MAX])
{
	char text[40];

	*buf = '\0';
	for (const struct backend_option *k = option_table; k < END; k++) {
		uint8_t value = o && is_plain(k) ? value_of(o, k) : 0;

		if (value && k->type == OPTION_NUMBER) {
			snprintf(text, sizeof(text), "%u", value);
			append(buf, k->key, text);
		} else if (value && k->type == OPTION_SWITCH) {
			append(buf, k->key, value == 1 ? "yes" : k->words[0]);
		} else if (value) {
			append(buf, k->key, k->words[value]);
		}
	}
	return buf;
}

struct backend_options options_parse(const char *text, size_t n)
{
	AUTO_FREE char *copy = xstrndup(text, n);
	struct backend_options o = {0};
	char *save = NULL;

	for (char *key = strtok_r(copy, " ", &save); key; key = strtok_r(NULL, " ", &save)) {
		char *value = strchr(key, '=');
		const struct backend_option *option;

		if (!value)
			continue;
		*value++ = '\0';
		if ((option = options_find(key)))
			(void)options_set(&o, option, value);
	}
	return o;
}
