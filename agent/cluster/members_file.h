/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The file `members`: the other nodes, through which this one can join after a restart. A line is "10.0.0.1 61420";
 * more words may follow.
 */
#include "agent/cluster/overlay/overlay.h"

struct members_file;

/* Reads the file. One that cannot be used is logged, and counts as empty. Does not block, whatever the file is. */
struct members_file *members_file_new(const char *path);
/* Waits until the last content is on the disk. Takes NULL; returns NULL. */
struct members_file *members_file_free(struct members_file *m);

/* The members that it had at the start. */
const struct gossip_addr *members_file_list(const struct members_file *m, size_t *ret_n);
/* How many of those had this address. */
size_t members_file_count(const struct members_file *m, const struct ip_addr *address);
/* How long after the last write the next one may be, now that there are so many members. */
nsec_t members_file_gap(const struct members_file *m, size_t n_members);
/* A thread writes these members, and waits for the disk. */
void members_file_save(struct members_file *m, const struct overlay_snapshot *s);
