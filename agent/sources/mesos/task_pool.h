/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Tasks that documents have in common. What was read of a task is kept by a digest of its text as
 * long as some document holds it, so that the next one, which mostly brings the same text
 * again, costs that task no JSON and no memory.
 *
 * The digest is Poly1305 with a random key. Neither ever leaves the process, so whoever writes labels cannot
 * make two texts with the same digest.
 *
 * Frameworks and agents are numbered by their ids, and the numbers hold as long as the pool
 * does. So the pool grows with the ids that it ever saw; task_pool_is_worn() says when a new one
 * is better.
 */
#include <sodium.h>

#include "agent/base/strset.h"
#include "agent/sources/mesos/mesos.h"

struct digest {
	uint8_t bytes[crypto_onetimeauth_BYTES];
};

struct task_pool {
	size_t refs;
	uint8_t key[crypto_onetimeauth_KEYBYTES];
	struct strset frameworks, agents; /* ids */
	size_t n, n_buckets;              /* a power of two, at least n */
	struct task_record **buckets;
	/* A document has its tasks mostly in the order of the last one. Looking there first saves a fifth of the time. */
	const struct mesos_state *last;
	size_t next; /* in last->tasks */
};

struct task_pool *task_pool_new(void);
struct task_pool *task_pool_ref(struct task_pool *p);
struct task_pool *task_pool_unref(struct task_pool *p); /* takes NULL; returns NULL */
/* True if it knows many more ids than this number, which are in use. */
bool task_pool_is_worn(const struct task_pool *p, size_t n_used);

struct digest task_pool_digest(const struct task_pool *p, const void *bytes, size_t n_bytes);
/* Makes a state the `last` one, until it is freed. */
void task_pool_expect(struct task_pool *p, const struct mesos_state *s);
/* The task with this digest, with a reference for the caller; NULL: there is none. */
const struct mesos_task *task_pool_find(struct task_pool *p, const struct digest *digest);
/* A copy of `task` with all that it points to; the caller has its one reference. Of several with
 * one digest any may be found; without one (NULL) none. */
const struct mesos_task *task_pool_add(
	struct task_pool *p, const struct digest *digest, struct mesos_task *task);
const struct mesos_task *task_pool_hold(const struct mesos_task *task); /* one more reference */
void task_pool_release(struct task_pool *p, const struct mesos_task *task);
