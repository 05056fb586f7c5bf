/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* A check that cannot start fails just as that of a standby does, and nobody notices before a failover. */

/* "cannot run /usr/bin/pqsl: No such file or directory", about the program with which a check begins; the caller frees.
 * NULL: it can run, only the shell can tell, or the check (may be NULL) is no command. */
char *command_problem(const char *check);
/* "runs /opt/app/ok as root, and a user other than root can write /opt/app"; the caller frees. It looks at the program, and at the
 * script of an interpreter. NULL: only root can change those. */
char *command_risk(const char *check);
#define COMMAND_RISK_FIX \
	"install a copy that belongs to root, for example in /usr/local/bin, and name that"
