/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/sessions.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>

#include "agent/base/array.h"
#include "agent/base/util.h"
#include "agent/ingress/haproxy/runtime.h"

/* So long the master needs for a reload of a usual configuration. */
#define RELOAD_US 500000
/* Of HAProxy's statistics, in all its versions. */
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
	bool whole; /* all processes have answered, or HAProxy does not run */
};

struct sessions {
	char *master;
	pthread_t thread;
	bool counting; /* `fresh` is the thread's */
	struct count known, fresh;
};

/* ---- the thread ---- */

/* Takes a column from a line of CSV. Those with commas have quotes. */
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

/* A server in maintenance keeps its address. */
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

/* Of all proxies (-1) the servers (4), which takes HAProxy 5 to 10 ms for 1,000. The shorter "show servers conn" leaves out the
 * connections of TCP. */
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

	/* In a reload the master is silent for a moment. */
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

/* ---- the loop ---- */

/* What is not known is not nothing: the last count stays. */
static void take_fresh(struct sessions *s)
{
	free(s->fresh.whole ? s->known.list : s->fresh.list);
	if (s->fresh.whole)
		s->known = s->fresh;
	s->fresh = (struct count){0};
}

void sessions_renew(struct sessions *s)
{
	if (s->counting && pthread_tryjoin_np(s->thread, NULL) == 0) {
		s->counting = false;
		take_fresh(s);
	}
	for (size_t i = 0; i < s->known.n; i++)
		s->known.list[i].taken = false;
	if (!s->counting && access(s->master, F_OK) == 0)
		s->counting = pthread_create(&s->thread, NULL, count_all, s) == 0;
	else if (!s->counting)
		s->known.n = 0;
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
