/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The names of services outlast their last backend. A restart of the only instance withdraws its name for a moment, and
 * a client may remember "no such name" for much longer. So the VIP lingers: its name resolves, and its service stays in
 * the kernel without destinations, where it refuses connections at once, as the stopped server does.
 *
 * The list also has the names that are in the table, and is kept in a state file. So a name lingers if it goes while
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

/* Call this for each table that differs from the last one, and again at lingering_deadline(). */
void lingering_set_table(struct lingering *l, const struct vip_table *table, nsec_t now);
/* The addresses of the table that names do not give out; sorted. These will not linger. */
void lingering_set_hidden(struct lingering *l, const struct ip_addr *hidden, size_t n);
/* When the next VIP has lingered long enough; UINT64_MAX: never. */
nsec_t lingering_deadline(const struct lingering *l);

/* The VIPs that linger: sorted, with names and without backends. The table has no VIP at their addresses. Valid until the
 * next change. */
const struct vip *lingering_vips(const struct lingering *l, size_t *ret_n);

/* The file has a line "PROTOCOL ADDRESS PORT NAME" for each VIP, sorted. */
#define LINGERING_FORMAT "vipd names 1"

/* The lines of the file, if they may have changed since the last call; otherwise NULL. Caller frees. */
char *lingering_take_text(struct lingering *l);
/* Into a new list. All its VIPs linger until the first table. Skips what is no such line. */
void lingering_load(struct lingering *l, FILE *f);
