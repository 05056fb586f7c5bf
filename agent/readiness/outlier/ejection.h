/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Picks the outliers among equal backends: those that fail in a way in which another one does not. Otherwise the clients or the
 * protocol are the likelier cause. At most half are outliers, so that the rest can bear the load. Pure.
 */
#include "agent/readiness/evidence.h"

struct equal_backend {
	size_t index;         /* in its VIP */
	uint32_t failures;    /* of REASONS_OUTLIER */
	enum conduct conduct; /* how it treats its clients */
	bool strangers;       /* as in struct evidence */
	bool weak;            /* for another reason, so it is no measure for the others */
	bool is_outlier;      /* the result */
};

void ejection_pick(struct equal_backend *equals, size_t n);
