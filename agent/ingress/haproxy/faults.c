/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/faults.h"

#include "agent/base/array.h"
#include "agent/base/node.h"
#include "agent/base/util.h"
#include "agent/ingress/haproxy/haproxy.h"
#include "agent/ingress/haproxy/naming.h"
#include "agent/ingress/haproxy/spares.h"
#include "agent/readiness/ports/port_owner.h"

/* A pool's report names at most FAILING_MAX failing servers, and NAMED_MAX backends or applications for each kind of
 * fault. */
#define FAILING_MAX 20
#define NAMED_MAX 200

/* The numbers of one backend's servers, by the result of HAProxy's health checks. */
struct tally {
	size_t n_working, n_failing, n_unchecked;
	bool has_raw; /* A raw line names a server that HAProxy has in service. */
	/* Why the backend may be down, such as the failure of its first server with a fixed address; can be NULL. */
	char *why;
};

/* Records why a backend or application has a fault, or that there is no room for it. Frees `text`. */
static void add(struct pool_faults *faults, enum pool_fault kind, const char *name, char *text)
{
	if (!pool_faults_add(faults, kind, name, text, NAMED_MAX))
		pool_faults_add(faults, POOL_FAULT_INCOMPLETE, NULL, NULL, 0);
	free(text);
}

static void add_failing(struct pool_faults *faults, const char *endpoint)
{
	pool_faults_add(faults, POOL_FAULT_FAILING, endpoint, NULL, FAILING_MAX);
}

static void count_tasks(struct pool_faults *faults, const struct slot_group *g, struct tally *t)
{
	char endpoint[ENDPOINT_STRLEN];

	for (size_t i = 0; g && i < g->n; i++) {
		const struct slot *s = &g->slots[i];

		t->n_working += s->state == SLOT_READY && !s->fails;
		t->n_failing += s->fails;
		if (s->fails)
			add_failing(faults, endpoint_format(&s->address, s->port, endpoint));
	}
}

static void count_address(struct pool_faults *faults, const struct slots *have, const char *server,
	const struct pool_endpoint *e, struct tally *t)
{
	AUTO_FREE char *endpoint = xasprintf("%s:%d", e->address, e->port);
	size_t i = 0;

	while (i < have->n_doubtful && strcmp(have->doubtful[i].name, server) != 0)
		i++;
	if (i == have->n_doubtful) {
		t->n_working++;
	} else if (have->doubtful[i].doubt == DOUBT_UNCHECKED) {
		t->n_unchecked++;
	} else {
		add_failing(faults, endpoint);
		if (!t->why && have->doubtful[i].doubt == DOUBT_UNRESOLVED)
			t->why = xasprintf("the name %s has no address", e->address);
		else if (!t->why)
			t->why = xasprintf("HAProxy's check of %s fails", endpoint);
	}
}

static void conclude(struct pool_faults *faults, const char *name, struct tally *t)
{
	AUTO_FREE char *why = t->why;

	if (t->n_working)
		return;
	if (t->n_unchecked)
		add(faults, POOL_FAULT_UNCHECKED, name, xstrdup("HAProxy has not checked it yet"));
	else if (t->has_raw)
		add(faults, POOL_FAULT_DOWN, name,
			xasprintf("%s%svipd cannot tell whether the server in a raw line works: "
				  "it has passed no check, or is on the pool's own node",
				str_or(why, ""), why ? ", and " : ""));
	else if (why)
		add(faults, POOL_FAULT_DOWN, name, STEAL(why));
	else if (t->n_failing)
		add(faults, POOL_FAULT_DOWN, name,
			xstrdup("HAProxy's checks of all its servers fail"));
	else
		add(faults, POOL_FAULT_DOWN, name, xstrdup("it has no server that takes requests"));
}

static bool is_used(const struct pool_haproxy *h, const struct pool_backend *b)
{
	for (size_t i = 0; i < h->n_frontends; i++)
		if (pool_leads_to(&h->frontends[i], b->name))
			return true;
	return false;
}

bool faults_raw_server_works(const struct raw_server *s, const struct ip_addr *own, size_t n_own)
{
	return s->has_passed && node_is_usable(&s->address) &&
	       !addresses_include(own, n_own, &s->address);
}

/* Sets `has_raw` in the tally. Returns whether one of the backend's raw servers works. */
static bool count_raw(const struct pool *p, const struct pool_backend *b, const struct slots *have,
	const struct ip_addr *own, size_t n_own, struct tally *t)
{
	AUTO_FREE char *name = xasprintf("%s.%s", p->name, b->name);
	bool works = false;

	for (size_t i = 0; i < have->n_raw; i++)
		if (strcmp(have->raw[i].backend, name) == 0) {
			t->has_raw = true;
			works |= faults_raw_server_works(&have->raw[i], own, n_own);
		}
	return works;
}

/* Adds the backend's faults to the pool's report. Returns whether a frontend uses the backend, and one of its servers
 * works or has not been checked yet. */
static bool look_at_backend(struct pool_faults *faults, const struct pool *p,
	const struct pool_backend *b, const struct slots *have, const struct ip_addr *own,
	size_t n_own)
{
	struct tally t = {0};
	bool raw_works = count_raw(p, b, have, own, n_own, &t), works;

	for (size_t i = 0; i < b->n_services; i++) {
		AUTO_FREE char *group = haproxy_group_name(p, b, i);
		AUTO_FREE char *server = xasprintf("%s.%s/address%zu", p->name, b->name, i + 1);

		if (b->services[i].endpoint->type == POOL_ADDRESS)
			count_address(faults, have, server, b->services[i].endpoint, &t);
		else
			count_tasks(faults, slots_find(have, group), &t);
	}
	t.n_working += raw_works || (!b->n_services && t.has_raw);
	works = (t.n_working || t.n_unchecked) && !b->moved_to && is_used(p->haproxy, b);
	/* A backend without services may answer by a redirect or by the operator's own HAProxy lines. It is not
	 * reported as down, but does not make this function return true either. */
	t.n_working += !b->n_services && (b->n_lines || b->moved_to);
	t.n_working += !t.n_working && !is_used(p->haproxy, b);
	conclude(faults, b->name, &t);
	return works;
}

static char *why_closed(const struct spare *s)
{
	AUTO_FREE char *owner = port_owner((uint16_t)s->port);

	if (owner)
		return xasprintf("port %d (%s has it)", s->port, owner);
	return xasprintf("port %d at %s", s->port, s->address);
}

static bool look_at_application(struct pool_faults *faults, const struct pool *p,
	const struct spare_place *a, const struct slots *have)
{
	const char *name = str_or(strchr(a->service, '/'), a->service);
	AUTO_FREE char *group = naming_app_group(p->name, a->number - 1);
	struct tally t = {0};

	if (!a->spare)
		t.why = xstrdup("it waits for a reload of HAProxy");
	else if (a->port && a->spare->port != a->port)
		add(faults, POOL_FAULT_CLOSED, name,
			xasprintf("port %d before its next reload", a->port));
	else if (a->spare->closed)
		add(faults, POOL_FAULT_CLOSED, name, why_closed(a->spare));
	count_tasks(faults, slots_find(have, group), &t);
	conclude(faults, name, &t);
	return t.n_working;
}

struct pool_faults faults_find(const char *folder, const struct pool *pool,
	const struct slots *have, const struct slots *tasks, const struct ip_addr *own,
	size_t n_own)
{
	struct pool_faults faults = {0};
	struct spares *spares = haproxy_read_spares(folder, pool->name);
	struct spares_wanted *wanted = spares_wanted_new(pool, tasks);
	struct spare_place place;
	bool works = false;

	for (size_t i = 0; i < pool->haproxy->n_backends; i++)
		works |= look_at_backend(
			&faults, pool, &pool->haproxy->backends[i], have, own, n_own);
	spares->is_frozen = true;
	(void)spares_place(spares, wanted);
	for (size_t i = 0; spares_get_place(spares, wanted, i, &place); i++)
		works |= look_at_application(&faults, pool, &place, have);
	if (!works && faults.down)
		pool_faults_add(&faults, POOL_FAULT_ALL_DOWN, NULL, NULL, 0);
	spares_wanted_free(wanted);
	spares_free(spares);
	return faults;
}
