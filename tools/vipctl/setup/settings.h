/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Changes to a vipd.conf that belongs to a person. No line is removed: one that is replaced becomes a comment. The
 * daemon's own reader checks the text after each change. Every failure is told on `errors`.
 */
#include "agent/config.h"

/* What follows the name of a file while it is written. People have files that end with ".new". */
#define SETUP_TEMPORARY ".vipctl-writes"

struct settings {
	const char *path;
	FILE *errors;
	char *text;            /* as it was saved, with its line ends; "" if there is no file */
	struct config *config; /* what it says */
	bool changed;
};

/* `path` must outlive it. False if the file cannot be read, or has a mistake. */
bool settings_read(struct settings *s, const char *path, FILE *errors);
void settings_done(struct settings *s);

/* Changes nothing if the key has this value, however it is spelt. False if it is no key, or none of its values. */
bool settings_set(struct settings *s, const char *key, const char *value);
/* Adds those of the items, which commas separate, that the list does not have. */
bool settings_add(struct settings *s, const char *key, const char *items);
/* Whether a line of the file gives this key, also with its default. */
bool settings_names(const struct settings *s, const char *key);
bool settings_has_item(const char *list, const char *item);

/* Replaces the file, or what it links to, in one step; owner and mode stay. A missing file is written without changes, too. */
bool settings_write(struct settings *s);
