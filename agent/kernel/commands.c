/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/commands.h"

#include "agent/base/log.h"
#include "agent/base/util.h"

static _Thread_local const char *netns_path;

void commands_set_namespace(const char *path)
{
	netns_path = path;
}

static void log_step(const struct step *step, int error)
{
	char text[STEP_STRLEN];

	log_debug("kernel command%s%s: %s%s%s", netns_path ? " in " : "", str_or(netns_path, ""),
		step_format(step, text), error ? ": failed: " : "", error ? strerror(-error) : "");
}

int commands_apply(struct kernel *k, const struct step *steps, size_t n_steps,
	struct step_error *errors, size_t n_errors, size_t *ret_n_errors)
{
	int r = kernel_apply(k, steps, n_steps, errors, n_errors, ret_n_errors);

	if (!log_shows_debug())
		return r;
	for (size_t i = 0; i < n_steps; i++)
		log_step(&steps[i], 0);
	for (size_t i = 0; r == 0 && i < n_errors && i < *ret_n_errors; i++)
		log_step(&steps[errors[i].index], errors[i].error);
	return r;
}
