/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/selection.h"

#include <pthread.h>
#include <stdatomic.h>

#include "agent/ingress/pool/select.h"

/* Pools that select tasks. Never changed. */
struct list {
	unsigned int n_holders; /* under the lock */
	size_t n;
	struct pool **pools;
};

struct selection {
	struct selector selector;
	struct facts *facts;
	void (*changed)(void *userdata);
	void *userdata;
	pthread_mutex_t lock;
	struct list *list; /* never NULL */
	struct service_ports ports;
	_Atomic uint64_t version; /* of the ports */
};

static void release(struct selection *s, struct list *l)
{
	bool last;

	pthread_mutex_lock(&s->lock);
	last = --l->n_holders == 0;
	pthread_mutex_unlock(&s->lock);
	for (size_t i = 0; last && i < l->n; i++)
		pool_free(l->pools[i]);
	if (last) {
		free(l->pools);
		free(l);
	}
}

/* ---- for the thread ---- */

static struct list *hold(struct selection *s)
{
	struct list *l;

	pthread_mutex_lock(&s->lock);
	l = s->list;
	l->n_holders++;
	pthread_mutex_unlock(&s->lock);
	return l;
}

static bool is_active(void *userdata)
{
	struct selection *s = userdata;
	bool active;

	pthread_mutex_lock(&s->lock);
	active = s->list->n > 0;
	pthread_mutex_unlock(&s->lock);
	return active;
}

static void select_task(void *userdata, const struct running_task *task, selector_found_t found,
	void *found_userdata)
{
	struct list *l = hold(userdata);

	for (size_t i = 0; i < l->n; i++)
		pool_select(l->pools[i], task, found, found_userdata);
	release(userdata, l);
}

static void publish(void *userdata, const struct running_task *tasks, size_t n,
	const struct vip_table *before, const struct publication *to)
{
	struct selection *s = userdata;
	struct list *l = hold(s);

	grant((const struct pool *const *)l->pools, l->n, tasks, n, s->ports.get ? &s->ports : NULL,
		before, to);
	release(userdata, l);
}

static uint64_t get_version(void *userdata)
{
	struct selection *s = userdata;

	return s->version;
}

/* Other frameworks can give their tasks any id. */
static enum weight_reason get_health(
	void *userdata, const char *framework, const char *task, enum weight_reason last)
{
	struct selection *s = userdata;
	AUTO_FREE char *app = NULL, *container = NULL;

	/* Without news from Marathon there are no results, and most clusters have none. */
	if ((!s->version && last == WEIGHT_HEALTHY) || !s->ports.health ||
		strcmp(framework, "marathon") != 0)
		return WEIGHT_HEALTHY;
	marathon_app_of(task, &app, &container);
	return s->ports.health(s->ports.userdata, app, task, last);
}

/* ---- for the loop ---- */

static void add_pool(void *userdata, const struct pool *p, uint64_t version)
{
	struct list *l = userdata;
	AUTO_FREE char *error = NULL;
	const char *text = pool_to_json(p);

	if (!pool_selects_tasks(p))
		return;
	l->pools = xrealloc(l->pools, l->n + 1, sizeof(struct pool *));
	l->pools[l->n++] = pool_parse(text, strlen(text), &error);
}

static bool is_same(const struct list *a, const struct list *b)
{
	for (size_t i = 0; i < a->n && i < b->n; i++)
		if (strcmp(pool_to_json(a->pools[i]), pool_to_json(b->pools[i])) != 0)
			return false;
	return a->n == b->n;
}

static struct list *list_new(void)
{
	struct list *l = xcalloc(1, sizeof(*l));

	l->n_holders = 1;
	return l;
}

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct selection *s = userdata;
	struct list *fresh, *old;

	if (node != DOCUMENT_OF_CLUSTER || !pools_is_key(key))
		return;
	fresh = list_new();
	pools_each(s->facts, add_pool, fresh);
	if (is_same(fresh, s->list)) {
		release(s, fresh);
		return;
	}
	pthread_mutex_lock(&s->lock);
	old = s->list;
	s->list = fresh;
	pthread_mutex_unlock(&s->lock);
	release(s, old);
	s->changed(s->userdata);
}

void selection_set_ports(struct selection *s, const struct service_ports *ports)
{
	s->ports = *ports;
}

void selection_ports_changed(struct selection *s)
{
	s->version++;
}

const struct pool *const *selection_pools(const struct selection *s, size_t *ret_n)
{
	*ret_n = s->list->n;
	return (const struct pool *const *)s->list->pools;
}

const struct selector *selection_selector(const struct selection *s)
{
	return &s->selector;
}

struct selection *selection_new(
	struct facts *facts, void (*changed)(void *userdata), void *userdata)
{
	struct selection *s = xcalloc(1, sizeof(*s));

	s->selector =
		(struct selector){is_active, select_task, s, publish, get_version, get_health};
	s->list = list_new();
	s->facts = facts;
	s->changed = changed;
	s->userdata = userdata;
	pthread_mutex_init(&s->lock, NULL);
	facts_listen(facts, on_fact, s);
	return s;
}

struct selection *selection_free(struct selection *s)
{
	if (!s)
		return NULL;
	release(s, s->list);
	pthread_mutex_destroy(&s->lock);
	free(s);
	return NULL;
}
