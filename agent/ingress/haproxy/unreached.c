/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/unreached.h"

static bool is_of_pool(const struct slot_group *g, const char *pool)
{
	return str_starts_with(g->name, pool) && g->name[strlen(pool)] == '.';
}

static const struct unreached_server *find_server(const struct unreached *u, const struct slot *s)
{
	for (size_t i = 0; i < u->n; i++)
		if (u->list[i].port == s->port && ip_addr_equal(&u->list[i].address, &s->address))
			return &u->list[i];
	return NULL;
}

/* Returns the entry of `tasks` with the address and port of HAProxy's `server` if vipd believes that it works, and
 * otherwise NULL. An application's group has another name in HAProxy, so all groups of the pool are searched. */
static const struct slot *find_working(
	const struct slots *tasks, const char *pool, const struct slot *server)
{
	for (size_t i = 0; i < tasks->n; i++) {
		const struct slot_group *g = &tasks->groups[i];
		const struct slot *task = is_of_pool(g, pool) ? slot_group_find(g, server) : NULL;

		if (task && task->state == SLOT_READY && !task->away && !task->stopgap &&
			!task->remembered)
			return task;
	}
	return NULL;
}

/* Returns whether HAProxy cannot connect to a server that is switched on. After a reload, the health checks have no
 * result yet. The server then counts as failing if it did `before`. */
static bool is_suspect(const struct slot *s, const struct unreached *before)
{
	if (s->state != SLOT_READY || s->contact == CONTACT_MADE)
		return false;
	return s->contact == CONTACT_FAILS || find_server(before, s);
}

static struct unreached_server next_record(const struct unreached *before, const struct slot *task,
	enum slot_contact contact, nsec_t now)
{
	const struct unreached_server *known = find_server(before, task);
	struct unreached_server record = {task->address, task->host, task->port, now, now};

	if (known)
		record = *known;
	if (contact == CONTACT_FAILS)
		record.last_failure = now;
	return record;
}

void unreached_update(struct unreached *u, const char *pool, const struct slots *have,
	const struct slots *tasks, nsec_t now)
{
	const struct unreached before = *u;

	u->n = 0;
	for (size_t i = 0; i < have->n; i++) {
		const struct slot_group *g = &have->groups[i];

		if (!is_of_pool(g, pool))
			continue;
		for (size_t k = 0; k < g->n && u->n < UNREACHED_MAX; k++) {
			const struct slot *s = &g->slots[k], *task;

			/* List each server only once, although several backends can have it. */
			if (!is_suspect(s, &before) || find_server(u, s))
				continue;
			task = find_working(tasks, pool, s);
			if (task)
				u->list[u->n++] = next_record(&before, task, s->contact, now);
		}
	}
}

void unreached_report(const struct unreached *u, struct pool_faults *faults)
{
	char endpoint[ENDPOINT_STRLEN], host[IP_ADDR_STRLEN];

	for (const struct unreached_server *s = u->list; s < u->list + u->n; s++)
		if (s->last_failure - s->first_failure >= UNREACHED_AFTER)
			pool_faults_add(faults, POOL_FAULT_UNREACHED,
				endpoint_format(&s->address, s->port, endpoint),
				ip_addr_format(&s->host, host), UNREACHED_MAX);
}
