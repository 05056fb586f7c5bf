/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A start or an outage needs half as much memory again as the time after it. The C library keeps what is freed, unless it
 * is told otherwise.
 */

/* Before the first thread begins. */
void heap_init(void);
/* Gives free pages back to the kernel. */
void heap_trim(void);
