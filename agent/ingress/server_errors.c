/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/server_errors.h"

#include "agent/base/array.h"
#include "agent/base/util.h"
#include "agent/ingress/pool/report.h"

/* A pool's report lists at most this many servers, which take some 2 kB. */
#define LISTED_MAX 20

struct erring {
	const char *backend;
	const struct server_statistics *server;
};

static int compare_errors(const void *first, const void *second)
{
	const struct erring *a = first, *b = second;

	return COMPARE(b->server->answers.sum.n_5xx, a->server->answers.sum.n_5xx);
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

static json_object *describe(
	const struct erring *e, const struct vip_table *table, const struct liveness *hosts)
{
	const struct server_statistics *s = e->server;
	char endpoint[ENDPOINT_STRLEN], host[HOST_STRLEN];

	return server_errors_write(&(struct server_errors){.backend = e->backend,
		.server = endpoint_format(&s->address, s->port, endpoint),
		.host = liveness_name(hosts, find_host(table, s) ?: &s->address, 0, host),
		.n_errors = s->answers.sum.n_5xx,
		.n_answers = s->answers.sum.n_all});
}

json_object *server_errors_find(const struct statistics *statistics, const char *pool,
	const struct vip_table *table, const struct liveness *hosts)
{
	size_t n_backends, n = 0;
	const struct backend_statistics *backends = statistics_get(statistics, &n_backends);
	AUTO_FREE struct erring *found = NULL;
	json_object *list;

	for (size_t i = 0; i < n_backends; i++)
		for (size_t k = 0; k < backends[i].n_listed; k++)
			if (backends[i].listed[k].answers.sum.n_5xx &&
				str_equal(backends[i].pool, pool))
				*ARRAY_ADD(found, n) = (struct erring){
					backends[i].backend, &backends[i].listed[k]};
	if (!n)
		return NULL;
	qsort(found, n, sizeof(*found), compare_errors);
	list = json_object_new_array();
	for (size_t i = 0; i < n && i < LISTED_MAX; i++)
		json_object_array_add(list, describe(&found[i], table, hosts));
	return list;
}
