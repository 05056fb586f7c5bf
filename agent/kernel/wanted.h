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

/* The next state on the way from `have` to `want`: about a thousand services come or go, and those that stay are as in
 * `want`. The last stage is a reference to `want`. If `have` was read from a kernel, it may hold services of other
 * programs. Then the stage has only services of `want`. */
struct wanted *wanted_stage(struct wanted *want, const struct kernel_state *have, bool was_read);
