/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What vipd itself has lacked lately. A shortage is no news about anybody else: whoever meets one keeps its last result, notes
 * the shortage here, and tries again. The list of problems shows it. For all threads.
 */
#include <stdbool.h>

enum shortage {
	SHORTAGE_TASKS, /* processes, threads, descriptors, or the memory for them */
	SHORTAGE_DISK,
	_SHORTAGE_N,
};

/* Whether an errno of fork(), pthread_create() or socket() means SHORTAGE_TASKS. */
bool shortage_is_error(int error);
/* The text follows "vipd cannot". The first one of a shortage is logged. */
__attribute__((format(printf, 2, 3))) void shortage_note(
	enum shortage kind, const char *format, ...);
/* The last text; NULL: there was none for some seconds. Caller frees. */
char *shortage_get(enum shortage kind);
