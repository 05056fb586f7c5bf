/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/runtime.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>

#include "agent/base/log.h"
#include "agent/base/shortage.h"
#include "agent/base/util.h"
#include "agent/ingress/haproxy/syntax.h"

/* HAProxy 2.6 drops a line of more than 16,384 bytes without a word. */
#define LINE_MAX_BYTES 8000
/* HAProxy answers at once, unless it does not run or starves. One that takes longer hangs (pool/rules.h). */
#define PATIENCE_S 9
#define BRIEF_PATIENCE_S 1
#define GLANCE_MS 100

static int connect_to(const char *path, int flags, time_t patience_s)
{
	const struct timeval patience = {.tv_sec = patience_s};
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd, r;

	if (strlen(path) >= sizeof(address.sun_path))
		return -ENAMETOOLONG;
	strcpy(address.sun_path, path);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | flags, 0);
	if (fd < 0)
		return -errno;
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience));
	if (connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0) {
		r = -errno;
		close(fd);
		return r;
	}
	return fd;
}

/* EAGAIN also means that its queue is full. */
bool runtime_has_ended(const char *socket)
{
	AUTO_CLOSE int fd = connect_to(socket, SOCK_NONBLOCK, PATIENCE_S);

	return fd < 0 && !shortage_is_error(-fd);
}

static bool send_all(int fd, const char *text, size_t n)
{
	while (n > 0) {
		ssize_t sent = send(fd, text, n, MSG_NOSIGNAL);

		if (sent < 0)
			return false;
		text += sent;
		n -= (size_t)sent;
	}
	return true;
}

/* Returns the length of the first command. A backslash protects a semicolon. */
static size_t measure_command(const char *line)
{
	size_t n = 0;

	while (line[n] && line[n] != '\n' && line[n] != ';')
		n += line[n] == '\\' && line[n + 1] == ';' ? 2 : 1;
	return n;
}

/* The log gets no payload, which follows the first line and may be a certificate's key. Nor does it get what follows
 * the path of a map, which may be the token of an ACME challenge. */
static void log_commands(const char *socket, const char *line)
{
	static const char map_word[] = " map ";

	while (log_shows_debug() && *line && *line != '\n') {
		size_t n = measure_command(line), n_shown = n;
		const char *map = memmem(line, n, map_word, strlen(map_word));

		if (map) {
			map += strlen(map_word);
			n_shown = (size_t)(map - line) + strcspn(map, " ;\n");
		}
		log_debug("HAProxy command to %s: %.*s%s", socket, (int)n_shown, line,
			n_shown < n ? " ..." : "");
		line += n + (line[n] == ';');
	}
}

static bool send_line(int fd, const char *socket, const char *line)
{
	log_commands(socket, line);
	return send_all(fd, line, strlen(line)) && send_all(fd, "\n", 1);
}

int runtime_begin(const char *socket, const char *line)
{
	int fd = connect_to(socket, SOCK_NONBLOCK, PATIENCE_S);

	if (fd >= 0)
		(void)send_line(fd, socket, line);
	return fd;
}

int runtime_ping(const char *socket)
{
	return runtime_begin(socket, RUNTIME_PING);
}

/* Until the other side closes. */
static char *receive_all(int fd)
{
	size_t n = 0, allocated = 65536;
	char *text = xcalloc(allocated, 1);
	ssize_t got;

	while ((got = recv(fd, text + n, allocated - n - 1, 0)) > 0) {
		n += (size_t)got;
		if (allocated - n < 4096)
			text = xrealloc(text, allocated *= 2, 1);
	}
	text[n] = '\0';
	if (got == 0)
		return text;
	free(text);
	return NULL;
}

char *runtime_glance(const char *socket, const char *line)
{
	AUTO_CLOSE int fd = connect_to(socket, SOCK_NONBLOCK, PATIENCE_S);
	struct pollfd closed = {fd, POLLRDHUP};

	if (fd < 0 || !send_line(fd, socket, line) ||
		shutdown(fd, SHUT_WR) < 0 || poll(&closed, 1, GLANCE_MS) <= 0)
		return NULL;
	return receive_all(fd);
}

static char *ask(const char *socket, const char *line, time_t patience_s)
{
	AUTO_CLOSE int fd = connect_to(socket, 0, patience_s);

	if (fd < 0) {
		errno = -fd;
		return NULL;
	}
	if (!send_line(fd, socket, line))
		return NULL;
	shutdown(fd, SHUT_WR); /* the master would wait for more */
	return receive_all(fd);
}

char *runtime_ask(const char *socket, const char *line)
{
	return ask(socket, line, PATIENCE_S);
}

char *runtime_ask_briefly(const char *socket, const char *line)
{
	return ask(socket, line, BRIEF_PATIENCE_S);
}

/* As many commands as fit into one line of HAProxy's, parted by semicolons. */
int runtime_tell(const char *socket, const char *commands)
{
	while (*commands) {
		char line[LINE_MAX_BYTES + 1], *answer;
		size_t n = 0, next;

		while (*commands && (next = strcspn(commands, "\n")) + n < LINE_MAX_BYTES) {
			memcpy(line + n, commands, next);
			n += next;
			line[n++] = ';';
			commands += next + (commands[next] == '\n');
		}
		if (n == 0)
			return -E2BIG;
		line[n - 1] = '\0';
		answer = runtime_ask(socket, line);
		if (!answer)
			return -errno;
		free(answer);
	}
	return 0;
}

/* One question, since each answer has to wait until HAProxy gets the processor. */
char *runtime_read_map(const char *socket, const char *path)
{
	AUTO_FREE char *word = syntax_escape_for_command(path);
	AUTO_FREE char *command = xasprintf("show map %s", word);
	AUTO_FREE char *answer = runtime_ask(socket, command);

	return answer && !str_starts_with(answer, "Unknown") ? STEAL(answer) : NULL;
}

struct slots *runtime_read_slots(const char *socket, const char *backend)
{
	AUTO_FREE char *question =
		xasprintf("show servers state %s;show servers conn %s", backend, backend);
	AUTO_FREE char *answer = runtime_ask(socket, question);
	char *connections = answer ? strstr(answer, "\n# bkname/svname ") : NULL;
	struct slots *s = NULL;

	if (!answer)
		return NULL;
	if (connections) {
		*connections = '\0';
		s = slots_parse(answer, connections + 1);
	}
	if (!s)
		errno = EPROTO;
	return s;
}
