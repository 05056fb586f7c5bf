/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The id of this node in the overlay, which stays the same as long as its disk, and the number of this start. A later
 * start must have a greater number, or the others take the node for a copy of itself. It is the second of the wall
 * clock, but always greater than the last number on disk. So either may fail: the clock may have been set back, or
 * the disk may be full. If both fail, as on a machine that was restored, the other nodes tell (identity_outdo()).
 *
 * The file also names the host, by its address and that link's hardware address. On a host that has neither, it is a copy.
 */
#include <stdint.h>

#include "agent/base/node.h"
#include "agent/base/state_file.h"

struct identity {
	uint64_t id;          /* not 0 */
	uint64_t incarnation; /* number of the start << 32 | what tells two copies apart */
};

/* About when this start was, by its node's clock: s since 1970. */
static inline uint64_t identity_started(uint64_t incarnation)
{
	return incarnation >> 32;
}

extern const struct state_format identity_format;

/* What the file says; zeros if it is missing or damaged, or a copy, which *ret_copied tells. */
struct identity identity_read(struct state_file *file, const struct node *node, bool *ret_copied);
/* Counts a start, with a new id in place of 0, and saves the file. */
void identity_start(struct state_file *file, const struct node *node, struct identity *identity);
/* Other nodes know a later start of this id, at `address`. If that is this host, the next start will be later still.
 * Otherwise another host has the id, and keeps it: the next start has a new one. */
void identity_outdo(struct identity *identity, const struct node *node, uint64_t incarnation,
	const struct ip_addr *address);
