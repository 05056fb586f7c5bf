/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The service ports and health checks of Marathon's applications, as its documents (GET /v2/apps) tell them. Pure.
 *
 * A Marathon that has just been elected can answer with a list that is old or empty. So an application that a list lacks
 * is forgotten only after an hour or more of such lists.
 *
 * The applications are in buckets, by a hash of their ids. A bucket can be written as text, to keep it and to tell other
 * nodes: a line "ID PORT PORT..." for each application. Before it can stand "check" and the text of checks.h.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "agent/sources/marathon/results.h"
#include "agent/table/selector.h"

enum {
	APPS_BUCKETS = 64,
	APPS_MAX = 50000, /* Beyond them, new ones are left out. */
};

/* The numbers of a list's applications that have not been taken. */
struct apps_left_out {
	size_t n_beyond_max;
	size_t n_unread; /* They are too large, or no objects. */
};

struct apps;

struct apps *apps_new(void);
struct apps *apps_free(struct apps *a); /* takes NULL; returns NULL */

/* 0: not known. Of a container's port mappings the index is theirs, else that of the port definitions. */
uint16_t apps_port(const struct apps *a, const char *id, size_t index);
struct port_check apps_check(const struct apps *a, const char *id, size_t index);
/* Documents change them. They are not part of the buckets. */
struct results *apps_results(struct apps *a);
size_t apps_count(const struct apps *a);

/* ---- documents ---- */

/* A document of at most so many bytes begins. */
void apps_begin(struct apps *a, uint64_t max_document);
/* 0, or -EBADMSG: apps_error() says why. The applications that were read before count all the same. */
int apps_feed(struct apps *a, const char *bytes, size_t n);
/* The document is whole; `now` is a time in seconds. 0 or -EBADMSG. */
int apps_finish(struct apps *a, uint64_t now);
const char *apps_error(const struct apps *a);
/* Of the last whole document. */
struct apps_left_out apps_left_out(const struct apps *a);
/* The buckets that have changed since the last call, a bit for each. */
uint64_t apps_take_changed(struct apps *a);

/* ---- buckets as text ---- */

/* At most `max` bytes; the newest applications are left out if there are more. `ret_n_left_out` may be NULL. */
size_t apps_write(const struct apps *a, unsigned int bucket, char *text, size_t max, size_t *ret_n_left_out);
/* Adds the applications of a text, and `replace`s what is known of them. Any bytes are safe. False: nothing is new. */
bool apps_add(struct apps *a, unsigned int bucket, const char *text, size_t n, bool replace);
/* The same; and the others of the bucket are forgotten. */
bool apps_read(struct apps *a, unsigned int bucket, const char *text, size_t n);
