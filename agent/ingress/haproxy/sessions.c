/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/sessions.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>

#include "agent/base/array.h"
#include "agent/base/util.h"
#include "agent/ingress/haproxy/runtime.h"

/* HAProxy's master process needs about this many microseconds to reload a usual configuration. */
#define RELOAD_US 500000
/* The indexes of two columns in the CSV output of "show stat". They are the same in all versions of HAProxy. */
#define COLUMN_SESSIONS 4
#define COLUMN_ADDRESS 73

struct server {
	struct ip_addr address;
	uint16_t port;
	uint32_t n;
	bool taken;
};

struct count {
	size_t n;
	struct server *list;
	/* The count is complete: all processes have answered, or HAProxy does not run. */
	bool whole;
	nsec_t began;
};

struct sessions {
	char *master;
	pthread_t thread;
	bool counting; /* The thread has not been joined yet, and only it may touch `fresh`. */
	struct count known, fresh;
};

/* ---- in the counting thread ---- */

/* Cuts the next column off a line of CSV, and returns it. A comma within quotes does not end a column. *line is NULL
 * after the last column. */
static char *next_column(char **line)
{
	char *start = *line;
	bool quoted = false;

	for (char *c = start; c && *c; c++) {
		quoted ^= *c == '"';
		if (*c == ',' && !quoted) {
			*c = '\0';
			*line = c + 1;
			return start;
		}
	}
	*line = NULL;
	return start;
}

/* Adds the server in a line of HAProxy's "show stat" to `c`, if it has sessions. That includes a server in maintenance
 * mode, which keeps its address. */
static void count_server(char *line, struct count *c)
{
	struct server s = {0};
	const char *address;

	for (int i = 0; i < COLUMN_ADDRESS && line; i++) {
		const char *column = next_column(&line);

		if (i == COLUMN_SESSIONS)
			s.n = (uint32_t)strtoul(column, NULL, 10);
	}
	address = next_column(&line);
	if (s.n && address && endpoint_parse(address, &s.address, &s.port) == 0)
		*ARRAY_ADD(c->list, c->n) = s;
}

/* Adds the sessions of one HAProxy process to `c`, and returns whether the process has answered. "-1 4" selects the
 * servers of all proxies, which takes 5 to 10 ms for 1,000 servers. The shorter "show servers conn" leaves out
 * connections in TCP mode. */
static bool count_process(const char *master, long pid, struct count *c)
{
	AUTO_FREE char *question = xasprintf("@!%ld show stat -1 4 -1", pid);
	AUTO_FREE char *answer = runtime_ask(master, question);
	char *rest = answer, *line;

	while ((line = strsep(&rest, "\n")))
		count_server(line, c);
	return answer != NULL;
}

static void *count_all(void *userdata)
{
	struct sessions *s = userdata;
	AUTO_FREE char *processes = runtime_ask(s->master, "show proc");
	char *rest = processes, *line;

	/* During a reload, HAProxy's master process does not answer for a moment, so ask once more. */
	if (!processes && errno != ENOENT) {
		usleep(RELOAD_US);
		rest = processes = runtime_ask(s->master, "show proc");
	}
	s->fresh.whole = processes ? *processes != '\0' : errno == ENOENT || errno == ECONNREFUSED;
	while ((line = strsep(&rest, "\n")))
		if (*line != '#' && strstr(line, " worker "))
			s->fresh.whole &=
				count_process(s->master, strtol(line, NULL, 10), &s->fresh);
	return NULL;
}

/* ---- in the main loop ---- */

/* Replaces the known count of sessions with the thread's new one, if that is complete. Otherwise the old count stays,
 * because a process that did not answer may still have sessions. */
static void take_fresh(struct sessions *s)
{
	free(s->fresh.whole ? s->known.list : s->fresh.list);
	if (s->fresh.whole)
		s->known = s->fresh;
	s->fresh = (struct count){0};
}

nsec_t sessions_renew(struct sessions *s)
{
	if (s->counting && pthread_tryjoin_np(s->thread, NULL) == 0) {
		s->counting = false;
		take_fresh(s);
	}
	for (size_t i = 0; i < s->known.n; i++)
		s->known.list[i].taken = false;
	if (!s->counting && access(s->master, F_OK) == 0) {
		s->fresh.began = now_ns();
		s->counting = pthread_create(&s->thread, NULL, count_all, s) == 0;
	} else if (!s->counting) {
		s->known.n = 0;
		s->known.began = now_ns();
	}
	return s->known.began;
}

uint32_t sessions_take(struct sessions *s, const struct ip_addr *address, uint16_t port)
{
	uint32_t n = 0;

	for (size_t i = 0; i < s->known.n; i++) {
		struct server *one = &s->known.list[i];

		if (one->taken || one->port != port || !ip_addr_equal(&one->address, address))
			continue;
		n += one->n;
		one->taken = true;
	}
	return n;
}

struct sessions *sessions_new(const char *master)
{
	struct sessions *s = xcalloc(1, sizeof(*s));

	s->master = xstrdup(master);
	return s;
}

struct sessions *sessions_free(struct sessions *s)
{
	if (!s)
		return NULL;
	if (s->counting)
		pthread_join(s->thread, NULL);
	free(s->known.list);
	free(s->fresh.list);
	free(s->master);
	free(s);
	return NULL;
}
