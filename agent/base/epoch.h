/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Memory for a series of values that share most of it, without a count for each block. Each value has an epoch. A block
 * belongs to all epochs from the one that has allocated it until before the one that has retired it, and is freed with
 * the last of these. So a reader that keeps an old value keeps only the memory of that one.
 */
#include <stddef.h>

struct epoch;

/* The epoch after the newest one, which is NULL for the first. */
struct epoch *epoch_new(struct epoch *newest);
/* In any order, and in any thread. Retire all blocks before you free the newest one. Takes NULL; returns NULL. */
struct epoch *epoch_free(struct epoch *e);

/* The bytes are not zeroed. */
void *epoch_alloc(struct epoch *newest, size_t n);
void epoch_retire(struct epoch *newest, const void *bytes);
