/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A session keeps database clients, such as psql, logged in to repeat a health check's queries. In each round it writes
 * a query to each client, and waits for all replies. It has one client for the server, and one for a Redis Sentinel if
 * the check has asked one.
 *
 * To log out, the session ends the clients' input. To kill them would put an aborted connection into the server's log.
 */
#include "agent/sources/services/session.h"

#include <errno.h>
#include <sys/socket.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/process.h"
#include "agent/sources/services/database.h"
#include "agent/sources/services/database_input.h"

/* A lasting connection to a database is opened anew after this time, to test that logins still work. If a connection
 * has confirmed no check result, the next login waits just as long. */
#define LOGIN_EVERY (30 * NSEC_PER_SEC)
/* A database client, such as redis-cli, has stalled if its reply is this late although the server has just answered a
 * check. */
#define STALLED_AFTER NSEC_PER_SEC
/* The longest reply, in bytes. Redis' INFO has 6 kB, and the status of a MariaDB replica 3 kB for each primary. */
#define REPLY_MAX 65536

struct client {
	struct session *session;
	char *name, *question,
		/* Which database client this is, the query to write to it, and the text that ends its reply. */
		*end;
	struct process *process;
	int fd;
	sd_event_source *io;
	bool awaited; /* The reply to the last query is not complete yet. */
	char *reply;
	size_t n_reply;
};

struct session_member {
	struct session *session;
	struct session_evidence *evidence;
	void *userdata;
};

struct session {
	char *check;
	struct attempt_target target;
	const struct session_handlers *handlers;
	sd_event_source *timer; /* The timer sends the next queries. */
	size_t n_members, n_clients;
	struct session_member **members;
	struct client **clients;
	/* The clients are logged in, and each member (a health check) has values to compare their replies with. If this
	 * is false, any clients that remain are logging out. */
	bool is_open;
	/* The server was over its limit of connections at the last reply. */
	bool was_overfull;
	nsec_t opened, asked, earliest_login;
};

/* ---- rounds ---- */

static struct client *find_client(const struct session *s, const char *name)
{
	for (size_t i = 0; i < s->n_clients; i++)
		if (strcmp(s->clients[i]->name, name) == 0)
			return s->clients[i];
	return NULL;
}

static void log_out(struct session *s)
{
	s->is_open = false;
	timer_at(s->timer, UINT64_MAX);
	for (size_t i = 0; i < s->n_clients; i++) {
		s->clients[i]->io = sd_event_source_disable_unref(s->clients[i]->io);
		shutdown(s->clients[i]->fd, SHUT_WR);
	}
}

static void doubt(struct session *s, const char *why)
{
	log_debug("check %s, port %u: the session ends: %s", s->check, s->target.port, why);
	log_out(s);
	for (size_t i = 0; i < s->n_members; i++) {
		s->members[i]->evidence = evidence_free(s->members[i]->evidence);
		s->handlers->doubted(s->members[i]->userdata);
	}
}

static bool has_same_values(const struct session *s, const struct session_evidence *e)
{
	for (size_t i = 0; i < e->n; i++) {
		const struct client *c = find_client(s, e->questions[i].client);

		if (!c || !evidence_is_confirmed(&e->questions[i], c->reply))
			return false;
	}
	return true;
}

static const char *reply_to(const struct session *s, const struct evidence_question *q)
{
	const struct client *c = find_client(s, q->client);

	return c ? c->reply : "";
}

static void end_round(struct session *s)
{
	/* A check's first query goes to the database itself; a second one would go to a Redis Sentinel. */
	const struct evidence_question *q = &s->members[0]->evidence->questions[0];
	const char *reply = reply_to(s, q), *file;
	enum slot_use slots = evidence_read_slots(q, reply);

	for (size_t i = 0; i < s->n_members; i++)
		if (!has_same_values(s, s->members[i]->evidence)) {
			doubt(s, "the reply has changed");
			return;
		}
	s->was_overfull = slots == SLOTS_OVERFULL;
	s->earliest_login = s->was_overfull ? now_ns() + SESSION_MAKE_WAY : 0;
	if (s->was_overfull || now_ns() >= s->opened + LOGIN_EVERY)
		log_out(s);
	else
		timer_at(s->timer,
			s->asked + database_of(s->check, &file)->ask_every_ms * NSEC_PER_MSEC);
	for (size_t i = 0; i < s->n_members; i++)
		s->handlers->confirmed(s->members[i]->userdata, s->asked, slots, reply);
}

static bool awaits_reply(const struct session *s)
{
	for (size_t i = 0; i < s->n_clients; i++)
		if (s->clients[i]->awaited)
			return true;
	return false;
}

static int on_reply(sd_event_source *source, int fd, uint32_t events, void *userdata)
{
	struct client *c = userdata;
	struct session *s = c->session;
	ssize_t n = recv(fd, c->reply + c->n_reply, REPLY_MAX - c->n_reply, MSG_DONTWAIT);

	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return 0;
	if (n <= 0) {
		doubt(s,
			c->n_reply == REPLY_MAX ? "the reply is too long" : "the client has ended");
		return 0;
	}
	c->n_reply += (size_t)n;
	c->reply[c->n_reply] = '\0';
	if (!c->awaited || !strstr(c->reply, c->end))
		return 0;
	c->awaited = false;
	if (!awaits_reply(s))
		end_round(s);
	return 0;
}

static void begin_round(struct session *s)
{
	s->asked = now_ns();
	for (size_t i = 0; i < s->n_clients; i++) {
		struct client *c = s->clients[i];

		c->awaited = true;
		c->n_reply = 0;
		/* A failed send can be ignored: without a reply, the full health check runs as usual. */
		(void)send(c->fd, c->question, strlen(c->question), MSG_DONTWAIT | MSG_NOSIGNAL);
	}
}

/* Returns whether the database check's settings and server address are still those of each member's last full check. */
static bool has_same_input(const struct session *s)
{
	CLEANUP(database_input_done) struct database_input in = {0};
	AUTO_FREE char *problem = database_input_make(&in, s->check, &s->target, "");

	for (size_t i = 0; i < s->n_members; i++)
		if (problem || s->members[i]->evidence->input != in.digest)
			return false;
	return true;
}

static int on_time(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct session *s = userdata;

	if (has_same_input(s))
		begin_round(s);
	else
		doubt(s, "the check's file or the server's address has changed");
	return 0;
}

/* ---- clients ---- */

static void client_free(struct client *c)
{
	process_free(c->process);
	sd_event_source_disable_unref(c->io);
	close(c->fd);
	free(c->name);
	free(c->question);
	free(c->end);
	free(c->reply);
	free(c);
}

static void log_in_if_ready(struct session *s);

static void on_client_ended(void *userdata, const struct process_result *result)
{
	struct client *c = userdata;
	struct session *s = c->session;
	size_t i = 0;

	while (s->clients[i] != c)
		i++;
	ARRAY_REMOVE(s->clients, s->n_clients, i);
	client_free(c);
	if (s->is_open)
		doubt(s, "the client has ended");
	log_in_if_ready(s);
}

static bool start_process(struct client *c, sd_event *loop, int channel)
{
	CLEANUP(database_input_done) struct database_input in = {0};
	AUTO_FREE char *problem =
		database_input_make(&in, c->session->check, &c->session->target, c->name);
	struct process_options options = database_input_process(&in, LOGIN_EVERY + ATTEMPT_LIMIT);

	options.channel = channel;
	return !problem && process_new(loop, &options, on_client_ended, c, &c->process) >= 0;
}

static bool add_client(struct session *s, const struct evidence_question *q)
{
	sd_event *loop = sd_event_source_get_event(s->timer);
	struct client *c;
	bool started;
	int ends[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
		return false;
	c = xcalloc(1, sizeof(*c));
	*c = (struct client){.session = s,
		.name = xstrdup(q->client),
		.question = xstrdup(q->text),
		.end = xstrdup(q->end),
		.fd = ends[0],
		.reply = xrealloc(NULL, REPLY_MAX + 1, 1)};
	started = start_process(c, loop, ends[1]) &&
		  sd_event_add_io(loop, &c->io, c->fd, EPOLLIN, on_reply, c) >= 0;
	close(ends[1]);
	if (started)
		*ARRAY_ADD(s->clients, s->n_clients) = c;
	else
		client_free(c);
	return started;
}

static bool add_clients(struct session *s, const struct session_evidence *e)
{
	for (size_t i = 0; i < e->n; i++)
		if (!find_client(s, e->questions[i].client) && !add_client(s, &e->questions[i]))
			return false;
	return true;
}

static void log_in_if_ready(struct session *s)
{
	if (s->n_clients > 0 || now_ns() < s->earliest_login)
		return;
	for (size_t i = 0; i < s->n_members; i++)
		if (!s->members[i]->evidence)
			return;
	s->opened = now_ns();
	/* A login to an overfull server may lose the one reserved slot to a check, so it is repeated soon. */
	s->earliest_login = s->opened + (s->was_overfull ? NSEC_PER_SEC : LOGIN_EVERY);
	for (size_t i = 0; i < s->n_members; i++)
		if (!add_clients(s, s->members[i]->evidence)) {
			log_out(s);
			return;
		}
	s->is_open = true;
	timer_at(s->timer, 0);
}

/* ---- members ---- */

/* Returns whether a reply is overdue. Only this shows that redis-cli has lost its connection: it does not end, but
 * prints an error and waits for the next question. */
static bool has_stalled(const struct session *s)
{
	return awaits_reply(s) && now_ns() >= s->asked + STALLED_AFTER;
}

void session_set_evidence(struct session_member *m, struct session_evidence *e)
{
	if (!m) {
		evidence_free(e);
		return;
	}
	/* Log out of the database if the check has left no values to watch (`e`), if a client has stalled, or if the
	 * check's settings have changed. In the last case the clients may be logged in at another server, or as another
	 * user. */
	if (!e || (m->evidence && m->evidence->input != e->input) || has_stalled(m->session))
		log_out(m->session);
	evidence_free(m->evidence);
	m->evidence = e;
	log_in_if_ready(m->session);
}

static struct session_member *add_member(struct session *s, void *userdata)
{
	struct session_member *m = xcalloc(1, sizeof(*m));

	*m = (struct session_member){.session = s, .userdata = userdata};
	*ARRAY_ADD(s->members, s->n_members) = m;
	log_out(s);
	return m;
}

struct session_member *session_new(sd_event *loop, const char *check,
	const struct attempt_target *target, const struct session_handlers *handlers,
	void *userdata)
{
	struct session *s = xcalloc(1, sizeof(*s));

	*s = (struct session){.check = xstrdup(check), .target = *target, .handlers = handlers};
	s->timer = loop_timer(loop, on_time, s);
	return add_member(s, userdata);
}

struct session_member *session_join(const struct session_member *other, void *userdata)
{
	return add_member(other->session, userdata);
}

static void session_free(struct session *s)
{
	for (size_t i = 0; i < s->n_clients; i++)
		client_free(s->clients[i]);
	sd_event_source_disable_unref(s->timer);
	free(s->clients);
	free(s->members);
	free(s->check);
	free(s);
}

struct session_member *session_leave(struct session_member *m)
{
	struct session *s;
	size_t i = 0;

	if (!m)
		return NULL;
	s = m->session;
	while (s->members[i] != m)
		i++;
	ARRAY_REMOVE(s->members, s->n_members, i);
	evidence_free(m->evidence);
	free(m);
	if (s->n_members == 0)
		session_free(s);
	return NULL;
}
