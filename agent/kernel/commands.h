/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The daemon sends all steps to a kernel through this module, which shows them in the debug log. */
#include "ipvs/kernel.h"

/* Works like kernel_apply(). */
[[nodiscard]] int commands_apply(struct kernel *k, const struct step *steps, size_t n_steps,
	struct step_error *errors, size_t n_errors, size_t *ret_n_errors);
/* Names the network namespace that the calling thread programs from now on; NULL is the host's. `path` is not copied. */
void commands_set_namespace(const char *path);
