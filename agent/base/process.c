/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The program reads its input from a memory file, and writes its output and errors to two others. So nothing has to be
 * read or written while it runs, and all is there when it has ended. Only with `abridges` it writes to a pipe.
 */
#include "agent/base/process.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/shortage.h"

/* iptables-save of a node with thousands of Docker rules is about a megabyte. */
#define OUTPUT_MAX (16 << 20)
#define OUTPUT_TOO_LONG "more than 16 MiB of output"
/* With `abridges`: the bytes that are kept of each end of the output, and that are read in one turn of the loop. */
#define END_BYTES ((size_t)4096)
#define CHUNK_BYTES 65536
/* To read so many bytes costs vipd some 50 ms. A program that writes more is killed. */
#define PIPED_MAX (64 << 20)
#define PIPED_TOO_LONG "more than 64 MiB of output"

extern char **environ;

struct process {
	pid_t pid;
	int out, err; /* the two files; with `abridges`, the ends of the pipe for vipd and for the program */
	char *output, *errors;
	size_t n_output;
	size_t n_piped; /* all bytes that the pipe has brought */
	sd_event_source *child, *timer, *pipe;
	bool reaped, too_late, ends_children, abridges;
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

/* Sets the result's texts. Returns why the output is too long, or NULL. */
static const char *take_output(struct process *p, struct process_result *result)
{
	size_t n_errors;

	if (!p->abridges) {
		p->output = read_output(p->out, &p->n_output);
		p->errors = read_output(p->err, &n_errors);
	}
	result->output = p->output;
	result->n_output = p->n_output;
	result->errors = str_or(p->errors, "");
	if (p->n_piped > PIPED_MAX)
		return PIPED_TOO_LONG;
	return p->n_output >= OUTPUT_MAX ? OUTPUT_TOO_LONG : NULL;
}

static int on_child(sd_event_source *source, const siginfo_t *si, void *userdata)
{
	struct process *p = userdata;
	struct process_result result = {.status = -1, .timed_out = p->too_late};
	const char *too_long;

	if (p->ends_children) /* the loop reaps it after this call, so the id is still its own */
		kill(-p->pid, SIGKILL);
	p->reaped = true;
	timer_at(p->timer, UINT64_MAX);
	too_long = take_output(p, &result);
	if (si->si_code == CLD_EXITED && !too_long)
		result.status = si->si_status;
	result.starved = result.status != 0 && (tells_of_failed_fork(result.errors) ||
						       tells_of_failed_fork(result.output));
	result.errors = p->too_late ? "timed out" : str_or(too_long, result.errors);
	if (result.starved)
		shortage_note(SHORTAGE_TASKS, "start a process: the shell cannot fork");
	p->done(p->userdata, &result); /* may free p */
	return 0;
}

static int watch_child(struct process *p)
{
	return sd_event_add_child(
		sd_event_source_get_event(p->timer), &p->child, p->pid, WEXITED, on_child, p);
}

/* The program is not reaped before this, so its process group can be killed while its children still write. */
static void close_pipe(struct process *p)
{
	int r;

	p->pipe = sd_event_source_disable_unref(p->pipe);
	cleanup_close(&p->out);
	p->out = -1;
	r = watch_child(p);
	if (r >= 0)
		return;
	shortage_note(SHORTAGE_TASKS, "wait for a process: %s", strerror(-r));
	timer_at(p->timer, UINT64_MAX);
	p->done(p->userdata, &(struct process_result){
		.status = -1, .output = "", .errors = strerror(-r), .starved = true});
}

/* Adds bytes to the output, and drops its middle. NULs become spaces. */
static void keep_ends(struct process *p, const char *bytes, size_t n)
{
	size_t n_head = p->n_output < END_BYTES ? MIN(n, END_BYTES - p->n_output) : 0;
	size_t n_tail = MIN(n - n_head, END_BYTES);
	char *tail = p->output + END_BYTES;

	memcpy(p->output + p->n_output, bytes, n_head);
	p->n_output += n_head;
	if (p->n_output + n_tail > 2 * END_BYTES) {
		memmove(tail, p->output + p->n_output - (END_BYTES - n_tail), END_BYTES - n_tail);
		p->n_output = 2 * END_BYTES - n_tail;
	}
	memcpy(p->output + p->n_output, bytes + n - n_tail, n_tail);
	p->n_output += n_tail;
	for (char *nul = p->output; (nul = memchr(nul, 0, (size_t)(p->output + p->n_output - nul)));)
		*nul = ' ';
}

static int on_pipe(sd_event_source *source, int fd, uint32_t events, void *userdata)
{
	struct process *p = userdata;
	char chunk[CHUNK_BYTES];
	ssize_t n = read(fd, chunk, sizeof(chunk));

	if (n > 0) {
		p->n_piped += (size_t)n;
		keep_ends(p, chunk, (size_t)n);
	}
	if (p->n_piped > PIPED_MAX)
		kill(-p->pid, SIGKILL);
	if (n == 0 || p->n_piped > PIPED_MAX || p->too_late)
		close_pipe(p);
	return 0;
}

static int on_time_limit(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct process *p = userdata;

	p->too_late = true;
	kill(-p->pid, SIGKILL);
	/* Do not wait for the pipe's end: a child that has left the process group may hold it open. */
	return p->pipe ? on_pipe(p->pipe, p->out, EPOLLIN, p) : 0;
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

/* Starts the program in a process group of its own. 0 or a negative errno. */
static int spawn(struct process *p, const struct process_options *o, int in)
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
	posix_spawn_file_actions_adddup2(&actions, p->abridges ? p->err : p->out, 1);
	posix_spawn_file_actions_adddup2(&actions, p->err, 2);
	if (o->channel)
		posix_spawn_file_actions_adddup2(&actions, o->channel, 3);
	posix_spawnattr_init(&attr);
	posix_spawnattr_setsigmask(&attr, &none); /* ours blocks what the loop takes */
	posix_spawnattr_setsigdefault(&attr, &pipe);
	posix_spawnattr_setflags(
		&attr, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP);
	r = posix_spawnp(&p->pid, o->argv[0], &actions, &attr, (char *const *)o->argv, env);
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
	else
		u->result = spawn(u->process, u->options, u->in);
	return NULL;
}

/* Starts nothing if the capabilities cannot be dropped. */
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
		log_warning("vipd runs no check's program, because it cannot drop its capabilities: %s; "
			    "add SystemCallFilter=capset to vipd.service",
			strerror(u.not_dropped));
	told |= u.not_dropped != 0;
	return u.not_dropped ? -u.not_dropped : u.result;
}

static int open_files(struct process *p)
{
	p->out = output_file();
	p->err = p->out < 0 ? p->out : output_file();
	return p->err;
}

static int open_pipe(struct process *p)
{
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	p->out = ends[0];
	p->err = ends[1];
	p->output = xcalloc(1, 2 * END_BYTES + 1);
	return fcntl(p->out, F_SETFL, O_NONBLOCK) < 0 ? -errno : 0;
}

static int watch_pipe(struct process *p, sd_event *loop)
{
	close(p->err);
	p->err = -1;
	return sd_event_add_io(loop, &p->pipe, p->out, EPOLLIN, on_pipe, p);
}

static int start(struct process *p, sd_event *loop, const struct process_options *o)
{
	AUTO_CLOSE int in = input_file(o->input);
	int r = in;

	p->timer = loop_timer(loop, on_time_limit, p);
	if (r >= 0)
		r = p->abridges ? open_pipe(p) : open_files(p);
	if (r >= 0)
		r = o->unprivileged ? spawn_unprivileged(p, o, in) : spawn(p, o, in);
	if (r >= 0)
		r = p->abridges ? watch_pipe(p, loop) : watch_child(p);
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
	p->abridges = options->abridges;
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
	sd_event_source_disable_unref(p->pipe);
	cleanup_close(&p->out);
	cleanup_close(&p->err);
	free(p->output);
	free(p->errors);
	free(p);
	return NULL;
}
