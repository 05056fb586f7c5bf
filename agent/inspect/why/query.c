/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/why/query.h"

#include <strings.h>

#include "agent/base/util.h"
#include "agent/table/vip_label.h"

/* The beginning of a task's id must be this long to stand for it. */
#define PREFIX_MIN 3
/* A whole one; an origin has its beginning. */
#define CONTAINER_ID_LENGTH 64

/* Takes ":PORT" off: returns the length of what is left. */
static size_t split_port(const char *text, uint16_t *ret_port)
{
	const char *colon = strrchr(text, ':');
	char *end;
	unsigned long port;

	*ret_port = 0;
	if (!colon || colon[1] < '0' || colon[1] > '9')
		return strlen(text);
	port = strtoul(colon + 1, &end, 10);
	if (*end || port < 1 || port > 65535)
		return strlen(text);
	*ret_port = (uint16_t)port;
	return (size_t)(colon - text);
}

/* Marathon makes "team_redis.instance-..." of the app "/team/redis". */
static void write_app(struct query *q)
{
	const char *from = q->host + (q->host[0] == '/');
	char *to = q->app;

	for (; *from; from++)
		*to++ = *from == '/' ? '_' : *from;
	*to = '\0';
}

void query_parse(const char *text, struct query *q)
{
	size_t n;
	const char *begin = text;

	*q = (struct query){.text = text};
	if (ip_addr_parse(text, &q->address) == 0)
		return;
	n = split_port(text, &q->port);
	if (n > 2 && text[0] == '[' && text[n - 1] == ']') {
		begin++;
		n -= 2;
	}
	if (n >= sizeof(q->host))
		return;
	memcpy(q->host, begin, n);
	q->host[n] = '\0';
	if (ip_addr_parse(q->host, &q->address) < 0)
		q->address = (struct ip_addr){0};
	write_app(q);
}

static bool same_name(const char *a, const char *b)
{
	size_t n = names_bare_length(a);

	return n > 0 && n == names_bare_length(b) && strncasecmp(a, b, n) == 0;
}

bool query_is_service(const struct query *q, const struct service_key *key, const char *name)
{
	if (q->port && q->port != key->port)
		return false;
	if (q->address.family != AF_UNSPEC)
		return ip_addr_cmp(&q->address, &key->address) == 0;
	return name && same_name(q->host + (q->host[0] == '/'), name);
}

bool query_is_name(const struct query *q, const char *name, const char *framework)
{
	char made[NAMES_MAX + 1];
	const char *error;

	if (q->address.family != AF_UNSPEC || !*q->host || !name)
		return false;
	return same_name(q->host + (q->host[0] == '/'), name) ||
	       (vip_label_name(q->host, strlen(q->host), framework, made, sizeof(made), &error) ==
			       0 &&
		       same_name(made, name));
}

bool query_is_vip(const struct query *q, const struct vip *vip)
{
	return query_is_service(q, &vip->key, vip->name) ||
	       ((!q->port || q->port == vip->key.port) && vip->n_backends &&
		       query_is_name(q, vip->name, vip->backends[0].framework));
}

bool query_is_endpoint(const struct query *q, const struct ip_addr *address, uint16_t port)
{
	return q->address.family != AF_UNSPEC && ip_addr_cmp(&q->address, address) == 0 &&
	       (!q->port || q->port == port);
}

bool query_begins_task(const struct query *q, const char *id)
{
	size_t n = strlen(q->text), n_app = strlen(q->app);

	if (!id)
		return false;
	return (n >= PREFIX_MIN && strncmp(q->text, id, n) == 0) ||
	       (n_app >= PREFIX_MIN && strncmp(q->app, id, n_app) == 0 && id[n_app] == '.');
}

bool query_is_instance(const struct query *q, const char *instance)
{
	struct origin_parts parts = origin_split(instance);
	size_t n = strlen(q->text), n_id = parts.n_id;

	if (n_id && n >= PREFIX_MIN && (n <= n_id || n == CONTAINER_ID_LENGTH) &&
		strncmp(q->text, parts.id, n < n_id ? n : n_id) == 0)
		return true;
	return n && str_equal(parts.job, q->text);
}

enum query_fit query_fit_backend(const struct query *q, const struct vip_backend *b)
{
	if (strcmp(q->text, b->task) == 0 || query_is_endpoint(q, &b->address, b->port) ||
		query_is_endpoint(q, &b->local_address, b->local_port))
		return QUERY_BACKEND;
	if (query_is_instance(q, notes_or_none(b->notes)->origin.instance))
		return QUERY_TASKS;
	return query_is_endpoint(q, &b->agent, 0) || query_begins_task(q, b->task) ? QUERY_TASKS
										   : QUERY_NO;
}

static bool is_part(const struct query *q, const struct vip *vip)
{
	char address[IP_ADDR_STRLEN];

	if (q->address.family != AF_UNSPEC || !*q->host || (q->port && q->port != vip->key.port))
		return false;
	return (vip->name && strcasestr(vip->name, q->host)) ||
	       strstr(ip_addr_format(&vip->key.address, address), q->host);
}

enum query_fit query_fit(const struct query *q, const struct vip *vip)
{
	enum query_fit best = QUERY_NO;

	if (query_is_vip(q, vip))
		return QUERY_VIP;
	for (size_t i = 0; i < vip->n_backends && best < QUERY_BACKEND; i++) {
		enum query_fit fit = query_fit_backend(q, &vip->backends[i]);

		best = fit > best ? fit : best;
	}
	return best == QUERY_NO && is_part(q, vip) ? QUERY_PART : best;
}

enum query_fit query_best_fit(const struct query *q, const struct vip_table *t)
{
	enum query_fit best = QUERY_NO;

	for (size_t i = 0; t && i < t->n_vips && best < QUERY_VIP; i++) {
		enum query_fit fit = query_fit(q, &t->vips[i]);

		best = fit > best ? fit : best;
	}
	return best;
}
