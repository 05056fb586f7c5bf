/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The format of PATH.changes, which continues a large state file (state_file.h). Pure. It has a block for each write:
 *
 *	CHECKSUM LENGTH		in 16 and 8 hexadecimal digits; so many bytes follow this line
 *
 * The checksum is that of the state file's content and of the bytes of all blocks up to this one. So a block counts only
 * behind the very content for which it was written, and one that a power cut has torn ends the list.
 */
#include "agent/base/state_file.h"

#define STATE_CHANGES_SUFFIX ".changes"

/* The block for these changes; the caller frees its bytes. Moves `sum` from what is before them to behind them. */
struct state_bytes state_changes_block(const struct state_bytes *changes, uint64_t *sum);
/* Adds the bytes of the blocks that continue this content to it. Survives any bytes. False: a block between
 * others is bad, which no power cut explains. */
bool state_changes_apply(struct state_content *c, const char *blocks, size_t n);
