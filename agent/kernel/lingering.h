/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Names outlast their last backend. A restart of the only instance or task withdraws its name for a moment, and
 * a client may remember "no such name" for much longer. So the VIP lingers: its name resolves, and its service stays in
 * the kernel without destinations, where it refuses connections at once, as the stopped server does.
 * With a `drain_timeout` of 0 the service goes, and an unreachable route (former.h) makes connections fail.
 *
 * A state file has these names, and those that are in the table. So a name lingers if it goes while
 * vipd is stopped, and after a reboot it resolves before its service is offered again.
 * This module is pure.
 *
 * The table lists all VIPs with their backends. It is made from sources, such as Mesos. A source is complete once it
 * has told all that it has since vipd started.
 */
#include <stdio.h>

#include "agent/base/util.h"
#include "agent/table/vip_table.h"

/* A VIP lingers this long, counted from the first table that lacks its name although its source
 * is complete. */
#define LINGERING_TIME (60 * NSEC_PER_SEC)

struct lingering;

struct lingering *lingering_new(void);
/* Accepts NULL, and always returns NULL. */
struct lingering *lingering_free(struct lingering *l);

/* Call this for each new table. `l` keeps a reference to the table. */
void lingering_set_table(struct lingering *l, const struct vip_table *table,
	const struct vip_table_diff *diff, nsec_t now);
/* Drops the VIPs that have lingered long enough. Call it at lingering_deadline(). */
void lingering_expire(struct lingering *l, nsec_t now);
/* Sets the sorted addresses that DNS leaves out of its answers (families.h). Their VIPs will not
 * linger. */
void lingering_set_hidden(struct lingering *l, const struct ip_addr *hidden, size_t n);
/* Returns when the next lingering VIP expires, or UINT64_MAX if none will. */
nsec_t lingering_deadline(const struct lingering *l);

/* Returns the lingering VIPs, sorted, with names but without backends. The table has no VIP at
 * their addresses. The list is valid until `l` changes. */
const struct vip *lingering_vips(const struct lingering *l, size_t *ret_n);
/* Returns a number that grows whenever the lingering VIPs change. It is 0 until the first table. */
uint64_t lingering_version(const struct lingering *l);

/* The file has a line "PROTOCOL ADDRESS PORT NAME" for each VIP, sorted. Changes follow as the same lines after "= ",
 * in any order, and with the name "-" for a VIP that has gone. */
#define LINGERING_FORMAT "vipd names 1"

/* Returns how many lines of the state file may have changed since they were last taken for
 * saving. */
size_t lingering_count_unsaved(const struct lingering *l);
/* Returns the unsaved changes as lines to append to the state file. The caller frees the text. */
char *lingering_take_changes(struct lingering *l);
/* Returns a copy that another thread can pass to lingering_save(). */
struct lingering *lingering_take_copy(struct lingering *l);
void lingering_save(const struct lingering *l, FILE *f);
/* Reads the state file into `l`, which must be new, and skips malformed lines. All VIPs of the
 * file linger until the first table. */
void lingering_load(struct lingering *l, FILE *f);
