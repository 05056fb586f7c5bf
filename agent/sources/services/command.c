/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/command.h"

#include <errno.h>
#include <sys/stat.h>

#include "agent/base/util.h"
#include "agent/sources/services/database.h"

/* The characters that end a word in the shell, and those that make the shell expand or unquote a word. */
#define WORD_ENDS " \t;&|<>()"
#define EXPANDED "\"'\\$`*?[{"

/* Returns 0 if `path` is executable, or else an errno. It looks at the mode bits, because the caller may not be the
 * user who runs the program. */
static int why_not(const char *path)
{
	struct stat st;

	if (stat(path, &st) < 0)
		return errno;
	if (S_ISDIR(st.st_mode))
		return EISDIR;
	return st.st_mode & (S_IXUSR | S_IXGRP | S_IXOTH) ? 0 : EACCES;
}

/* Returns the first word of a command line if that is an absolute path that the shell takes literally, or else NULL.
 * Caller frees. */
static char *first_path(const char *text)
{
	AUTO_FREE char *path = *text == '/' ? xstrndup(text, strcspn(text, WORD_ENDS)) : NULL;

	return path && !strpbrk(path, EXPANDED) ? STEAL(path) : NULL;
}

static char *program_of(const char *check)
{
	const char *file;

	return check && !database_of(check, &file) ? first_path(check) : NULL;
}

char *command_problem(const char *check)
{
	AUTO_FREE char *path = program_of(check);
	int error = path ? why_not(path) : 0;

	return error ? xasprintf("cannot run %s: %s", path, strerror(error)) : NULL;
}

/* Shortens `path` to its deepest file or directory that a user other than root can change. Returns false if there is
 * none. */
static bool cut_to_open_part(char *path)
{
	struct stat st;

	for (; *path; *strrchr(path, '/') = '\0') {
		if (stat(path, &st) < 0)
			continue;
		if (S_ISDIR(st.st_mode) && st.st_mode & S_ISVTX)
			st.st_mode &= ~(mode_t)(S_IWGRP | S_IWOTH);
		if (st.st_gid == 0)
			st.st_mode &= ~(mode_t)S_IWGRP;
		if (!only_root_writes(&st))
			return true;
	}
	return false;
}

static char *risk_of(const char *path)
{
	AUTO_FREE char *written = xstrdup(path), *real = realpath(path, NULL);
	const char *open;

	if (cut_to_open_part(written))
		open = written;
	else if (real && cut_to_open_part(real))
		open = real;
	else
		return NULL;
	return xasprintf("runs %s as root, and a user other than root can write %s", path, open);
}

/* Returns whether `path` names a known interpreter of scripts. The name may end with a version, as in python3.11. */
static bool is_interpreter(const char *path)
{
	static const char *const names[] = {
		"sh", "bash", "dash", "python", "perl", "ruby", "node", "php"};
	const char *name = strrchr(path, '/') + 1;
	size_t n = strcspn(name, "0123456789");

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (strlen(names[i]) == n && strncmp(name, names[i], n) == 0)
			return true;
	return false;
}

/* Returns an interpreter's script: the first argument that is not an option, if that is an absolute path, or else NULL.
 * Caller frees. */
static char *script_in(const char *arguments)
{
	while (*(arguments += strspn(arguments, " \t")) == '-')
		arguments += strcspn(arguments, " \t");
	return first_path(arguments);
}

char *command_risk(const char *check)
{
	AUTO_FREE char *program = program_of(check);
	AUTO_FREE char *script =
		program && is_interpreter(program) ? script_in(check + strlen(program)) : NULL;
	char *risk = program ? risk_of(program) : NULL;

	return !risk && script ? risk_of(script) : risk;
}
