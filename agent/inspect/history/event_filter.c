/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/history/event_filter.h"

#include <ctype.h>

#include "agent/base/items.h"
#include "agent/base/util.h"

#define NAMES_SHOWN 3

struct filter {
	const char *text;
	enum event_match how;
	char *host; /* The text before its port, or NULL if it has none. */
	const char *port;
};

static bool has_word(const char *text, const char *word)
{
	size_t n = strlen(word);

	for (const char *at = text; (at = strcasestr(at, word)); at++)
		if ((at == text || !(isalnum((unsigned char)at[-1]) || strchr(".-", at[-1]))) &&
			!isalnum((unsigned char)at[n]) && at[n] != '-')
			return true;
	return false;
}

static bool has(const struct filter *f, const char *text)
{
	return f->how == EVENT_BY_WORD ? has_word(text, f->text)
				       : strcasestr(text, f->text) != nullptr;
}

/* `name` is like "db.vip.internal:5432". */
static bool is_vip(const struct filter *f, const char *name, const char *address)
{
	return f->host && str_ends_with(name, f->port) &&
	       (has_word(name, f->host) || has_word(address, f->host));
}

bool event_is_merged(json_object *event)
{
	return str_ends_with(text_at(event, "subject"), " more") && *text_at(event, "text");
}

/* Returns the subject of a merged event with the names that match first, or NULL if none does. */
static char *narrow(const struct filter *f, json_object *event)
{
	AUTO_FREE char *names = xstrdup(text_at(event, "detail")), *shown = nullptr;
	const char *count = strstr(text_at(event, "subject"), " and ");
	unsigned long n_others = count ? strtoul(count + strlen(" and "), nullptr, 10) + 1 : 0;
	size_t n_shown = 0;

	for (char *rest = names, *name; n_shown < NAMES_SHOWN && (name = strsep(&rest, ","));) {
		AUTO_FREE char *before = nullptr;

		name += *name == ' ';
		if (!has(f, name) && !is_vip(f, name, ""))
			continue;
		before = shown;
		shown = xasprintf("%s%s%s", str_or(before, ""), n_shown++ ? ", " : "", name);
	}
	if (n_shown && n_others > n_shown)
		return xasprintf("%s and %lu more", shown, n_others - n_shown);
	return STEAL(shown);
}

static bool is_about(const struct filter *f, json_object *event)
{
	static const char *const keys[] = {
		"vip", "address", "backend", "task", "detail", "text", "subject"};
	const char *vip =
		get_text(event, "vip", *text_at(event, "text") ? text_at(event, "detail") : "");
	bool is_merged = event_is_merged(event);

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if ((!is_merged || strcmp(keys[i], "text") == 0) && has(f, text_at(event, keys[i])))
			return true;
	return !is_merged && is_vip(f, vip, text_at(event, "address"));
}

char *event_filter(json_object *event, const char *text, enum event_match how)
{
	const char *port = strrchr(text, ':');
	bool is_bracketed = *text == '[' && port && port[-1] == ']';
	size_t n_host = port ? (size_t)(port - text) - 2 * is_bracketed : 0;
	AUTO_FREE char *host = n_host && port[1] ? xstrndup(text + is_bracketed, n_host) : nullptr;
	const struct filter f = {text, how, host, port};
	char *subject = *text && event_is_merged(event) ? narrow(&f, event) : nullptr;

	if (!subject && (!*text || is_about(&f, event)))
		return xstrdup(text_at(event, "subject"));
	return subject;
}
