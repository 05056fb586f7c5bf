/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A bounded queue of pointers from one thread to another. The lock is never held during a system call. A reader with an
 * event loop watches the queue's descriptor; one without sleeps in queue_wait().
 */
#include "agent/base/util.h"

struct queue;

struct queue *queue_new(size_t max); /* NULL: no descriptor left */
/* Frees the items that are left with `free_item`. Takes NULL; returns NULL. */
struct queue *queue_free(struct queue *q, void (*free_item)(void *item));
/* False if the queue is full; the item is still the caller's then. */
bool queue_push(struct queue *q, void *item);
/* The same for an item that takes so many places, such as its bytes. */
bool queue_push_sized(struct queue *q, void *item, size_t size);
/* The oldest item, now the caller's; NULL if there is none. */
void *queue_pop(struct queue *q);
/* The same, but waits for an item until this time; UINT64_MAX: for ever. */
void *queue_wait(struct queue *q, nsec_t until);
/* Readable while there may be items. It stays so until queue_pop() returns NULL. */
int queue_fd(const struct queue *q);
size_t queue_count(struct queue *q);
