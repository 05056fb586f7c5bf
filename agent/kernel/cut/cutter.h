/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The steps of doomed.h for the event loop, which must not block. It takes the steps that have to wait out of each plan,
 * and says when a new plan would get further. Everything else in the plan goes on meanwhile.
 */
#include <systemd/sd-event.h>

#include "agent/cluster/health.h"
#include "agent/kernel/cut/tickler.h"
#include "ipvs/kernel.h"

struct cutter;

/* The event loop calls `resume` after cutter_end_plan() has returned true: make a new plan. The strings of `kernel`
 * must outlive it. 0 or a negative errno. */
int cutter_new(sd_event *loop, const struct kernel_options *kernel, void (*resume)(void *userdata),
	void *userdata, struct cutter **ret);
struct cutter *cutter_free(struct cutter *c); /* takes NULL; returns NULL */
/* For other namespaces, too. Borrowed. */
struct tickler *cutter_tickler(const struct cutter *c);

/* Changes a plan that starts from `have`, before its first step. Returns how many steps it has held back. */
size_t cutter_begin_plan(
	struct cutter *c, struct kernel *kernel, const struct kernel_state *have, struct plan *p);
/* These steps were sent, and `have` has those that succeeded. */
void cutter_applied(
	struct cutter *c, const struct kernel_state *have, const struct step *steps, size_t n);
/* All steps of the plan were applied. True if some were held back. */
bool cutter_end_plan(struct cutter *c);
/* The hosts that are not up, sorted. The backends of one that is back are told of the cuts that they have missed. */
void cutter_set_hosts(struct cutter *c, const struct node_health *healths, size_t n);
