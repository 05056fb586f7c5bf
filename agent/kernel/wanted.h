/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* A wanted state that the host and the namespaces of containers share. Nobody changes it, and any thread may have a
 * reference. */
#include <stdatomic.h>

#include "ipvs/model.h"

struct wanted {
	atomic_uint refs;
	struct kernel_state *state; /* complete */
};

struct wanted *wanted_new(struct kernel_state *state); /* takes the state over */
struct wanted *wanted_ref(struct wanted *w);           /* returns w; takes NULL */
struct wanted *wanted_unref(struct wanted *w);         /* takes NULL; returns NULL */

/* A state on the way from `have` to `want`, in which only some hundred services have come or gone. The others are as
 * in `want`. If that is all, it is a reference to `want`. `was_read`: `have` may hold services of other programs, so
 * nothing is taken from it. */
struct wanted *wanted_stage(struct wanted *want, const struct kernel_state *have, bool was_read);
