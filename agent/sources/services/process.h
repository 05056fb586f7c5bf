/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Finds the first process of a container in /proc, and tells whether it still runs. */
#include <stdbool.h>
#include <stdint.h>

/* A process of this boot. Its number alone could be used again. */
struct process {
	int pid;          /* The number is 0 if no process is known. */
	uint64_t started; /* The time of its start, in clock ticks since the boot. */
};

/* Returns the oldest process whose control group has the container's `id` in its path, or zeros. `told_pid` is the
 * runtime's number for it. That saves a search of all processes, unless the runtime has its own namespace for them. */
struct process process_find_container(const char *id, int told_pid);
/* Returns false also if vipd cannot find out, as for lack of file descriptors. */
bool process_has_ended(const struct process *p);
