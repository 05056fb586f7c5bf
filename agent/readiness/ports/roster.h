/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* A list of backends and what is known of each, for listeners.h and probe.h. */
#include "agent/readiness/ports/listeners.h"

/* The first member of a larger struct of the list's owner. */
struct entry {
	struct listener shown;
	bool known; /* shown.state is valid */
	bool preferred; /* to another new entry with the same key */
};

struct roster {
	size_t n;
	struct entry **entries; /* sorted by listener_cmp() */
	size_t n_shown;
	struct listener *shown; /* the known entries, as of the last roster_publish() */
	bool dirty;             /* entries have changed since then */
	void (*free_entry)(struct entry *e);
	/* Whether a new entry with the same key is the same backend. */
	bool (*is_same)(const struct entry *a, const struct entry *b);
};

/* Sets the state of an entry. True if it has changed. */
bool roster_set(struct roster *r, struct entry *e, enum listening state);
/* Replaces all entries. Takes over `new` and its content. If an entry is still the same backend, the old one is kept. */
void roster_replace(struct roster *r, struct entry **new, size_t n);
/* Updates `shown`. True if something has changed. */
bool roster_publish(struct roster *r);
void roster_done(struct roster *r);
