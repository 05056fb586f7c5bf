/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Carries out the plan of a rollout. */
#include "tools/vipctl/rollout/rollout.h"

enum outcome : uint8_t {
	OUTCOME_DONE,
	OUTCOME_WENT_BACK, /* The new containers have failed, and the old ones go on. */
	OUTCOME_STUCK, /* They have failed, and Docker or vipd did not let the rollout go back. */
	OUTCOME_FAILED_LATE, /* The failure came after the verdict, so nothing is undone. */
	OUTCOME_NOT_WORKING, /* All changes are made, but a service that has not changed does not work. */
};

enum outcome deploy(struct rollout *r);
/* Returns the release that a service runs now, as container_release() does, or NULL if it has no new container. */
const char *deploy_release(const struct rollout *r, const struct service_plan *s);
