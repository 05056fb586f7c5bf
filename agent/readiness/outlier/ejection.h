/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Picks the outliers among equal backends: those that fail in a way in which another one does not. Otherwise the clients or the
 * protocol are the likelier cause. At most half are outliers, so that the rest can bear the load. Pure.
 *
 * In a pool with `sticky`, an ejected backend still gets the requests whose cookie names it.
 */
#include "agent/readiness/evidence.h"

struct equal_backend {
	size_t index;      /* The backend's index in its VIP. */
	uint32_t failures; /* The ways in which the backend fails, as bits of REASONS_OUTLIER. */
	/* Whether the backend answers its clients, leaves them waiting or resets them. */
	enum conduct conduct;
	bool strangers; /* The backend fails requests from addresses that it has never answered. */
	/* Something else speaks against the backend, so the others are not compared with it. */
	bool weak;
	bool is_outlier; /* ejection_pick() sets this as its result. */
};

void ejection_pick(struct equal_backend *equals, size_t n);
