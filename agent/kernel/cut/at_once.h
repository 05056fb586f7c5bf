/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The steps of doomed.h for callers that may block: visits to containers, and a flush.
 *
 * Containers with their own IPVS are changed one after the other, so each waits for the cuts in those before it.
 */
#include "agent/kernel/cut/tickler.h"
#include "ipvs/kernel.h"

struct cut_at_once {
	struct tickler *tickler; /* NULL: nobody is told */
	struct kernel *kernel;
	const char *netns_path; /* of that kernel; NULL: the caller's */
	/* Applies a part of the plan. A negative errno ends the work. */
	int (*apply)(void *userdata, const struct plan *part);
	void *userdata;
};

/* Applies the plan, in up to three parts, and has the connections that it ends reset. 0, or the error of `apply`. */
int cut_at_once(const struct cut_at_once *how, const struct plan *p);
