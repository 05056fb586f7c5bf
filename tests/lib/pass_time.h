/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
#include "agent/readiness/readiness.h"

/* Meets each deadline up to `until`, as vipd's timer does. One late call would show that this node has stood still. */
static inline void pass_time_until(struct readiness *r, nsec_t until)
{
	while (readiness_deadline(r) <= until)
		readiness_tick(r, readiness_deadline(r));
}
