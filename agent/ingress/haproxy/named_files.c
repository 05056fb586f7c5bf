/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Checks that a pool's raw configuration lines name no private file. Each version of HAProxy has more keywords that
 * take a file. So every word and every argument in an operator's line counts as a file name, unless it is known to be a
 * request's path.
 *
 * File permissions cannot replace this check. If HAProxy started as the user haproxy, the processes that talk to
 * clients could read all secrets, and use HAProxy's command sockets.
 */
#include "agent/ingress/haproxy/named_files.h"

#include <dirent.h>
#include <fnmatch.h>
#include <sys/stat.h>

#include "agent/base/util.h"
#include "agent/ingress/haproxy/reach.h"
#include "agent/ingress/haproxy/syntax.h"

/* These fnmatch() patterns match the word that precedes a URL's path, a certificate file, or a file that can name other
 * files, in a line of HAProxy's configuration. */
#define BEFORE_PATH \
	"@(@(path|url|base|query)*|set-path|GET|HEAD|--|-i|str|beg|end|sub|dir|reg|[/.]*)"
#define BEFORE_CERTIFICATES "@(*crt|ca-*file|crl-file|ech)"
#define BEFORE_LIST "@(crt-list|config|lf-file)"

struct search {
	const struct haproxy_settings *settings;
	/* If this callback is set, the search refuses nothing, and passes each word that is allowed as a file name to
	 * it. */
	void (*permitted)(void *userdata, const char *name);
	void *userdata;
	bool in_list;
	char *error; /* Why the first word or line was refused; NULL if none was. */
};

static bool is_like(const char *pattern, const char *word)
{
	return fnmatch(pattern, word, FNM_EXTMATCH) == 0;
}

static void refuse(struct search *s, const char *what, const char *why)
{
	if (!s->error && !s->permitted)
		s->error = xasprintf("a raw value names %s, %s", what, why);
}

static void check_file(struct search *s, const char *name)
{
	if (str_starts_with(name, "file@") || str_starts_with(name, "opt@"))
		name = strchr(name, '@') + 1;
	if (reach_of(s->settings, name) == REACH_PRIVATE)
		refuse(s, name,
			"which the user haproxy may not read; if all pools may have it, put it or "
			"a link "
			"into /etc/vipd/secrets, and name it there");
	else if (s->permitted)
		s->permitted(s->userdata, name);
}

/* Checks each existing file whose path is `start` followed by a match of the pattern `rest`. */
static void check_files_like(struct search *s, const char *start, const char *rest)
{
	const char *name = strrchr(start, '/') + 1;
	AUTO_FREE char *folder = xstrndup(start, (size_t)(name - start));
	DIR *dir = opendir(folder);

	for (const struct dirent *e; dir && !s->error && (e = readdir(dir));) {
		AUTO_FREE char *path = xasprintf("%s%s", folder, e->d_name);

		if (str_starts_with(e->d_name, name) && is_like(rest, e->d_name + strlen(name)))
			check_file(s, path);
	}
	if (dir)
		closedir(dir);
}

/* Checks the other files that HAProxy reads for the certificate `name`: all files in it if it is a folder, and
 * companions such as NAME.key. */
static void check_certificates(struct search *s, const char *name)
{
	const char *root = *name == '/' ? "" : "/";
	AUTO_FREE char *within = xasprintf("%s%s/", root, name);
	AUTO_FREE char *beside = xasprintf("%s%s", root, name);

	check_files_like(s, within, "*");
	check_files_like(s, beside, "+(.@(key|ocsp|issuer|sctl|rsa|ecdsa|dsa))");
}

/* Checks each argument in a word such as "map(FILE)" or "jwt_verify(RS256,FILE)" as a possible file name. */
static void check_arguments(struct search *s, const char *word)
{
	for (const char *c = strchr(word, '('); c && !s->error; c = strpbrk(c + 1, "(,")) {
		AUTO_FREE char *argument = syntax_read_argument(c + 1);

		check_file(s, argument);
	}
}

/* Replaces the brackets in a crt-list's line, such as "FILE [ca-file FILE] HOST", with spaces. Returns `line`. */
static char *without_brackets(char *line)
{
	for (char *c = line; (c = strpbrk(c, "[]"));)
		*c = ' ';
	return line;
}

static void check_line(struct search *s, const char *line, const char *before);

static void check_list(struct search *s, const char *before, const char *name)
{
	AUTO_FREE char *path = xasprintf("/%s", name), *line = NULL;
	struct stat st;
	size_t size;
	FILE *in;

	if (reach_of(s->settings, name) == REACH_FOLDER)
		refuse(s, name, "a file of vipd's, as one that names others");
	if (s->error || stat(path, &st) < 0 || !S_ISREG(st.st_mode) || !(in = fopen(path, "re")))
		return;
	s->in_list = true;
	while (!s->error && getline(&line, &size, in) > 0)
		if (str_equal(before, "lf-file"))
			check_arguments(s, line);
		else if (str_equal(before, "config"))
			check_line(s, line, "");
		else
			check_line(s, without_brackets(line), "crt");
	s->in_list = false;
	fclose(in);
}

static void check_word(struct search *s, const char *before, const char *word)
{
	if (s->permitted || !is_like(BEFORE_PATH, before))
		check_file(s, word);
	check_arguments(s, word);
	if (is_like(BEFORE_CERTIFICATES, before))
		check_certificates(s, word);
	if (is_like(BEFORE_LIST, before) && !s->in_list)
		check_list(s, before, word);
}

/* Checks each word of `line`, which may be NULL, as a possible file name. `before` counts as the word before the first
 * one. */
static void check_line(struct search *s, const char *line, const char *before)
{
	AUTO_FREE char *last = xstrdup(before);
	bool has_variable = false;

	for (char *word; line && !s->error && (word = syntax_read_word(&line, &has_variable));) {
		if (has_variable)
			refuse(s, word,
				"whose variable could stand for any file; write it out, or use "
				"env()");
		check_word(s, last, word);
		free(last);
		last = word;
	}
}

/* Like check_line(), but also refuses a line that opens another section of HAProxy's configuration. There, a further
 * line could change the folder in which HAProxy looks for files. `line` may be NULL. */
static void check_whole_line(struct search *s, const char *line)
{
	const char *wrong = line ? pool_check_line(line) : NULL;

	if (wrong && !s->error && !s->permitted)
		s->error = xasprintf("the raw line \"%s\" %s", line, wrong);
	check_line(s, line, "");
}

static void check_backend(struct search *s, const struct pool_backend *b)
{
	/* vipd quotes each word of `balance`, so only an argument in parentheses can name a file. */
	check_arguments(s, b->balance);
	for (size_t i = 0; i < b->n_lines; i++)
		check_whole_line(s, b->lines[i]);
	if (b->check) {
		check_line(s, b->check->http_options, "");
		check_whole_line(s, b->check->line);
	}
	if (b->rewrite->sticky)
		check_line(s, b->rewrite->sticky->options, "");
	for (size_t i = 0; i < b->n_services; i++) {
		const struct pool_endpoint *e = b->services[i].endpoint;
		AUTO_FREE char *line =
			xasprintf("%s %s", e->check->enabled ? str_or(e->check->options, "") : "",
				str_or(e->options, ""));

		check_line(s, line, "");
	}
}

static void check_pool(struct search *s, const struct pool *pool)
{
	const struct pool_haproxy *h = pool->haproxy;

	for (size_t i = 0; i < h->n_frontends; i++) {
		check_line(s, h->frontends[i].bind_options, "");
		for (size_t k = 0; k < h->frontends[i].n_lines; k++)
			check_whole_line(s, h->frontends[i].lines[k]);
	}
	for (size_t i = 0; i < h->n_backends && !s->error; i++)
		check_backend(s, &h->backends[i]);
}

char *named_files_check_backend(
	const struct haproxy_settings *settings, const struct pool_backend *b)
{
	struct search s = {settings};

	check_backend(&s, b);
	return s.error;
}

char *named_files_check(const struct haproxy_settings *settings, const struct pool *pool)
{
	struct search s = {settings};

	check_pool(&s, pool);
	return s.error;
}

void named_files_each(const struct haproxy_settings *settings, const struct pool *pool,
	void (*permitted)(void *userdata, const char *name), void *userdata)
{
	check_pool(&(struct search){settings, permitted, userdata}, pool);
}
