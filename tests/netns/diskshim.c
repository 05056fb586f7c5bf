/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * For LD_PRELOAD under vipd: notes the calls that store a file, when they have returned, and the answers to commands
 * that wait for the disk, before they are sent.
 *
 *   DISKSHIM_CALLS=FILE  gets a line for each: "write PATH", "fsync PATH", "rename PATH" (the new one),
 *                        "unlink PATH", "answer"
 *   DISKSHIM_HOLD=FILE   fsync() does not return while this file exists
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define REAL(function) ((__typeof__(&(function)))dlsym(RTLD_NEXT, #function))

static int calls = -1;
static const char *hold;

__attribute__((constructor)) static void start(void)
{
	const char *path = getenv("DISKSHIM_CALLS");

	if (path)
		calls = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
	hold = getenv("DISKSHIM_HOLD");
	unsetenv("LD_PRELOAD"); /* The programs that vipd starts must not load this library. */
}

static void note(const char *call, const char *path)
{
	int saved = errno;

	dprintf(calls, "%s %s\n", call, path);
	errno = saved;
}

static void note_descriptor(const char *call, int fd)
{
	char path[32], buf[PATH_MAX] = "";
	int saved = errno;

	snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
	if (readlink(path, buf, sizeof(buf) - 1) > 0 && *buf == '/')
		note(call, buf);
	errno = saved;
}

static void note_answer(const void *bytes, size_t n)
{
	static const char key[] = "\"unsaved\"";

	if (n > 0 && memmem(bytes, n, key, strlen(key)))
		note("answer", "");
}

ssize_t write(int fd, const void *buf, size_t n)
{
	ssize_t r = REAL(write)(fd, buf, n);

	note_descriptor("write", fd);
	return r;
}

int fsync(int fd)
{
	int r;

	while (hold && access(hold, F_OK) == 0)
		usleep(10000);
	/* With this delay, a response that does not wait for fsync() shows up before it in the log of calls. */
	usleep(20000);
	r = REAL(fsync)(fd);
	note_descriptor("fsync", fd);
	return r;
}

int rename(const char *old, const char *new)
{
	int r = REAL(rename)(old, new);

	note("rename", new);
	return r;
}

int unlink(const char *name)
{
	int r = REAL(unlink)(name);

	note("unlink", name);
	return r;
}

ssize_t send(int fd, const void *buf, size_t n, int flags)
{
	note_answer(buf, n);
	return REAL(send)(fd, buf, n, flags);
}

ssize_t sendmsg(int fd, const struct msghdr *message, int flags)
{
	for (size_t i = 0; i < message->msg_iovlen; i++)
		note_answer(message->msg_iov[i].iov_base, message->msg_iov[i].iov_len);
	return REAL(sendmsg)(fd, message, flags);
}
