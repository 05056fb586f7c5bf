/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/resolv_conf.h"

#include <net/if.h>

#include "agent/base/util.h"

#define BLANKS " \t\r"

static void add_server(struct name_servers *s, char *word)
{
	(void)ip_addr_parse(strsep(&word, "%"), &s->addresses[s->n_listed]);
	if (word)
		s->links[s->n_listed] =
			if_nametoindex(word) ?: (unsigned int)strtoul(word, NULL, 10);
	s->n += s->n_listed++ < NAME_SERVERS_MAX;
}

static void parse_line(struct name_servers *s, char *line)
{
	char *rest, *word, *key = strtok_r(strsep(&line, "#;"), BLANKS, &rest);

	while (key && (word = strtok_r(NULL, BLANKS, &rest))) {
		if (strcmp(key, "nameserver") == 0 && s->n_listed < NAME_SERVERS_LISTED_MAX) {
			add_server(s, word);
			return;
		}
		s->rotate |= strcmp(key, "options") == 0 && strcmp(word, "rotate") == 0;
		s->by_tcp |= strcmp(key, "options") == 0 && strcmp(word, "use-vc") == 0;
		if (strcmp(key, "options") == 0 && str_starts_with(word, "ndots:"))
			s->searches_last = strtol(word + strlen("ndots:"), NULL, 10) == 0;
	}
}

struct name_servers name_servers_parse(const char *text)
{
	AUTO_FREE char *copy = xstrdup(str_or(text, ""));
	struct name_servers s = {0};

	for (char *rest = copy; rest;)
		parse_line(&s, strsep(&rest, "\n"));
	return s;
}

struct name_servers name_servers_read(const char *path)
{
	AUTO_FREE char *text = file_content(path);

	return name_servers_parse(text);
}

bool resolv_conf_searches(const char *text, const char *zone)
{
	AUTO_FREE char *copy = xstrdup(str_or(text, "")), *below = xasprintf(".%s", zone);

	for (char *lines = copy, *line; (line = strsep(&lines, "\n"));) {
		char *rest, *word, *key = strtok_r(strsep(&line, "#;"), BLANKS, &rest);

		while (str_equal(key, "search") && (word = strtok_r(NULL, BLANKS, &rest)))
			if (strcmp(word, zone) == 0 || str_ends_with(word, below))
				return true;
	}
	return false;
}

bool name_servers_have(const struct name_servers *s, const char *address)
{
	struct ip_addr a = {0};

	(void)ip_addr_parse(address, &a);
	for (size_t i = 0; a.family && i < s->n_listed; i++)
		if (ip_addr_equal(&a, &s->addresses[i]))
			return true;
	return false;
}
