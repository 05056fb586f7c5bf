/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The files that vipd reads again after a restart or a power cut.
 *
 * Each file has a thread that writes PATH.new, syncs it, renames it to PATH and syncs the folder. So PATH has the old
 * content or the new one, and the event loop never waits for the disk. A write that fails is repeated until it works.
 *
 * A large file need not be written whole each time. Its owner can add bytes to the content that override earlier ones.
 * These go to PATH.changes (state_changes.h), until they are as many as PATH has. Releases that know only PATH read an
 * older content. Since such a release may follow, owners write the file whole when vipd stops.
 *
 * Nothing that vipd could not read is destroyed. A damaged file is renamed to PATH.damaged-N. One that cannot be read
 * now, or that a later version has written, stays, and is not replaced for as long as it is there.
 *
 * This module logs what goes wrong. All functions but state_write() are for the main thread.
 */
#include <stdio.h>
#include <systemd/sd-event.h>

#include "agent/base/util.h"

/* Between two writes of a busy file. Even a small write costs the disk 8 kB, so this makes 35 MB a day. */
#define STATE_PACE (20 * NSEC_PER_SEC)
/* Bytes. A smaller file is always written whole. */
#define STATE_LARGE 65536

struct state_format {
	/* How the file begins, such as "vipd ways 1". A greater number there is a later format. NULL: it has no head. */
	const char *head;
	/* This module adds and checks a first line: the head, and the checksum of the rest in 16 hexadecimal digits. */
	bool has_checksum;
	bool has_changes; /* state_file_add() is used; needs a checksum */
	bool is_paced;    /* if it changes all the time, it is written every STATE_PACE at most */
	bool is_secret;   /* only the owner can read the file */
	bool may_be_empty; /* otherwise empty content removes the file, and an empty file is damaged */
	nsec_t delay;      /* from a change until it is written, with those that follow it */
	/* Not 0: a log, which is neither synced nor read here. Contents are added to its end, so save one only when the last one
	 * is saved. Before it grows beyond so many bytes, it becomes PATH.1. */
	size_t log_max;
	/* Writes a content as bytes, in the thread. NULL: a content is a string from malloc(). */
	void (*put)(FILE *f, const void *content);
	/* Instead of has_changes, for contents with a time: writes the bytes to add to one content to get the next. These
	 * writes are paced. PATH keeps the time of its own content, and is written whole at the end. May be NULL. */
	void (*put_step)(FILE *f, const void *before, const void *content);
	void (*drop)(void *content); /* NULL: free() */
	const char *loss;            /* for people: what it means if the file cannot be written */
};

/* A content that may have NULs, with its put() and drop(). Both it and its bytes are from malloc(). */
struct state_bytes {
	char *bytes;
	size_t n;
};
void state_bytes_put(FILE *f, const void *content);
void state_bytes_free(void *content);

struct state_file;

/* `format` must outlive it. */
struct state_file *state_file_new(const struct state_format *format, const char *path);
/* Waits until the last content is written, or that has failed. Takes NULL; returns NULL. */
struct state_file *state_file_free(struct state_file *f);

/* ---- reading, when vipd starts ---- */

struct state_content {
	char *bytes; /* with a NUL behind them */
	size_t n;
	FILE *stream;  /* reads the same bytes */
	uint64_t time; /* of the file, in seconds since 1970 */
};
void state_content_done(struct state_content *c);
#define AUTO_CONTENT CLEANUP(state_content_done)

/* False if the file is missing or of no use. Does not block on a pipe or a device. */
bool state_file_read(struct state_file *f, struct state_content *ret);
/* The reader has found the content damaged. If it uses a part of it, it saves that part afterwards. */
void state_file_set_aside(struct state_file *f);
/* The same, if that part must not be lost: the file keeps its place until the next content is on the disk. */
void state_file_set_aside_later(struct state_file *f);
/* The same for a file that has no struct state_file. It becomes BESIDE.damaged-N. 0 or a negative errno. */
int state_set_aside(const char *path, const char *beside);
/* Finds the files that earlier runs have set aside in this folder. state_file_new() does so for its own. */
void state_find_asides(const char *folder);

/* ---- writing ---- */

/* Takes the content over. It replaces one that still waits for its turn. */
void state_file_save(struct state_file *f, void *content);
/* Whether state_file_add() may follow. Otherwise the next change needs state_file_save(). */
bool state_file_takes_changes(struct state_file *f);
/* Adds a copy of these bytes to the end of the last content. A reader gets all of them or none. */
void state_file_add(struct state_file *f, const char *bytes, size_t n);
/* Whether bytes were read from PATH.changes or added, since the last state_file_save(). */
bool state_file_has_changes(const struct state_file *f);
/* Gives the last content this time, in seconds since 1970. A file with an older content keeps its time. */
void state_file_set_time(struct state_file *f, uint64_t time);

/* How many contents were saved so far. */
uint64_t state_file_count(const struct state_file *f);
/* Whether the last content is on the disk. If not, *ret_why is a sentence about the failure, which the caller frees,
 * or NULL while the write is under way. `ret_why` may be NULL. */
bool state_file_is_saved(struct state_file *f, char **ret_why);
/* Blocks until the last content is on the disk: only before the loop runs. False if that has failed. */
bool state_file_flush(struct state_file *f);

/* How long a command waits for the disk, and what it says then. Its change takes effect all the same. */
#define STATE_WAIT (2 * NSEC_PER_SEC)
#define STATE_SLOW "the disk takes more than 2 s"
#define STATE_WAIT_FILES 2

/* Has these files written without delay, and calls done() once from the loop: when what was saved so far is on the disk
 * (`why` is NULL), or that has failed, or after STATE_WAIT, or when one of them is freed. Entries may be NULL. */
void state_wait(sd_event *loop, struct state_file *const files[static STATE_WAIT_FILES],
	void (*done)(void *userdata, const char *why), void *userdata);

/* Blocks: for threads that need a file before they go on. Writes it by way of `temporary`, and only the owner can read
 * it. 0 or a negative errno, which is neither logged nor a trouble. */
int state_write(const char *path, const char *temporary, const char *text);
/* Makes a folder that survives a power cut, unless it exists. Blocks. 0 or a negative errno. */
int state_make_folder(const char *path, unsigned int mode);

/* ---- troubles ---- */

/* A damaged file is a trouble for as long as its copy exists, and an unwritable one until a write succeeds. A write
 * that hangs is one, too. */
struct state_trouble {
	enum { STATE_DAMAGED, STATE_UNWRITABLE } kind;
	char *path;
	char *aside; /* where a damaged file is now; NULL: none */
	char *why;
	bool is_final; /* vipd does not try again before its next start */
};

/* What is wrong with state files now. Cheap: the main loop calls it every second. */
struct state_trouble *state_troubles(size_t *ret_n);
void state_troubles_free(struct state_trouble *list, size_t n);
