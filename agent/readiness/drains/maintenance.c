/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/drains/maintenance.h"

#include <inttypes.h>
#include <stdio.h>

#include "agent/readiness/ports/listeners.h"
#include "agent/table/task_id.h"

/* What is drained on one node. */
struct place {
	uint64_t node;
	struct drained_list drained; /* not empty */
};

struct maintenance {
	const struct liveness *liveness;
	const struct node *node;
	uint64_t now; /* of the last maintenance_expire() */
	size_t n;
	struct place *places; /* few: each is a node on which somebody works */
};

/* --- the text -------------------------------------------------------------- */

void drained_list_done(struct drained_list *l)
{
	free(l->list);
	*l = (struct drained_list){0};
}

bool drained_is_same(const struct drained *a, const struct drained *b)
{
	return ip_addr_equal(&a->address, &b->address) && a->port == b->port;
}

struct drained *drained_list_find(struct drained_list l, const struct drained *what)
{
	for (size_t i = 0; i < l.n; i++)
		if (drained_is_same(&l.list[i], what))
			return &l.list[i];
	return NULL;
}

/* It comes from people, and is shown to others. */
static void clean(char *by)
{
	for (; *by; by++)
		if (*by <= ' ' || *by > '~')
			*by = '?';
}

/* The words after BY. Those of later versions are skipped. */
static void parse_words(const char *words, struct drained *d)
{
	AUTO_FREE char *copy = xstrdup(words);
	char *save = NULL, *end;

	for (char *w = strtok_r(copy, " \n", &save); w; w = strtok_r(NULL, " \n", &save)) {
		uint64_t cut = strncmp(w, "cut=", 4) == 0 ? strtoull(w + 4, &end, 10) : 0;

		d->all_services |= strcmp(w, "services") == 0;
		d->lasting |= strcmp(w, "lasting") == 0;
		if (cut >= d->since && cut <= INT64_MAX && !*end) /* a damaged time must cut nothing */
			d->cut = cut;
	}
}

bool drained_list_has_room(struct drained_list l, const struct drained *what)
{
	size_t n_single = l.n - (drained_list_find(l, &(struct drained){0}) != NULL);

	return !what->address.family || n_single < DRAINED_MAX || drained_list_find(l, what);
}

bool drained_parse(const char *line, struct drained *ret)
{
	char address[IP_ADDR_STRLEN];
	struct drained d = {0};
	unsigned int port, forced;
	int at = 0;

	_Static_assert(IP_ADDR_STRLEN == 46 && DRAINED_BY_MAX == 63, "the field widths below");
	if (sscanf(line, "%45s %u %" SCNu32 " %" SCNu64 " %" SCNu64 " %u %63s%n", address, &port,
		    &d.task, &d.since, &d.until, &forced, d.by, &at) < 7 ||
		port > UINT16_MAX || d.since == 0 || d.since > INT64_MAX)
		return false;
	if (strcmp(address, "*") != 0 && (ip_addr_parse(address, &d.address) < 0 || port == 0))
		return false;
	d.port = (uint16_t)port;
	d.forced = forced;
	parse_words(line + at, &d);
	clean(d.by);
	*ret = d;
	return true;
}

char *drained_format(const struct drained *d)
{
	char address[IP_ADDR_STRLEN] = "*", cut[32] = "";

	if (d->address.family)
		ip_addr_format(&d->address, address);
	if (d->cut)
		snprintf(cut, sizeof(cut), " cut=%" PRIu64, d->cut);
	return xasprintf("%s %u %" PRIu32 " %" PRIu64 " %" PRIu64 " %u %s%s%s%s\n", address, d->port,
		d->task, d->since, d->until, d->forced, d->by, d->all_services ? " services" : "",
		cut, d->lasting ? " lasting" : "");
}

struct drained_list drained_list_parse(const uint8_t *bytes, size_t n)
{
	AUTO_FREE char *text = xstrndup(bytes ? (const char *)bytes : "", n);
	struct drained_list l = {0};
	char *save = NULL;

	for (char *line = strtok_r(text, "\n", &save); line && l.n <= DRAINED_MAX;
		line = strtok_r(NULL, "\n", &save)) {
		struct drained d;

		if (!drained_parse(line, &d) || (l.n == DRAINED_MAX && !drained_list_has_room(l, &d)))
			continue;
		l.list = xrealloc(l.list, l.n + 1, sizeof(*l.list));
		l.list[l.n++] = d;
	}
	return l;
}

char *drained_list_format(const struct drained_list *l)
{
	char *text = xstrdup("");

	for (size_t i = 0; i < l->n; i++) {
		AUTO_FREE char *line = drained_format(&l->list[i]), *before = text;

		text = xasprintf("%s%s", before, line);
	}
	return text;
}

/* --- all nodes ------------------------------------------------------------- */

struct maintenance *maintenance_new(const struct liveness *liveness, const struct node *node)
{
	struct maintenance *m = xcalloc(1, sizeof(*m));

	m->liveness = liveness;
	m->node = node;
	return m;
}

struct maintenance *maintenance_free(struct maintenance *m)
{
	if (!m)
		return NULL;
	for (size_t i = 0; i < m->n; i++)
		drained_list_done(&m->places[i].drained);
	free(m->places);
	free(m);
	return NULL;
}

static struct place *find_place(const struct maintenance *m, uint64_t node)
{
	for (size_t i = 0; i < m->n; i++)
		if (m->places[i].node == node)
			return &m->places[i];
	return NULL;
}

static void remove_if_empty(struct maintenance *m, struct place *p)
{
	if (p->drained.n > 0)
		return;
	drained_list_done(&p->drained);
	*p = m->places[--m->n];
}

void maintenance_set(struct maintenance *m, uint64_t node, struct drained_list list)
{
	struct place *p = find_place(m, node);

	if (!p) {
		m->places = xrealloc(m->places, m->n + 1, sizeof(*m->places));
		p = &m->places[m->n++];
		*p = (struct place){.node = node};
	}
	drained_list_done(&p->drained);
	p->drained = list;
	remove_if_empty(m, p);
}

struct drained_list maintenance_get(const struct maintenance *m, uint64_t node)
{
	const struct place *p = find_place(m, node);

	return p ? p->drained : (struct drained_list){0};
}

bool maintenance_node(const struct maintenance *m, size_t i, uint64_t *ret_node)
{
	if (i < m->n)
		*ret_node = m->places[i].node;
	return i < m->n;
}

static void expire(struct drained_list *l, uint64_t now_us)
{
	size_t n = 0;

	for (size_t i = 0; i < l->n; i++)
		if (l->list[i].until == 0 || l->list[i].until > now_us)
			l->list[n++] = l->list[i];
	l->n = n;
}

bool maintenance_expire(struct maintenance *m, uint64_t now_us)
{
	bool any = maintenance_deadline(m) <= now_us;

	m->now = now_us;
	for (size_t i = m->n; i-- > 0;) {
		expire(&m->places[i].drained, now_us);
		remove_if_empty(m, &m->places[i]);
	}
	return any;
}

uint64_t maintenance_deadline(const struct maintenance *m)
{
	uint64_t first = UINT64_MAX;

	for (size_t i = 0; i < m->n; i++)
		for (size_t k = 0; k < m->places[i].drained.n; k++) {
			const struct drained *d = &m->places[i].drained.list[k];

			if (d->until && d->until < first)
				first = d->until;
			if (d->cut > m->now && d->cut < first)
				first = d->cut;
		}
	return first;
}

/* A node speaks for its own backends only. */
static struct drained_list list_of(const struct maintenance *m, const struct ip_addr *agent)
{
	const struct overlay_node *n;

	if (node_owns(m->node, agent))
		return maintenance_get(m, MAINTENANCE_SELF);
	n = liveness_find(m->liveness, agent);
	return n ? maintenance_get(m, n->id) : (struct drained_list){0};
}

/* Both the node and the backend may be drained: a forced one counts, or else the earlier one. */
static bool is_stronger(const struct drained *a, const struct drained *b)
{
	return !b || (a->forced != b->forced ? a->forced : a->since < b->since);
}

static bool cuts_sooner(const struct drained *a, const struct drained *b)
{
	return a->cut && (!b || a->cut < b->cut);
}

bool maintenance_is_for(
	const struct maintenance *m, const struct drained *order, const struct ip_addr *agent)
{
	const struct overlay_node *n = liveness_find(m->liveness, agent);

	if (node_owns(m->node, agent))
		return false; /* this node takes its own over */
	if (n && order->proxy.node)
		return n->id == order->proxy.node;
	return ip_addr_equal(&order->proxy.agent, agent);
}

/* A host's server is the same in both address families. */
static bool fits(const struct maintenance *m, const struct drained *d,
	const struct ip_addr *address, uint16_t port, const char *task)
{
	return !d->address.family ||
	       (d->port == port &&
		       (ip_addr_equal(&d->address, address) ||
			       (d->all_services && d->address.family != address->family &&
				       liveness_is_one_host(m->liveness, m->node, &d->address, address))) &&
		       (d->task == listener_task(task) ||
			       (d->all_services && task_id_is_service(task))));
}

static const struct drained *find_best(const struct maintenance *m, const struct ip_addr *agent,
	const struct ip_addr *address, uint16_t port, const char *task,
	bool (*is_better)(const struct drained *a, const struct drained *b))
{
	const struct drained *found = NULL;
	struct drained_list l;

	if (!m || m->n == 0)
		return NULL;
	l = list_of(m, agent);
	for (size_t i = 0; i < l.n; i++)
		if (fits(m, &l.list[i], address, port, task) && is_better(&l.list[i], found))
			found = &l.list[i];
	l = maintenance_get(m, MAINTENANCE_ORDERS);
	for (size_t i = 0; i < l.n; i++)
		if (fits(m, &l.list[i], address, port, task) && is_better(&l.list[i], found) &&
			maintenance_is_for(m, &l.list[i], agent))
			found = &l.list[i];
	return found;
}

bool maintenance_concerns(const struct maintenance *m, const struct ip_addr *agent)
{
	struct drained_list orders;

	if (!m || m->n == 0)
		return false;
	orders = maintenance_get(m, MAINTENANCE_ORDERS);
	for (size_t i = 0; i < orders.n; i++)
		if (maintenance_is_for(m, &orders.list[i], agent))
			return true;
	return list_of(m, agent).n > 0;
}

const struct drained *maintenance_find(const struct maintenance *m, const struct ip_addr *agent,
	const struct ip_addr *address, uint16_t port, const char *task)
{
	return find_best(m, agent, address, port, task, is_stronger);
}

bool maintenance_cuts(const struct maintenance *m, const struct ip_addr *agent,
	const struct ip_addr *address, uint16_t port, const char *task)
{
	const struct drained *d = find_best(m, agent, address, port, task, cuts_sooner);

	return d && d->cut <= m->now;
}
