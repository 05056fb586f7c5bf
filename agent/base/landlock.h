/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Runs a program that can read only certain files, also as root. It needs Landlock, which Linux has since 5.13. */

/* Makes a set of rules that allows nothing yet. Returns its descriptor, which the caller closes, or a negative
 * errno. */
int landlock_new(void);
/* Allows reading this file, or all files below this folder. The path may be a symlink, but the targets of symlinks
 * below it are not allowed by this. A path that does not exist is ignored. */
void landlock_allow(int rules, const char *path);
/* Works like program_run() for argv[0], but under the rules. The result is -EACCES if they forbid the program itself. */
int landlock_run(int rules, const char *const *argv, char **ret_out, char **ret_errors);
