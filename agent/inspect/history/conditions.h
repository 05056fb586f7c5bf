/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A condition is a state that the timeline tracks from look to look, to record when it changes or ends: a VIP that is not
 * ok, a problem, which node has a pool's address, or which server is a database's primary. Pure.
 *
 * Outages outlast a restart of vipd as lines "SINCE BAD-SINCE VERDICT SAID\tKEY\tSUBJECT\tTEXT", with times in seconds
 * since 1970.
 */
#include <stdio.h>

#include "agent/base/strset.h"
#include "agent/inspect/standing/standing.h"

#define HASH_FUNCTION STRSET_UTHASH
#include <uthash.h>

struct condition {
	UT_hash_handle hh;
	char *key, *subject;
	char *text; /* A problem's title, or who has the address or the name; NULL if there is none yet. */
	uint64_t said; /* The checksum of a VIP's last event; 0 before the first one. */
	/* A time before the boot wraps around, so only differences count. */
	nsec_t since, bad_since; /* A VIP has had its current `verdict` since the second one. */
	nsec_t first_seen; /* When this vipd has first found it; 0 if only an earlier one has. */
	enum verdict verdict;
	bool is_problem;
	bool seen; /* The current look has found that the condition still exists. */
};

/* Marks the condition with this key as seen, and makes it if it is new. */
struct condition *conditions_see(
	struct condition **all, const char *key, const char *subject, nsec_t now);
void conditions_drop(struct condition **all, struct condition *c);
void conditions_free(struct condition **all);

/* Writes the lines of those that an event has told of. `wall` is the same time as `now`. */
void conditions_save(FILE *f, const struct condition *all, nsec_t now, uint64_t wall_us);
/* Reads such lines, and changes the text. Malformed ones are skipped. */
void conditions_load(struct condition **of_vips, struct condition **problems, char *text,
	nsec_t now, uint64_t wall_us);
