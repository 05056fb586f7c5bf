/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A held host (HEALTH_HELD) is up. That it may fail again is a reason to prefer other backends, and none to refuse
 * connections. Pure.
 */
#include "agent/readiness/judge.h"

/* As judge_vip(). If that leaves the VIP without a backend that works, held hosts count as up, also in `evidence`. */
struct judgement *held_judge(
	const struct vip *vip, struct evidence *evidence, const struct judge_options *options);
