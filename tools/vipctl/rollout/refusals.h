/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Plans that would do harm which no later step could undo. Pure. */
#include "tools/vipctl/rollout/plan.h"

/* Returns why the plan must not be carried out, or NULL. `others` are the project's containers of services that the run is
 * not about. So `vipctl rollout SERVICE` also refuses to start a stopped service that shares an image's volume with one of
 * them on purpose; a rollout of the whole project starts it. */
const char *refusals_find(const struct plan *plan, json_object *config,
	const struct containers *all, const struct containers *others, struct arena *arena);
