/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The state file `members` lists the other nodes, through which this one can join after a restart. A line is
 * "10.0.0.1 61420", and more words may follow. The words "goodbye 1798000000" mean that the node had announced its
 * shutdown or had long been down, and was not back at that time (seconds since 1970). The file's modification time is
 * when this node last heard another member.
 *
 * Forgotten addresses are not stored. So if every vipd restarts in a split that has lasted for
 * `forget_after`, only `contacts` can heal it.
 */
#include "agent/cluster/liveness.h"

struct members_file;

/* Reads the file. One that cannot be used is logged, and counts as empty. Does not block, whatever the file is. */
struct members_file *members_file_new(const char *path);
/* Waits until the last content is on the disk. Takes NULL; returns NULL. */
struct members_file *members_file_free(struct members_file *m);

/* Returns the members that the file had when vipd started. */
const struct gossip_addr *members_file_list(const struct members_file *m, size_t *ret_n);
/* Returns whether member `i` of members_file_list() has a goodbye that still counts. It counts if this node itself was
 * away only briefly, and so cannot have missed much. */
bool members_file_has_left(const struct members_file *m, size_t i);
/* Returns for how many seconds this node had heard no member when vipd started. */
uint64_t members_file_silence(const struct members_file *m);
/* Returns whether the file names any member now. */
bool members_file_has_any(const struct members_file *m);
/* Notes that another member is up, or was until now. The next write stores this as the file's time. */
void members_file_hear(struct members_file *m);
/* Returns how many members of members_file_list() have this address. */
size_t members_file_count(const struct members_file *m, const struct ip_addr *address);
/* Returns the least time between two writes of the file. It grows with `n_members`, to spare the disk. */
nsec_t members_file_gap(const struct members_file *m, size_t n_members);
/* Saves the members of the snapshot. A thread writes the file, so the caller does not wait for the disk. */
void members_file_save(
	struct members_file *m, const struct overlay_snapshot *s, const struct liveness *liveness);
/* Saves the members from the start again, with the current time in their goodbyes. This is for a node that has met
 * nobody since its start. */
void members_file_renew(struct members_file *m);
