/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Remembers the names that have lost their last backend, and notices when clients go on looking one up. The module is
 * pure. One other thread may call gone_names_look_up(); all other functions are for the main thread.
 *
 * Names are without NAMES_SUFFIX (names_bare()). Wall times are in seconds since 1970.
 */
#include <stdio.h>

#include "agent/base/util.h"

/* A name is remembered for this many seconds. */
#define GONE_NAMES_KEPT (7 * 86400ULL)
/* Beyond this number, the oldest name that no client asks for is dropped. So many take 2 MB. */
#define GONE_NAMES_MAX 10000
/* Look-ups count once they have recurred for this long. */
#define GONE_NAMES_RECUR (120 * NSEC_PER_SEC)

struct gone_name {
	char *name;
	uint64_t since; /* The name has gone at this wall time. */
};

struct gone_names;

struct gone_names *gone_names_new(void);
/* Accepts NULL, and always returns NULL. */
struct gone_names *gone_names_free(struct gone_names *g);

/* Notes that the name has gone at the wall time `since`, and forgets its earlier look-ups. */
void gone_names_add(struct gone_names *g, const char *name, uint64_t since, nsec_t now);
/* Returns whether the name was there. */
bool gone_names_remove(struct gone_names *g, const char *name);
void gone_names_expire(struct gone_names *g, uint64_t wall);
/* Returns when the name has gone, or 0 if it is not remembered. */
uint64_t gone_names_since(const struct gone_names *g, const char *name);

/* Counts a client's look-up. `key` is as for dns_zone_find(). It calls `clock` only for a name that has gone. */
void gone_names_look_up(
	struct gone_names *g, const uint8_t *key, size_t n_key, nsec_t (*clock)(void));
/* Returns the next name after `last` whose look-ups recur, or NULL. The first call passes NULL. */
const struct gone_name *gone_names_next_asked(
	const struct gone_names *g, const struct gone_name *last, nsec_t now);

/* The state file has a line "SINCE NAME" for each name. A later line overrides an earlier one, and a SINCE of 0 removes
 * the name. */
void gone_names_save(const struct gone_names *g, FILE *f);
void gone_names_load(struct gone_names *g, char *text);
/* Returns the first such line of `*text` and moves on behind it. The name points into the text, which is changed. At the
 * end of the text the name is NULL. Malformed lines are skipped. */
struct gone_name gone_names_read_line(char **text);
