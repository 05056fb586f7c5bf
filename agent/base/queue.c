/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/queue.h"

#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <time.h>

struct link {
	struct link *next;
	void *item;
	size_t size;
};

struct queue {
	pthread_mutex_t lock;
	size_t max, used, n;
	struct link *first, **end;
	int fd;
};

struct queue *queue_new(size_t max)
{
	struct queue *q = xcalloc(1, sizeof(*q));

	q->max = max;
	q->end = &q->first;
	q->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (q->fd < 0) {
		free(q);
		return NULL;
	}
	pthread_mutex_init(&q->lock, NULL);
	return q;
}

static void wake(struct queue *q)
{
	(void)eventfd_write(q->fd, 1);
}

bool queue_push(struct queue *q, void *item)
{
	return queue_push_sized(q, item, 1);
}

bool queue_push_sized(struct queue *q, void *item, size_t size)
{
	struct link *l = xcalloc(1, sizeof(*l));
	bool full, first;

	l->item = item;
	l->size = size;
	pthread_mutex_lock(&q->lock);
	full = size > q->max - q->used;
	first = q->n == 0;
	if (!full) {
		*q->end = l;
		q->end = &l->next;
		q->n++;
		q->used += size;
	}
	pthread_mutex_unlock(&q->lock);
	if (full)
		free(l);
	else if (first)
		wake(q);
	return !full;
}

static void *take_first(struct queue *q)
{
	AUTO_FREE struct link *l = NULL;

	pthread_mutex_lock(&q->lock);
	l = q->first;
	if (l) {
		q->first = l->next;
		q->end = q->first ? q->end : &q->first;
		q->n--;
		q->used -= l->size;
	}
	pthread_mutex_unlock(&q->lock);
	return l ? l->item : NULL;
}

void *queue_pop(struct queue *q)
{
	void *item = take_first(q);
	uint64_t n;

	if (item || read(q->fd, &n, sizeof(n)) < 0)
		return item;
	/* An item that came since take_first() has lost its wake-up by this read(). A reader that takes one item
	 * at a time needs another wake-up for the rest. */
	item = queue_pop(q);
	if (item && queue_count(q) > 0)
		wake(q);
	return item;
}

void *queue_wait(struct queue *q, nsec_t until)
{
	struct pollfd p = {.fd = q->fd, .events = POLLIN};
	void *item;

	while (!(item = queue_pop(q))) {
		nsec_t now = now_ns(), left = until > now ? until - now : 0;
		struct timespec ts = {(time_t)(left / NSEC_PER_SEC), (long)(left % NSEC_PER_SEC)};

		if (left == 0)
			return NULL;
		(void)ppoll(&p, 1, until == UINT64_MAX ? NULL : &ts, NULL);
	}
	return item;
}

int queue_fd(const struct queue *q)
{
	return q->fd;
}

size_t queue_count(struct queue *q)
{
	size_t n;

	pthread_mutex_lock(&q->lock);
	n = q->n;
	pthread_mutex_unlock(&q->lock);
	return n;
}

struct queue *queue_free(struct queue *q, void (*free_item)(void *item))
{
	void *item;

	if (!q)
		return NULL;
	while ((item = take_first(q)))
		free_item(item);
	close(q->fd);
	pthread_mutex_destroy(&q->lock);
	free(q);
	return NULL;
}
