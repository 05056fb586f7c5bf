/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A command runs as a child of vipd: as root, but without capabilities, in the sandbox of vipd's unit, and in its
 * cgroup, so it ends with vipd at the latest. It must not be spared when memory is short, as vipd is.
 */
#include "agent/sources/services/attempt.h"

#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>

#include "agent/base/checksum.h"
#include "agent/base/disarm.h"
#include "agent/base/loop.h"
#include "agent/base/process.h"
#include "agent/base/shortage.h"
#include "agent/base/sockaddr.h"
#include "agent/readiness/ports/handshake.h"
#include "agent/sources/services/database.h"
#include "agent/sources/services/database_input.h"
#include "agent/sources/services/grpc.h"
#include "agent/sources/services/patroni.h"
#include "agent/sources/services/service.h"

/* Bytes of a problem's text. */
#define PROBLEM_MAX 120
/* Of these, for the beginning of a command's text that does not fit. */
#define PROBLEM_HEAD 30
/* From the status line until vipd closes, if the server does not. To close earlier would reset the connection, which
 * servers such as Patroni log as an error. */
#define LINGER (50 * NSEC_PER_MSEC)
/* Bytes of the rest of an answer that are read in one turn of the loop. */
#define REST_MAX 65536
/* In the sandbox root's home is locked. Programs such as psql take that for an error, but not a home that is missing.
 * The outer shell stays, to turn a signal that ends the command into a status. */
#define COMMAND                                      \
	"[ -x ~root ] || export HOME=/nonexistent; " \
	"echo 0 2>/dev/null >/proc/self/oom_score_adj; /bin/sh -c \"$0\"; exit $?"

struct attempt {
	sd_event_source *io, *timer;
	int fd;
	struct attempt_target target;
	size_t n_tried;           /* of its addresses */
	char *path;               /* of HTTP; NULL for other checks */
	char *host;               /* for HTTP's header; NULL: the address that it asks */
	char *login;              /* a header of HTTP; NULL: none */
	char answer[PROBLEM_MAX]; /* the beginning of it */
	size_t n_answer;
	bool answered; /* `answer` has all that counts */
	char *service; /* of gRPC; NULL for other checks */
	struct grpc_call *call;
	struct patroni_call *patroni;
	struct process *process;
	uint64_t input; /* the digest of a database's input; 0 for other checks */
	struct attempt_result result;
	int status; /* of HTTP, or of a process that has ended in time; else 0 */
	enum answer failure; /* what a problem means */
	const char *failed; /* the problem that the timer is to tell */
	attempt_done *done;
	void *userdata;
};

struct attempt *attempt_cancel(struct attempt *a)
{
	if (!a)
		return NULL;
	sd_event_source_disable_unref(a->io);
	sd_event_source_disable_unref(a->timer);
	cleanup_close(&a->fd);
	grpc_call_free(a->call);
	patroni_call_free(a->patroni);
	free(a->service);
	process_free(a->process);
	evidence_free(a->result.evidence);
	free(a->path);
	free(a->host);
	free(a->login);
	free(a);
	return NULL;
}

/* The operator has written no command, so an exit status would explain nothing. */
static const char *gist_of_database(const struct attempt *a, const char *problem)
{
	if (a->failure == ANSWER_STANDBY)
		return "the server is a standby";
	if (a->failure == ANSWER_DETACHED)
		return "the server is a standby, but receives nothing";
	if (a->result.is_full)
		return "the server has no free connection slot";
	if (str_starts_with(problem, DATABASE_NO_LOGIN))
		return "the check cannot log in";
	if (a->failure == ANSWER_UNSURE)
		return "the check cannot tell the server's role";
	return "the server is not ready, or cannot be asked (vipctl why says more)";
}

/* The query of a path may have a secret. */
static char *gist_of(const struct attempt *a, const char *port, const char *problem)
{
	int n = a->path ? (int)strcspn(a->path, "?") : 0;

	if (a->path && a->status)
		return xasprintf("%sGET %.*s gives %d", port, n, a->path, a->status);
	if (a->path)
		return xasprintf("GET %.*s: %s%s", n, a->path, port, problem);
	if (a->input && a->status)
		return xstrdup(gist_of_database(a, problem));
	return a->status ? xasprintf("the command ended with status %d", a->status) : xasprintf("%s%s", port, problem);
}

static void finish(struct attempt *a, const char *problem)
{
	AUTO_FREE char *port = a->target.names_port ? xasprintf("port %u: ", a->target.port) : xstrdup("");
	AUTO_FREE char *with_port = problem ? xasprintf("%s%s", port, problem) : NULL;
	AUTO_FREE char *gist = problem ? gist_of(a, port, problem) : NULL;

	/* Before done(), which may take so long that the kernel completes the handshake. */
	a->io = sd_event_source_disable_unref(a->io);
	cleanup_close(&a->fd);
	a->fd = -1;
	a->result.answer = problem ? a->failure : ANSWER_PASSES;
	a->result.problem = with_port;
	a->result.gist = gist;
	a->done(a->userdata, &a->result);
	attempt_cancel(a);
}

/* The first line of a text that others have written, for logs and terminals. */
static const char *first_line(const char *text, char ret[PROBLEM_MAX])
{
	text += strspn(text, " \t\r\n");
	snprintf(ret, PROBLEM_MAX, "%.*s", (int)strcspn(text, "\r\n"), text);
	return disarm(ret);
}

static void judge_answer(struct attempt *a);

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct attempt *a = userdata;

	if (a->answered && (a->call || a->patroni))
		finish(a, a->failed);
	else if (a->answered)
		judge_answer(a);
	else
		finish(a, str_or(a->failed, "timed out"));
	return 0;
}

/* Tells it from the loop. */
static int refuse(struct attempt *a, const char *problem)
{
	a->failed = first_line(problem, a->answer);
	timer_at(a->timer, 0);
	return 0;
}

static void refuse_with_errno(struct attempt *a, int error)
{
	if (shortage_is_error(error))
		a->failure = ANSWER_UNASKED;
	refuse(a, strerror(error));
}

/* ---- connections ---- */

static void judge_answer(struct attempt *a)
{
	char text[PROBLEM_MAX];

	a->answer[a->n_answer] = '\0';
	if (sscanf(a->answer, "HTTP/1.%*1u %3d", &a->status) != 1 || a->status < 1)
		finish(a, a->n_answer ? "the answer is not HTTP"
				      : "the connection was closed without an answer");
	else
		finish(a, a->status >= 200 && a->status < 400 ? NULL : first_line(a->answer, text));
}

static void skip_rest(struct attempt *a)
{
	static char rest[REST_MAX];
	ssize_t n = recv(a->fd, rest, sizeof(rest), 0);

	if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR))
		judge_answer(a);
}

static int on_readable(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct attempt *a = userdata;
	ssize_t n;

	if (a->answered) {
		skip_rest(a);
		return 0;
	}
	n = recv(fd, a->answer + a->n_answer, sizeof(a->answer) - 1 - a->n_answer, 0);
	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return 0;
	if (n < 0) {
		finish(a, strerror(errno));
		return 0;
	}
	a->n_answer += (size_t)n;
	a->answered = n == 0 || a->n_answer == sizeof(a->answer) - 1 ||
		      memchr(a->answer, '\n', a->n_answer);
	if (a->answered) {
		timer_at(a->timer, now_ns() + LINGER);
		skip_rest(a);
	}
	return 0;
}

/* 0 or an errno. */
static int send_request(const struct attempt *a)
{
	char host[ENDPOINT_STRLEN];
	AUTO_FREE char *request = xasprintf(
		"GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: vipd\r\nConnection: close\r\n%s\r\n",
		a->path,
		str_or(a->host, endpoint_format(&a->target.addresses[a->n_tried - 1], a->target.port, host)),
		str_or(a->login, ""));

	return send(a->fd, request, strlen(request), MSG_NOSIGNAL) < 0 ? errno : 0;
}

static void on_called(void *userdata, const char *problem, bool is_sick)
{
	struct attempt *a = userdata;

	a->answered = true;
	a->failed = problem;
	a->result.is_sick = is_sick;
	timer_at(a->timer, 0);
}

static void call_grpc(struct attempt *a)
{
	char server[ENDPOINT_STRLEN];

	endpoint_format(&a->target.addresses[a->n_tried - 1], a->target.port, server);
	a->io = sd_event_source_disable_unref(a->io);
	a->call = grpc_call_new(
		sd_event_source_get_event(a->timer), a->fd, server, a->service, on_called, a);
	a->fd = -1;
}

static int connect_next(struct attempt *a, int r);

static int on_connected(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct attempt *a = userdata;
	int error = socket_error(fd);

	if (error) {
		error = -connect_next(a, -error);
		if (error)
			refuse_with_errno(a, error);
		return 0;
	}
	if (a->service) {
		call_grpc(a);
		return 0;
	}
	if (a->path)
		error = send_request(a);
	if (error || !a->path) {
		finish(a, error ? strerror(error) : NULL);
		return 0;
	}
	sd_event_source_disable_unref(a->io);
	a->io = loop_watch(sd_event_source_get_event(a->timer), fd, on_readable, a);
	return 0;
}

/* If the port is taken, the kernel chooses one. */
static void bind_next(int fd, sa_family_t family)
{
	static unsigned int turn;

	(void)socket_bind_port(fd, family, (uint16_t)(CHECK_PORT_FIRST + 2 * (turn++ % CHECK_PORTS)));
}

static int start_connect(
	struct attempt *a, const struct ip_addr *address, uint16_t port, bool bound)
{
	struct sockaddr_storage ss;
	socklen_t n = sockaddr_make(address, port, &ss);

	cleanup_close(&a->fd);
	a->fd = socket(ss.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (a->fd < 0 || (!a->path && !a->service && handshake_prepare(a->fd) < 0))
		return -errno;
	if (bound)
		bind_next(a->fd, ss.ss_family);
	return connect(a->fd, (struct sockaddr *)&ss, n) < 0 && errno != EINPROGRESS ? -errno : 0;
}

static int open_connection(
	struct attempt *a, sd_event *loop, const struct ip_addr *address, uint16_t port)
{
	int r = start_connect(a, address, port, true);

	if (r == -EADDRNOTAVAIL) /* an earlier check of this service is still in TIME_WAIT there */
		r = start_connect(a, address, port, false);
	return r < 0 ? r : sd_event_add_io(loop, &a->io, a->fd, EPOLLOUT, on_connected, a);
}

/* Goes on to the next address. `r` is the result if there is none. */
static int connect_next(struct attempt *a, int r)
{
	a->io = sd_event_source_disable_unref(a->io);
	while (r < 0 && a->n_tried < a->target.n_addresses)
		r = open_connection(a, sd_event_source_get_event(a->timer),
			&a->target.addresses[a->n_tried++], a->target.port);
	if (shortage_is_error(-r))
		shortage_note(SHORTAGE_TASKS, "open a socket: %s", strerror(-r));
	return r;
}

static int ask_port(struct attempt *a, const char *check)
{
	const char *host = strchrnul(check, ' ');
	const char *file = strncmp(host, " host=", 6) == 0 ? strchrnul(host + 1, ' ') : host;
	AUTO_FREE char *problem = *file ? database_input_http_login(file + 1, &a->login) : NULL;

	if (problem)
		return refuse(a, problem);
	if (file != host)
		a->host = xstrndup(host + 6, (size_t)(file - host) - 6);
	if (strncmp(check, "http:", 5) == 0)
		a->path = xstrndup(check + 5, strcspn(check + 5, " "));
	if (str_starts_with(check, SERVICE_GRPC))
		a->service = xstrdup(check + strlen(SERVICE_GRPC));
	timer_at(a->timer, now_ns() + ATTEMPT_LIMIT);
	return connect_next(a, -EDESTADDRREQ);
}

/* ---- commands ---- */

/* The first line, if it fits. Else the end of the whole text has most of the room: programs name the cause last. */
static const char *summarize(const char *text, char ret[PROBLEM_MAX])
{
	static const char gap[] = " ... ", space[] = " \t\r\n";
	const size_t n_tail = PROBLEM_MAX - PROBLEM_HEAD - sizeof(gap);
	char *tail = ret + PROBLEM_HEAD + strlen(gap);
	size_t n;

	text += strspn(text, space);
	n = strlen(text);
	while (n > 0 && strchr(space, text[n - 1]))
		n--;
	if (strcspn(text, "\r\n") < PROBLEM_MAX || n < PROBLEM_MAX)
		return first_line(text, ret);
	snprintf(ret, PROBLEM_MAX, "%.*s%s", PROBLEM_HEAD, text, gap);
	for (const char *p = text + n - n_tail; p < text + n; p++)
		*tail++ = (char)(strchr(space, *p) ? ' ' : *p);
	*tail = '\0';
	return disarm(ret);
}

/* Takes one line KEY=VALUE of database.sh. */
static void take_fact(struct attempt_result *r, const char *line, int status)
{
	const char *value = strchrnul(line, '=') + !!strchr(line, '=');

	if (str_starts_with(line, "run=") && *value)
		r->run = checksum_add(CHECKSUM_START, line, strlen(line));
	else if (str_starts_with(line, "system="))
		r->system_id = strtoull(value, NULL, 10);
	else if (str_starts_with(line, "position="))
		r->position = position_read(value, status != 0);
	else if (str_starts_with(line, "history="))
		r->history = checksum_add(CHECKSUM_START, value, strlen(value));
	else if (str_starts_with(line, "parent="))
		r->parent = checksum_add(CHECKSUM_START, value, strlen(value));
	r->is_deposed |= strcmp(line, "deposed=yes") == 0;
	r->is_full |= strcmp(line, "slots=full") == 0;
	r->not_durable |= strcmp(line, "durable=no") == 0;
}

/* Takes the facts of a check's output, and returns the text that follows them. A user's command can only tell its run,
 * in the first line. */
static const char *read_report(struct attempt *a, const char *at, int status)
{
	while (a->input ? *at && !str_starts_with(at, "why=") : str_starts_with(at, "run=")) {
		AUTO_FREE char *line = xstrndup(at, strcspn(at, "\n"));

		take_fact(&a->result, line, status);
		at += strlen(line);
		at += a->input && *at;
	}
	return a->input && *at ? at + strlen("why=") : at;
}

static void on_ended(void *userdata, const struct process_result *result)
{
	struct attempt *a = userdata;
	const char *said = read_report(a, result->output, result->status);
	char text[PROBLEM_MAX];

	if (a->input)
		a->result.evidence = evidence_parse(result->output, result->n_output, a->input);
	if (result->status != 0 && !*summarize(result->errors, text) &&
		!*summarize(said, text))
		snprintf(text, sizeof(text), "the %s ended with status %d",
			a->input ? "built-in check gave no answer, and" : "command", result->status);
	if (result->status == ATTEMPT_STATUS_UNSURE)
		a->failure = ANSWER_UNSURE;
	if (result->status == ATTEMPT_STATUS_STANDBY)
		a->failure = ANSWER_STANDBY;
	if (result->status == ATTEMPT_STATUS_DETACHED)
		a->failure = ANSWER_DETACHED;
	if (result->starved)
		a->failure = ANSWER_UNASKED;
	/* A command's own errors are in its output. So `errors` says why vipd has ended it. */
	a->status = result->timed_out || (!a->input && *result->errors) ? 0 : result->status;
	finish(a, result->status == 0 ? NULL : text);
}

static int run(struct attempt *a, sd_event *loop, const char *command)
{
	const char *const argv[] = {"/bin/sh", "-c", COMMAND, command, NULL};
	const char *const environment[] = {"PATH=" ATTEMPT_PATH, "LANG=C.UTF-8", NULL};
	const struct process_options options = {.argv = argv,
		.environment = environment,
		.time_limit = ATTEMPT_LIMIT,
		.unprivileged = true,
		.abridges = true}; /* Scripts open /dev/stderr, which works only with a pipe. */

	return process_new(loop, &options, on_ended, a, &a->process);
}

/* This host's kernel refuses a connection before connect() returns, so there is nothing to wait for. */
static bool is_refused_at_once(const struct service_key *server)
{
	struct sockaddr_storage ss;
	socklen_t n = sockaddr_make(&server->address, server->port, &ss);
	AUTO_CLOSE int fd = socket(ss.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0 || handshake_prepare(fd) < 0 || connect(fd, (struct sockaddr *)&ss, n) == 0)
		return false;
	return errno == ECONNREFUSED || socket_error(fd) == ECONNREFUSED;
}

static void on_patroni(void *userdata, enum answer answer, const char *problem, struct position at)
{
	struct attempt *a = userdata;

	a->answered = true;
	a->status = 1;
	a->failure = answer;
	a->failed = problem ? first_line(problem, a->answer) : NULL;
	a->result.position = at;
	timer_at(a->timer, 0);
}

static int ask_database(struct attempt *a, sd_event *loop, const char *check)
{
	CLEANUP(database_input_done) struct database_input in = {0};
	AUTO_FREE char *problem = database_input_make(&in, check, &a->target, "");
	const struct process_options options = database_input_process(&in, ATTEMPT_LIMIT);
	const struct service_key *server = &in.without_socket;
	char text[PROBLEM_MAX], address[IP_ADDR_STRLEN];

	a->input = in.digest;
	if (problem) {
		snprintf(text, sizeof(text), DATABASE_NO_LOGIN "%s", problem);
		a->failure = ANSWER_UNSURE;
		return refuse(a, text);
	}
	/* A shell and a client would only find the same. */
	if (server->port && is_refused_at_once(server)) {
		snprintf(text, sizeof(text), "%s port %u: %s",
			ip_addr_format(&server->address, address), server->port,
			strerror(ECONNREFUSED));
		return refuse(a, text);
	}
	if (strcmp(database_input_get(&in, "check"), "patroni") != 0)
		return process_new(loop, &options, on_ended, a, &a->process);
	a->patroni = patroni_call_new(loop, &in, on_patroni, a);
	timer_at(a->timer, now_ns() + ATTEMPT_LIMIT);
	return 0;
}

bool attempt_knows_standby(const char *check)
{
	const char *file;

	return database_of(check, &file) != NULL;
}

bool attempt_is_process(const char *check)
{
	return *check == '/' || attempt_knows_standby(check);
}

struct attempt *attempt_start(sd_event *loop, const char *check,
	const struct attempt_target *target, attempt_done *done, void *userdata)
{
	struct attempt *a = xcalloc(1, sizeof(*a));
	int r;

	*a = (struct attempt){.fd = -1, .target = *target, .done = done, .userdata = userdata};
	a->timer = loop_timer(loop, on_time, a);
	if (!attempt_is_process(check))
		r = ask_port(a, check);
	else /* a process has its own time limit */
		r = attempt_knows_standby(check) ? ask_database(a, loop, check) : run(a, loop, check);
	if (r < 0)
		refuse_with_errno(a, -r);
	return a;
}
