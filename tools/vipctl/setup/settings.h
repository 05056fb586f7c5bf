/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module edits a vipd.conf that a person maintains. It removes no line: a replaced line
 * becomes a comment. The daemon's own parser checks the text after each change. Every failure is
 * printed on `errors`.
 */
#include "agent/config.h"

/* A file has this suffix while it is written. ".new" could overwrite a person's file. */
#define SETUP_TEMPORARY ".vipctl-writes"

struct settings {
	const char *path;
	FILE *errors;
	/* The file's text keeps its original line endings. It is "" if there is no file. */
	char *text;
	struct config *config; /* These settings are parsed from `text`. */
	bool changed;
};

/* `path` must outlive `s`. Returns false if the file cannot be read or has a mistake. */
bool settings_read(struct settings *s, const char *path, FILE *errors);
void settings_done(struct settings *s);

/* Sets a key, unless it already has this value in any spelling. Returns false if the key is
 * unknown or the value is invalid. */
bool settings_set(struct settings *s, const char *key, const char *value);
/* Adds the comma-separated `items` to the list at `key`, except those that it already has. */
bool settings_add(struct settings *s, const char *key, const char *items);
/* Returns whether a line of the file sets this key, even if only to its default. */
bool settings_names(const struct settings *s, const char *key);
bool settings_has_item(const char *list, const char *item);

/* Replaces the file, or the target of its symlink, atomically, and keeps its owner and mode. A
 * missing file is created even if no setting has changed. */
[[nodiscard]] bool settings_write(struct settings *s);
