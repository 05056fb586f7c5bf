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

/* A server in maintenance keeps its address. The lines are "BACKEND/SERVER ID/ID ADDRESS PORT - PURGE_DELAY USED ...". */
static bool count_process(const char *master, long pid, struct count *c)
{
	AUTO_FREE char *question = xasprintf("@!%ld show servers conn", pid);
	AUTO_FREE char *answer = runtime_ask(master, question);
	char *rest = answer, *line;

	if (!answer)
		return false;
	while ((line = strsep(&rest, "\n"))) {
		char address[IP_ADDR_STRLEN], port[6], used[11];
		struct server s = {0};

		if (sscanf(line, "%*s %*s %45s %5s - %*s %10s", address, port, used) != 3 ||
			ip_addr_parse(address, &s.address) < 0)
			continue;
		s.port = (uint16_t)strtoul(port, NULL, 10);
		s.n = (uint32_t)strtoul(used, NULL, 10);
		if (s.n)
			*ARRAY_ADD(c->list, c->n) = s;
	}
	return true;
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
