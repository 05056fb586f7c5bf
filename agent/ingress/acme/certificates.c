/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Each certificate has a file name of its own, with its time. So a new one is added beside the old one, which is removed then: a
 * client always gets one of the two, and comparing names is enough to know what HAProxy lacks.
 */
#include "agent/ingress/acme/certificates.h"

#include <dirent.h>
#include <stdio.h>

#include "agent/base/arena.h"
#include "agent/base/state_file.h"
#include "agent/base/strset.h"
#include "agent/base/util.h"
#include "agent/ingress/acme/certificate.h"
#include "agent/ingress/haproxy/folder.h"
#include "agent/ingress/haproxy/map.h"
#include "agent/ingress/haproxy/runtime.h"
#include "agent/ingress/haproxy/syntax.h"

/* ---- files ---- */

/* HAProxy reads all files of the folder when it starts, and does not start with half a certificate. So this one is made beside it. */
static int write_certificate(
	const struct haproxy_settings *settings, const struct certificate_text *c)
{
	AUTO_FREE char *new = xasprintf("%s/certificate.new", settings->folder);
	AUTO_FREE char *path = xasprintf("%s/%s", settings->certificates, c->file);

	return state_write(path, new, c->text);
}

static bool is_replaced(const char *file, const struct certificate_text *list, size_t n)
{
	size_t n_host = strcspn(file, "_") + 1;

	for (size_t i = 0; i < n; i++)
		if (strncmp(file, list[i].file, n_host) == 0 && strcmp(file, list[i].file) != 0)
			return true;
	return false;
}

static void remove_replaced(const char *folder, const struct certificate_text *list, size_t n)
{
	DIR *dir = n ? opendir(folder) : NULL;
	struct dirent *e;

	while (dir && (e = readdir(dir)))
		if (is_replaced(e->d_name, list, n))
			unlinkat(dirfd(dir), e->d_name, 0);
	if (dir)
		closedir(dir);
}

int certificates_write(const struct haproxy_settings *settings, const struct certificate_text *list,
	size_t n, const char *challenges)
{
	AUTO_FREE char *unused = xasprintf("%s" CERTIFICATES_UNUSED, settings->folder);
	int r = state_make_folder(settings->certificates, 0700);

	for (size_t i = 0; i < n && r == 0; i++)
		r = write_certificate(settings, &list[i]);
	if (r < 0)
		return r;
	remove_replaced(settings->certificates, list, n);
	remove_replaced(unused, list, n);
	return folder_write(settings->folder, strrchr(settings->challenges, '/') + 1, challenges);
}

/* ---- HAProxy ---- */

/* Paths of certificates. */
struct paths {
	struct arena *arena;
	struct strset set;
};

static struct paths paths_new(void)
{
	struct paths p = {.arena = arena_new()};

	strset_init(&p.set, p.arena);
	return p;
}

static void paths_done(struct paths *p)
{
	strset_done(&p->set);
	arena_free(p->arena);
}

static bool has_path(const struct paths *p, const char *path)
{
	return strset_find(&p->set, path, strlen(path)) != STRSET_NONE;
}

static struct paths read_folder(const char *folder)
{
	struct paths p = paths_new();
	DIR *dir = opendir(folder);
	struct dirent *e;

	while (dir && (e = readdir(dir))) {
		AUTO_FREE char *path = xasprintf("%s/%s", folder, e->d_name);

		if (str_ends_with(path, ".pem"))
			strset_add(&p.set, path, strlen(path));
	}
	if (dir)
		closedir(dir);
	return p;
}

/* HAProxy answers with the folder in a comment, and then a path and the names in the certificate on each line. */
static struct paths read_list(char *answer, const char *folder)
{
	struct paths p = paths_new();
	char *line;

	while ((line = strsep(&answer, "\n")))
		if (str_starts_with(line, folder))
			strset_add(&p.set, line, strlen(folder) + strcspn(line + strlen(folder), " "));
	return p;
}

/* `list` is the folder's path as a word of a command, here and in drop(). */
static void add(const char *socket, const char *list, const char *path)
{
	AUTO_FREE char *text = file_content(path), *file = syntax_escape_for_command(path);
	AUTO_FREE char *create = xasprintf("new ssl cert %s", file), *set = NULL, *commands = NULL;

	if (!text)
		return;
	set = xasprintf("set ssl cert %s <<\n%s", file, text);
	commands = xasprintf("commit ssl cert %s\nadd ssl crt-list %s %s\n", file, list, file);
	free(runtime_ask(socket, create));
	free(runtime_ask(socket, set));
	(void)runtime_tell(socket, commands);
}

static void drop(const char *socket, const char *list, const char *path)
{
	AUTO_FREE char *file = syntax_escape_for_command(path);
	AUTO_FREE char *commands = xasprintf("del ssl crt-list %s %s\ndel ssl cert %s\n", list, file, file);

	(void)runtime_tell(socket, commands);
}

static void follow_files(const struct haproxy_settings *settings, bool awaits_reload)
{
	AUTO_FREE char *list = syntax_escape_for_command(settings->certificates);
	AUTO_FREE char *command = xasprintf("show ssl crt-list %s", list);
	AUTO_FREE char *answer = runtime_ask(settings->socket, command);
	struct paths have, want;

	if (!answer || *answer != '#') /* it comes with the next reload */
		return;
	have = read_list(answer, settings->certificates);
	want = read_folder(settings->certificates);
	for (size_t i = 0; i < want.set.n; i++)
		if (!has_path(&have, want.set.strings[i]))
			add(settings->socket, list, want.set.strings[i]);
	for (size_t i = 0; i < have.set.n && !awaits_reload; i++)
		if (!has_path(&want, have.set.strings[i]))
			drop(settings->socket, list, have.set.strings[i]);
	paths_done(&have);
	paths_done(&want);
}

bool certificates_follow(
	const struct haproxy_settings *settings, const char *challenges, bool awaits_reload)
{
	AUTO_FREE char *have = runtime_read_map(settings->socket, settings->challenges), *commands = NULL;
	size_t n;
	FILE *out;

	if (!have)
		return false;
	out = xopen_memstream(&commands, &n);
	map_plan(out, settings->challenges, have, challenges);
	fclose(out);
	if (runtime_tell(settings->socket, commands) < 0)
		return false;
	follow_files(settings, awaits_reload);
	return true;
}
