/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <cmocka.h>

#include "agent/base/process.h"
#include "tests/lib/skip.h"

static void on_done(void *userdata, const struct process_result *result)
{
	assert_non_null(strstr(result->output, "CapEff:\t0000000000000000\n"));
	assert_non_null(strstr(result->output, "NoNewPrivs:\t1\n"));
	sd_event_exit(userdata, 0);
}

static int start(sd_event *loop, struct process **ret)
{
	static const char *const argv[] = {"cat", "/proc/self/status", nullptr};
	static const struct process_options options = {
		.argv = argv, .time_limit = 60 * NSEC_PER_SEC, .unprivileged = true};

	return process_new(loop, &options, on_done, loop, ret);
}

/* Does what a unit without SystemCallFilter=capset does. It lasts until this program ends. */
static void forbid_capset(void)
{
	struct sock_filter filter[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_capset, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
	};
	const struct sock_fprog program = {ARRAY_SIZE(filter), filter};

	assert_int_equal(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
	assert_int_equal(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program), 0);
}

static void test_an_unprivileged_program_has_no_capabilities(void **state)
{
	CLEANUP(sd_event_unrefp) sd_event *loop = nullptr;
	struct process *p = nullptr;

	assert_true(sd_event_new(&loop) >= 0);
	assert_int_equal(start(loop, &p), 0);
	assert_int_equal(sd_event_loop(loop), 0);
	process_free(p);
}

static void test_it_is_not_started_if_capset_fails(void **state)
{
	CLEANUP(sd_event_unrefp) sd_event *loop = nullptr;
	struct process *p = nullptr;
	struct rusage before, after;

	forbid_capset();
	assert_true(sd_event_new(&loop) >= 0);
	assert_int_equal(getrusage(RUSAGE_CHILDREN, &before), 0);
	assert_int_equal(start(loop, &p), -EPERM);
	/* No child is left, and none has run and was reaped. */
	assert_int_equal(waitpid(-1, nullptr, WNOHANG), -1);
	assert_int_equal(getrusage(RUSAGE_CHILDREN, &after), 0);
	assert_int_equal(after.ru_minflt, before.ru_minflt);
}

int main(void)
{
	bool has_seccomp =
		prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, nullptr) < 0 && errno == EFAULT;
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_an_unprivileged_program_has_no_capabilities),
		CASE_IF(has_seccomp, "the kernel has no seccomp",
			test_it_is_not_started_if_capset_fails, nullptr, nullptr),
	};
	sigset_t child;

	/* sd-event watches children only while the signal is blocked. */
	sigemptyset(&child);
	sigaddset(&child, SIGCHLD);
	sigprocmask(SIG_BLOCK, &child, nullptr);
	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
