/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/util.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <systemd/sd-id128.h>
#include <time.h>

/* More of a file is not read: /proc/net/tcp of a busy node has some ten MB. */
#define FILE_MAX ((size_t)64 << 20)

static nsec_t read_clock(clockid_t clock)
{
	struct timespec ts;

	clock_gettime(clock, &ts);
	return (nsec_t)ts.tv_sec * NSEC_PER_SEC + (nsec_t)ts.tv_nsec;
}

nsec_t now_ns(void)
{
	return read_clock(CLOCK_MONOTONIC);
}

nsec_t usual_cost(nsec_t *last, nsec_t cost)
{
	nsec_t smaller = *last < cost ? *last : cost;

	*last = cost;
	return smaller;
}

nsec_t thread_time_ns(void)
{
	return read_clock(CLOCK_THREAD_CPUTIME_ID);
}

uint64_t wall_us(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_REALTIME, &ts);
	return (uint64_t)ts.tv_sec * 1000000 + (uint64_t)ts.tv_nsec / 1000;
}

const char *time_text(double s, char buf[static 32])
{
	if (s < 0)
		return "never";
	if (s > 0 && s < 0.01)
		snprintf(buf, 32, "%.2g ms", s * 1e3);
	else if (s < 10 && s > (int)s)
		snprintf(buf, 32, "%.1f s", s);
	else if (s < 120)
		snprintf(buf, 32, "%.0f s", s);
	else if (s < 7200)
		snprintf(buf, 32, "%.0f min", s / 60);
	else if (s < 172800)
		snprintf(buf, 32, "%.1f h", s / 3600);
	else
		snprintf(buf, 32, "%.0f d", s / 86400);
	return buf;
}

uint64_t wall_age_us(uint64_t since)
{
	uint64_t now = wall_us();

	return now > since ? now - since : 0;
}

uint64_t random_next(uint64_t *state)
{
	uint64_t v = *state += UINT64_C(0x9e3779b97f4a7c15);

	v = (v ^ v >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	v = (v ^ v >> 27) * UINT64_C(0x94d049bb133111eb);
	return v ^ v >> 31;
}

static void *must(void *p)
{
	if (!p) {
		static const char text[] =
			"<0>out of memory, giving up; the kernel keeps forwarding\n";

		(void)!write(STDERR_FILENO, text, sizeof(text) - 1);
		abort();
	}
	return p;
}

void *xcalloc(size_t n, size_t size)
{
	return must(calloc(n ? n : 1, size ? size : 1));
}

void *xrealloc(void *p, size_t n, size_t size)
{
	return must(reallocarray(p, n ? n : 1, size));
}

char *xstrdup(const char *s)
{
	return must(strdup(s));
}

char *xstrndup(const char *s, size_t n)
{
	return must(strndup(s, n));
}

char *xasprintf(const char *format, ...)
{
	va_list ap;
	char *ret;
	int r;

	va_start(ap, format);
	r = vasprintf(&ret, format, ap);
	va_end(ap);
	return must(r < 0 ? NULL : ret);
}

FILE *xopen_memstream(char **text, size_t *n)
{
	return must(open_memstream(text, n));
}

char *file_content(const char *path)
{
	AUTO_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
	size_t n = 0, allocated = 4096;
	char *text = fd < 0 ? NULL : xcalloc(allocated, 1);
	ssize_t got = 0;

	while (text && n < FILE_MAX && (got = read(fd, text + n, allocated - n - 1)) > 0) {
		n += (size_t)got;
		if (n + 1 == allocated)
			text = xrealloc(text, allocated *= 2, 1);
	}
	if (text && got >= 0)
		text[n] = '\0';
	else
		free(STEAL(text));
	return text;
}

bool only_root_writes(const struct stat *st)
{
	return (st->st_uid == 0 || st->st_uid == geteuid()) && !(st->st_mode & (S_IWGRP | S_IWOTH));
}

const char *boot_id(void)
{
	static __thread char text[SD_ID128_STRING_MAX];
	sd_id128_t id = SD_ID128_NULL;

	(void)sd_id128_get_boot(&id);
	return sd_id128_to_string(id, text);
}

char **strv_free(char **v)
{
	for (size_t i = 0; v && v[i]; i++)
		free(v[i]);
	free(v);
	return NULL;
}
