/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Writes one file again and again in a thread, so that neither a large content nor a slow disk holds the event loop. */

struct saver_type {
	int (*save)(void *content, const char *path); /* in the thread; 0 or a negative errno */
	void (*drop)(void *content);
	const char *loss; /* for the log: what it means if the file cannot be written */
};

struct saver;

struct saver *saver_new(const struct saver_type *type, const char *path);
/* Waits until the last content is written. Takes NULL; returns NULL. */
struct saver *saver_free(struct saver *s);
/* Takes the content over. It replaces one that still waits for its turn. */
void saver_put(struct saver *s, void *content);
