/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/raw.h"

#include <stdio.h>

#include "agent/base/util.h"

static const char *const of_frontends[] = {"use_backend", "default_backend", NULL};
/* A backend's line with one of these substrings may need the client's own connection, and so would break in a second
 * pass through HAProxy (dispatch.h). A false match only makes the frontend do without that pass. */
static const char *const of_backends[] = {"ssl_", "v2-ssl", "var(", "fc_", "fe_", "so_", "sc_",
	"sc0_", "sc1_", "sc2_", "capture", "unique-id", "req.ver", NULL};

/* Returns the first of `words` that occurs in `text`, or NULL. `text` may be NULL. */
static const char *find_word(const char *text, const char *const *words)
{
	for (; text && *words; words++)
		if (strstr(text, *words))
			return *words;
	return NULL;
}

/* Returns a keyword of `of_backends` that occurs in a server's options, or NULL. The host names for TLS to the server
 * are skipped, because they could contain a keyword by chance. `options` may be NULL. */
static const char *find_in_server(const char *options)
{
	AUTO_FREE char *copy = xstrdup(str_or(options, ""));
	const char *found = NULL, *last = "";

	for (char *rest = copy, *word; !found && (word = strsep(&rest, " ")); last = word)
		if (strcmp(last, "verifyhost") != 0 && strcmp(last, "check-sni") != 0 &&
			strncmp(word, "str(", 4) != 0)
			found = find_word(word, of_backends);
	return found;
}

static const char *find_in_backend(const struct pool_backend *b)
{
	const struct pool_sticky *sticky = b->rewrite->sticky;
	const char *word = sticky ? find_word(sticky->options, of_backends) : NULL;

	for (size_t i = 0; !word && i < b->n_lines; i++)
		word = find_word(b->lines[i], of_backends);
	for (size_t i = 0; !word && i < b->n_services; i++)
		word = find_in_server(b->services[i].endpoint->options);
	return word;
}

const char *raw_needs_client(const struct pool_haproxy *h, const struct pool_frontend *f)
{
	const char *word = NULL;

	if (!pool_is_http((enum pool_protocol)f->protocol) || f->of_application)
		return NULL;
	for (size_t i = 0; !word && i < f->n_lines; i++)
		word = find_word(f->lines[i], of_frontends);
	for (size_t i = 0; !word && i < h->n_backends; i++) {
		word = find_in_backend(&h->backends[i]);
		word = word && pool_leads_to(f, h->backends[i].name) ? word : NULL;
	}
	return word;
}

/* The name may follow its pool's. One with a format, quotes or a variable may be any. */
bool raw_may_choose(const struct pool_frontend *f, const char *backend)
{
	char keyword[16], name[512];

	for (size_t i = 0; i < f->n_lines; i++)
		if (sscanf(f->lines[i], "%15s %511s", keyword, name) == 2 &&
			find_word(keyword, of_frontends) &&
			(strcmp(name, backend) == 0 || strpbrk(name, "%'\"$") ||
				str_equal(
					strchr(name, '.') ? strchr(name, '.') + 1 : NULL, backend)))
			return true;
	return false;
}

bool raw_limits_silence(const char *const *lines, size_t n)
{
	char kind[16];

	for (size_t i = 0; i < n; i++)
		if (sscanf(lines[i], " timeout %15s", kind) == 1 &&
			(strcmp(kind, "client") == 0 || strcmp(kind, "server") == 0 ||
				strcmp(kind, "tunnel") == 0))
			return true;
	return false;
}

size_t raw_only_at(const char *line, char ret[static 2][IP_ADDR_STRLEN])
{
	int n = sscanf(str_or(line, ""), RAW_ONLY_AT "%45[^ }] %45[^ }]", ret[0], ret[1]);
	struct ip_addr first;

	return n > 0 && ip_addr_parse(ret[0], &first) == 0 ? (size_t)n : 0;
}
