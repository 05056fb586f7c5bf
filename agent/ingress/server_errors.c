/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/server_errors.h"

#include "agent/base/array.h"
#include "agent/base/util.h"
#include "agent/ingress/pool/report.h"

/* A pool's report lists at most this many servers, which take some 2 kB. */
#define LISTED_MAX 20
/* It has the times of so many, which take up to 10 kB. */
#define TIMED_MAX 200

struct listed {
	const struct backend_statistics *backend;
	const struct server_statistics *server;
};

static int compare_errors(const void *first, const void *second)
{
	const struct listed *a = first, *b = second;

	return COMPARE(b->server->answers.fails, a->server->answers.fails)
		       ?: COMPARE(b->server->answers.sum.n_5xx, a->server->answers.sum.n_5xx);
}

/* Returns the address of the server's host, which differs from its own in a container. Returns NULL if neither the table
 * nor its pools have the server. */
static const struct ip_addr *find_host(const struct vip_table *t, const struct server_statistics *s)
{
	for (; t; t = t->pools)
		for (size_t i = 0; i < t->n_vips; i++)
			for (size_t k = 0; k < t->vips[i].n_backends; k++) {
				const struct vip_backend *b = &t->vips[i].backends[k];

				if (b->port == s->port && b->agent.family &&
					ip_addr_equal(&b->address, &s->address))
					return &b->agent;
			}
	return NULL;
}

/* With one broken page that a crawler likes, all servers fail. */
static bool fails_alone(const struct listed *e)
{
	for (size_t i = 0; e->server->answers.fails && i < e->backend->n_listed; i++) {
		const struct answer_window *other = &e->backend->listed[i].answers;
		const struct answer_count all = answer_window_total(other);

		if (!other->fails && all.n_all >= 10 && all.n_5xx <= all.n_all / 10)
			return true;
	}
	return false;
}

static uint64_t count_answers(const struct backend_statistics *b)
{
	uint64_t n = 0;

	for (size_t i = 0; i < b->n_listed; i++)
		n += b->listed[i].answers.sum.n_all;
	return n;
}

static bool is_lowered(
	const struct slots *lowered, const char *pool, const struct server_statistics *s)
{
	for (size_t i = 0; lowered && i < lowered->n; i++) {
		const struct slot_group *g = &lowered->groups[i];
		const struct slot *slot = slot_group_find(g, &(struct slot){s->address, s->port});

		if (slot && slot->has_errors && str_starts_with(g->name, pool) &&
			g->name[strlen(pool)] == '.')
			return true;
	}
	return false;
}

static json_object *describe(const struct listed *e, const struct slots *lowered,
	const struct vip_table *table, const struct liveness *hosts)
{
	const struct server_statistics *s = e->server;
	bool has_less = is_lowered(lowered, e->backend->pool, s);
	char endpoint[ENDPOINT_STRLEN], host[HOST_STRLEN];

	return server_errors_write(&(struct server_errors){.backend = e->backend->backend,
		.server = endpoint_format(&s->address, s->port, endpoint),
		.host = liveness_name(hosts, find_host(table, s) ?: &s->address, 0, host),
		.n_errors = s->answers.sum.n_5xx,
		.n_answers = s->answers.sum.n_all,
		.n_of_backend = count_answers(e->backend),
		.fails_alone = has_less || fails_alone(e),
		.is_lowered = has_less});
}

static bool has_errors(const struct answer_window *w)
{
	return w->sum.n_5xx;
}

static bool has_answers(const struct answer_window *w)
{
	return w->sum.n_all;
}

/* Returns those of the pool's servers that are wanted, in this order. Caller frees. */
static struct listed *find(const struct statistics *statistics, const char *pool,
	bool (*is_wanted)(const struct answer_window *w),
	int (*compare)(const void *, const void *), size_t *ret_n)
{
	size_t n_backends, n = 0;
	const struct backend_statistics *backends = statistics_get(statistics, &n_backends);
	struct listed *found = NULL;

	for (size_t i = 0; i < n_backends; i++)
		for (size_t k = 0; k < backends[i].n_listed; k++)
			if (is_wanted(&backends[i].listed[k].answers) &&
				str_equal(backends[i].pool, pool))
				*ARRAY_ADD(found, n) =
					(struct listed){&backends[i], &backends[i].listed[k]};
	if (n)
		qsort(found, n, sizeof(*found), compare);
	*ret_n = n;
	return found;
}

json_object *server_errors_find(const struct statistics *statistics, const char *pool,
	const struct slots *lowered, const struct vip_table *table, const struct liveness *hosts)
{
	size_t n;
	AUTO_FREE struct listed *found = find(statistics, pool, has_errors, compare_errors, &n);
	json_object *list = n ? json_object_new_array() : NULL;

	for (size_t i = 0; i < n && i < LISTED_MAX; i++)
		json_object_array_add(list, describe(&found[i], lowered, table, hosts));
	return list;
}

static int compare_times(const void *first, const void *second)
{
	const struct listed *a = first, *b = second;

	return COMPARE(b->server->answers.told_ms, a->server->answers.told_ms)
		       ?: COMPARE(a->backend, b->backend) ?: COMPARE(a->server, b->server);
}

json_object *server_times_find(const struct statistics *statistics, const char *pool)
{
	size_t n;
	AUTO_FREE struct listed *found = find(statistics, pool, has_answers, compare_times, &n);
	json_object *all = n ? json_object_new_object() : NULL;
	char endpoint[ENDPOINT_STRLEN];

	for (size_t i = 0; i < n && i < TIMED_MAX; i++) {
		const struct server_statistics *s = found[i].server;
		const char *backend = found[i].backend->backend;

		if (!json_object_object_get(all, backend))
			json_object_object_add(all, backend, json_object_new_object());
		json_object_object_add(json_object_object_get(all, backend),
			endpoint_format(&s->address, s->port, endpoint),
			json_object_new_int64(s->answers.told_ms));
	}
	return all;
}
