/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The options of a VIP as a whole, and what the judge does for `primary` (docs/reference/options.md). Pure. */
#include "agent/readiness/judge.h"

/* The options that hold for a VIP as a whole. Where its backends disagree, the safe side counts. */
struct vip_options {
	bool primary;       /* if any has it */
	bool affinity;      /* if any has it */
	enum prefer prefer; /* the widest */
	/* An option in which they disagree; NULL: none. */
	const char *disputed;
};
/* Backends that are refused have no say. */
struct vip_options vip_options_of(const struct vip *vip);

/* In place of rule 3, for a VIP with `primary`: turns each server's role and reasons into its ruling. */
void roles_follow_primary(const struct vip *vip, const struct evidence *evidence,
	const struct judge_options *options, struct judgement *j);
