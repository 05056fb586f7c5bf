/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The program reads its input from a memory file, and writes its output and errors to two others. So nothing has to be
 * read or written while it runs, and all is there when it has ended.
 */
#include "agent/base/process.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/shortage.h"

/* iptables-save of a node with thousands of Docker rules is about a megabyte. */
#define OUTPUT_MAX (16 << 20)

extern char **environ;

struct process {
	pid_t pid;
	int out, err;
	char *output, *errors;
	sd_event_source *child, *timer;
	bool reaped, too_late, ends_children;
	void (*done)(void *userdata, const struct process_result *result);
	void *userdata;
};

/* A file that cannot grow without end: who writes more than OUTPUT_MAX gets an error somewhat later. A descriptor or a
 * negative errno. */
static int output_file(void)
{
	int fd = memfd_create("output", MFD_CLOEXEC | MFD_ALLOW_SEALING);

	if (fd >= 0 &&
		(ftruncate(fd, 2 * OUTPUT_MAX) < 0 || fcntl(fd, F_ADD_SEALS, F_SEAL_GROW) < 0)) {
		int r = -errno;

		close(fd);
		return r;
	}
	return fd < 0 ? -errno : fd;
}

/* What the program has written: its descriptor shares the position with ours. Caller frees. */
static char *read_output(int fd, size_t *ret_n)
{
	off_t n = lseek(fd, 0, SEEK_CUR);
	char *text = xcalloc(1, (size_t)n + 1);

	(void)!pread(fd, text, (size_t)n, 0);
	*ret_n = (size_t)n;
	return text;
}

/* The words of dash and of bash. Their exit statuses have other meanings, too. */
static bool tells_of_failed_fork(const char *text)
{
	return strstr(text, ": Cannot fork") || strstr(text, ": fork: ");
}

static int on_child(sd_event_source *source, const siginfo_t *si, void *userdata)
{
	struct process *p = userdata;
	struct process_result result = {.status = -1};
	size_t n_errors;

	if (p->ends_children) /* the loop reaps it after this call, so the id is still its own */
		kill(-p->pid, SIGKILL);
	p->reaped = true;
	timer_at(p->timer, UINT64_MAX);
	if (si->si_code == CLD_EXITED && lseek(p->out, 0, SEEK_CUR) < OUTPUT_MAX)
		result.status = si->si_status;
	result.output = p->output = read_output(p->out, &result.n_output);
	p->errors = read_output(p->err, &n_errors);
	result.timed_out = p->too_late;
	result.errors = p->too_late ? "timed out" : p->errors;
	result.starved = result.status != 0 &&
			 (tells_of_failed_fork(p->errors) || tells_of_failed_fork(p->output));
	if (result.starved)
		shortage_note(SHORTAGE_TASKS, "start a process: the shell cannot fork");
	p->done(p->userdata, &result); /* may free p */
	return 0;
}

static int on_time_limit(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct process *p = userdata;

	p->too_late = true;
	kill(-p->pid, SIGKILL);
	return 0;
}

/* A file with this text, to be read from its start. A descriptor or a negative errno. */
static int input_file(const char *text)
{
	size_t n = text ? strlen(text) : 0;
	int fd = memfd_create("input", MFD_CLOEXEC);

	if (fd >= 0 && n && pwrite(fd, text, n, 0) != (ssize_t)n) {
		close(fd);
		return -ENOSPC;
	}
	return fd < 0 ? -errno : fd;
}

/* Starts the program with these three descriptors, in a process group of its own. 0 or a negative errno. */
static int spawn(pid_t *pid, const struct process_options *o, int in, int out, int err)
{
	char *const *env = o->environment ? (char *const *)o->environment : environ;
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attr;
	sigset_t none, pipe;
	int r;

	sigemptyset(&none);
	sigemptyset(&pipe);
	sigaddset(&pipe, SIGPIPE);
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, in, 0);
	posix_spawn_file_actions_adddup2(&actions, out, 1);
	posix_spawn_file_actions_adddup2(&actions, err, 2);
	if (o->channel)
		posix_spawn_file_actions_adddup2(&actions, o->channel, 3);
	posix_spawnattr_init(&attr);
	posix_spawnattr_setsigmask(&attr, &none); /* ours blocks what the loop takes */
	posix_spawnattr_setsigdefault(&attr, &pipe);
	posix_spawnattr_setflags(
		&attr, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP);
	r = posix_spawnp(pid, o->argv[0], &actions, &attr, (char *const *)o->argv, env);
	posix_spawnattr_destroy(&attr);
	posix_spawn_file_actions_destroy(&actions);
	return -r;
}

struct unprivileged {
	struct process *process;
	const struct process_options *options;
	int in, not_dropped, result;
};

/* Capabilities belong to a thread. Root would get them back at exec(), unless it may gain no privileges. */
static void *drop_and_spawn(void *userdata)
{
	struct unprivileged *u = userdata;
	struct __user_cap_header_struct head = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {0};

	if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0 || syscall(SYS_capset, &head, none) < 0)
		u->not_dropped = errno;
	u->result = spawn(&u->process->pid, u->options, u->in, u->process->out, u->process->err);
	return NULL;
}

/* An operator's copy of an older unit forbids capset(). That is no reason to fail all checks. */
static int spawn_unprivileged(struct process *p, const struct process_options *o, int in)
{
	static bool told;
	struct unprivileged u = {p, o, in};
	pthread_t thread;
	int r = pthread_create(&thread, NULL, drop_and_spawn, &u);

	if (r != 0)
		return -r;
	pthread_join(thread, NULL);
	if (u.not_dropped && !told)
		log_warning("checks keep vipd's capabilities: capset: %s; add SystemCallFilter=capset "
			    "to vipd.service",
			strerror(u.not_dropped));
	told |= u.not_dropped != 0;
	return u.result;
}

static int start(struct process *p, sd_event *loop, const struct process_options *o)
{
	AUTO_CLOSE int in = input_file(o->input);
	int r = in;

	p->timer = loop_timer(loop, on_time_limit, p);
	if (r >= 0)
		r = p->out = output_file();
	if (r >= 0)
		r = p->err = output_file();
	if (r >= 0)
		r = o->unprivileged ? spawn_unprivileged(p, o, in) : spawn(&p->pid, o, in, p->out, p->err);
	if (r >= 0)
		r = sd_event_add_child(loop, &p->child, p->pid, WEXITED, on_child, p);
	if (r >= 0)
		timer_at(p->timer, now_ns() + o->time_limit);
	return r;
}

int process_new(sd_event *loop, const struct process_options *options,
	void (*done)(void *userdata, const struct process_result *result), void *userdata,
	struct process **ret)
{
	struct process *p = xcalloc(1, sizeof(*p));
	int r;

	*p = (struct process){.out = -1, .err = -1, .done = done, .userdata = userdata};
	p->ends_children = options->ends_children;
	r = start(p, loop, options);
	if (shortage_is_error(-r))
		shortage_note(SHORTAGE_TASKS, "start a process: %s", strerror(-r));
	if (r < 0) {
		process_free(p);
		return r;
	}
	*ret = p;
	return 0;
}

struct process *process_free(struct process *p)
{
	if (!p)
		return NULL;
	if (p->pid > 0 && !p->reaped) {
		kill(-p->pid, SIGKILL);
		waitpid(p->pid, NULL, 0);
	}
	sd_event_source_disable_unref(p->child);
	sd_event_source_disable_unref(p->timer);
	cleanup_close(&p->out);
	cleanup_close(&p->err);
	free(p->output);
	free(p->errors);
	free(p);
	return NULL;
}
