/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * An epoch is one version of a value whose versions share memory blocks. A block is retired when the newest epoch stops
 * using it. It then waits on the list of the newest epoch that still uses the block. When that epoch is freed, the
 * block moves to the list of the previous epoch, or is freed if no remaining epoch uses it.
 */
#include "agent/base/epoch.h"

#include <pthread.h>

#include "agent/base/util.h"

struct block {
	uint64_t born; /* The number of the epoch that allocated this block. */
	struct block *next;
	max_align_t bytes[];
};

struct epoch {
	uint64_t number;
	struct epoch *older, *newer;
	struct block *retired;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void hand_down(const struct epoch *from, struct block *b)
{
	if (!from->older || from->older->number < b->born) {
		free(b);
		return;
	}
	b->next = from->older->retired;
	from->older->retired = b;
}

struct epoch *epoch_new(struct epoch *newest)
{
	struct epoch *e = xcalloc(1, sizeof(*e));

	if (!newest)
		return e;
	pthread_mutex_lock(&lock);
	e->number = newest->number + 1;
	e->older = newest;
	newest->newer = e;
	pthread_mutex_unlock(&lock);
	return e;
}

struct epoch *epoch_free(struct epoch *e)
{
	if (!e)
		return NULL;
	pthread_mutex_lock(&lock);
	for (struct block *b = e->retired, *next; b; b = next) {
		next = b->next;
		hand_down(e, b);
	}
	if (e->older)
		e->older->newer = e->newer;
	if (e->newer)
		e->newer->older = e->older;
	pthread_mutex_unlock(&lock);
	free(e);
	return NULL;
}

void *epoch_alloc(struct epoch *newest, size_t n)
{
	struct block *b = xrealloc(NULL, 1, sizeof(*b) + n);

	b->born = newest->number;
	return b->bytes;
}

void epoch_retire(struct epoch *newest, const void *bytes)
{
	pthread_mutex_lock(&lock);
	hand_down(newest, (struct block *)bytes - 1);
	pthread_mutex_unlock(&lock);
}
