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
	char *pools; /* See sessions_pools(). NULL stands for none. */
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

/* Adds the pool of a backend, whose name is POOL.BACKEND, to c->pools. */
static void add_pool(struct count *c, const char *backend)
{
	int n = (int)strcspn(backend, ".");
	AUTO_FREE char *word = xasprintf(" %.*s ", n, backend);
	AUTO_FREE char *known = xasprintf("%s ", str_or(c->pools, ""));

	if (!backend[n] || strstr(known, word))
		return;
	free(c->pools);
	c->pools = xasprintf("%s%.*s", known, n, backend);
}

/* Adds the server in a line of HAProxy's "show stat" to `c`, if it has sessions. That includes a server in maintenance
 * mode, which keeps its address. */
static void count_server(char *line, bool is_old, struct count *c)
{
	struct server s = {0};
	const char *backend = next_column(&line), *address;

	for (int i = 1; i < COLUMN_ADDRESS && line; i++) {
		const char *column = next_column(&line);

		if (i == COLUMN_SESSIONS)
			s.n = (uint32_t)strtoul(column, NULL, 10);
	}
	address = next_column(&line);
	if (s.n && address && endpoint_parse(address, &s.address, &s.port) == 0)
		*ARRAY_ADD(c->list, c->n) = s;
	if (address && (s.n || !is_old))
		add_pool(c, backend);
}

/* Adds the sessions of one HAProxy process to `c`, and returns whether the process has answered. "-1 4" selects the
 * servers of all proxies, which takes 5 to 10 ms for 1,000 servers. The shorter "show servers conn" leaves out
 * connections in TCP mode. */
static bool count_process(const char *master, long pid, bool is_old, struct count *c)
{
	AUTO_FREE char *question = xasprintf("@!%ld show stat -1 4 -1", pid);
	AUTO_FREE char *answer = runtime_ask(master, question);
	char *rest = answer, *line;

	while ((line = strsep(&rest, "\n")))
		count_server(line, is_old, c);
	return answer != NULL;
}

static void *count_all(void *userdata)
{
	struct sessions *s = userdata;
	AUTO_FREE char *processes = runtime_ask(s->master, "show proc");
	char *rest = processes, *line;
	bool is_old = false;

	/* During a reload, HAProxy's master process does not answer for a moment, so ask once more. */
	if (!processes && errno != ENOENT) {
		usleep(RELOAD_US);
		rest = processes = runtime_ask(s->master, "show proc");
	}
	s->fresh.whole = processes ? *processes != '\0' : errno == ENOENT || errno == ECONNREFUSED;
	while ((line = strsep(&rest, "\n"))) {
		is_old |= str_starts_with(line, "# old workers");
		if (*line != '#' && strstr(line, " worker "))
			s->fresh.whole &=
				count_process(s->master, strtol(line, NULL, 10), is_old, &s->fresh);
	}
	return NULL;
}

/* ---- in the main loop ---- */

static void count_done(struct count *c)
{
	free(c->list);
	free(c->pools);
	*c = (struct count){0};
}

/* Replaces the known count of sessions with the thread's new one, if that is complete. Otherwise the old count stays,
 * because a process that did not answer may still have sessions. */
static void take_fresh(struct sessions *s)
{
	if (!s->fresh.whole) {
		count_done(&s->fresh);
		return;
	}
	count_done(&s->known);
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
		count_done(&s->known);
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

const char *sessions_pools(const struct sessions *s)
{
	return str_or(s->known.pools, "");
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
	count_done(&s->known);
	count_done(&s->fresh);
	free(s->master);
	free(s);
	return NULL;
}
