/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A table as a file: a line that names the format, then its records (record.h), each after its length in two bytes.
 */
#include "agent/table/vip_table.h"

/* `sync` waits for the disk. 0 or a negative errno. */
int table_file_write(const char *path, const struct vip_table *t, bool sync);
/* 0; -ENOENT; -EBADMSG: damaged, or in another format; or another negative errno. */
int table_file_read(const char *path, bool no_ipv6, struct vip_table **ret);
