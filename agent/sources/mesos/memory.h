/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A memory is the last table of Mesos' tasks, kept over a restart as the file `table` in the state directory
 * (table/table_file.h). The file's label is the table's stamp, and its modification time says when a master or the
 * publisher last confirmed the table. Errors are logged.
 *
 * A node either polls a Mesos master for the table, or gets it from the publisher: the vipd beside the leading master.
 */
#include "agent/cluster/publish/wire.h"
#include "agent/config.h"
#include "agent/table/table_file.h"

/*
 * Says which of two memories is newer, without a clock. A published table has its version, and `polls` is 0. Mesos
 * gives a polled table no version. So its stamp is the greatest one that this node has heard of, with one more poll: a
 * Lamport clock.
 */
struct stamp {
	struct version version;
	uint64_t polls;
};

int stamp_cmp(const struct stamp *a, const struct stamp *b);
/* Writes a stamp as TABLE_LABEL bytes. */
void stamp_put(struct writer *w, const struct stamp *s);
struct stamp stamp_get(struct reader *r);

struct memory {
	struct vip_table *table; /* A reference to the table; NULL if nothing is remembered. */
	struct stamp stamp;
	uint64_t confirmed; /* When the table was last confirmed, in seconds since 1970. */
};

/* Writes a memory in the format of the file. */
void memory_put(FILE *f, const struct memory *m);
/* Reads what memory_put() has written. It leaves `confirmed` 0, and marks all backends as remembered. Returns 0 or an
 * error of table_file_get(). */
int memory_get(FILE *f, bool no_ipv6, struct memory *ret);

struct memory_file;

/* `config` must outlive the result. */
struct memory_file *memory_file_new(const struct config *config);
/* Waits until the last memory is written. Takes NULL; returns NULL. */
struct memory_file *memory_file_free(struct memory_file *f);

/* Reads the file. The result has no table if the file is missing, is damaged, or was not confirmed for the time
 * `forget_after`. */
struct memory memory_file_load(struct memory_file *f);
/* Writes the memory soon if its table or stamp is new. Otherwise it only updates the file's time to `confirmed`. */
void memory_file_save(struct memory_file *f, const struct memory *m);
