/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/landlock.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include "agent/base/program.h"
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

struct run {
	int rules;
	const char *const *argv;
	char **out, **errors;
	int result;
};

/*
 * Applies the Landlock rules and runs the program. This is a thread of its own, because a thread can never get rid of
 * the rules again. The child process inherits them.
 */
static void *restrict_and_run(void *userdata)
{
	struct run *run = userdata;

	if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0 ||
		syscall(SYS_landlock_restrict_self, run->rules, 0) < 0)
		run->result = -errno;
	else
		run->result = program_run(run->argv[0], run->argv, run->out, run->errors);
	return NULL;
}

int landlock_run(int rules, const char *const *argv, char **ret_out, char **ret_errors)
{
	struct run run = {rules, argv, ret_out, ret_errors};
	pthread_t thread;
	int r = pthread_create(&thread, NULL, restrict_and_run, &run);

	if (r != 0)
		return -r;
	pthread_join(thread, NULL);
	return run.result;
}
