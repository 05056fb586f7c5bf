/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Draining: a TCP destination whose task has ended keeps its connections, gets no new ones (weight 0), and is removed
 * when they are gone or its time is over. This file keeps the deadlines. Pure.
 *
 * The destinations that drain are those in vipd's services that nobody wants. So they need not be remembered: if the
 * file gets lost, only the deadlines start again.
 */
#include <stdio.h>

#include "agent/base/util.h"
#include "ipvs/model.h"

struct drains;

/* A destination of a service. */
struct drain_key {
	struct service_key service;
	struct ip_addr address;
	uint16_t port;
};

int drain_key_cmp(const struct drain_key *a, const struct drain_key *b);
/* The same for qsort() and array.h: both begin with a key. */
int array_cmp_drain_key(const void *a, const void *b);

/* A destination that drains. */
struct drain {
	struct drain_key key;
	nsec_t since, deadline; /* monotonic */
	unsigned int n_idle;    /* readings in a row that showed no active connection */
	bool waiting;           /* over, but too many were removed recently: see drain.c */
	bool bypassed;          /* see struct drains_input */
	bool urgent;            /* it never waits: its VIP ends, or too many drain */
};

struct drains *drains_new(void);
struct drains *drains_copy(const struct drains *d);
struct drains *drains_free(struct drains *d); /* takes NULL; returns NULL */

/* The services that are made anew; the others stay as they are. All zero: all are made anew. */
struct scope {
	bool is_part;
	size_t n;
	struct service_key *keys; /* sorted */
};
bool scope_has(const struct scope *s, const struct service_key *key);

struct drains_input {
	struct scope scope;
	const struct kernel_state *have;
	nsec_t now;
	nsec_t timeout;               /* of a new drain; 0: nothing drains */
	const struct drain_key *gone; /* on dead nodes: removed without draining; sorted */
	size_t n_gone;
	const struct drain_key *
		bypassed; /* their backend lives on at another destination: no time limit; sorted */
	size_t n_bypassed;
};

/* Adds to `want`, with weight 0, all TCP destinations that drain: those in vipd's services in `have` that are neither
 * wanted nor gone. A drain that is over is not added, and so the plan removes it. A service in which all destinations
 * drain stays with its route until it is empty. Call kernel_state_complete() after this. True if a drain has begun or
 * was forgotten. `want` has only services of the scope. */
bool drains_extend(struct drains *d, struct kernel_state *want, const struct drains_input *in);
/* Whether drains_extend() has to look at its service. */
bool drain_is_over(const struct drain *drain, nsec_t now);
/* Writes the next services with drains to `keys`, whose connections should be counted now; at most `max`, in turn.
 * Returns how many. */
size_t drains_next(struct drains *d, nsec_t now, struct service_key *keys, size_t max);
/* The connections of these services were just read into `have`. True if drains_extend() would remove a destination
 * now. */
bool drains_observe(struct drains *d, const struct kernel_state *have,
	const struct service_key *keys, size_t n_keys, nsec_t now);
size_t drains_count(const struct drains *d);
/* The i-th drain; sorted by key. */
const struct drain *drains_get(const struct drains *d, size_t i);
/* The drain of this destination, or NULL. */
const struct drain *drains_find(const struct drains *d, const struct drain_key *key);

#define DRAINS_FORMAT "vipd drains 1"

/* The file is valid for this boot only. Without drains it writes nothing. */
void drains_save(const struct drains *d, FILE *f);
/* 0; -ESTALE: it is of another boot; -EBADMSG: it is damaged, and the lines before the damage were loaded. */
int drains_load(struct drains *d, FILE *f);
