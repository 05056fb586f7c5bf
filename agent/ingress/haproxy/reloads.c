/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/reloads.h"

#include <stdio.h>

#include "agent/base/array.h"
#include "agent/base/util.h"

void reloads_done(struct reloads *r)
{
	for (size_t i = 0; i < RELOADS_OLD_MAX; i++)
		free(r->causes[i]);
}

/* Returns an application's owner, which is its Mesos framework and the first part of its id: "@F/shop" for the service
 * "lb.@F/shop/web:0". The caller frees the result. */
static char *owner_of(const char *service)
{
	const char *begin = service + strcspn(service, "@\n"), *end = begin + strcspn(begin, "/\n");

	if (*end == '/')
		end += 1 + strcspn(end + 1, "/:@\n");
	return xstrndup(begin, (size_t)(end - begin));
}

static size_t count_caused(const struct reloads *r, const char *owner)
{
	size_t n = 0;

	for (size_t i = 0; i < RELOADS_OLD_MAX; i++)
		n += r->causes[i] && strcmp(r->causes[i], owner) == 0;
	return n;
}

bool reloads_allow(struct reloads *r, const char *services, size_t n_recent)
{
	if (n_recent >= RELOADS_OLD_MAX)
		return false;
	for (const char *s = services; *s; s += strcspn(s, "\n"), s += *s == '\n') {
		AUTO_FREE char *owner = owner_of(s);

		if (n_recent >= RELOADS_OLD_MANY && count_caused(r, owner) >= RELOADS_BUSY)
			continue;
		free(r->causes[r->next]);
		r->causes[r->next] = STEAL(owner);
		r->next = (r->next + 1) % RELOADS_OLD_MAX;
		return true;
	}
	return !*services;
}

size_t reloads_count_old(const char *processes)
{
	const char *old = strstr(processes, "# old workers");
	size_t n = 0;

	while (old && (old = strstr(old + 1, " worker ")))
		n++;
	return n;
}

static int compare_oldest_first(const void *pa, const void *pb)
{
	const struct haproxy_process *a = pa, *b = pb;

	return (a->n_reloads < b->n_reloads) - (a->n_reloads > b->n_reloads);
}

/* HAProxy tells only when a process began: "4711 worker 3 0d01h02m03s 2.6.12". A process is surely aged if a later one began an
 * hour ago. */
struct haproxy_process *reloads_find_aged(const char *processes, size_t *ret_n)
{
	AUTO_FREE char *copy = xstrdup(processes);
	struct haproxy_process *list = NULL, w;
	unsigned int days, hours;
	size_t n = 0;

	for (char *rest = copy, *line; (line = strsep(&rest, "\n"));)
		/* NOLINTNEXTLINE(cert-err34-c): nine digits cannot overflow */
		if (sscanf(line, "%9ld worker %9ld %9ud%2uh", &w.pid, &w.n_reloads, &days,
			    &hours) == 4 &&
			(days || hours))
			*ARRAY_ADD(list, n) = w;
	if (n)
		qsort(list, n, sizeof(*list), compare_oldest_first);
	*ret_n = n ? n - 1 : 0;
	return list;
}

size_t reloads_count_recent(const char *processes)
{
	size_t n_old = reloads_count_old(processes), n_aged;

	free(reloads_find_aged(processes, &n_aged));
	return n_old > n_aged ? n_old - n_aged : 0;
}
