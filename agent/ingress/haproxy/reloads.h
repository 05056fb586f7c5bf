/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Limits the reloads of HAProxy that applications cause. An application's owner is the Mesos framework that runs it,
 * together with the first part of its id, such as /shop in /shop/web. Pure.
 *
 * Each reload leaves an old process of HAProxy behind, for as long as its connections last. Two rules keep these from filling the
 * memory. An old process is *recent* for an hour after it was replaced, and then *aged*.
 *
 * - Many recent ones put reloads off: first those for owners who have caused many, and at last all but those for pools, which
 *   only operators change. So an hour without a reload ends each wait.
 * - An aged one holds up nobody. But a reload that finds RELOADS_OLD_MAX old processes ends an aged one (cuts.h).
 */
#include <stdbool.h>
#include <stddef.h>

/* With RELOADS_OLD_MANY recent processes, the reloads of busy owners wait. With RELOADS_OLD_MAX, those of all owners wait.
 * Each process takes some tens of MB. */
#define RELOADS_OLD_MANY 20
#define RELOADS_OLD_MAX 60
/* An owner is busy if it has caused at least this many of the last RELOADS_OLD_MAX reloads for applications. */
#define RELOADS_BUSY 5

/* A ring of the owners that have caused the last reloads. Initialize it with zeros. */
struct reloads {
	char *causes[RELOADS_OLD_MAX];
	size_t next;
};
void reloads_done(struct reloads *r);

/* Returns whether HAProxy may reload for the applications in `services` (one per line) while it has `n_recent` recent
 * processes. If so, it notes the owner. An empty `services` means that the reload only adds spare server slots. That is
 * rare, because their number doubles each time. */
bool reloads_allow(struct reloads *r, const char *services, size_t n_recent);
/* Counts the old processes in HAProxy's answer to "show proc". */
size_t reloads_count_old(const char *processes);
/* Counts the recent ones among them. */
size_t reloads_count_recent(const char *processes);

struct haproxy_process {
	long pid;
	long n_reloads; /* HAProxy has reloaded so often since this process began. */
};
/* Returns the aged processes in that answer, the oldest first. Caller frees. */
struct haproxy_process *reloads_find_aged(const char *processes, size_t *ret_n);
