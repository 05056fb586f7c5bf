/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/landlock.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include "agent/base/util.h"

/*
 * The portable release archive is built with kernel headers that are older than Landlock, and lack its system calls.
 * These numbers are valid on amd64 and arm64.
 */
#ifndef SYS_landlock_create_ruleset
#define SYS_landlock_create_ruleset 444
#define SYS_landlock_add_rule 445
#define SYS_landlock_restrict_self 446
#endif
/* These constants and the struct have the same values and layout as those in linux/landlock.h. */
#define ACCESS_READ_FILE 4
#define RULE_PATH_BENEATH 1
struct path_beneath {
	uint64_t access;
	int32_t fd;
} __attribute__((packed));

int landlock_new(void)
{
	const uint64_t handled = ACCESS_READ_FILE;
	long fd = syscall(SYS_landlock_create_ruleset, &handled, sizeof(handled), 0);

	return fd < 0 ? -errno : (int)fd;
}

void landlock_allow(int rules, const char *path)
{
	AUTO_CLOSE int fd = open(path, O_PATH | O_CLOEXEC);
	const struct path_beneath rule = {ACCESS_READ_FILE, fd};

	if (fd >= 0)
		(void)syscall(SYS_landlock_add_rule, rules, RULE_PATH_BENEATH, &rule, 0);
}

struct start {
	int rules;
	const char *command;
	FILE *output;
	int error;
};

/*
 * Applies the Landlock rules and starts the command. This runs in a thread of its own, because a thread can never get
 * rid of the rules again. The child process inherits them.
 */
static void *restrict_and_start(void *userdata)
{
	struct start *s = userdata;

	if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
		syscall(SYS_landlock_restrict_self, s->rules, 0) == 0)
		/* NOLINTNEXTLINE(cert-env33-c): the caller quotes the command */
		s->output = popen(s->command, "re");
	s->error = errno;
	return NULL;
}

FILE *landlock_popen(int rules, const char *command)
{
	struct start s = {rules, command};
	pthread_t thread;
	int r = pthread_create(&thread, NULL, restrict_and_start, &s);

	if (r == 0)
		pthread_join(thread, NULL);
	errno = r ? r : s.error;
	return s.output;
}
