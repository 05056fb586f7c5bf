/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/process.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>

#include "agent/base/util.h"

/* Bytes of a file in /proc that are read. With cgroup v1, `cgroup` has a dozen lines of about 100 bytes. */
#define TEXT_SIZE 4096
/* In /proc/PID/stat, the start time is this many fields behind the program's name; see proc(5). */
#define START_FIELD 20

/* Returns 0 or a negative errno. */
static int read_file(int pid, const char *name, char text[static TEXT_SIZE])
{
	AUTO_FREE char *path = xasprintf("/proc/%d/%s", pid, name);
	AUTO_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : read(fd, text, TEXT_SIZE - 1);

	text[n < 0 ? 0 : n] = '\0';
	return n < 0 ? -errno : 0;
}

/* The program's name is in parentheses, and may itself contain spaces and parentheses. */
static uint64_t parse_start(const char *stat)
{
	const char *at = strrchr(stat, ')');

	for (int i = 0; at && i < START_FIELD; i++)
		at = strchr(at + 1, ' ');
	return at ? strtoull(at, NULL, 10) : 0;
}

/* Returns the process if it belongs to the container, and otherwise zeros. */
static struct process look_at(int pid, const char *id)
{
	char text[TEXT_SIZE];

	if (pid <= 0 || read_file(pid, "cgroup", text) < 0 || !strstr(text, id) ||
		read_file(pid, "stat", text) < 0)
		return (struct process){0};
	return (struct process){pid, parse_start(text)};
}

struct process process_find_container(const char *id, int told_pid)
{
	struct process oldest = look_at(told_pid, id);
	DIR *dir = oldest.pid ? NULL : opendir("/proc");

	for (const struct dirent *e; dir && (e = readdir(dir));) {
		struct process p = look_at((int)strtol(e->d_name, NULL, 10), id);

		if (p.pid && (!oldest.pid || p.started < oldest.started))
			oldest = p;
	}
	if (dir)
		closedir(dir);
	return oldest;
}

bool process_has_ended(const struct process *p)
{
	char text[TEXT_SIZE];
	int r = read_file(p->pid, "stat", text);

	return r == 0 ? parse_start(text) != p->started : r == -ENOENT || r == -ESRCH;
}
