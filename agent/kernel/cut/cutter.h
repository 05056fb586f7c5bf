/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The cutter resets the connections of deleted destinations without blocking the event loop. A
 * deletion must wait until the connections are listed (doomed.h). So the cutter holds such steps
 * back from each plan, and says when a new plan would get further. The rest of the plan goes on
 * meanwhile.
 *
 * A destination is a backend in IPVS. A plan is a list of steps, the commands that bring the kernel to its wanted
 * state.
 */
#include <systemd/sd-event.h>

#include "agent/cluster/health.h"
#include "agent/kernel/cut/tickler.h"
#include "ipvs/kernel.h"

struct cutter;

/* After cutter_end_plan() has returned true, the event loop calls `resume` when it is time for a
 * new plan. The strings in `kernel` must outlive the cutter. Returns 0 or a negative errno. */
int cutter_new(sd_event *loop, const struct kernel_options *kernel, void (*resume)(void *userdata),
	void *userdata, struct cutter **ret);
/* Accepts NULL, and always returns NULL. */
struct cutter *cutter_free(struct cutter *c);
/* Returns the thread that resets connections, which other network namespaces may use too. The
 * cutter still owns it. */
struct tickler *cutter_tickler(const struct cutter *c);

/* Removes the steps that must wait from a plan, and returns their number. Call it before the
 * plan's first step; `have` is the kernel's state at that time. */
size_t cutter_begin_plan(
	struct cutter *c, struct kernel *kernel, const struct kernel_state *have, struct plan *p);
/* Call this after sending steps to the kernel. `have` must include those that have succeeded. */
void cutter_applied(
	struct cutter *c, const struct kernel_state *have, const struct step *steps, size_t n);
/* Call this when all steps of the plan are applied. It returns whether any were held back. */
bool cutter_end_plan(struct cutter *c);
/* Sets the hosts that are not up; `healths` must be sorted. When a host is back, its backends
 * get the resets that they have missed. */
void cutter_set_hosts(struct cutter *c, const struct node_health *healths, size_t n);
