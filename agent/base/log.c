/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/log.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/base/disarm.h"

static _Atomic int max_level = LOG_INFO;
static atomic_uint n_dropped;

void log_set_level(int level)
{
	max_level = level;
}

bool log_shows_debug(void)
{
	return max_level >= LOG_DEBUG;
}

/* JOURNAL_STREAM names the file that the journal reads. Child processes inherit it, but may have another stderr. */
static bool is_journal(int fd)
{
	const char *stream = getenv("JOURNAL_STREAM");
	uintmax_t device, inode;
	struct stat st;

	return stream && sscanf(stream, "%ju:%ju", &device, &inode) == 2 && fstat(fd, &st) == 0 &&
	       st.st_dev == device && st.st_ino == inode;
}

/* O_NONBLOCK would also hit the other processes that share the file. A pipe that is ready has room for a whole line. */
static bool write_at_once(const char *line, size_t n)
{
	if (send(STDERR_FILENO, line, n, MSG_DONTWAIT | MSG_NOSIGNAL) >= 0)
		return true;
	return errno == ENOTSOCK && poll(&(struct pollfd){STDERR_FILENO, POLLOUT}, 1, 0) > 0 &&
	       write(STDERR_FILENO, line, n) >= 0;
}

static void put_line(const char *line, size_t n)
{
	unsigned int n_lost = atomic_exchange(&n_dropped, 0);
	int saved = errno;
	char gap[80];

	if (n_lost) {
		int n_gap = snprintf(gap, sizeof(gap), "%sthe log has stalled; lines lost: %u\n",
			is_journal(STDERR_FILENO) ? "<4>" : "", n_lost);

		if (write_at_once(gap, (size_t)n_gap))
			n_lost = 0;
	}
	if (n_lost || !write_at_once(line, n))
		n_dropped += n_lost + 1;
	errno = saved;
}

/* One write() per line, so that lines of several processes do not mix. The text is disarmed, so it can neither fake a
 * line or a priority, nor drive a terminal. */
void log_at(int level, const char *format, ...)
{
	char line[2048];
	int start = 0, n;
	va_list ap;

	if (level > max_level)
		return;
	if (is_journal(STDERR_FILENO))
		start = snprintf(line, sizeof(line), "<%d>", level);
	va_start(ap, format);
	n = vsnprintf(line + start, sizeof(line) - (size_t)start - 1, format, ap);
	va_end(ap);
	if (n < 0)
		return;
	n = (int)strlen(disarm(line));
	line[n++] = '\n';
	put_line(line, (size_t)n);
}
