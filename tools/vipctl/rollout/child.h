/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Runs `docker` for a rollout. The child has a session of its own, so that neither Ctrl-C nor a lost connection ends it
 * halfway through replacing a database. It inherits the project's lock, so the next run waits for it even after a kill.
 */
#include "tools/vipctl/rollout/rollout.h"

enum child_mode : uint8_t {
	CHILD_QUIET,
	/* Its output goes to standard error as it comes, and an interrupt ends it. This is for pulls and builds. */
	CHILD_SHOWN,
};

struct child_result {
	bool is_ok;
	const char *output, *errors; /* Both are in the rollout's arena. */
};

/* Runs the words, which it frees, and waits for their end. It renews the holds meanwhile. */
struct child_result child_run(struct rollout *r, json_object *words, enum child_mode mode);
/* Returns a new list of words: those of `first`, which may be NULL, and then the others up to a NULL. */
[[gnu::sentinel]] json_object *words_new(json_object *first, ...);
/* Unlike put_append(), this keeps bytes that are not UTF-8, as the path of a file may have. */
void words_add(json_object *words, const char *word);
void words_add_all(json_object *words, json_object *more);
