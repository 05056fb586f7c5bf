/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The files that vipd reads again after a restart or a power cut.
 *
 * Each file has a thread that writes PATH.new, syncs it, renames it to PATH and syncs the folder. So PATH has the old
 * content or the new one, and the event loop never waits for the disk. A write that fails is repeated until it works.
 *
 * A large file need not be written whole each time. Its owner can add bytes to the content that override earlier ones.
 * These go to PATH.changes (state_changes.h), until they are as many as PATH has.
 *
 * Nothing that vipd could not read is destroyed. A damaged file is renamed to PATH.damaged-N. One that cannot be read
 * now, or that a later version has written, stays, and is not replaced for as long as it is there.
 *
 * This module logs what goes wrong. All functions but state_write() are for the main thread.
 */
#include <stdio.h>
#include <systemd/sd-event.h>

#include "agent/base/util.h"

/* The time between two writes of a file that changes all the time. Even a small write costs the disk 8 kB, so this
 * makes 35 MB a day. */
#define STATE_PACE (20 * NSEC_PER_SEC)
/* A file with fewer bytes than this is always written whole. */
#define STATE_LARGE 65536

struct state_format {
	/* The text with which the file begins, such as "vipd ways 1", or NULL if there is none. A file with a greater
	 * number there has a later format. */
	const char *head;
	/* If this is set, the module adds and checks a first line: the head, and the checksum of the rest in 16
	 * hexadecimal digits. */
	bool has_checksum;
	bool has_changes; /* The file's owner uses state_file_add(). This needs `has_checksum`. */
	/* If the file changes all the time, it is written at most once in STATE_PACE. */
	bool is_paced;
	bool is_secret; /* Only the user who owns the file can read it. */
	/* An empty file is valid. Without this flag, saving an empty content removes the file, and an empty file counts
	 * as damaged. */
	bool may_be_empty;
	/* How long a change waits before it is written, so that further changes share the write. */
	nsec_t delay;
	/* If this is not 0, the file is a log, which this module neither syncs nor reads. Each content is appended, so
	 * save one only when the last one is saved. Before the log grows beyond this many bytes, it is renamed to
	 * PATH.1. */
	size_t log_max;
	/* Writes a content as bytes; it runs in the file's thread. If it is NULL, a content is a string from
	 * malloc(). */
	void (*put)(FILE *f, const void *content);
	/* An optional alternative to `has_changes`, for files that use state_file_set_time(). It writes the bytes that
	 * must be appended to `before` to get `content`. These writes are paced by STATE_PACE. PATH keeps the time of
	 * its own content, and is written whole in state_file_free(). */
	void (*put_step)(FILE *f, const void *before, const void *content);
	void (*drop)(void *content); /* Frees a content. If it is NULL, free() is used. */
	const char *loss; /* Tells the operator what is lost if the file cannot be written. */
};

/* A content that may contain NUL bytes. The two functions below are its put() and drop(). Both the struct and its bytes
 * come from malloc(). */
struct state_bytes {
	char *bytes;
	size_t n;
};
void state_bytes_put(FILE *f, const void *content);
void state_bytes_free(void *content);

struct state_file;

/* `format` must outlive the result. */
struct state_file *state_file_new(const struct state_format *format, const char *path);
/* Waits until the last content is written, or that has failed. Takes NULL; returns NULL. */
struct state_file *state_file_free(struct state_file *f);

/* ---- reading, when vipd starts ---- */

struct state_content {
	char *bytes; /* The `n` bytes of the content, followed by a NUL. */
	size_t n;
	FILE *stream;  /* A stream that reads the same bytes. */
	uint64_t time; /* The file's modification time, in seconds since 1970. */
};
void state_content_done(struct state_content *c);
#define AUTO_CONTENT CLEANUP(state_content_done)

/* Returns false if the file is missing, unreadable, damaged or of a later format. It does not block on a pipe or a
 * device. */
bool state_file_read(struct state_file *f, struct state_content *ret);
/* Renames the file to PATH.damaged-N, for a caller that has found the content damaged. If the caller uses a part of the
 * content, it saves that part afterwards. */
void state_file_set_aside(struct state_file *f);
/* Sets a damaged file aside only once the next content is on the disk. Use this if the file's good part must not be
 * lost. */
void state_file_set_aside_later(struct state_file *f);
/* Renames a damaged file that has no struct state_file to BESIDE.damaged-N. Returns 0 or a negative errno. */
[[nodiscard]] int state_set_aside(const char *path, const char *beside);
/* Lists as troubles the damaged files that earlier runs have set aside in this folder. state_file_new() does that for
 * its file's folder. */
void state_find_asides(const char *folder);

/* ---- writing ---- */

/* Hands a content to the file's thread, which then owns it. It replaces a content that still waits to be written. */
void state_file_save(struct state_file *f, void *content);
/* Saves this text, unless it is the one that was last read or given here. Takes ownership of it. This is for a file
 * with `has_checksum` and without `put`, whose owner never calls state_file_save(). */
void state_file_update(struct state_file *f, char *text);
/* Returns whether state_file_add() may follow. Otherwise the next change needs state_file_save(). */
bool state_file_takes_changes(struct state_file *f);
/* Adds a copy of these bytes to the end of the last content. A reader gets all of them or none. */
void state_file_add(struct state_file *f, const char *bytes, size_t n);
/* Sets the modification time that the file has with the last saved content, in seconds since 1970. While the file still
 * has an older content, it keeps its time. */
void state_file_set_time(struct state_file *f, uint64_t time);

/* Returns how many contents were saved so far. */
uint64_t state_file_count(const struct state_file *f);
/* Returns whether the last content is on the disk. If not, *ret_why is a sentence about the failure, which the caller frees,
 * or NULL while the write is under way. `ret_why` may be NULL. */
bool state_file_is_saved(struct state_file *f, char **ret_why);
/* Blocks until the last content is on the disk, so use it only before the loop runs. Returns false if the write has
 * failed. */
[[nodiscard]] bool state_file_flush(struct state_file *f);

/* How long an operator's command waits for the disk, and the message if that is not enough. The command takes effect
 * all the same. */
#define STATE_WAIT (2 * NSEC_PER_SEC)
#define STATE_SLOW "the disk takes more than 2 s"
#define STATE_WAIT_FILES 2

/* Has these files written without delay, and calls done() once from the loop: when what was saved so far is on the disk
 * (`why` is NULL), or that has failed, or after STATE_WAIT, or when one of them is freed. Entries may be NULL. */
void state_wait(sd_event *loop, struct state_file *const files[static STATE_WAIT_FILES],
	void (*done)(void *userdata, const char *why), void *userdata);

/* Writes `text` to `temporary`, syncs it, and renames it to `path`, with mode 600. It blocks, and is for threads that
 * need a file before they go on. Returns 0 or a negative errno; a failure is neither logged nor listed in
 * state_troubles(). */
[[nodiscard]] int state_write(const char *path, const char *temporary, const char *text);
/* Makes a folder that survives a power cut, unless it exists. Blocks. Returns 0 or a negative errno. */
[[nodiscard]] int state_make_folder(const char *path, unsigned int mode);

/* ---- troubles ---- */

/* A trouble is something that is wrong with a state file. A damaged file is a trouble for as long as PATH.damaged-N
 * exists, and an unwritable file until a write succeeds. A write that hangs is a trouble, too. */
struct state_trouble {
	enum { STATE_DAMAGED, STATE_UNWRITABLE } kind;
	char *path;
	char *aside; /* The path to which a damaged file was renamed; NULL if it was not. */
	char *why;
	bool is_final; /* vipd does not try to write the file again before its next start. */
};

/* Returns what is wrong with state files now. Cheap: the main loop calls it every second. */
struct state_trouble *state_troubles(size_t *ret_n);
void state_troubles_free(struct state_trouble *list, size_t n);
