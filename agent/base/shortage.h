/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Records the resources that vipd itself has lacked lately. A shortage says nothing about a backend or another node. So
 * code that meets one keeps its last result, notes the shortage here, and tries again. The list of problems shows it.
 * Any thread may call these functions.
 *
 * Three rules hold on a host that is short of something. A late answer is an answer. vipd's own
 * shortage is no news about anybody else. vipd makes no shortage: it sizes what it has turned on.
 * But a vipd that cannot start its threads ends, and systemd tries again.
 *
 * vipd has a higher priority than servers, so on a host with only a few percent of a processor its own work can make
 * them time out.
 */
#include <stdbool.h>

enum shortage {
	SHORTAGE_TASKS, /* vipd lacks processes, threads, descriptors, or the memory for them. */
	SHORTAGE_DISK,
	_SHORTAGE_N,
};

/* Returns whether an errno of fork(), pthread_create() or socket() means SHORTAGE_TASKS. */
bool shortage_is_error(int error);
/* Notes a shortage. The text completes the sentence "vipd cannot ...". While a shortage lasts, only its first note is
 * logged. */
__attribute__((format(printf, 2, 3))) void shortage_note(
	enum shortage kind, const char *format, ...);
/* Returns the text of the last note of this kind, or NULL if there was none in the last few seconds. Caller frees. */
char *shortage_get(enum shortage kind);
