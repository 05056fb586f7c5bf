/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/command.h"

#include <errno.h>
#include <sys/stat.h>

#include "agent/base/util.h"
#include "agent/sources/services/database.h"

/* What ends a word for the shell, and what makes it another word. */
#define WORD_ENDS " \t;&|<>()"
#define EXPANDED "\"'\\$`*?[{"

/* By the mode, because the caller may not be the user who runs it. 0 or an errno. */
static int why_not(const char *path)
{
	struct stat st;

	if (stat(path, &st) < 0)
		return errno;
	if (S_ISDIR(st.st_mode))
		return EISDIR;
	return st.st_mode & (S_IXUSR | S_IXGRP | S_IXOTH) ? 0 : EACCES;
}

char *command_problem(const char *check)
{
	const char *file;
	bool is_command = check && *check == '/' && !database_of(check, &file);
	AUTO_FREE char *path = is_command ? xstrndup(check, strcspn(check, WORD_ENDS)) : NULL;
	int error = path && !strpbrk(path, EXPANDED) ? why_not(path) : 0;

	return error ? xasprintf("cannot run %s: %s", path, strerror(error)) : NULL;
}
