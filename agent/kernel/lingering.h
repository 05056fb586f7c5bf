/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Names outlast their last backend. A restart of the only instance or task withdraws its name for a moment, and
 * a client may remember "no such name" for much longer. So the VIP lingers: its name resolves, and its service stays in
 * the kernel without destinations, where it refuses connections at once, as the stopped server does.
 * With a `drain_timeout` of 0 the service goes, and a barrier (former.h) makes connections fail.
 *
 * A state file has these names, and those that are in the table. So a name lingers if it goes while
 * vipd is stopped, and after a reboot it resolves before its service is offered again. Pure.
 */
#include <stdio.h>

#include "agent/base/util.h"
#include "agent/table/vip_table.h"

/* From the first table that lacks the name, although its source is complete. */
#define LINGERING_TIME (60 * NSEC_PER_SEC)

struct lingering;

struct lingering *lingering_new(void);
struct lingering *lingering_free(struct lingering *l); /* takes NULL; returns NULL */

/* Call this for each table. It keeps a reference. */
void lingering_set_table(struct lingering *l, const struct vip_table *table,
	const struct vip_table_diff *diff, nsec_t now);
/* Call this at lingering_deadline(). */
void lingering_expire(struct lingering *l, nsec_t now);
/* The addresses of the table that names do not give out; sorted. These will not linger. */
void lingering_set_hidden(struct lingering *l, const struct ip_addr *hidden, size_t n);
/* When the next VIP has lingered long enough; UINT64_MAX: never. */
nsec_t lingering_deadline(const struct lingering *l);

/* The VIPs that linger: sorted, with names and without backends. The table has no VIP at their addresses. Valid until the
 * next change. */
const struct vip *lingering_vips(const struct lingering *l, size_t *ret_n);
/* Grows when they change; 0 until the first table. */
uint64_t lingering_version(const struct lingering *l);

/* The file has a line "PROTOCOL ADDRESS PORT NAME" for each VIP, sorted. Changes follow as the same lines after "= ",
 * in any order, and with the name "-" for a VIP that has gone. */
#define LINGERING_FORMAT "vipd names 1"

/* How many lines may have changed since they were last taken. */
size_t lingering_count_unsaved(const struct lingering *l);
/* These lines, as changes. Caller frees. */
char *lingering_take_changes(struct lingering *l);
/* For lingering_save() in another thread. */
struct lingering *lingering_take_copy(struct lingering *l);
void lingering_save(const struct lingering *l, FILE *f);
/* Into a new list. All its VIPs linger until the first table. Skips what is no such line. */
void lingering_load(struct lingering *l, FILE *f);
