/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A table as a file: a line that names the format, then its records (record.h), each after its length in two bytes.
 *
 * The first record has the key 0xff, which is no part of a table. Its value is the checksum of all other records (8
 * bytes), and a label for whoever reads the file. Version 0.1.0 writes no such record, and ignores it.
 *
 * Steps to later tables may follow: the byte 0xff, a label, changes (store.h) and the byte 0. They are kept in PATH.changes
 * (base/state_file.h), which has its own checksums.
 */
#include <stdio.h>

#include "agent/table/vip_table.h"

/* The first such files held only owners. */
#define TABLE_FILE_FORMAT "vipd owners 1"

enum { TABLE_LABEL = 32 }; /* bytes */

/* `label` may be NULL: zeros. */
void table_file_put(FILE *f, const struct vip_table *t, const uint8_t *label);
void table_file_put_step(FILE *f, const struct vip_table *before, const struct vip_table *t,
	const uint8_t label[static TABLE_LABEL]);
/* `ret_label` may be NULL. 0; -EBADMSG: damaged, or in another format; or -EIO. */
int table_file_get(FILE *f, bool no_ipv6, struct vip_table **ret, uint8_t *ret_label);
