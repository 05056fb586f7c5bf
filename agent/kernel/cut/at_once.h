/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module deletes destinations and resets their connections, as doomed.h describes. It is
 * for callers that may block: the thread that programs containers, and a flush.
 *
 * Containers with their own IPVS are changed one after the other, so each waits for the resets
 * in those before it.
 *
 * A destination is a backend in IPVS. A plan is a list of steps, the commands that bring the kernel to its wanted
 * state.
 */
#include "agent/kernel/cut/tickler.h"
#include "ipvs/kernel.h"

struct cut_at_once {
	/* The tickler resets connections. If it is NULL, none are reset. */
	struct tickler *tickler;
	struct kernel *kernel;
	/* This is the network namespace of `kernel`. NULL means the caller's own. */
	const char *netns_path;
	/* Applies a part of the plan. A negative errno ends the work. */
	int (*apply)(void *userdata, const struct plan *part);
	void *userdata;
};

/* Applies the plan in up to three parts, and resets the connections of the destinations that it
 * deletes. Returns 0, or the error of `apply`. */
[[nodiscard]] int cut_at_once(const struct cut_at_once *how, const struct plan *p);
