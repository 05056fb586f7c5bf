/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * A held host (HEALTH_HELD) is up, and the judge prefers only equal backends to it. But nodes of earlier releases never use
 * a held primary, and would choose any other server that has a claim. So a hold keeps a primary out while there is one. Pure.
 */
#include "agent/readiness/judge.h"

/* As judge_vip(). If that leaves a VIP without a server that could be its primary, held hosts count as up, also in `evidence`. */
struct judgement *held_judge(
	const struct vip *vip, struct evidence *evidence, const struct judge_options *options);
