/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A thread that reads the kernel and compares it with what is wanted, so that a large table does not hold the event
 * loop. Only a caller's `look` may change something.
 *
 * A dump that the kernel makes while others write may lack entries or have them twice, and does not say so. So a
 * difference counts only if a second dump shows it, too.
 */
#include <systemd/sd-event.h>

#include "agent/base/util.h"
#include "ipvs/kernel.h"

struct auditor;

/* The caller must not change an audit until `done` is called. */
struct audit {
	struct kernel_options open;      /* the kernel to read */
	const struct kernel_state *want; /* NULL: only read */
	struct plan_options options;
	/* Called in the thread instead of reading and comparing; returns `error`. May be NULL. */
	int (*look)(struct audit *audit, struct kernel *kernel);
	/* Called in the thread after that has succeeded. May be NULL. */
	void (*then)(struct audit *audit);
	void (*done)(struct audit *audit); /* called from the event loop */
	void *userdata;

	/* results, the caller's to free */
	int error;                 /* 0 or a negative errno: then there are no others */
	struct kernel_state *have; /* what the last dump showed */
	struct plan plan;          /* from there to `want`: the steps that both dumps need */
	nsec_t duration;
};

/* Removes the steps of `plan` that an earlier plan does not have. */
void audit_keep_confirmed(struct plan *plan, const struct plan *earlier);

int auditor_new(sd_event *loop, struct auditor **ret);
/* Waits for the audit under way. Others end with -ECANCELED. Takes NULL; returns NULL. */
struct auditor *auditor_free(struct auditor *a);
void auditor_submit(struct auditor *a, struct audit *audit);
