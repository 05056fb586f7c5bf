/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A hash table of records. A record is one block of memory, the task and what it points
 * to; 50,000 of them with a small malloc() for each string would need twice as much.
 */
#include "agent/sources/mesos/task_pool.h"

#include "agent/base/arena.h"
#include "agent/base/util.h"

/* Ids that a pool may know beyond four times those in use. */
#define IDS_SPARE ((size_t)4096)

struct task_record {
	struct task_record *next; /* in its bucket */
	struct digest digest;
	uint32_t place; /* in the pool's last state */
	uint32_t refs : 31;
	bool is_listed : 1; /* can be found by its digest */
	struct mesos_task task;
	void *data[]; /* aligned for pointers */
};

static struct task_record *record_of(const struct mesos_task *task)
{
	return (struct task_record *)((uintptr_t)task - offsetof(struct task_record, task));
}

struct task_pool *task_pool_new(void)
{
	struct task_pool *p = xcalloc(1, sizeof(*p));

	p->refs = 1;
	randombytes_buf(p->key, sizeof(p->key));
	strset_init(&p->frameworks, arena_new());
	strset_init(&p->agents, p->frameworks.arena);
	p->n_buckets = 1;
	p->buckets = xcalloc(1, sizeof(*p->buckets));
	return p;
}

struct task_pool *task_pool_ref(struct task_pool *p)
{
	p->refs++;
	return p;
}

struct task_pool *task_pool_unref(struct task_pool *p)
{
	if (!p || --p->refs)
		return NULL;
	arena_free(p->frameworks.arena);
	strset_done(&p->frameworks);
	strset_done(&p->agents);
	free(p->buckets);
	free(p);
	return NULL;
}

bool task_pool_is_worn(const struct task_pool *p, size_t n_used)
{
	return p->frameworks.n + p->agents.n > 4 * n_used + IDS_SPARE;
}

struct digest task_pool_digest(const struct task_pool *p, const void *bytes, size_t n_bytes)
{
	struct digest d;

	crypto_onetimeauth(d.bytes, bytes, n_bytes, p->key);
	return d;
}

/* ---- the table ---- */

/* The digest is keyed, so whoever writes tasks cannot fill one bucket. */
static struct task_record **bucket_of(const struct task_pool *p, const struct digest *digest)
{
	uint64_t hash;

	memcpy(&hash, digest->bytes, sizeof(hash));
	return &p->buckets[hash & (p->n_buckets - 1)];
}

static void list(struct task_pool *p, struct task_record *r)
{
	struct task_record **bucket = bucket_of(p, &r->digest);

	r->next = *bucket;
	*bucket = r;
}

static void grow(struct task_pool *p)
{
	struct task_record **old = p->buckets, *next;
	size_t n_old = p->n_buckets;

	p->n_buckets *= 2;
	p->buckets = xcalloc(p->n_buckets, sizeof(*p->buckets));
	for (size_t i = 0; i < n_old; i++)
		for (struct task_record *r = old[i]; r; r = next) {
			next = r->next;
			list(p, r);
		}
	free(old);
}

static void unlist(struct task_pool *p, struct task_record *r)
{
	struct task_record **place = bucket_of(p, &r->digest);

	while (*place != r)
		place = &(*place)->next;
	*place = r->next;
	p->n--;
}

void task_pool_expect(struct task_pool *p, const struct mesos_state *s)
{
	p->last = s;
	for (size_t i = 0; i < s->n_tasks; i++)
		record_of(s->tasks[i].task)->place = i;
}

const struct mesos_task *task_pool_find(struct task_pool *p, const struct digest *digest)
{
	struct task_record *r = NULL;

	if (p->last && p->next + 1 < p->last->n_tasks) {
		r = record_of(p->last->tasks[p->next].task);
		__builtin_prefetch(&record_of(p->last->tasks[p->next + 1].task)->digest);
	}
	if (!r || memcmp(&r->digest, digest, sizeof(*digest)) != 0)
		r = *bucket_of(p, digest);
	while (r && memcmp(&r->digest, digest, sizeof(*digest)) != 0)
		r = r->next;
	p->next = r ? r->place + 1 : p->next;
	return r ? task_pool_hold(&r->task) : NULL;
}

const struct mesos_task *task_pool_hold(const struct mesos_task *task)
{
	record_of(task)->refs++;
	return task;
}

void task_pool_release(struct task_pool *p, const struct mesos_task *task)
{
	struct task_record *r = record_of(task);

	if (--r->refs)
		return;
	if (r->is_listed)
		unlist(p, r);
	free(r);
}

/* ---- one record ---- */

/* Copies things into a block. Without a block it only measures them. */
struct packer {
	char *block;
	size_t used;
};

/* Returns where the thing is now. */
static void *pack(struct packer *k, const void *from, size_t n)
{
	k->used += n;
	return k->block && n ? memcpy(k->block + k->used - n, from, n) : (void *)from;
}

static void pack_text(struct packer *k, const char **text)
{
	*text = pack(k, *text, *text ? strlen(*text) + 1 : 0);
}

static void pack_labels(struct packer *k, struct task_label *labels, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		pack_text(k, &labels[i].key);
		pack_text(k, &labels[i].value);
	}
}

/* Arrays with pointers come first, so that they are aligned. */
static void pack_task(struct packer *k, struct mesos_task *t)
{
	t->ports = pack(k, t->ports, t->n_ports * sizeof(*t->ports));
	t->labels = pack(k, t->labels, t->n_labels * sizeof(*t->labels));
	for (struct mesos_port *port = t->ports; port < t->ports + t->n_ports; port++)
		port->vips = pack(k, port->vips, port->n_vips * sizeof(*port->vips));
	t->options = pack(k, t->options, t->options ? sizeof(*t->options) : 0);
	t->addresses = pack(k, t->addresses, t->n_addresses * sizeof(*t->addresses));
	for (struct mesos_port *port = t->ports; port < t->ports + t->n_ports; port++) {
		pack_text(k, &port->name);
		pack_labels(k, port->vips, port->n_vips);
	}
	pack_labels(k, t->labels, t->n_labels);
	pack_text(k, &t->id);
	pack_text(k, &t->name);
}

const struct mesos_task *task_pool_add(
	struct task_pool *p, const struct digest *digest, struct mesos_task *task)
{
	struct packer measure = {0};
	struct task_record *r;

	pack_task(&measure, task);
	r = xrealloc(NULL, 1, sizeof(*r) + measure.used);
	*r = (struct task_record){.refs = 1, .is_listed = digest != NULL, .task = *task};
	pack_task(&(struct packer){.block = (char *)r->data}, &r->task);
	if (digest) {
		r->digest = *digest;
		if (++p->n > p->n_buckets)
			grow(p);
		list(p, r);
	}
	return &r->task;
}
