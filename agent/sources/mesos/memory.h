/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The last table of tasks, as the file `table` in the state directory (table/table_file.h). Its label is the table's
 * stamp, and its modification time says when a master or publisher last confirmed it. Errors are logged.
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
/* TABLE_LABEL bytes. */
void stamp_put(struct writer *w, const struct stamp *s);
struct stamp stamp_get(struct reader *r);

struct memory {
	struct vip_table *table; /* a reference; NULL: none */
	struct stamp stamp;
	uint64_t confirmed; /* s since 1970 */
};

/* The bytes of the file. */
void memory_put(FILE *f, const struct memory *m);
/* Leaves `confirmed` 0, and marks all backends as remembered. 0 or an error of table_file_get(). */
int memory_get(FILE *f, bool no_ipv6, struct memory *ret);

struct memory_file;

/* `config` must outlive it. */
struct memory_file *memory_file_new(const struct config *config);
/* Waits until the last memory is written. Takes NULL; returns NULL. */
struct memory_file *memory_file_free(struct memory_file *f);

/* Without a table if the file is missing, damaged, or was not confirmed for `forget_after`. */
struct memory memory_file_load(struct memory_file *f);
/* Writes it soon if its table or stamp is new; otherwise only notes when it was confirmed. */
void memory_file_save(struct memory_file *f, const struct memory *m);
